package aof

import (
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// segment is a segment file in use, or a spare.
type segment struct {
	// First is constant once the segment is in use. What else changes is guarded by Log.mu.
	*format.Segment

	file    File                  // write-through; nil once sealed and durable; under Log.mu, then the indexer's
	indexed bool                  // has its sidecar; under Log.mu
	img     atomic.Pointer[image] // nil when only the file has the bytes; readers race with its eviction
	side    atomic.Pointer[format.Sidecar]

	summary   atomic.Pointer[summary] // nil while the stream table is on the heap; changes under loading
	tableLost atomic.Pointer[Damage]  // why it has had runs without sections, if ever (boundLostRuns)
	proxyOf   *summary                // if this is no file, but a summary's place in the index; constant

	// allBeforeMs is later than the time of every record. It is 0 until the segment's index has been read, and 0 or
	// the highest value if that cannot tell.
	allBeforeMs atomic.Uint64

	// unwritten is where the blocks begin that are merely allocated; 0: nowhere. Under Log.maintenance.
	unwritten int64

	plainUntil uint64 // it is not compressed until Options.ColdBefore reaches this; under reclaimer.mu
	// lackedWith is the space that there was when compressing it found too little; 0: it has not. Under reclaimer.mu.
	lackedWith int64

	damage         atomic.Pointer[Damage]      // the first that was met; nil: none is known
	placeholder    bool                        // Open could not read it (placeholder.go); constant
	partlyIndexed  bool                        // a placeholder whose index may lack messages; constant
	excerptMark    atomic.Pointer[format.Mark] // a frame that Excerpt has passed, for when there is no sidecar
	replacing      atomic.Bool                 // a rewrite or a refill is using the temporary names made from First
	missingIndex   uint64                      // the index of which the last Refill found no copy; Refill's own
	refillAttempts int                         // to refill it; Refill's own
	sample         sample                      // of its records; Reclaim's and RollIntoReserve's own
	malformed      bool                        // could not be rewritten although its checksums hold; under reclaimer.mu
	liveWhenGrown  float64                     // see leaveAsItIs; under reclaimer.mu
	forecast       forecast                    // under reclaimer.mu

	// lost is nil unless this is the placeholder of a lost front, which held nothing alive but these offsets. Constant.
	lost map[record.Stream]Range

	loading sync.Mutex  // held to load or rebuild the sidecar, and to set gone
	removed atomic.Bool // no longer part of the log; set once, after it was taken out of the index
}

// freeFrom is what can still be appended from pos on, in whole blocks.
func (s *segment) freeFrom(pos int64) int64 { return s.Size - disk.BlockUp(pos) }

// fileBytes is the space that sealed segments take.
func fileBytes(segs []*segment) (total int64) {
	for _, s := range segs {
		total += s.FileBytes()
	}
	return total
}

// acquireImage returns the segment's image with a reference, or nil.
func (s *segment) acquireImage() *image {
	m := s.img.Load()
	if m == nil || !m.acquire() {
		return nil
	}
	return m
}

// dropImage gives up the log's reference.
func (s *segment) dropImage() {
	if m := s.img.Swap(nil); m != nil {
		m.release()
	}
}

// markRemoved marks the segment as gone, once the index has forgotten it, and closes its sidecar.
func (s *segment) markRemoved() {
	s.loading.Lock()
	defer s.loading.Unlock()
	s.removed.Store(true)
	s.closeSidecar()
}

// closeSidecar leaves it to the next reader to open the sidecar again.
func (s *segment) closeSidecar() {
	if side := s.side.Swap(nil); side != nil {
		side.Close()
	}
}

// close releases what the segment holds. Its image stays mapped unless the disk is idle.
func (s *segment) close(idle bool) error {
	if idle {
		s.dropImage()
	}
	s.closeSidecar()
	if s.file != nil {
		return s.file.Close()
	}
	return nil
}
