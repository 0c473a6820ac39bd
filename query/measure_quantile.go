package query

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/DataDog/sketches-go/ddsketch/mapping"
	"github.com/DataDog/sketches-go/ddsketch/store"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// Saved states depend on both.
const (
	quantileExactMax = 128  // numbers that are kept as they are
	quantileError    = 0.01 // of a result from more, relative to the true one
)

// quantileBuckets maps a magnitude to its bucket. The error is for an accuracy that is not between 0 and 1.
var quantileBuckets, _ = mapping.NewLogarithmicMapping(quantileError)

// quantiles is approx_quantile: the smallest of the numbers that at least the given fraction of them do not exceed, as
// DuckDB's quantile_disc has it. Numbers count as float64.
//
// More than quantileExactMax numbers go into a DDSketch (Masson, Rim and Lee, 2019). That counts them in fixed buckets,
// so their order does not matter. A sign's buckets take 920 bytes for each power of ten between its smallest and its
// largest number. They are never collapsed, because then one outlier would spoil every result; the range of float64
// bounds a cell at 1.2 MB.
type quantiles struct {
	cells paged[distribution]
	all   distribution // of the cells of a row

	bytes      int // of all cells, beyond the struct
	spareBytes int // that their slices have unused
	savedBytes int // beyond a byte for each cell
}

// distribution is some numbers. The zero value is empty.
type distribution struct {
	exact  []float64
	sketch *sketch // instead
}

type sketch struct {
	*ddsketch.DDSketch
	least, most float64
}

// sketchBytes is what a sketch takes besides the buckets in use, about. As groupBytes, it must not change.
const sketchBytes = 1024

func newSketch() *sketch {
	buckets := ddsketch.NewDDSketch(quantileBuckets, store.NewDenseStore(), store.NewDenseStore())
	return &sketch{buckets, math.Inf(1), math.Inf(-1)}
}

func (s *sketch) add(f float64) {
	s.least, s.most = min(s.least, f), max(s.most, f)
	limit := quantileBuckets.MaxIndexableValue()
	if err := s.Add(max(-limit, min(f, limit))); err != nil {
		panic("bug: a sketch refuses a finite number: " + err.Error())
	}
}

// stores returns the buckets of the negative numbers, and those of the positive ones.
func (s *sketch) stores() [2]store.Store {
	return [2]store.Store{s.GetNegativeValueStore(), s.GetPositiveValueStore()}
}

// bucketRange returns the index of the first bucket that is not empty, and how many there are up to the last such.
func bucketRange(buckets store.Store) (first, count int) {
	if buckets.IsEmpty() {
		return 0, 0
	}
	first, _ = buckets.MinIndex() // only an empty one has an error
	last, _ := buckets.MaxIndex()
	return first, last - first + 1
}

// at estimates the number that has so many before it in sorted order.
func (s *sketch) at(rank float64) float64 {
	negative, positive := s.GetNegativeValueStore(), s.GetPositiveValueStore()
	var f float64
	switch below := negative.TotalCount(); {
	case rank == 0:
		return s.least
	case rank == s.GetCount()-1:
		return s.most
	case rank < below:
		f = -s.Value(negative.KeyAtRank(below - 1 - rank))
	case rank >= below+s.GetZeroCount():
		f = s.Value(positive.KeyAtRank(rank - below - s.GetZeroCount()))
	}
	return max(s.least, min(f, s.most))
}

func (d *distribution) count() uint64 {
	if d.sketch != nil {
		return uint64(d.sketch.GetCount())
	}
	return uint64(len(d.exact))
}

func (d *distribution) add(f float64) {
	if d.sketch == nil && len(d.exact) < quantileExactMax {
		d.exact = append(d.exact, f)
		return
	}
	d.approximate().add(f)
}

// approximate moves the numbers into a sketch, if they are not in one.
func (d *distribution) approximate() *sketch {
	if d.sketch == nil {
		d.sketch = newSketch()
		for _, f := range d.exact {
			d.sketch.add(f)
		}
		d.exact = nil
	}
	return d.sketch
}

func (d *distribution) merge(e *distribution) {
	for _, f := range e.exact {
		d.add(f)
	}
	if e.sketch == nil {
		return
	}
	s := d.approximate()
	s.least, s.most = min(s.least, e.sketch.least), max(s.most, e.sketch.most)
	if err := s.MergeWith(e.sketch.DDSketch); err != nil {
		panic("bug: sketches have different buckets: " + err.Error())
	}
}

func (d *distribution) quantile(fraction float64) Value {
	n := float64(d.count())
	if n == 0 {
		return NullValue()
	}
	rank := discreteRank(n, fraction)
	if d.sketch != nil {
		return FloatValue(d.sketch.at(rank))
	}
	slices.Sort(d.exact)
	return FloatValue(d.exact[int(rank)])
}

// bucketWidth is the bytes that a saved sketch of so many numbers has for each bucket.
func bucketWidth(numbers uint64) int { return (bits.Len64(numbers) + 7) / 8 }

