package query

import "slices"

// rowFormat is the Format in which one block of a statement gives its rows to the next: the value of each of these
// columns in turn, as appendSubqueryColumn encodes it. So the next block reads them like the messages of a topic, but
// times stay times, and nothing is parsed twice.
type rowFormat []string

// NewDecoder implements Format. Each path is the name of a column.
func (f rowFormat) NewDecoder(paths []Path) Decoder {
	var places rowDecoder
	for place, path := range paths {
		column := slices.Index(f, path[0])
		for len(places) <= column {
			places = append(places, -1)
		}
		places[column] = place
	}
	return places
}

// MemoryBytes implements Format.
func (rowFormat) MemoryBytes() int { return 0 }

// rowDecoder has the place of each column up to the last that is wanted, or -1.
type rowDecoder []int

// Decode implements Decoder.
func (d rowDecoder) Decode(b []byte, dst []Value) error {
	var unwanted Value
	for _, place := range d {
		v := &unwanted
		if place >= 0 {
			v = &dst[place]
		}
		b = v.load(b)
	}
	return nil
}

// AppendJSON implements Decoder. Nothing asks for it: a star is a column of its own.
func (rowDecoder) AppendJSON(dst []byte, _ int) []byte { return append(dst, "{}"...) }

// Work implements Decoder.
func (rowDecoder) Work() int { return 0 }

// MemoryBytes implements Decoder.
func (rowDecoder) MemoryBytes() int { return 0 }

// appendEncoded appends the row in its rowFormat.
func (o *projection) appendEncoded(b []byte) ([]byte, error) {
	from := len(b)
	for i := range o.columns {
		if b = appendSubqueryColumn(b, o.columns[i].value()); len(b)-from > o.bytesMax {
			return b, o.errTooLarge()
		}
	}
	return b, nil
}

// columnNames are those of a subquery.
func (t *Table) columnNames() (names []string) {
	s := t.Subqueries[0]
	if s.Over == nil {
		for _, c := range s.Columns {
			names = append(names, c.Name)
		}
		return names
	}
	names = s.From[0].columnNames()
	for _, call := range s.Over.Calls {
		names = append(names, call.Column)
	}
	return names
}

// zoneRules are those of a subquery's statement.
func (t *Table) zoneRules() []string { return t.Subqueries[0].Blocks()[0].ZoneRules }

// origin is the expression that gives a column of the block's rows.
func (s *Select) origin(leaf *Expr) *Expr {
	if s.Over == nil {
		return s.column(leaf.Name)
	}
	own := *leaf
	own.Table = 0
	if slices.ContainsFunc(s.Over.Calls, func(c OverCall) bool { return c.Column == leaf.Name }) {
		own.Op = OpAggregate
	}
	return &own
}

// isMeta reports whether e, which may be nil, is that part of the message which the block's row is made of.
func (s *Select) isMeta(e *Expr, name string) bool {
	if e == nil || !e.isColumn() || e.Table != 0 || s.Join != nil {
		return false
	}
	for _, branch := range s.From[0].Subqueries {
		if !branch.isMeta(branch.origin(e), name) {
			return false
		}
	}
	return s.From[0].Subqueries != nil || (e.Op == OpMeta && e.Name == name)
}
