package query

import (
	"errors"
	"fmt"
)

// elementsMax bounds the rows that UNNEST makes of one message in a pipeline.
const elementsMax = 250_000

var (
	errElements     = fmt.Errorf("UNNEST would make more than %d rows of it", elementsMax)
	errElementBytes = errors.New("the rows that UNNEST makes of it are too large; select fewer columns, " +
		"and leave out the list itself")
	errElementWork = errors.New("it has too many elements for the statement's expressions and columns")
)

// unnested is what the rows of one list have cost a pipeline so far, in all later stages and blocks. A pipeline looks
// at its memory and lets others work only between messages, so these counts have fixed limits, which a replay meets at
// the same element. A query has its limits of time and memory instead.
type unnested struct {
	depth    int // stages that are within their lists
	elements int // that the last stage of a block has had
	bytes    int // that may have been copied into a state
	work     int
}

// enter begins a list.
func (u *unnested) enter() {
	if u.depth == 0 {
		*u = unnested{}
	}
	u.depth++
}

func (u *unnested) leave() { u.depth-- }

func (u *unnested) check() error {
	switch {
	case u.elements > elementsMax:
		return errElements
	case u.bytes > readyBytesMax:
		return errElementBytes
	case u.work > pushedWorkMax:
		return errElementWork
	}
	return nil
}

// isUnnestLimit reports whether err is one of check.
func isUnnestLimit(err error) bool {
	return err == errElements || err == errElementBytes || err == errElementWork
}

// unnestStage gives a row to the next stage once for each element of a list.
type unnestStage struct {
	*Unnest
	row  *selectRow
	next stage

	list   func() *Value
	use    *use
	on     func() bool
	reader *tableReader

	copied  []byte // a computed list, since the calculator begins anew with each element
	element Message
	length  int            // of the list at hand, in a pipeline
	crossed []*unnestStage // earlier ones for each of whose elements this list is the same
}

// newElementLayout is newTableLayout for the table of an Unnest.
func newElementLayout(u *Unnest, table int, exprs []*Expr) (*tableLayout, error) {
	l, err := newTableLayout(new(Table), table, JSONFormat(), nil, exprs)
	if err == nil { // an element has no key, and one that is no object has no fields
		l.rows = "element of " + u.List.Text
		l.key, l.bare = keyLayout{}, -1
	}
	return l, err
}

func newUnnestStage(r *selectRow, i int) *unnestStage {
	u, table := &r.Unnests[i], r.firstUnnest()+i
	s := &unnestStage{
		Unnest: u, row: r, list: r.calc.value(u.List), use: r.counts.useOf(u.List, 'j'), on: r.calc.testIfAny(u.On),
		reader: newTableReader(r.layouts[table], r.values[r.bases[table]:r.bases[table+1]], r.counts.tables[table]),
	}
	if !u.List.reads(func(leaf *Expr) bool { return leaf.Table >= len(r.From) }) {
		s.crossed = r.unnests
	}
	return s
}

func (s *unnestStage) take() error {
	list, found := s.readList(), false
	if made := s.row.unnested; made != nil {
		made.enter()
		defer made.leave()
		if !s.fits(list) {
			return errElements
		}
	}
	s.element.Offset = 0
	for s.element.Value = range items(list) {
		s.element.Offset++
		s.row.begin()
		if s.reader.read(s.reader.decoder, &s.element) == nil && s.on() {
			found = true
			if err := s.next.take(); err != nil {
				return err
			}
		}
		if err := s.proceed(); err != nil {
			return err
		}
	}
	if found || !s.Left {
		return nil
	}
	clear(s.reader.values)
	return s.next.take()
}

// proceed counts the work on an element, and returns the limit that forbids another.
func (s *unnestStage) proceed() error {
	work := messageWork + len(s.element.Value) + s.row.calc.work()
	s.row.pairsWork += work
	if made := s.row.unnested; made != nil {
		made.work += work
		return made.check()
	}
	return s.row.proceed()
}

var emptyList = []byte("[]")

// readList takes what is no list for an empty one.
func (s *unnestStage) readList() []byte {
	v := s.list()
	if v.kind <= Null {
		return emptyList
	}
	s.use.values++
	switch {
	case !v.isArray():
		s.row.calc.reject(s.use, s.List, v, 'j')
		return emptyList
	case s.List.IsLeaf():
		return v.text
	}
	s.copied = append(s.copied[:0], v.text...)
	return s.copied
}

// fits reports whether the message may have the rows of a list. It looks ahead where it can, so that a message which
// has too many is in no row at all.
func (s *unnestStage) fits(list []byte) bool {
	s.length = int(countItems(list))
	ahead := s.length
	for _, earlier := range s.crossed {
		ahead = min(ahead*max(earlier.length, 1), elementsMax+1)
	}
	if s == s.row.unnests[len(s.row.unnests)-1] {
		s.row.unnested.elements += max(s.length, 1)
	}
	return max(ahead, s.row.unnested.elements) <= elementsMax
}
