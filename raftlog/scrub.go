package raftlog

import (
	"errors"
	"time"

	"ayder/aof"
)

// scrubber looks for damage in a running node's log, and has the next start heal it (heal.go).
type scrubber struct {
	node       *Node
	damageSeen <-chan struct{} // a reader met damage
}

// run reads all sealed segments, at a tenth of what the disk can do: at the start, then once in scrubEvery, and when
// somebody met damage. What a start has not read is found here. A damaged log is repaired by a start (Quarantine), so
// then the program starts over.
func (s *scrubber) run() {
	n := s.node
	for {
		for next := uint64(1); next != 0; {
			began := time.Now()
			after, err := n.o.Log.Verify(next)
			if errors.Is(err, aof.ErrDamaged) {
				s.damaged(err)
			} else if err != nil {
				n.o.Logger.Warn("cannot verify a segment", "from", next, "error", err)
			}
			if next = after; !n.pause(scrubRest * time.Since(began)) {
				return
			}
		}
		select {
		case <-n.stop:
			return
		case <-s.damageSeen:
		case <-time.After(scrubEvery):
		}
	}
}

// damaged has the next start find the damage, and starts the program over, unless the others could not do without this
// node.
func (s *scrubber) damaged(damage error) {
	n := s.node
	n.o.Logger.Error("the log is damaged", "node", n.o.NodeID, "error", damage)
	var d *aof.Damage
	state := n.stable.get()
	if !errors.As(damage, &d) || n.o.Restart == nil || !state.othersVote(n.o.NodeID) {
		return
	}
	if n.Leading() {
		n.handover.attempt("")
	}
	if err := n.o.Log.RemoveSidecar(d.Index); err != nil {
		n.o.Logger.Warn("the damage was not repaired", "error", err)
		return
	}
	if err := n.o.Restart(); err != nil {
		n.o.Logger.Warn("the damage will remain until the next start", "error", err)
	}
}
