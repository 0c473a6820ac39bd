package query

// A tombstone deletes its key. It has no value, so it is in no row, but nothing is wrong with it. A pipeline that makes
// a row of each message passes it on.

// deletes reports whether m is a tombstone. The rules of 0.8.0 decode its value, which is empty.
func (r *rules) deletes(m *Message) bool { return m.Tombstone && !r.former() }

// passTombstone gives the deletion of the row that m's key has had.
func (o *queryOperator) passTombstone(m *Message, emit func(Row)) {
	if !m.HasKey {
		return
	}
	var key []byte
	if o.sql != nil {
		key = o.sql.deletedKey(m, &o.key)
	} else if o.admitsTombstone(m) {
		key = m.Key
	}
	if key == nil {
		return
	}
	row := Row{Key: key, TimeMs: m.TimeMs, Tombstone: true}
	if o.sql != nil && o.sql.isSubquery { // the next block may need the columns that are made of the key
		o.row, _ = o.sql.output.appendRow(o.row[:0])
		row.JSON = o.row
	}
	emit(row)
}

// admitsTombstone applies the conditions on the key and the headers. Nobody knows what the others said of its row.
func (e *evaluator) admitsTombstone(m *Message) bool {
	e.matcher.message = m
	needsValue := func(c *condition) bool { return c.part == partField || c.part == partValue }
	for i := range e.q.filter {
		if c := &e.q.filter[i]; !c.has(needsValue) && !e.matcher.holds(c, nil) {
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
	clear(r.values)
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
	for _, e := range termsOf(r.Where) {
		if !e.reads(variesWithinKey) {
			r.ownConditions = append(r.ownConditions, r.calc.test(e))
		}
	}
}

// variesWithinKey reports whether a tombstone may differ in a column from the message that it deletes.
func variesWithinKey(leaf *Expr) bool {
	if leaf.Origins != nil {
		return leaf.Table != 0 || !leaf.originsAre(func(e *Expr) bool { return !e.reads(variesWithinKey) })
	}
	isPlace := leaf.Op == OpMeta && (leaf.Name == MetaTopic || leaf.Name == MetaPartition)
	return leaf.Table != 0 || (!isPlace && !isOfKey(leaf))
}

func isOfKey(leaf *Expr) bool {
	return (leaf.Op == OpMeta && leaf.Name == MetaKey) || leaf.KeyPath() != nil ||
		leaf.originsAre(func(e *Expr) bool { return e.reads(isOfKey) })
}

// KeysByValue reports whether a pipeline makes a row of each message, but cannot tell which one a tombstone deletes.
func (s *Select) KeysByValue() bool {
	key := s.column(MetaKey)
	return !s.Grouped && !s.Remembers() && key != nil && (key.reads(variesWithinKey) || !key.reads(isOfKey))
}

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
