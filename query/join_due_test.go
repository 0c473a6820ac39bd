package query

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMessagesAreDueInOrderWhereverTheyWait(t *testing.T) {
	for _, disordered := range []int{0, 10, 100} { // of a hundred
		r, b := rand.New(rand.NewPCG(1, 2)), newJoinBuffer()
		var want []joinDue
		order := func(x, y joinDue) int {
			if b.earlier(x, y) {
				return -1
			}
			return 1
		}
		const messages, mostWaiting = 12 * pageItems, 3 * pageItems
		for i := range int64(messages) {
			e := joinEntry{timeMs: i / 3, offset: uint64(i), side: uint8(min(r.IntN(8), 1))}
			if r.IntN(100) < disordered {
				e.timeMs -= r.Int64N(500)
			}
			d := joinDue{e.timeMs, b.add(e, []byte{byte(i)}, nil, e.timeMs)}
			at, _ := slices.BinarySearchFunc(want, d, order)
			want = slices.Insert(want, at, d)
			if i == messages/2 && disordered > 0 {
				later := func(d joinDue) (joinDue, bool) { return joinDue{d.dueMs + int64(d.slot%7), d.slot}, true }
				b.requeue(later)
				for i := range want {
					want[i], _ = later(want[i])
				}
				slices.SortFunc(want, order)
			}
			for len(want) > int(min(mostWaiting, messages-1-i)) {
				first := b.due.first
				if first != want[0] || int(b.due.len) != len(want) {
					t.Fatalf("%v is the first of %d, and not %v of %d", first, b.due.len, want[0], len(want))
				}
				b.leave(first.slot)
				b.pop()
				b.free(first.slot)
				want = want[1:]
			}
		}
		places := b.due.runs[leftSide].cap + b.due.runs[rightSide].cap
		if places > 2*mostWaiting || (disordered == 0 && b.due.heap.cap > 0) {
			t.Errorf("%d%% out of order: runs have %d places, and the heap %d", disordered, places, b.due.heap.cap)
		}
	}
}
