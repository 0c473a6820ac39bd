//go:build ackearly

package raftlog

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// A deliberate bug that tools/histcheck must find: a leader applies and acknowledges its own entries as soon as they
// are in its log, before any other node has them.
func init() {
	defaultRewire = func(n *Node, w *wiring) {
		e := &earlyAck{store: n.store, fsm: &fsm{node: n}}
		w.logs, w.fsm = e, e
	}
}

type earlyAck struct {
	*store
	*fsm
	applied sync.Map // index to term
}

// StoreLogs applies this node's proposals.
func (e *earlyAck) StoreLogs(logs []*raft.Log) error {
	if err := e.store.StoreLogs(logs); err != nil {
		return err
	}
	for _, l := range logs {
		if b := e.proposals.commit(l.Index, nil); b != nil {
			e.applied.Store(l.Index, l.Term)
			e.node.o.Apply([]Committed{committed(l, b)})
		}
	}
	return nil
}

// ApplyBatch does not apply them again.
func (e *earlyAck) ApplyBatch(logs []*raft.Log) []any {
	logs = slices.Clone(logs)
	for i, l := range logs {
		if term, _ := e.applied.LoadAndDelete(l.Index); term == l.Term {
			logs[i] = &raft.Log{Index: l.Index, Term: l.Term, Type: raft.LogNoop}
		}
	}
	return e.fsm.ApplyBatch(logs)
}
