package slow

import "encoding/binary"

// Kind is what the history keeps the times of.
type Kind uint8

// The kinds. A request is a Write, a Read or Other.
const (
	Write Kind = iota
	Read
	diskWrite // a synced write of this node's log
	Commit    // of a batch, with its replication
	Other     // is not timed, so that probes and scrapes do not stand for the clients' reads

	kindCount = int(Other)
)

// totals is what has happened in some stretch of time.
type totals struct {
	times    [kindCount]histogram
	slow     [CauseCount]struct{ count, maxNs, sumMs int64 }
	pausedNs int64
	usage    Usage
}

func (t *totals) add(other *totals) {
	for k := range t.times {
		t.times[k].add(&other.times[k])
	}
	for c, slow := range other.slow {
		t.slow[c].count += slow.count
		t.slow[c].sumMs += slow.sumMs
		t.slow[c].maxNs = max(t.slow[c].maxNs, slow.maxNs)
	}
	t.pausedNs += other.pausedNs
	for i, n := range other.usage {
		t.usage[i] += n
	}
}

// numbers visits all of them, always in the same order.
func (t *totals) numbers(visit func(*int64)) {
	for k := range t.times {
		for i := range t.times[k].counts {
			visit(&t.times[k].counts[i])
		}
		visit(&t.times[k].maxNs)
	}
	for c := range t.slow {
		visit(&t.slow[c].count)
		visit(&t.slow[c].maxNs)
		visit(&t.slow[c].sumMs)
	}
	visit(&t.pausedNs)
	for i := range t.usage {
		visit(&t.usage[i])
	}
}

// appendPacked takes a tenth of the memory, because most numbers are small or zero. Each is a varint, and a run of
// zeros is a zero and the run's length.
func (t *totals) appendPacked(dst []byte) []byte {
	zeros := uint64(0)
	t.numbers(func(n *int64) {
		if *n == 0 {
			zeros++
			return
		}
		if zeros > 0 {
			dst = binary.AppendUvarint(append(dst, 0), zeros)
		}
		dst, zeros = binary.AppendUvarint(dst, uint64(*n)), 0
	})
	return dst
}

// unpack replaces t with what appendPacked has made.
func (t *totals) unpack(packed []byte) {
	next := func() uint64 {
		n, size := binary.Uvarint(packed) // zero at the end, for the zeros that were left out
		packed = packed[size:]
		return n
	}
	zeros := uint64(0)
	t.numbers(func(n *int64) {
		*n = 0
		if zeros > 0 {
			zeros--
		} else if *n = int64(next()); *n == 0 {
			zeros = max(next(), 1) - 1
		}
	})
}
