package query

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"unsafe"
)

// rankedRowsMin is how many rows are collected, at least, before they are sorted and the surplus is dropped.
const rankedRowsMin = 64

// ranking applies DISTINCT, ORDER BY, OFFSET and LIMIT to rows.
//
// With ORDER BY it collects up to twice the rows that it needs, sorts them, and drops the surplus. The last one that
// stays is then the bar: a row that does not get past it is not even rendered. Rows that do not fit the limits are
// dropped in the same way, so what remains is always the beginning of the whole result.
type ranking struct {
	rankRules
	rows      []rankedRow
	bytes     int
	sortAt    int     // rows
	bar       []Value // nil: there is none yet
	given     int     // rows that have left, without ORDER BY
	passed    int     // rows that OFFSET has dropped, without ORDER BY
	seen      map[string]struct{}
	seenBytes int
	cutBy     string // the limit that has dropped rows which LIMIT wanted

	keys []Value
	text []byte
}

// rankRules say which rows a ranking keeps.
type rankRules struct {
	order              []SortKey
	distinct, withTies bool
	offset, limit      int
	bytesMax           int

	// Of a batch run.
	raise func() bool // asks for a larger bytesMax; may be nil
	pause func()
	// For groups that do not come in the order of their values: it orders those that ORDER BY does not. A row's last
	// key is then its group.
	ties  func(id, other int32) int
	group int32 // of the row at hand
}

// rankedRow is a row in memory of its own.
type rankedRow struct {
	Row
	keys []Value
}

// unlimited is a count that is never reached, and that can be added to another.
const unlimited = math.MaxInt / 4

// rankRules are those of the statement, without limits on the size of the result.
func (p *Program) rankRules() rankRules {
	r := rankRules{
		order: p.Order, distinct: p.Distinct, withTies: p.WithTies, offset: min(p.Offset, unlimited), limit: unlimited,
		bytesMax: unlimited, pause: func() {},
	}
	if p.Limit >= 0 {
		r.limit = min(p.Limit, unlimited)
	}
	return r
}

// closed reports whether no further row can matter.
func (r *ranking) closed() bool {
	return r.limit == 0 || (r.order == nil && (len(r.rows)+r.given >= r.limit || r.cutBy != ""))
}

// admits reports whether the row at hand has to be added.
func (r *ranking) admits(o *projection) bool {
	if r.closed() || (r.distinct && r.repeats(o)) {
		return false
	}
	if r.order == nil && r.passed < r.offset {
		r.passed++
		return false
	}
	r.keys = r.keys[:0]
	for _, key := range o.order {
		r.keys = append(r.keys, *key())
	}
	if r.ties != nil {
		r.keys = append(r.keys, IntValue(int64(r.group)))
	}
	if r.bar == nil {
		return true
	}
	order := r.compare(r.keys, r.bar)
	return order < 0 || (order == 0 && ((r.withTies && r.cutBy == "") || r.breakTie(r.keys, r.bar) < 0))
}

func (r *ranking) repeats(o *projection) bool {
	r.text = o.appendIdentity(r.text[:0])
	if _, seen := r.seen[string(r.text)]; seen {
		return true
	}
	if r.seen == nil {
		r.seen = map[string]struct{}{}
	}
	r.seen[string(r.text)] = struct{}{}
	r.seenBytes += len(r.text) + 2*int(unsafe.Sizeof(""))
	return false
}

// add takes the row that was admitted last. row has its key and time, and is copied.
func (r *ranking) add(o *projection, row Row) (err error) {
	if r.order == nil && r.bytes > r.bytesMax {
		r.cutBy = "memory"
		return nil
	}
	if r.text, err = o.appendRow(r.text[:0]); err != nil {
		return err
	}
	if textBytes(r.keys) > o.bytesMax {
		return errRowBytes("the values of ORDER BY for one row exceed", o.bytesMax, "sort by fewer or shorter ones")
	}
	row.Key, row.JSON = bytes.Clone(row.Key), bytes.Clone(r.text)
	r.keep(rankedRow{row, cloneValues(r.keys)})
	return nil
}

func (r *ranking) keep(row rankedRow) {
	r.rows = append(r.rows, row)
	r.bytes += row.size()
	wanted := r.offset + r.limit
	if len(r.rows) <= wanted {
		r.askFor(r.bytes)
	}
	if r.order != nil && (len(r.rows) >= max(r.sortAt, 2*wanted, rankedRowsMin) || r.bytes > r.bytesMax) {
		r.trim()
	}
}

