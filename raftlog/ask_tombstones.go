package raftlog

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
)

// Installs and refills put a log together from the files of several nodes. So a tombstone of a compacted topic may go
// only when no member has an older message of its key. The question is pulled like a file: its name is clearedPrefix
// and some offsets in hexadecimal, and it holds those offsets, each lowered to where that member is clear. The
// members that it knows follow, because the asker may have missed a new one, which has fetched the older messages.

const (
	clearedPrefix     = "cleared-"
	clearedOffsetsMax = 30 // that fit into a name
)

// StreamOffset is an offset of a stream.
type StreamOffset struct {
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
		offsets := make([]StreamOffset, len(b)/binary.Size(StreamOffset{}))
		_, _ = binary.Decode(b, binary.LittleEndian, offsets) // the size is right
		n.o.Cleared(offsets)
		b, err = binary.Append(nil, binary.LittleEndian, offsets)
		if n.running() {
			b = append(b, idsOf(n.members.all())...)
		}
		return io.NopCloser(bytes.NewReader(b)), int64(len(b)), err
	}
}

func idsOf(members []raft.Server) (ids []byte) {
	for _, s := range members {
		ids = fmt.Appendf(ids, "%q", s.ID)
	}
	return ids
}

// ClearedElsewhere has every other member's Options.Cleared lower the offsets. It fails unless all answer, and know the
// same members.
func (n *Node) ClearedElsewhere(ctx context.Context, offsets []StreamOffset) error {
	members := n.members.all()
	for _, s := range members {
		if string(s.ID) == n.o.NodeID {
			continue
		}
		for some := range slices.Chunk(offsets, clearedOffsetsMax) {
			if err := n.pullCleared(ctx, s, some, idsOf(members)); err != nil {
				return fmt.Errorf("%s does not answer: %w", s.ID, err)
			}
		}
	}
	return nil
}

func (n *Node) pullCleared(ctx context.Context, from raft.Server, offsets []StreamOffset, ids []byte) error {
	b, _ := binary.Append(nil, binary.LittleEndian, offsets) // numbers only
	in, _, err := n.transport.Pull(ctx, from.ID, string(from.Address), clearedPrefix+hex.EncodeToString(b), 0)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was read, not written
	if err := binary.Read(in, binary.LittleEndian, offsets); err != nil {
		return err
	}
	theirs, err := io.ReadAll(io.LimitReader(in, int64(len(ids))+1))
	if err == nil && !bytes.Equal(theirs, ids) {
		return errors.New("its list of members differs")
	}
	return err
}

// holesFrom is offer.HolesFrom.
func (n *Node) holesFrom() uint64 {
	if n.o.HolesFrom != nil {
		if index := n.o.HolesFrom(); index != math.MaxUint64 {
			return max(index, n.o.Log.Begin())
		}
	}
	return 0
}

// staleBelow returns the index that has added a learner, if a log of its that ends at last may hold values whose
// tombstones have gone. Nobody asked it before then, so it must replace such a log with the leader's files, and no
// refill may use it. The result is 0 if there is no such doubt, and math.MaxUint64 until the addition is applied.
func (n *Node) staleBelow(id raft.ServerID, last uint64) uint64 {
	if !n.members.any(func(s raft.Server) bool { return s.ID == id && s.Suffrage != raft.Voter }) {
		return 0
	}
	added := uint64(math.MaxUint64)
	for _, c := range slices.Backward(n.stable.get().Configurations) {
		if !slices.ContainsFunc(c.Members, func(m server) bool { return m.ID == string(id) && !m.Voter }) {
			break
		}
		if c.Index <= n.Applied() {
			added = c.Index
		}
	}
	// A node that has all its entries has removed no value, and so has kept every tombstone that matters from going.
	if last >= added || n.o.Log.FirstIndex() <= 1 || n.holesFrom() == 0 {
		return 0
	}
	return added
}

// needsFiles is transport.Options.NeedsFiles. Files from before the addition would have to be fetched a second time.
func (n *Node) needsFiles(id raft.ServerID, last uint64) (bool, error) {
	added := n.staleBelow(id, last)
	if added == math.MaxUint64 {
		return false, fmt.Errorf("raftlog: the addition of %s is not applied yet", id)
	}
	return added > 0, nil
}
