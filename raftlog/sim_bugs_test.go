package raftlog

import "github.com/hashicorp/raft"

// unsafeOptions take a gate, or the bound of a damaged log, away, to prove that the simulation would notice.
type unsafeOptions struct{ noR1, noR2, noR3, noR4, noBound bool }

func (u unsafeOptions) rewire(n *Node, w *wiring) {
	if u.noR1 {
		w.transport.WaitDurable = func(uint64) bool { return true }
	}
	if u.noR2 {
		w.transport.ParallelSync = false
	}
	if u.noR3 {
		w.fsm = ungatedFSM{&fsm{node: n}}
	}
	if u.noR4 {
		w.logs = ungatedStore{n.store}
	}
	if u.noBound {
		n.stable.s.Lost = nil
	}
}

// ungatedFSM applies whatever raft takes for committed.
type ungatedFSM struct{ *fsm }

func (f ungatedFSM) ApplyBatch(logs []*raft.Log) []any {
	f.deliver(logs)
	return make([]any, len(logs))
}

// ungatedStore never waits for the disk.
type ungatedStore struct{ *store }

func (s ungatedStore) StoreLogs(logs []*raft.Log) error { return s.place(logs) }
