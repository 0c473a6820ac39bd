package query

// watchedTable follows the fields of a table's messages. Most messages have the same kinds of values as an earlier one.
// So it only counts those, and tells the fields when one of their hundreds may end.
type watchedTable struct {
	fields  []watchedField
	batches []fieldBatch
	room    struct{ all, passed int } // messages until then

	last *fieldBatch // of the last message
	run  *fieldRun   // nil if the table has none
}

// fieldRun counts further messages for the last one's batch, until there is more to do. It is the hot path.
type fieldRun struct {
	shape         uint64
	left, granted uint8
	passed        uint8
}

// takes reports whether it has counted a message.
func (r *fieldRun) takes(shape uint64, passed bool) bool {
	if shape != r.shape || r.left == 0 {
		return false
	}
	r.left--
	if passed {
		r.passed++
	}
	return true
}

// addKind makes a shape, which is a hash of the kinds of some values.
func addKind(shape uint64, k Kind) uint64 { return shape*17 + uint64(k) }

func shapeOfValues(values []Value) (shape uint64) {
	for i := range values {
		shape = addKind(shape, values[i].kind)
	}
	return shape
}

// beginRun lets at most so many messages like the last go by. None of them may end a hundred.
func (t *watchedTable) beginRun(most int) {
	if t.run != nil && !t.last.lacks {
		n := uint8(min(most, t.room.all, t.room.passed) - 1)
		*t.run = fieldRun{shape: t.last.shape, left: n, granted: n}
	}
}

// endRun returns how many have gone by, and how many of those have passed.
func (t *watchedTable) endRun() (all, passed uint8) {
	all, passed = t.run.granted-t.run.left, t.run.passed
	*t.run = fieldRun{}
	t.last.passed += passed
	t.last.rejected += all - passed
	t.room.all -= int(all)
	t.room.passed -= int(passed)
	return all, passed
}

// watchedField says where a table's values have a field.
type watchedField struct {
	*fieldWatch
	name      string
	place     int
	filtering bool // else only messages that pass the filter need it, and the others may be of another kind
}

// fieldBatch counts messages whose values have the same kinds.
type fieldBatch struct {
	shape uint64
	kinds []Kind // by field
	lacks bool   // a field that the filter needs

	passed, rejected, ruledOut uint8
}

// fieldBatchesMax is how many a table has. Any further kind of message takes the place of the last.
const fieldBatchesMax = 8

// see takes the values of a message, and reports whether they are like the last. s is asked only if it has not passed.
func (t *watchedTable) see(values []Value, shape uint64, passed bool, s screener) (alike bool) {
	if alike = t.last != nil && t.last.shape == shape; !alike {
		t.last = t.batchOf(shape, values)
	}
	b := t.last
	switch {
	case passed:
		b.passed++
		t.room.passed--
	case b.lacks && s.rulesOut():
		b.ruledOut++
	default:
		b.rejected++
	}
	t.room.all--
	if t.room.all <= 0 || t.room.passed <= 0 {
		t.flush()
	}
	return alike
}

func (t *watchedTable) batchOf(shape uint64, values []Value) *fieldBatch {
	for i := range t.batches {
		if t.batches[i].shape == shape {
			return &t.batches[i]
		}
	}
	if len(t.batches) < fieldBatchesMax {
		t.batches = append(t.batches, fieldBatch{kinds: make([]Kind, len(t.fields))})
	}
	b := &t.batches[len(t.batches)-1]
	t.tell(b)
	b.shape, b.lacks = shape, false
	for i := range t.fields {
		f := &t.fields[i]
		b.kinds[i] = values[f.place].kind
		b.lacks = b.lacks || (f.filtering && b.kinds[i] <= Null)
	}
	return b
}

// flush brings the fields up to date.
func (t *watchedTable) flush() {
	for i := range t.batches {
		t.tell(&t.batches[i])
	}
	t.room.all, t.room.passed = hundred, hundred
	for i := range t.fields {
		if f := &t.fields[i]; f.filtering {
			t.room.all = min(t.room.all, f.room())
		} else {
			t.room.passed = min(t.room.passed, f.room())
		}
	}
}

// tell empties a batch into the fields.
func (t *watchedTable) tell(b *fieldBatch) {
	all := b.passed + b.rejected + b.ruledOut
	if all == 0 {
		return
	}
	for i, kind := range b.kinds {
		f, n := &t.fields[i], all
		if kind == Missing {
			f.missing += uint64(all)
		}
		if !f.filtering {
			n = b.passed
		} else if kind <= Null {
			n -= b.ruledOut
		}
		if n > 0 {
			f.see(typeOfKind[kind], n)
		}
	}
	b.passed, b.rejected = 0, 0
	b.ruledOut = 0
}
