package raftlog

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/internal/record"
)

// Recovery takes the frames from aof.Open and passes on those that are known to be committed. Each frame records the
// commit index at the time it was written, so a log's last few frames are held back: they may be the tail of a deposed
// leader's log and be truncated later. Raft delivers them again once they are committed. Those that the log's files
// already rely on (aof.Log.ReliesOn) must be passed on with CommittedUpTo.
//
// Frames written by a single node record its durable prefix in the same field, so its directory is read the same way.
//
// The frames in doubt are not always few: a node that catches up may write far ahead of what it applies. Once they
// exceed heldBytesMax, no more are held, and CommittedUpTo reads the rest from the log.
type Recovery struct {
	apply      func(record.Frame) error
	held       []record.Frame // not known to be committed; their payloads are copies
	heldBytes  int
	overflowed bool          // the frames after those in held were not kept
	last       uint64        // index of the last frame passed on, or where the state began
	known      atomic.Uint64 // Committed
	damageSeen chan struct{} // somebody met damage (refill.go)
	committed  uint64
	end        logEnd // of the state at the start; set by Check
	configs    []foundConfiguration
}

// foundConfiguration is a configuration entry that was met.
type foundConfiguration struct {
	index         uint64
	configuration raft.Configuration
}

// NewRecovery passes committed frames after index after to apply.
func NewRecovery(after uint64, apply func(record.Frame) error) *Recovery {
	r := &Recovery{apply: apply, last: after, committed: after, damageSeen: make(chan struct{}, 1)}
	r.known.Store(after)
	return r
}

// Frame is for aof.Open.
func (r *Recovery) Frame(f record.Frame) error {
	r.committed = max(r.committed, min(f.Staged, f.Index-1))
	if err := r.passCommitted(); err != nil {
		return err
	}
	if r.overflowed = r.overflowed || r.heldBytes > heldBytesMax; !r.overflowed {
		f.Payload = bytes.Clone(f.Payload)
		r.held = append(r.held, f)
		r.heldBytes += len(f.Payload)
	}
	return nil
}

// CommittedUpTo tells of frames that are known to be committed, although no later frame says so. It must be called
// once the log is open, even if there are none.
func (r *Recovery) CommittedUpTo(log *aof.Log, index uint64) error {
	r.committed = max(r.committed, index)
	err := r.passCommitted()
	var f record.Frame
	for err == nil && r.overflowed && r.last < min(r.committed, log.LastIndex()) {
		if f.Header, f.Payload, err = log.Entry(r.last+1, f.Payload); err != nil {
			return fmt.Errorf("raftlog: replay entry %d: %w", r.last+1, err)
		}
		err = r.pass(&f)
	}
	return err
}

// passCommitted passes on the held frames that are known to be committed.
func (r *Recovery) passCommitted() error {
	n := 0
	for ; n < len(r.held) && r.held[n].Index <= r.committed; n++ {
		if err := r.pass(&r.held[n]); err != nil {
			return err
		}
		r.heldBytes -= len(r.held[n].Payload)
	}
	r.held = slices.Delete(r.held, 0, n)
	return nil
}

func (r *Recovery) pass(f *record.Frame) error {
	if f.Kind == record.KindRaft && len(f.Payload) > 0 && raft.LogType(f.Payload[0]) == raft.LogConfiguration {
		r.configs = append(r.configs, foundConfiguration{f.Index, raft.DecodeConfiguration(f.Payload[1:])})
	}
	r.last = f.Index
	r.known.Store(f.Index)
	return r.apply(*f)
}

// Check reports damage unless the open log can tell the term of the entry at which the state ends. Raft needs that, and
// the whole entry if it is the last.
func (r *Recovery) Check(log *aof.Log) error {
	if r.last == 0 {
		return nil
	}
	term, err := log.Term(r.last)
	if err == nil && r.last == log.LastIndex() {
		_, _, err = log.Entry(r.last, nil)
	}
	r.end = logEnd{r.last, term}
	if isNotFound(err) {
		return fmt.Errorf("%w: entry %d was reclaimed, and no newer checkpoint can be read", aof.ErrDamaged, r.last)
	}
	return err
}

// Applied is the index up to which frames were passed on.
func (r *Recovery) Applied() uint64 { return r.last }

// Committed is for aof.Options: how far the commit has come, as every frame notes it. The node moves it on.
func (r *Recovery) Committed() uint64 { return r.known.Load() }

// Damaged is for aof.Options.OnDamage: there is a segment to refill. Never blocks.
func (r *Recovery) Damaged(error) {
	select {
	case r.damageSeen <- struct{}{}:
	default:
	}
}
