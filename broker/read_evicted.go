package broker

import (
	"errors"
	"time"

	"ayder/internal/record"
)

const (
	// replayBytes is how much of the tier's cache one page of several partitions may need on a large machine: half.
	replayBytes = 256 << 20
	// A read of an evicted message brings a row group into that cache. Their limit is within these, by the budget.
	rowGroupBytesMin, rowGroupBytesMax = 256 << 10, 4 << 20
	// replayTurn is how long HeldBack lets the same partitions go first.
	replayTurn = 2 * time.Second
)

// ErrFetching ends a read that would have to wait for the tier store, and may not. See WaitingOnlyIf.
var ErrFetching = errors.New("the messages are being fetched from the tier store")

// IsEvicted reports whether [first, end) of s begins with a message that is only in the tier store.
func (b *Broker) IsEvicted(s record.Stream, first, end uint64) bool {
	return first < end && first < b.options.Engine.LocalFloor(s)
}

// WaitingOnlyIf returns a Reader whose Read waits for the tier store only while mayWait returns true. Otherwise it
// begins the fetch and stops with ErrFetching, also if the store is failing. So a page can end with what it has, and
// holds no memory during a wait.
func (b *Broker) WaitingOnlyIf(r Reader, mayWait func() bool) Reader {
	return impatientReader{r, b, mayWait}
}

type impatientReader struct {
	Reader
	broker  *Broker
	mayWait func() bool
}

// Read is Reader's.
func (r impatientReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	stopsAt := func(offset uint64) bool {
		if !block || !r.broker.IsEvicted(s, offset, end) || r.mayWait() {
			return false
		}
		ready, _ := r.broker.Prefetch(s, offset, nil) // A read that may wait gets the error.
		return !ready
	}
	if stopsAt(offset) {
		return offset, ErrFetching
	}
	stopped := false
	next, err := r.Reader.Read(s, offset, end, block, func(sec record.Section) bool {
		if !visit(sec) {
			return false
		}
		stopped = stopsAt(sec.Base + uint64(sec.Count))
		return !stopped
	})
	if stopped && err == nil {
		err = ErrFetching
	}
	return next, err
}

// HeldBack tells which of a page's n partitions should sit it out. The row groups of many evicted partitions do not fit
// into the cache together, so each would be downloaded again for every page. Such partitions take turns by the clock,
// which needs no state. At least one goes on.
func (b *Broker) HeldBack(n int, unread func(i int) (s record.Stream, first, end uint64)) []bool {
	var evicted []int
	for i := range n {
		if b.IsEvicted(unread(i)) {
			evicted = append(evicted, i)
		}
	}
	const goldenRatio = 0x9e3779b9 // spreads the turns evenly, whatever their size
	turn := uint32(b.clock.now() / uint64(replayTurn.Milliseconds()))
	start := int(uint64(turn*goldenRatio) * uint64(len(evicted)) >> 32)
	held, left := make([]bool, n), b.options.Memory.Share(replayBytes)
	for k := range evicted {
		i := evicted[(start+k)%len(evicted)]
		s, _, _ := unread(i)
		left -= 2 * b.rowGroupBytes(s) // One is read ahead.
		held[i] = k > 0 && left < 0
	}
	return held
}

// rowGroupBytes is the size of a partition's row groups: what it has in an average file, up to their limit.
func (b *Broker) rowGroupBytes(s record.Stream) int {
	m := b.options.Engine.Manifest(s.Topic)
	if m == nil || int(s.Partition) >= len(m.Local) {
		return 0
	}
	most := max(b.options.Memory.Share(rowGroupBytesMax), rowGroupBytesMin)
	return int(min(m.Local[s.Partition].Bytes/max(m.Evicted, 1), uint64(most)))
}
