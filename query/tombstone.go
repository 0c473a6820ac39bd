package query

import "slices"

// A tombstone deletes its key. It has no value, so it is in no row, but nothing is wrong with it. A pipeline that makes
// a row of each message passes it on.

// deletes reports whether m is a tombstone. The rules of 0.8.0 decode its value, which is empty.
func (r *rules) deletes(m *Message) bool { return m.Tombstone && !r.former() }

// passTombstone gives the deletion of the row that m's key has had.
func (o *queryOperator) passTombstone(m *Message, emit func(Row)) {
	var key []byte
	if o.sql != nil {
		key = o.sql.deletedKey(m, &o.key)
	} else if m.HasKey && o.admitsTombstone(m) {
		key = m.Key
	}
	if key != nil {
		emit(Row{Key: key, TimeMs: m.TimeMs, Tombstone: true})
	}
}

// admitsTombstone applies the conditions on the key and the headers. Nobody knows what the others said of its row.
func (e *evaluator) admitsTombstone(m *Message) bool {
	e.matcher.message = m
	for i := range e.q.filter {
		c := &e.q.filter[i]
		if c.op > opNot && (c.part == partKey || c.part == partHeader) && !e.matcher.all(e.q.filter[i:i+1], nil) {
			return false
		}
	}
	return true
}

// deletedKey is the key of the row that a tombstone deletes, or nil. It uses buf.
func (r *selectRow) deletedKey(m *Message, buf *[]byte) []byte {
	if r.keysByValue {
		return nil
	}
	r.begin()
	r.reader.readTombstone(m)
	for _, holds := range r.ownConditions {
		if !holds() {
			return nil
		}
	}
	return r.rowKey(m, buf)
}

// compileOwnConditions takes the parts of WHERE that a tombstone can meet.
func (r *selectRow) compileOwnConditions() {
	conditions := []*Expr{r.Where}
	if r.Where != nil && r.Where.Op == "and" {
		conditions = r.Where.Args
	}
	for _, e := range conditions {
		if e != nil && !needsValue(e) {
			r.ownConditions = append(r.ownConditions, r.calc.test(e))
		}
	}
}

// needsValue reports whether e, which may be nil, reads something that a tombstone of the first table lacks.
func needsValue(e *Expr) (needs bool) {
	e.Walk(func(e *Expr) {
		own := e.Table == 0 && ((e.Op == OpMeta && e.Name != MetaMessage) || e.KeyPath() != nil)
		needs = needs || ((e.Op == OpField || e.Op == OpMeta) && !own)
	})
	return needs
}

// keyColumn is the expression of the column _key, or nil.
func (s *Select) keyColumn() *Expr {
	if i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Name == MetaKey }); i >= 0 {
		return s.Columns[i].Expr
	}
	return nil
}

// KeysByValue reports whether a pipeline makes a row of each message, but cannot tell which one a tombstone deletes.
func (s *Select) KeysByValue() bool { return !s.Grouped && s.Join == nil && needsValue(s.keyColumn()) }

// KeyPath is the path into the message's key that a leaf such as _key.id names, or nil.
func (e *Expr) KeyPath() Path {
	if e.Op != OpField {
		return nil
	}
	if path, _ := ParsePath(e.Name); len(path) > 1 && path[0] == MetaKey {
		return path[1:]
	}
	return nil
}