// count adds the sizes of a cell to the totals, or with a sign of -1 takes them out.
func (q *quantiles) count(d *distribution, sign int) {
	if d.sketch == nil {
		q.bytes += sign * 8 * len(d.exact)
		q.spareBytes += sign * 8 * (cap(d.exact) - len(d.exact))
		q.savedBytes += sign * (8*len(d.exact) + len(d.exact)/128)
		return
	}
	n := d.count()
	q.bytes += sign * sketchBytes
	q.savedBytes += sign * (uvarintBytes(n) - 1 + 2*8)
	for _, buckets := range d.sketch.stores() {
		first, count := bucketRange(buckets)
		q.bytes += sign * 8 * count
		q.spareBytes += sign * 2 * count // as the library grows them, about
		q.savedBytes += sign * (varintBytes(int64(first)) + uvarintBytes(uint64(count)) + count*bucketWidth(n))
	}
}

func (q *quantiles) grow() { q.cells.push(distribution{}) }

func (q *quantiles) add(c int32, m *measure, values []Value, _ uint64) {
	v := &values[m.place]
	if !m.accepts(v) {
		return
	}
	d := q.cells.at(c)
	q.count(d, -1)
	d.add(withoutNegativeZero(v.Float()))
	q.count(d, 1)
}

func (q *quantiles) merge(into, from int32, _ *measure) {
	d := q.cells.at(into)
	q.count(d, -1)
	d.merge(q.cells.at(from))
	q.count(d, 1)
}

func (q *quantiles) set(c int32, to distribution) {
	d := q.cells.at(c)
	q.count(d, -1)
	*d = to
	q.count(d, 1)
}

func (q *quantiles) clear(c int32) { q.set(c, distribution{}) }

func (q *quantiles) result(cells []int32, m *measure) Value {
	if len(cells) == 1 {
		return q.cells.at(cells[0]).quantile(m.fraction)
	}
	for _, c := range cells {
		q.all.merge(q.cells.at(c))
	}
	v := q.all.quantile(m.fraction)
	q.all = distribution{exact: q.all.exact[:0]}
	return v
}

func (q *quantiles) work(c int32) int {
	d := q.cells.at(c)
	n := memberWork * len(d.exact)
	if d.sketch != nil {
		for _, buckets := range d.sketch.stores() {
			_, count := bucketRange(buckets)
			n += 8 * count
		}
	}
	return n
}

func (q *quantiles) take(c int32, other collector, from int32) {
	q.set(c, *other.(*quantiles).cells.at(from))
}

func (q *quantiles) shrink() { q.all = distribution{} }

// appendState encodes a cell. A bucket is its count, little endian, in as many bytes as the count of all needs. The
// numbers that are in no bucket are zeros.
//
//	count uvarint | up to quantileExactMax: numbers f64
//	              | otherwise: least f64 | most f64 | 2 × (first index zigzag | buckets uvarint | buckets…)
func (q *quantiles) appendState(b []byte, c int32) []byte {
	d := q.cells.at(c)
	b = binary.AppendUvarint(b, d.count())
	if d.sketch == nil {
		return appendFloats(b, d.exact...)
	}
	b = appendFloats(b, d.sketch.least, d.sketch.most)
	width := bucketWidth(d.count())
	for _, buckets := range d.sketch.stores() {
		first, count := bucketRange(buckets)
		b = binary.AppendUvarint(binary.AppendVarint(b, int64(first)), uint64(count))
		from := len(b)
		b = append(b, make([]byte, count*width)...)
		buckets.ForEach(func(index int, n float64) (stop bool) {
			var word [8]byte
			binary.LittleEndian.PutUint64(word[:], uint64(n))
			copy(b[from+(index-first)*width:], word[:width])
			return false
		})
	}
	return b
}

func appendFloats(b []byte, all ...float64) []byte {
	for _, f := range all {
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
	}
	return b
}

func readFinite(r *codec.Reader) float64 {
	f := math.Float64frombits(r.Uint64())
	r.Require(FloatValue(f).kind == Float)
	return f
}

func (q *quantiles) restore(r *codec.Reader, _ *jsonscan.Scanner, c int32) {
	var d distribution
	if n := r.Uvarint(); n > quantileExactMax {
		d.sketch = readSketch(r, n)
	} else {
		for range n {
			d.add(readFinite(r))
		}
	}
	q.set(c, d)
}

// readSketch reads a sketch of so many numbers.
func readSketch(r *codec.Reader, numbers uint64) *sketch {
	const indexMax = 36_000 // no float64 is in a bucket beyond
	s := newSketch()
	s.least = readFinite(r)
	s.most = readFinite(r)
	r.Require(s.least <= s.most && numbers < 1<<53)
	width := uint64(bucketWidth(numbers))
	for _, buckets := range s.stores() {
		first, count := r.Varint(), r.Uvarint()
		r.Require(first >= -indexMax && first <= indexMax && count <= uint64(indexMax-first))
		for i := uint64(0); i < count && !r.Failed(); i++ {
			var word [8]byte
			copy(word[:], r.Bytes(width))
			n := binary.LittleEndian.Uint64(word[:])
			r.Require(n <= numbers)
			buckets.AddWithCount(int(first)+int(i), float64(n))
			numbers -= n
		}
	}
	r.Require(s.AddWithCount(0, float64(numbers)) == nil)
	return s
}

func (q *quantiles) usage(cells int32) usage {
	held := q.bytes + q.spareBytes
	return usage{q.cells.footprint(cells).plus(footprint{held, held}), q.bytes, int(cells) + q.savedBytes}
}
