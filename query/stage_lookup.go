package query

// lookupStage adds the columns of a lookup.
type lookupStage struct {
	row  *selectRow
	next stage
	left bool

	key   func() *Value
	on    func() bool // may be nil
	table int
	rows  *LookupTable
	count *lookupCount
	run   *fieldRun

	fields []Value // of the table, without the message's own
}

func newLookupStage(r *selectRow, i int) *lookupStage {
	table := len(r.From) + i
	layout, values := r.layouts[table], r.values[r.bases[table]:]
	l := &lookupStage{
		key: r.compileKey(&r.Lookups[i]), table: table, rows: r.tables[i], count: &r.counts.lookups[i],
		run: &r.counts.tables[table].run, fields: values[:len(layout.fields.paths)],
		row: r, left: r.Lookups[i].Left,
	}
	if on := r.Lookups[i].On; on != nil {
		l.on = r.calc.test(on)
	}
	return l
}

func (l *lookupStage) take() error {
	if !l.row.lookUp(l) && !l.left {
		return nil
	}
	return l.next.take()
}

// lookUp adds the columns of a lookup, or nulls if it finds nothing.
func (r *selectRow) lookUp(l *lookupStage) bool {
	key := l.key()
	row, found := l.rows.findRecent(key)
	spelt := key.text
	if !found {
		if isOwnSpelling(key) {
			row, found = l.rows.find(spelt)
		} else if key.kind > Null {
			row, found = r.findRow(l.rows, key)
			spelt = r.key
		}
		if found {
			l.rows.noteFound(key, row)
		}
	}
	if found {
		l.count.matched = true
		r.load(l.table, row)
		if w := r.counts.watch; w != nil && !l.run.takes(shapeOfValues(l.fields), true) && w.active() {
			w.seeRow(l.table, l.fields)
		}
		if l.on == nil || l.on() {
			return true
		}
	} else if !r.screen.rulesOut() {
		l.count.noteMiss(key, spelt)
		if w := r.counts.watch; w.active() {
			w.seeMiss(l.table)
		}
	}
	r.load(l.table, nil)
	return false
}
