package raftlog

import (
	"bytes"
	"fmt"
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
type Recovery struct {
	apply      func(record.Frame) error
	held       []record.Frame // not known to be committed; their payloads are copies
	last       uint64         // index of the last frame passed on, or where the state began
	known      atomic.Uint64  // Committed
	damageSeen chan struct{}  // somebody met damage (refill.go)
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
	f.Payload = bytes.Clone(f.Payload)
	r.held = append(r.held, f)
	return r.passCommitted()
}

// CommittedUpTo tells of frames that are known to be committed, although no later frame says so.
func (r *Recovery) CommittedUpTo(index uint64) error {
	r.committed = max(r.committed, index)
	return r.passCommitted()
}

// passCommitted passes on the held frames that are known to be committed.
func (r *Recovery) passCommitted() error {
	n := 0
	for ; n < len(r.held) && r.held[n].Index <= r.committed; n++ {
		if err := r.pass(&r.held[n]); err != nil {
			return err
		}
	}
	r.held = append(r.held[:0], r.held[n:]...)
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
