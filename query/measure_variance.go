package query

import (
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// No float64 has more digits after its point, or makes a sum of squares take more bytes.
const (
	momentPlacesMax = 350
	momentBytesMax  = 1024
)

// variances is a variance or a standard deviation, of a sample or of a population.
//
// It sums the numbers and their squares exactly, and rounds only the result. Welford's method with floats would be
// faster, but its last digits depend on the order of the numbers, in which a query and a pipeline differ.
type variances struct {
	cells paged[moments]

	one, all moments // the number at hand, and those of a row's cells
	scaled   big.Int
	words    [4]big.Word

	bytes      int // of the sums of all cells
	heldBytes  int // their capacity
	savedBytes int // beyond a byte for each cell
}

// moments sums up some numbers. The zero value has none.
type moments struct {
	count   uint64
	places  int     // the most that any of them has after its point
	sum     big.Int // in units of 10^-places
	squares big.Int // in the square of that unit
}

// set makes them those of one number. A double counts as its shortest digits, and a number with more than 38 digits as
// the nearest double.
func (m *moments) set(v *Value) {
	if d, ok := oneWord(v); ok {
		m.sum.SetUint64(d.low)
		if d.negative {
			m.sum.Neg(&m.sum)
		}
		m.places = d.places
	} else {
		var buf digitBuffer
		d := v.digits(buf[:0])
		if !d.exact() {
			d = FloatValue(v.Float()).digits(buf[:0])
		}
		m.places = d.fractionDigits()
		d.scaled(&m.sum, m.places)
	}
	m.count = 1
	m.squares.Mul(&m.sum, &m.sum)
}

// oneWord is a number whose digits fit into 64 bits, with the places that its moments have.
func oneWord(v *Value) (d wideDecimal, ok bool) {
	if d, ok = v.hinted(); ok && d.low%10 != 0 {
		return d, true
	}
	if small, ok := v.small(); ok {
		return small.wide(), true
	}
	d, ok = v.wide()
	return d, ok && d.high == 0 && d.low%10 != 0
}

// addWord is set and add for the usual number, which has no more places than an earlier one. It multiplies machine
// words, which is several times as fast as with big integers. It uses words.
func (m *moments) addWord(v *Value, words *[4]big.Word) bool {
	d, ok := oneWord(v)
	fewer := m.places - d.places
	if !ok || uint(fewer) >= uint(len(powersOfTen)) || bits.UintSize < 64 {
		return false
	}
	d = d.times(uint64(powersOfTen[fewer]), 0)
	var square longDecimal
	square.setProduct(d, d)
	var n big.Int
	words[0], words[1] = big.Word(d.low), big.Word(d.high)
	n.SetBits(words[:2])
	if d.negative {
		m.sum.Sub(&m.sum, &n)
	} else {
		m.sum.Add(&m.sum, &n)
	}
	for i, word := range square.words {
		words[i] = big.Word(word)
	}
	m.squares.Add(&m.squares, n.SetBits(words[:]))
	m.count++
	return true
}

// add uses buf.
func (m *moments) add(other *moments, buf *big.Int) {
	if more := other.places - m.places; more > 0 {
		shifted(&m.sum, &m.sum, more)
		shifted(&m.squares, &m.squares, 2*more)
		m.places = other.places
	}
	fewer := m.places - other.places
	m.count += other.count
	m.sum.Add(&m.sum, shifted(buf, &other.sum, fewer))
	m.squares.Add(&m.squares, shifted(buf, &other.squares, 2*fewer))
}

// shifted returns x·10^places, which it puts into z unless that is x itself.
func shifted(z, x *big.Int, places int) *big.Int {
	var factor big.Int
	for ; places > 0; places -= len(powersOfTen) - 1 {
		x = z.Mul(x, factor.SetInt64(powersOfTen[min(places, len(powersOfTen)-1)]))
	}
	return x
}

// variance is (n·Σx² − (Σx)²) / (n·degrees), and may be infinite.
func (m *moments) variance(degrees uint64) float64 {
	var n, dividend, divisor big.Int
	n.SetUint64(m.count)
	dividend.Sub(dividend.Mul(&n, &m.squares), divisor.Mul(&m.sum, &m.sum))
	divisor.Mul(&n, new(big.Int).SetUint64(degrees))
	return roundedQuotient(&dividend, shifted(&divisor, &divisor, 2*m.places))
}

// count adds the sizes of a cell to the totals, or with a sign of -1 takes them out.
func (s *variances) count(m *moments, sign int) {
	if m.count == 0 {
		return
	}
	s.savedBytes += sign * (uvarintBytes(m.count) + uvarintBytes(uint64(m.places)))
	sum, squares := magnitudeBytes(&m.sum), magnitudeBytes(&m.squares)
	s.bytes += sign * (sum + squares)
	s.heldBytes += sign * (cap(m.sum.Bits()) + cap(m.squares.Bits())) * (bits.UintSize / 8)
	s.savedBytes += sign * (uvarintBytes(uint64(sum)) + uvarintBytes(uint64(squares)) + sum + squares)
}

// magnitudeBytes is len(n.Bytes()). BitLen would be slower, because its time must not depend on the number.
func magnitudeBytes(n *big.Int) int {
	words := n.Bits()
	if len(words) == 0 {
		return 0
	}
	return (len(words)*bits.UintSize - bits.LeadingZeros(uint(words[len(words)-1])) + 7) / 8
}

func (s *variances) grow() { s.cells.push(moments{}) }

func (s *variances) add(c int32, m *measure, values []Value, _ uint64) {
	v := &values[m.place]
	if !m.accepts(v) {
		return
	}
	at := s.cells.at(c)
	s.count(at, -1)
	if !at.addWord(v, &s.words) {
		s.one.set(v)
		at.add(&s.one, &s.scaled)
	}
	s.count(at, 1)
}

func (s *variances) addTo(c int32, other *moments) {
	at := s.cells.at(c)
	s.count(at, -1)
	at.add(other, &s.scaled)
	s.count(at, 1)
}

func (s *variances) merge(into, from int32, _ *measure) { s.addTo(into, s.cells.at(from)) }

func (s *variances) clear(c int32) {
	s.count(s.cells.at(c), -1)
	*s.cells.at(c) = moments{}
}

func (s *variances) result(cells []int32, m *measure) Value {
	all := &s.all
	all.count, all.places = 0, 0
	all.sum.SetInt64(0)
	all.squares.SetInt64(0)
	for _, c := range cells {
		all.add(s.cells.at(c), &s.scaled)
	}
	lost := uint64(0) // degrees of freedom
	if m.op == measureVarSamp || m.op == measureStddevSamp {
		lost = 1
	}
	if all.count <= lost {
		return NullValue()
	}
	f := all.variance(all.count - lost)
	if m.op == measureStddevSamp || m.op == measureStddevPop {
		f = math.Sqrt(f)
	}
	return finite(f)
}

func (s *variances) work(int32) int { return wideWork }

func (s *variances) take(c int32, other collector, from int32) {
	s.addTo(c, other.(*variances).cells.at(from))
}

func (s *variances) shrink() {}

// appendState encodes a cell. The sums are magnitudes, big endian.
//
//	count uvarint | unless that is 0: places uvarint | is_negative u8 | length uvarint, sum | length uvarint, squares
func (s *variances) appendState(b []byte, c int32) []byte {
	m := s.cells.at(c)
	b = binary.AppendUvarint(b, m.count)
	if m.count == 0 {
		return b
	}
	b = appendBool(binary.AppendUvarint(b, uint64(m.places)), m.sum.Sign() < 0)
	for _, magnitude := range [][]byte{m.sum.Bytes(), m.squares.Bytes()} {
		b = append(binary.AppendUvarint(b, uint64(len(magnitude))), magnitude...)
	}
	return b
}

func (s *variances) restore(r *codec.Reader, _ *jsonscan.Scanner, c int32) {
	m := &s.one
	if m.count = r.Uvarint(); m.count == 0 {
		return
	}
	places, isNegative := r.Uvarint(), r.Bool()
	sum, squares := r.Prefixed(), r.Prefixed()
	r.Require(m.count < 1<<53 && places <= momentPlacesMax && max(len(sum), len(squares)) <= momentBytesMax)
	if r.Failed() {
		return
	}
	m.places = int(places)
	m.squares.SetBytes(squares)
	m.sum.SetBytes(sum)
	if isNegative {
		m.sum.Neg(&m.sum)
	}
	s.addTo(c, m)
}

func (s *variances) usage(cells int32) usage {
	f := s.cells.footprint(cells).plus(footprint{s.heldBytes, s.heldBytes})
	return usage{f, s.bytes, int(cells) + s.savedBytes}
}
