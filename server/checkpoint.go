package server

import (
	"sync"
	"sync/atomic"
	"time"

	"ayder/engine"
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

	newest  atomic.Uint64 // its index
	older   atomic.Uint64 // the index of the one before it, or 0 if that is unknown
	bytes   atomic.Int64  // of the last one that was encoded, whether or not it could be written
	writing sync.Mutex

	sealedBytes int64 // of the segments that were filled since sealed last made one; only the log's goroutine uses it
}

// sealed is called by the log when a segment is full. It makes a checkpoint, unless that would be more than twice as
// large as the data written since the last one. So a store of ten million keys, 200 MB, is not rewritten for every 64
// MiB, and a start after a crash replays half as much as it loads, which takes about as long.
func (st *store) sealed(last uint64) {
	c := &st.checkpoints
	if c.sealedBytes += st.o.Config.SegmentBytes; 2*c.sealedBytes < c.bytes.Load() {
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
	st.checkpoint(index)
}

// worthCheckpoint reports whether a checkpoint at index gains anything. On a full disk that includes one that only
// replaces the older of the two, which decides what may be reclaimed.
func (st *store) worthCheckpoint(index uint64) bool {
	newest := st.checkpoints.newest.Load()
	return index > newest || index+1 == newest && index > st.checkpoints.older.Load() && st.log.Full()
}

// checkpoint makes one at index, which the loops have applied.
func (st *store) checkpoint(index uint64) {
	capture := st.checkpoints.capture.Load()
	if capture == nil || !st.worthCheckpoint(index) {
		return
	}
	written := make(chan struct{})
	(*capture)(func(payload []byte) {
		st.writeCheckpoint(index, payload)
		close(written)
	})
	select {
	case <-written:
	case <-st.lifetime.Done():
	case <-time.After(captureTimeout):
		st.o.Logger.Warn("checkpoint skipped: the loops did not respond", "index", index)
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
	st.writeCheckpoint(st.log.Durable(), engine.EncodeCaptures(captures))
}

func (st *store) writeCheckpoint(index uint64, payload []byte) {
	c := &st.checkpoints
	c.writing.Lock()
	defer c.writing.Unlock()
	if !st.worthCheckpoint(index) {
		return
	}
	c.bytes.Store(int64(len(payload)))
	if err := st.log.WriteCheckpoint(index, payload); err != nil {
		st.o.Logger.Warn("checkpoint failed", "index", index, "error", err)
		return
	}
	newest := c.newest.Load()
	c.older.Store(min(index, newest))
	c.newest.Store(max(index, newest))
}
