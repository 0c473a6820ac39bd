package raftlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
)

// Installs and refills put a log together from the files of several nodes. So a tombstone of a compacted topic may go
// only when no member has an older message of its key. The question is pulled like a file: its name is clearedPrefix
// and some places in hexadecimal, and it holds those places, each lowered to where that member is clear.

const (
	clearedPrefix    = "cleared-"
	clearedPlacesMax = 30 // that fit into a name
)

// Place is an offset of a stream.
type Place struct {
	Stream record.Stream
	Offset uint64
}

// withCleared answers that question besides serving files.
func (n *Node) withCleared(files bulkOpener) bulkOpener {
	return func(peer transport.Hello, name string, offset int64) (io.ReadCloser, int64, error) {
		text, asked := strings.CutPrefix(name, clearedPrefix)
		b, err := hex.DecodeString(text)
		if !asked || err != nil || n.o.Cleared == nil {
			return files(peer, name, offset)
		}
		places := make([]Place, len(b)/binary.Size(Place{}))
		_, _ = binary.Decode(b, binary.LittleEndian, places) // the size is right
		n.o.Cleared(places)
		b, err = binary.Append(nil, binary.LittleEndian, places)
		return io.NopCloser(bytes.NewReader(b)), int64(len(b)), err
	}
}

// ClearedElsewhere has every other member's Options.Cleared lower the places. It fails unless all answer.
func (n *Node) ClearedElsewhere(ctx context.Context, places []Place) error {
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if string(s.ID) == n.o.NodeID {
			continue
		}
		for some := range slices.Chunk(places, clearedPlacesMax) {
			if err := n.pullCleared(ctx, s, some); err != nil {
				return fmt.Errorf("%s does not answer: %w", s.ID, err)
			}
		}
	}
	return nil
}

func (n *Node) pullCleared(ctx context.Context, from raft.Server, places []Place) error {
	b, _ := binary.Append(nil, binary.LittleEndian, places) // numbers only
	in, _, err := n.transport.Pull(ctx, from.ID, string(from.Address), clearedPrefix+hex.EncodeToString(b), 0)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	return binary.Read(in, binary.LittleEndian, places)
}
