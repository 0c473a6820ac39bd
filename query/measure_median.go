package query

import (
	"encoding/binary"
	"math"
	"math/big"
	"strconv"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// exactQuantiles is quantile_cont, of which median is one, or quantile_disc. It keeps every number, as a float64. An
// interval counts as its seconds and makes the result an interval, as in a sum.
//
// The numbers are in two heaps that meet at the result. So nothing is ever sorted in one go, and OVER can ask for a
// result after each row.
type exactQuantiles struct {
	cells paged[halves]
	all   halves // of the cells of a row

	numbers   int // of all cells
	heldBytes int // of their heaps

	unloaded [2]uint64 // numbers that the heaps of the last cell which was restored have yet to be given
}

// halves is some numbers. The zero value has none.
type halves struct {
	lower   numberHeap // negated, so that the largest is on top; none of them is above one of upper
	upper   numberHeap
	seconds bool
}

func (h *halves) count() int32 { return h.lower.len + h.upper.len }

// at goes through the numbers in no order, except that those of lower come first.
func (h *halves) at(i int32) float64 {
	if i < h.lower.len {
		return -*h.lower.at(i)
	}
	return *h.upper.at(i - h.lower.len)
}

func (h *halves) add(f float64, m *measure) {
	if h.lower.len == 0 || f < -h.lower.top() {
		h.lower.add(-f)
	} else {
		h.upper.add(f)
	}
	h.balance(m)
}

// balance brings the number at or below the result to the top of lower. There must be one.
func (h *halves) balance(m *measure) {
	n := float64(h.count())
	rank := int32((n - 1) * m.fraction)
	if m.op == measureQuantileDisc {
		rank = int32(discreteRank(n, m.fraction))
	}
	for h.lower.len > rank+1 {
		h.upper.add(-h.lower.take())
	}
	for h.lower.len <= rank {
		h.lower.add(-h.upper.take())
	}
}

func (h *halves) addAll(other *halves, m *measure) {
	for i := range other.count() {
		h.add(other.at(i), m)
	}
	h.seconds = h.seconds || other.seconds
}

func (h *halves) quantile(m *measure) Value {
	if h.count() == 0 {
		return NullValue()
	}
	f := -h.lower.top()
	if m.op == measureQuantileCont && h.upper.len > 0 && h.upper.top() != f {
		f = h.interpolate(m.fraction)
	}
	if h.seconds {
		return fromMicros(Duration, f*1e6)
	}
	return finite(f)
}

// interpolate goes by the shortest digits of each number, so the median of 0.1 and 0.2 is 0.15.
func (h *halves) interpolate(fraction float64) float64 {
	weight := shortestRatio(fraction)
	weight.Mul(weight, big.NewRat(int64(h.count()-1), 1))
	weight.Sub(weight, big.NewRat(int64(h.lower.len-1), 1))
	low, span := shortestRatio(-h.lower.top()), shortestRatio(h.upper.top())
	span.Sub(span, low)
	f, _ := low.Add(low, span.Mul(span, weight)).Float64()
	return f
}

func shortestRatio(f float64) *big.Rat {
	r, _ := new(big.Rat).SetString(strconv.FormatFloat(f, 'e', -1, 64)) // it is finite
	return r
}

func (h *halves) heldBytes() int { return h.lower.heldBytes() + h.upper.heldBytes() }

// numberHeap has the least on top. container/heap would allocate for each number.
type numberHeap struct{ paged[float64] }

func (h *numberHeap) top() float64 { return *h.at(0) }

func (h *numberHeap) add(f float64) { h.raise(f, h.push(f)) }

// raise puts a number into a vacant place, or above it.
func (h *numberHeap) raise(f float64, place int32) {
	for parent := (place - 1) / 2; place > 0 && f < *h.at(parent); parent = (place - 1) / 2 {
		*h.at(place), place = *h.at(parent), parent
	}
	*h.at(place) = f
}

// take removes the top. Its vacancy sinks to the bottom, as in aggregation.sift.
func (h *numberHeap) take() float64 {
	top, last := h.top(), h.pop()
	place := int32(0)
	for place < h.len/2 {
		child := 2*place + 1
		if child+1 < h.len && *h.at(child + 1) < *h.at(child) {
			child++
		}
		*h.at(place), place = *h.at(child), child
	}
	h.raise(last, place)
	return top
}

func (h *numberHeap) heldBytes() int {
	const sliceBytes = 24
	return h.footprint(0).held + sliceBytes*cap(h.pages)
}

// count adds the sizes of a cell to the totals, or with a sign of -1 takes them out.
func (q *exactQuantiles) count(h *halves, sign int) {
	q.numbers += sign * int(h.count())
	q.heldBytes += sign * h.heldBytes()
}

func (q *exactQuantiles) grow() { q.cells.push(halves{}) }

func (q *exactQuantiles) add(c int32, m *measure, values []Value, _ uint64) {
	v := &values[m.place]
	if !m.accepts(v) {
		return
	}
	h, f := q.cells.at(c), v.Float()
	if v.kind == Duration {
		h.seconds, f = true, float64(v.Int())+float64(v.nanos)/1e9
	}
	q.count(h, -1)
	h.add(withoutNegativeZero(f), m)
	q.count(h, 1)
}

// merge adds the fewer numbers to the others, so a long session does not pay for each short one that it joins.
func (q *exactQuantiles) merge(into, from int32, m *measure) {
	large, small := q.cells.at(into), q.cells.at(from)
	if large.count() < small.count() {
		*large, *small = *small, *large
	}
	q.count(large, -1)
	large.addAll(small, m)
	q.count(large, 1)
}

func (q *exactQuantiles) set(c int32, to halves) {
	h := q.cells.at(c)
	q.count(h, -1)
	*h = to
	q.count(h, 1)
}

func (q *exactQuantiles) clear(c int32) { q.set(c, halves{}) }

func (q *exactQuantiles) result(cells []int32, m *measure) Value {
	if len(cells) == 1 {
		return q.cells.at(cells[0]).quantile(m)
	}
	q.all.lower.len, q.all.upper.len = 0, 0
	q.all.seconds = false
	for _, c := range cells {
		q.all.addAll(q.cells.at(c), m)
	}
	return q.all.quantile(m)
}

func (q *exactQuantiles) work(c int32) int { return memberWork * int(q.cells.at(c).count()) }

func (q *exactQuantiles) take(c int32, other collector, from int32) {
	q.set(c, *other.(*exactQuantiles).cells.at(from))
}

func (q *exactQuantiles) shrink() { q.all = halves{} }

// appendState encodes a cell. Its numbers are its members, each an f64: first the lower ones, then the upper ones.
//
//	is_interval u8 | lower uvarint | upper uvarint
func (q *exactQuantiles) appendState(b []byte, c int32) []byte {
	h := q.cells.at(c)
	b = binary.AppendUvarint(appendBool(b, h.seconds), uint64(h.lower.len))
	return binary.AppendUvarint(b, uint64(h.upper.len))
}

func (q *exactQuantiles) restore(r *codec.Reader, _ *jsonscan.Scanner, c int32) {
	q.cells.at(c).seconds = r.Bool()
	q.unloaded = [2]uint64{r.Uvarint(), r.Uvarint()}
	r.Require(q.unloaded[0] > 0 || q.unloaded[1] == 0)
}

func (q *exactQuantiles) firstMember(c int32) int32 { return q.memberFrom(c, 0) }

func (q *exactQuantiles) memberFrom(c, id int32) int32 {
	if id < q.cells.at(c).count() {
		return id
	}
	return none
}

func (q *exactQuantiles) appendMember(b []byte, c, id int32) (_ []byte, next int32) {
	return appendFloats(b, q.cells.at(c).at(id)), q.memberFrom(c, id+1)
}

func (q *exactQuantiles) lacksMembers() bool { return q.unloaded != [2]uint64{} }

func (q *exactQuantiles) restoreMember(r *codec.Reader, _ *jsonscan.Scanner, c int32) {
	h, f := q.cells.at(c), readFinite(r)
	q.count(h, -1)
	if q.unloaded[0] > 0 {
		h.lower.add(-f)
		q.unloaded[0]--
	} else {
		r.Require(f >= -h.lower.top())
		h.upper.add(f)
		q.unloaded[1]--
	}
	q.count(h, 1)
}

func (q *exactQuantiles) usage(cells int32) usage {
	held := q.heldBytes + q.all.heldBytes()
	saved := 3*int(cells) + 8*q.numbers + q.numbers/127 // a count takes a second byte only from 128 on
	return usage{q.cells.footprint(cells).plus(footprint{held, held}), 8 * q.numbers, saved}
}

// withoutNegativeZero makes -0 a 0, before or after which it would come by chance.
func withoutNegativeZero(f float64) float64 {
	if f == 0 {
		return 0
	}
	return f
}

// discreteRank is how many of n numbers come before the smallest that at least that fraction of them do not exceed.
func discreteRank(n, fraction float64) float64 {
	// The product is rounded by itself on every processor. It may then be too large in its last digit: 100 × 0.07 is.
	return max(math.Ceil(float64(n*fraction)*(1-0x1p-50))-1, 0)
}