// askFor raises bytesMax to so many bytes, or as far as it can.
func (r *ranking) askFor(bytes int) {
	for r.bytesMax < bytes && r.raise != nil && r.raise() {
	}
}

func (r *rankedRow) size() int {
	return int(unsafe.Sizeof(*r)) + len(r.Key) + len(r.JSON) + len(r.keys)*int(unsafe.Sizeof(Value{})) +
		textBytes(r.keys)
}

func textBytes(values []Value) (n int) {
	for i := range values {
		n += len(values[i].text)
	}
	return n
}

// trim sorts the rows and drops the surplus. It leaves space, or every row would cause a sort.
func (r *ranking) trim() {
	wanted, bytes := r.sort(), 0
	for i := range wanted {
		bytes += r.rows[i].size()
	}
	r.askFor(2 * bytes)
	r.dropSurplus(wanted, r.bytesMax-r.bytesMax/4)
}

// sort returns how many of the rows are wanted. Of equal ones, the first to come are first. It sorts their indexes,
// because a stable sort of a million rows would move each hundreds of times.
func (r *ranking) sort() (wanted int) {
	from := make([]int32, len(r.rows))
	for i := range from {
		from[i] = int32(i)
	}
	words := r.order[0].sortWords(r.rows, r.pause)
	slices.SortFunc(from, paced(func(i, j int32) int {
		if words[i] != words[j] {
			return cmp.Compare(words[i], words[j])
		}
		a, b := r.rows[i].keys, r.rows[j].keys
		if order := r.compare(a, b); order != 0 {
			return order
		}
		return cmp.Or(r.breakTie(a, b), cmp.Compare(i, j))
	}, r.pause))
	for first := range int32(len(from)) { // each cycle of the permutation, once
		at := first
		for from[at] != first {
			next := from[at]
			r.rows[at], r.rows[next] = r.rows[next], r.rows[at]
			from[at], at = at, next
		}
		from[at] = at
	}
	n := min(len(r.rows), r.offset+r.limit)
	for r.withTies && n > 0 && n < len(r.rows) && r.compare(r.rows[n-1].keys, r.rows[n].keys) == 0 {
		n++
	}
	return n
}

func (r *ranking) breakTie(a, b []Value) int {
	if r.ties == nil {
		return 0
	}
	return r.ties(int32(a[len(a)-1].Int()), int32(b[len(b)-1].Int()))
}

// dropSurplus keeps the sorted rows that are wanted, as far as they begin within so many bytes.
func (r *ranking) dropSurplus(wanted, bytesMax int) {
	n := 0
	for r.bytes = 0; n < wanted && r.bytes <= bytesMax; n++ {
		r.bytes += r.rows[n].size()
	}
	switch {
	case n < wanted:
		r.cutBy = "memory"
	case n >= r.offset+r.limit && r.cutBy != "" && (!r.withTies || r.compare(r.rows[n-1].keys, r.bar) < 0):
		r.cutBy = "" // better rows have come, so those that were dropped are not missed
	}
	if n > 0 && (n < wanted || n >= r.offset+r.limit) {
		r.bar = r.rows[n-1].keys
	}
	r.rows, r.sortAt = slices.Delete(r.rows, n, len(r.rows)), 2*n
}

func (r *ranking) compare(a, b []Value) int {
	for i := range r.order {
		if order := r.order[i].compareAny(&a[i], &b[i]); order != 0 {
			return order
		}
	}
	return 0
}

// compareAny is compare for values that may be null.
func (k *SortKey) compareAny(v, w *Value) int {
	switch vNull, wNull := v.kind <= Null, w.kind <= Null; {
	case !vNull && !wNull:
		return k.compare(v, w)
	case vNull == wNull:
		return 0
	case vNull == k.NullsFirst:
		return -1
	}
	return 1
}

// finish returns the result, and starts over.
func (r *ranking) finish() (rows []rankedRow, cutBy string) {
	if r.order != nil && r.raise != nil { // no further row needs space
		r.dropSurplus(r.sort(), unlimited)
	} else if r.order != nil {
		r.trim()
	}
	if r.order != nil {
		r.rows = r.rows[min(r.offset, len(r.rows)):]
	}
	rows, cutBy = r.rows, r.cutBy
	*r = ranking{rankRules: r.rankRules}
	return rows, cutBy
}

// memoryBytes is about what it holds.
func (r *ranking) memoryBytes() int { return r.bytes + r.seenBytes }
