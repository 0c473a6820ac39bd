package server

import (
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
	// capture has every loop encode its part of the state. It is nil until there are loops and, in a cluster, the
	// node. The log's goroutine reads it.
	capture atomic.Pointer[func(done func(payload []byte))]

	newest   atomic.Uint64 // its index
	both     atomic.Uint64 // the index at which CheckpointBoth last succeeded
	bytes    atomic.Int64  // of the last one that was encoded, whether or not it could be written
	segments atomic.Uint64 // how many have been sealed since the start
	writing  sync.Mutex

	sealedBytes int64 // of the segments that were filled since sealed last made one; only the log's goroutine uses it
}

// Checkpoints implements maintenance.Node.
func (st *store) Checkpoints() maintenance.Checkpoints {
	c := &st.checkpoints
	return maintenance.Checkpoints{
		Sealed: c.segments.Load(), Newest: c.newest.Load(), Both: c.both.Load(), Bytes: c.bytes.Load(),
	}
}

// sealed is called by the log when a segment is full. It makes a checkpoint, unless that would be more than twice as
// large as the data written since the last one. So a store of ten million keys, 200 MB, is not rewritten for every 64
// MiB, and a start after a crash replays half as much as it loads, which takes about as long.
func (st *store) sealed(last uint64) {
	c := &st.checkpoints
	c.segments.Add(1)
	c.sealedBytes += st.o.Config.SegmentBytes
	if 2*c.sealedBytes < c.bytes.Load() {
		return
	}
	c.sealedBytes = 0
	if c.capture.Load() == nil {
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
		st.captureState(func(payload []byte) { st.writeNewer(index, payload) })
	}
}

// CheckpointBoth replaces both checkpoints with the state as it is now, unless that is what they hold, and reports
// whether they do afterwards. The older one decides what may be reclaimed, and no further frame may come. So the same
// state is also stored under the index before, which is sound because replay skips what a checkpoint includes.
func (st *store) CheckpointBoth() bool {
	c, index := &st.checkpoints, st.Synced()
	if index > c.both.Load() {
		st.captureState(func(payload []byte) {
			c.writing.Lock()
			defer c.writing.Unlock()
			if index <= c.both.Load() { // another call has overtaken this one
				return
			}
			replayable := index > 1 && index >= st.log.FirstIndex()
			if (!replayable || st.writeCheckpoint(index-1, payload)) && st.writeCheckpoint(index, payload) {
				c.both.Store(index)
			}
		})
	}
	return c.both.Load() >= index
}

// RewriteCheckpoint implements maintenance.Node.
func (st *store) RewriteCheckpoint(index uint64) {
	taken := make(chan []byte, 1)
	(*st.checkpoints.capture.Load())(func(payload []byte) { taken <- payload })
	select {
	case payload := <-taken:
		if err := st.log.WriteCheckpoint(index, payload); err != nil {
			st.o.Logger.Warn("checkpoint failed", "index", index, "error", err)
		}
	case <-st.lifetime.Done():
	}
}

// captureState gives the loops' state to write, and waits for that.
func (st *store) captureState(write func(payload []byte)) {
	capture := st.checkpoints.capture.Load()
	if capture == nil {
		return
	}
	defer st.slow.Begin(slow.Checkpoint).End()
	written := make(chan struct{})
	(*capture)(func(payload []byte) {
		write(payload)
		close(written)
	})
	select {
	case <-written:
	case <-st.lifetime.Done():
	case <-time.After(captureTimeout):
		st.o.Logger.Warn("checkpoint skipped: the loops did not respond")
	}
}

// lastCheckpoint makes one after the loops have stopped. A cluster node has made its own before (Server.Stop).
func (st *store) lastCheckpoint() {
	// A loop that gave up waiting has not applied what other loops wrote for it later. The next start replays that.
	if st.log.Err() != nil || st.cluster != nil || !st.log.Delivered() {
		return
	}
	captures := make([]*engine.Capture, st.engine.Config().Shards)
	for i := range captures {
		captures[i] = st.engine.Shard(i).Capture()
	}
	st.writeNewer(st.log.Durable(), engine.EncodeCaptures(captures))
}

// writeNewer writes a checkpoint unless there is one as new.
func (st *store) writeNewer(index uint64, payload []byte) {
	c := &st.checkpoints
	c.writing.Lock()
	defer c.writing.Unlock()
	if index > c.newest.Load() {
		st.writeCheckpoint(index, payload)
	}
}

// writeCheckpoint reports whether it succeeded. Under checkpoints.writing.
func (st *store) writeCheckpoint(index uint64, payload []byte) bool {
	c := &st.checkpoints
	c.bytes.Store(int64(len(payload)))
	if err := st.log.WriteCheckpoint(index, payload); err != nil {
		st.o.Logger.Warn("checkpoint failed", "index", index, "error", err)
		return false
	}
	c.newest.Store(max(index, c.newest.Load()))
	st.maintenance.Wake()
	return true
}
