package query

import (
	"bytes"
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
	rowsMax, bytesMax  int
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
	r := rankRules{p.Order, p.Distinct, p.WithTies, min(p.Offset, unlimited), unlimited, unlimited, unlimited}
	if p.Limit >= 0 {
		r.limit = min(p.Limit, unlimited)
	}
	return r
}

// closed reports whether no further row can matter.
func (r *ranking) closed() bool {
	return r.limit == 0 || (r.order == nil && (len(r.rows) >= r.limit || r.cutBy != ""))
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
	if r.bar == nil {
		return true
	}
	order := r.compare(r.keys, r.bar)
	return order < 0 || (order == 0 && r.withTies && r.cutBy == "")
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
	if r.cutsNext() {
		return nil
	}
	if r.text, err = o.appendRow(r.text[:0]); err != nil {
		return err
	}
	if textBytes(r.keys) > rowBytesMax {
		return errSortKeyBytes
	}
	row.Key, row.JSON = bytes.Clone(row.Key), bytes.Clone(r.text)
	r.keep(rankedRow{row, cloneValues(r.keys)})
	return nil
}

// cutsNext reports whether the result ends before the next row, whatever that is, and notes why.
func (r *ranking) cutsNext() bool {
	switch {
	case r.order != nil:
	case len(r.rows) >= r.rowsMax:
		r.cutBy = "rows"
		return true
	case r.bytes > r.bytesMax:
		r.cutBy = "output"
		return true
	}
	return false
}

func (r *ranking) keep(row rankedRow) {
	if r.cutsNext() {
		return
	}
	r.rows = append(r.rows, row)
	r.bytes += row.size()
	wanted := r.offset + min(r.limit, r.rowsMax)
	if r.order != nil && (len(r.rows) >= max(r.sortAt, 2*wanted, rankedRowsMin) || r.bytes > r.bytesMax) {
		r.trim()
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

// trim sorts the rows and drops the surplus. Of equal ones, the first to come stay.
func (r *ranking) trim() {
	slices.SortStableFunc(r.rows, func(a, b rankedRow) int { return r.compare(a.keys, b.keys) })
	n := min(len(r.rows), r.offset+r.limit)
	for r.withTies && n > 0 && n < len(r.rows) && r.compare(r.rows[n-1].keys, r.rows[n].keys) == 0 {
		n++
	}
	wanted, cutBy := n, "rows"
	n = min(n, r.offset+r.rowsMax)
	r.bytes = 0
	for i := range n {
		if r.bytes > r.bytesMax-r.bytesMax/4 { // leaves space, or every row would cause a sort
			n, cutBy = i, "memory"
			break
		}
		r.bytes += r.rows[i].size()
	}
	switch {
	case n < wanted:
		r.cutBy = cutBy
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
		k := &r.order[i]
		v, w := &a[i], &b[i]
		switch vNull, wNull := v.kind <= Null, w.kind <= Null; {
		case vNull && wNull:
		case vNull || wNull:
			if vNull == k.NullsFirst {
				return -1
			}
			return 1
		default:
			if order := k.compare(v, w); order != 0 {
				return order
			}
		}
	}
	return 0
}

// finish returns the result, and starts over.
func (r *ranking) finish() (rows []rankedRow, cutBy string) {
	if r.order != nil {
		r.trim()
		r.rows = r.rows[min(r.offset, len(r.rows)):]
	}
	rows, cutBy = r.rows, r.cutBy
	*r = ranking{rankRules: r.rankRules}
	return rows, cutBy
}

// memoryBytes is about what it holds.
func (r *ranking) memoryBytes() int { return r.bytes + r.seenBytes }
