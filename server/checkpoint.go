package server

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"ayder/engine"
	"ayder/internal/slow"
	"ayder/server/internal/maintenance"
)

// A checkpoint is made when a segment is full, on a clean stop, and when it lets the reclaimer free much space. A
// failed checkpoint only slows the next start, so it is logged rather than returned.

// captureTimeout bounds the wait for the loops' state.
const captureTimeout = time.Minute

// checkpoints is what a store knows of them.
type checkpoints struct {
	// capture has every loop take its part of the state. It is nil until there are loops and, in a cluster, the
	// node. The log's goroutine reads it.
	capture atomic.Pointer[func(done func([]*engine.Capture))]

	newest     atomic.Uint64 // its index
	both       atomic.Uint64 // the index at which CheckpointBoth last succeeded
	bytes      atomic.Int64  // of the last one that was encoded, whether or not it could be written
	segments   atomic.Uint64 // how many have been sealed since the start
	grownBytes atomic.Int64  // of the log since the last one: what the start has replayed, and the segments filled
	writing    sync.Mutex
}

// Checkpoints implements maintenance.Node.
func (st *store) Checkpoints() maintenance.Checkpoints {
	c := &st.checkpoints
	return maintenance.Checkpoints{
		Sealed: c.segments.Load(), Newest: c.newest.Load(), Both: c.both.Load(), Bytes: c.bytes.Load(),
	}
}

// sealed is called by the log when a segment is full. It makes a checkpoint once the log has grown by several times
// its size. So checkpoints are a bounded share of all that is written, and a start after a crash replays in proportion
// to what it loads.
func (st *store) sealed(last uint64) {
	c := &st.checkpoints
	c.segments.Add(1)
	grown := c.grownBytes.Add(st.o.Config.SegmentBytes)
	if c.capture.Load() == nil {
		return
	}
	if grown < maintenance.LogBytesPerCheckpointByte*c.bytes.Load() {
		st.maintenance.Wake() // it makes checkpoints if space is short
		return
	}
	index := st.log.Durable() // read before the shards are asked: what they encode includes all of it
	if st.cluster != nil {
		if !st.cluster.AwaitApplied(last, st.lifetime.Done()) {
			return
		}
		index = last
	}
	st.Checkpoint(index)
}

// Checkpoint makes one at index, which the loops have applied, unless there is one as new.
func (st *store) Checkpoint(index uint64) {
	if index > st.checkpoints.newest.Load() {
		st.captureState(func(state []*engine.Capture) { st.writeNewer(index, state) })
	}
}

// CheckpointBoth replaces both checkpoints with the state as it is now, unless that is what they hold, and reports
// whether they do afterwards. The older one decides what may be reclaimed, and no further frame may come. So the same
// state is also stored under the index before, which is sound because replay skips what a checkpoint includes.
func (st *store) CheckpointBoth() bool {
	c, index := &st.checkpoints, st.Synced()
	if index > c.both.Load() {
		st.captureState(func(state []*engine.Capture) {
			c.writing.Lock()
			defer c.writing.Unlock()
			if index <= c.both.Load() { // another call has overtaken this one
				return
			}
			replayable := index > 1 && index >= st.log.FirstIndex()
			if (!replayable || st.writeCheckpoint(index-1, state)) && st.writeCheckpoint(index, state) {
				c.both.Store(index)
			}
		})
	}
	return c.both.Load() >= index
}

// RewriteCheckpoint implements maintenance.Node.
func (st *store) RewriteCheckpoint(index uint64) {
	st.captureState(func(state []*engine.Capture) { st.storeState(index, state) })
}

// captureState calls write with the loops' state, which it must not keep.
func (st *store) captureState(write func(state []*engine.Capture)) {
	capture := st.checkpoints.capture.Load()
	if capture == nil {
		return
	}
	defer st.slow.Begin(slow.Checkpoint).End()
	switch state, ok := maintenance.AwaitLoops(st.lifetime, captureTimeout, *capture); {
	case ok:
		defer engine.ReleaseAll(state)
		write(state)
	case st.lifetime.Err() == nil:
		st.o.Logger.Warn("checkpoint skipped: the loops did not respond")
	}
}

// lastCheckpoint makes one after the loops have stopped. A cluster node has made its own before (Server.Stop).
func (st *store) lastCheckpoint() {
	// A loop that gave up waiting has not applied what other loops wrote for it later. The next start replays that.
	if st.log.Err() != nil || st.cluster != nil || !st.log.Delivered() {
		return
	}
	st.writeNewer(st.log.Durable(), st.captureStopped())
}

// captureStopped takes the state while no loop runs.
func (st *store) captureStopped() []*engine.Capture {
	captures := make([]*engine.Capture, st.engine.Config().Shards)
	for i := range captures {
		captures[i] = st.engine.Shard(i).Capture()
	}
	return captures
}

// writeNewer writes a checkpoint unless there is one as new.
func (st *store) writeNewer(index uint64, state []*engine.Capture) {
	c := &st.checkpoints
	c.writing.Lock()
	defer c.writing.Unlock()
	if index > c.newest.Load() {
		st.writeCheckpoint(index, state)
	}
}

// writeCheckpoint reports whether it succeeded. Under checkpoints.writing.
func (st *store) writeCheckpoint(index uint64, state []*engine.Capture) bool {
	c := &st.checkpoints
	c.grownBytes.Store(0)
	if !st.storeState(index, state) {
		return false
	}
	c.newest.Store(max(index, c.newest.Load()))
	st.maintenance.Wake()
	return true
}

// storeState encodes the state into a checkpoint's file, and reports whether that succeeded.
func (st *store) storeState(index uint64, state []*engine.Capture) bool {
	encode := func(out io.WriterAt, pause func(int64)) error {
		size, err := engine.WriteCaptures(out, state, pause)
		st.checkpoints.bytes.Store(size)
		return err
	}
	if st.log.ShortOfSpace() { // the log must know how much to leave free, and the last size may be far off
		_ = encode(discardAt{}, st.log.Pauser(slow.Checkpoint)) // only writing can fail
	}
	err := st.log.EncodeCheckpoint(index, st.checkpoints.bytes.Load(), encode)
	if err != nil {
		st.o.Logger.Warn("checkpoint failed", "index", index, "error", err)
	}
	return err == nil
}

type discardAt struct{}

func (discardAt) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
