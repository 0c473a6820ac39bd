package engine

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	pinnedBytesMin = 64 << 20  // by which pins may keep all topics together above twice their size limits
	pinnedMsMax    = 3_600_000 // for which they may keep a message beyond its TTL
)

// Pin asks retention to keep a partition's messages from an offset on, for a reader that is on its way to a fixed end.
// It is this node's own: only the leader's decisions depend on it, not what applying them does. A purge ignores it.
//
// Any goroutine may use one.
type Pin struct {
	pins      *pins
	partition *Partition
	offset    atomic.Uint64
}

// pins is shared by the readers' loops and the shards.
type pins struct {
	mutex sync.Mutex
	of    map[*Partition][]*Pin
	// The floors that retention has decided on, until they are applied. A new pin comes too late for those.
	decided map[*Partition]uint64
	waiting map[*Partition]bool // those in which a pin held retention back at its last check
}

// Pin pins p at an offset. Messages below floor are gone, or will be in a moment.
func (e *Engine) Pin(p *Partition, offset uint64) (pin *Pin, floor uint64) {
	ps := &e.pins
	pin = &Pin{pins: ps, partition: p}
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	if ps.of == nil {
		ps.of = map[*Partition][]*Pin{}
	}
	floor = max(p.Floor(), ps.decided[p])
	pin.offset.Store(max(offset, floor))
	ps.of[p] = append(ps.of[p], pin)
	return pin, floor
}

// Move lets go of the messages below offset.
func (pin *Pin) Move(offset uint64) { pin.offset.Store(offset) }

// Release lets go of all. It may be repeated.
func (pin *Pin) Release() {
	ps, p := pin.pins, pin.partition
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	ps.of[p] = slices.DeleteFunc(ps.of[p], func(other *Pin) bool { return other == pin })
	if len(ps.of[p]) == 0 {
		delete(ps.of, p)
		delete(ps.waiting, p)
	}
}

// RetentionWaiting returns in how many partitions retention is waiting for a pin. Any goroutine may ask.
func (e *Engine) RetentionWaiting() int {
	e.pins.mutex.Lock()
	defer e.pins.mutex.Unlock()
	return len(e.pins.waiting)
}

// SetDiskFull has Retain ignore pins, since writes resume only after it has deleted something.
func (fl *Floors) SetDiskFull(full bool) { fl.diskFull = full }

// decide returns the floor for p, whose policy asks for due. If a pin is lower, it gives way only to what overdue says,
// which is called with the mutex held.
func (ps *pins) decide(p *Partition, due uint64, overdue func() uint64) uint64 {
	if due <= p.Floor() {
		return due
	}
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	lowest := uint64(math.MaxUint64)
	for _, pin := range ps.of[p] {
		if offset := pin.offset.Load(); offset >= p.Floor() { // else its reader has failed already
			lowest = min(lowest, offset)
		}
	}
	wanted := due
	if lowest < due {
		due = min(due, max(lowest, overdue()))
	}
	ps.noteWaiting(p, due < wanted)
	if due > max(p.Floor(), ps.decided[p]) {
		if ps.decided == nil {
			ps.decided = map[*Partition]uint64{}
		}
		ps.decided[p] = due
	}
	return due
}

func (ps *pins) noteWaiting(p *Partition, waits bool) {
	switch {
	case !waits:
		delete(ps.waiting, p)
	case ps.waiting == nil:
		ps.waiting = map[*Partition]bool{p: true}
	default:
		ps.waiting[p] = true
	}
}

// forget is for a partition that has no floor in flight any more.
func (ps *pins) forget(p *Partition) {
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	delete(ps.decided, p)
}

// forgetAll is forget for those that match.
func (ps *pins) forgetAll(matches func(*Partition) bool) {
	ps.mutex.Lock()
	defer ps.mutex.Unlock()
	maps.DeleteFunc(ps.decided, func(p *Partition, _ uint64) bool { return matches(p) })
	maps.DeleteFunc(ps.waiting, func(p *Partition, _ bool) bool { return matches(p) })
}

// despitePins is the part of a policy that no pin delays. Without it, a slow reader could fill the disk.
func (p Policy) despitePins(topicMayGrow bool) Policy {
	p.TTLMs = max(p.TTLMs, p.TTLMs+min(p.TTLMs, pinnedMsMax)) // the sum may overflow
	if topicMayGrow {
		p.MaxBytes = 0
	}
	return p
}

// mayGrowForPins reports that t is at most twice as large as its size limits would leave it. That suffices for a reader
// that is faster than the producers, because they write less than it has to read. A small topic may have its share of
// pinnedBytesMin instead. It needs the mutex of the pins.
func (e *Engine) mayGrowForPins(t *Topic) bool {
	var allowed, excess, own uint64
	for i, p := range t.partitions {
		size := p.Bytes()
		if limit := e.Retention(t, uint32(i)).MaxBytes; limit > 0 && size > limit {
			size, excess = limit, excess+size-limit
		}
		allowed += size
		if e.pins.waiting[p] {
			own++
		}
	}
	others := uint64(len(e.pins.waiting)) - own
	own = max(own, 1)
	return excess <= max(allowed, pinnedBytesMin*own/(own+others))
}
