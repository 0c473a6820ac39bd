package raftlog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/record"
)

// fsm implements raft.BatchingFSM, and gate R3: an entry is delivered only when a majority of disks is known to hold it
// (on a follower, its own disk), because raft counts the leader's copy before it is synced. Commands go to
// Options.Apply and configurations to raft.state. No-ops and barriers do not come here.
type fsm struct {
	node *Node

	// Memory for one call at a time.
	results []any // all nil
	frames  []Committed
	own     []*record.Batch

	failed bool // an entry could not be read, so no later one may be applied
}

// Committed is one committed frame on its way to the engine. Its payload stays valid.
type Committed struct {
	Frame record.Frame
	// Own are the batches in it if this node proposed it, else nil. The receiver calls the Done of each on its loop.
	Own []*record.Batch
}

// ApplyBatch implements raft.BatchingFSM.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	f.results = slices.Grow(f.results[:0], len(logs))[:len(logs)]
	for rest := logs; len(rest) > 0; {
		n := f.ready(rest)
		if n == 0 {
			return f.results // the node is stopping
		}
		if n = f.deliver(rest[:n]); n == 0 {
			return f.results
		}
		rest = rest[n:]
	}
	return f.results
}

// ready waits until the first entry may be shown, and returns how many may.
func (f *fsm) ready(logs []*raft.Log) int {
	if !f.node.transport.Matches().WaitSafe(logs[0].Index) {
		return 0
	}
	safe, n := f.node.transport.Matches().Safe(), 1
	for n < len(logs) && logs[n].Index <= safe {
		n++
	}
	return n
}

// deliver applies the first entries, up to applyBytesMax, and returns how many; 0 if the node cannot go on.
func (f *fsm) deliver(logs []*raft.Log) (count int) {
	n := f.node
	frames, own := f.frames[:0], f.own[:0]
	for bytes := 0; count < len(logs) && bytes < applyBytesMax && !f.failed; count++ {
		switch l := logs[count]; l.Type {
		case raft.LogCommand:
			before := len(own)
			own = n.proposals.commit(l.Index, own)
			c := f.committed(l, own[before:])
			frames = append(frames, c)
			bytes += len(c.Frame.Payload)
		case raft.LogConfiguration:
			if err := n.stable.saveConfiguration(l.Index, raft.DecodeConfiguration(l.Data)); err != nil {
				n.fatal(err)
			}
		}
	}
	if f.failed {
		return 0
	}
	last := logs[count-1].Index
	n.o.Recovery.known.Store(last) // first, because the log notes this index as the one that the state relies on
	if len(frames) > 0 {
		n.o.Apply(frames)
	}
	clear(frames)
	clear(own)
	f.frames, f.own = frames, own
	n.applied.Store(last)
	n.transport.NoteCommitted()
	return count
}

func (f *fsm) committed(l *raft.Log, own []*record.Batch) Committed {
	if len(own) > 0 {
		return Committed{own[0].Frame(), own}
	}
	frame, err := f.node.store.frame(*l)
	if err != nil {
		f.failed = true
		f.node.fatal(fmt.Errorf("raftlog: apply entry %d: %w", l.Index, err))
	}
	return Committed{Frame: frame}
}

// appliedOf is how much of what is committed up to index was given to Apply: index itself if all that is missing are
// raft's own entries, which never come here.
func (n *Node) appliedOf(index uint64) uint64 {
	applied := n.Applied()
	for i := index; i > applied; i-- {
		var l raft.Log
		if err := n.store.GetLog(i, &l); err != nil || l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			return applied
		}
	}
	return max(index, applied)
}

// AwaitApplied waits until everything up to index was given to Apply; false: stop was closed or the node stops.
func (n *Node) AwaitApplied(index uint64, stop <-chan struct{}) bool {
	for n.appliedOf(min(index, n.raft.CommitIndex())) < index {
		select {
		case <-stop:
			return false
		case <-n.stop:
			return false
		case <-time.After(appliedPoll):
		}
	}
	return true
}

// Apply implements raft.FSM; raft calls ApplyBatch instead.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM. Checkpoints are the program's own.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	return nil, errors.New("raftlog: checkpoints are not taken through raft")
}

// Restore implements raft.FSM. A snapshot is installed by starting over, so raft never comes here.
func (f *fsm) Restore(r io.ReadCloser) error {
	return errors.Join(errors.New("raftlog: a snapshot is not restored into a running node"), r.Close())
}
