package raftlog

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
)

const (
	// issuerKeysName is pulled like a file, and holds Options.IssuerKeys.
	issuerKeysName     = "issuer-keys"
	issuerKeysBytesMax = 8 << 20
)

// withIssuerKeys serves them besides files. They are public.
func (n *Node) withIssuerKeys(files bulkOpener) bulkOpener {
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		if name != issuerKeysName || offset != 0 || n.o.IssuerKeys == nil {
			return files(peer, name, offset)
		}
		keys := bytes.NewReader(n.o.IssuerKeys())
		return io.NopCloser(keys), keys.Size(), nil
	}
}

// AskIssuerKeys asks all other members at once, and calls got concurrently with their answers. It leaves out those that
// are down, which the cluster's status reports.
func (n *Node) AskIssuerKeys(ctx context.Context, got func(node string, keys []byte)) {
	var pulls sync.WaitGroup
	for _, s := range n.members.all() {
		id := string(s.ID)
		if id == n.o.NodeID {
			continue
		}
		pulls.Go(func() {
			if keys, err := n.pullIssuerKeys(ctx, s); err == nil {
				got(id, keys)
			}
		})
	}
	pulls.Wait()
}

func (n *Node) pullIssuerKeys(ctx context.Context, from raft.Server) ([]byte, error) {
	in, _, err := n.transport.Pull(ctx, from.ID, string(from.Address), issuerKeysName, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	return io.ReadAll(io.LimitReader(in, issuerKeysBytesMax))
}
