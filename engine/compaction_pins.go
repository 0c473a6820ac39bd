package engine

import (
	"cmp"
	"math"
	"sync"

	"ayder/internal/record"
)

// rowPins keeps compaction from removing the rows that running queries have yet to read. Each node has its own.
type rowPins struct {
	mutex sync.Mutex
	of    map[uint32]map[*rowPin]struct{} // by topic
}

type rowPin struct {
	ends   []uint64 // by partition
	seenMs uint64   // when the cleaner first asked; 0: not yet
}

// PinCurrentRows keeps the messages that are now t's current rows: until release, this node's cleaner does not look at
// later messages. The pin gives way after an hour, on a full disk, and to retention. So a reader must still fail if a
// row is missing. Any goroutine may call either function, and release may be repeated.
func (e *Engine) PinCurrentRows(t *Topic) (release func()) {
	ps, pin := &e.rowPins, new(rowPin)
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	for _, p := range t.partitions { // under the lock, so that no scan which misses the pin has seen more
		pin.ends = append(pin.ends, p.Next())
	}
	if ps.of == nil {
		ps.of = map[uint32]map[*rowPin]struct{}{}
	}
	if ps.of[t.id] == nil {
		ps.of[t.id] = map[*rowPin]struct{}{}
	}
	ps.of[t.id][pin] = struct{}{}
	return func() {
		ps.mutex.Lock()
		defer ps.mutex.Unlock()
		delete(ps.of[t.id], pin)
		if len(ps.of[t.id]) == 0 {
			delete(ps.of, t.id)
		}
	}
}

// PinnedEnd is the offset from which the cleaner must leave a partition's messages out, or the largest number. It must
// read the partition's end before it asks. Any goroutine may.
func (e *Engine) PinnedEnd(s record.Stream, nowMs uint64) uint64 {
	ps, end := &e.rowPins, uint64(math.MaxUint64)
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	for pin := range ps.of[s.Topic] {
		pin.seenMs = cmp.Or(pin.seenMs, nowMs)
		switch {
		case nowMs >= pin.seenMs+pinnedMsMax:
		case int(s.Partition) < len(pin.ends):
			end = min(end, pin.ends[s.Partition])
		default: // the topic has grown since
			end = 0
		}
	}
	return end
}
