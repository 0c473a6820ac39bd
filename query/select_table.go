package query

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/codec"
	"ayder/internal/jsonscan"
)

// tableLayout says in which slots a message's columns are: first what the decoder finds, then the message's own.
type tableLayout struct {
	name       string
	rows       string // what a warning calls one
	format     Format
	fields     *fieldSet
	columns    []named // the fields, called as the statement calls them
	leaves     []*Expr // of the columns
	metas      []string
	places     map[string]int // of the fields, by their Expr.Name
	isSubquery bool
	bare       int          // the place of bareColumn, or -1
	marked     map[int]Path // by place, the paths that have subscripts; see subscriptMark
	key        keyLayout
	keySlots   []int // of _key; a subquery may have it more than once

	// What a join or a lookup stores of a message. It is sorted, so that a statement with the same columns in another
	// order can use what is stored.
	kept []*Expr
}

// bareColumn is the column of a message that is no object, such as a sensor's 21.5.
const bareColumn = "value"

// newTableLayout has slots for the columns of table number n in exprs, and keeps those in kept.
func newTableLayout(t *Table, n int, format Format, exprs, kept []*Expr) (*tableLayout, error) {
	fields, err := newSourceFields(&t.Source, t.Name)
	if err != nil {
		return nil, err
	}
	l := &tableLayout{
		name: t.Name, rows: "message read from " + t.Topic + t.Pattern, format: format, fields: fields,
		places: map[string]int{}, kept: columnsOf(kept, n), isSubquery: t.Subqueries != nil,
	}
	for _, leaf := range columnsOf(slices.Concat(exprs, kept), n) {
		if leaf.Op == OpMeta {
			l.metas = append(l.metas, leaf.Name)
			continue
		}
		place, err := fields.add("the column "+leaf.Text, leaf.Name)
		if err != nil {
			return nil, err
		}
		l.places[leaf.Name] = place
		if l.isSubquery { // the block that reads the topic counts what its messages lack
			continue
		}
		l.leaves = append(l.leaves, leaf)
		l.markSubscripts(leaf, place)
		l.columns = append(l.columns, named{place: place, name: leaf.Text})
	}
	l.key = l.newKeyLayout(t.Keys)
	for _, leaf := range columnsOf(slices.Concat(exprs, kept), n) {
		if leaf.isKey() {
			l.keySlots = append(l.keySlots, l.slot(leaf))
		}
	}
	l.bare = -1
	if place, used := l.places[bareColumn]; used {
		l.bare = place
	}
	return l, nil
}

// isKey reports whether e is the column _key, of a topic or through subqueries.
func (e *Expr) isKey() bool {
	return (e.Op == OpMeta && e.Name == MetaKey) || e.originsAre((*Expr).isKey)
}

// restoreKeys is for values that were encoded, which loses that they are keys.
func (l *tableLayout) restoreKeys(values []Value) {
	for _, slot := range l.keySlots {
		values[slot] = asKey(values[slot])
	}
}

// columnsOf lists the distinct columns of a table in exprs, sorted.
func columnsOf(exprs []*Expr, table int) (leaves []*Expr) {
	found := map[string]*Expr{}
	for _, e := range exprs {
		e.Walk(func(e *Expr) {
			if e.isColumn() && e.Table == table && found[e.Op+e.Name] == nil {
				found[e.Op+e.Name] = e
			}
		})
	}
	for _, name := range sortedNames(found) {
		leaves = append(leaves, found[name])
	}
	return leaves
}

// size is the number of slots.
func (l *tableLayout) size() int { return len(l.fields.paths) + len(l.metas) }

func (l *tableLayout) slot(leaf *Expr) int {
	if leaf.Op == OpMeta {
		return len(l.fields.paths) + slices.Index(l.metas, leaf.Name)
	}
	return l.places[leaf.Name]
}

// keptSlots are those of kept.
func (l *tableLayout) keptSlots() (slots []int) {
	for _, leaf := range l.kept {
		slots = append(slots, l.slot(leaf))
	}
	return slots
}

// keptMeaning is the same for layouts that store the same of a message.
func (l *tableLayout) keptMeaning() string {
	var names []string
	for _, leaf := range l.kept {
		names = append(names, leaf.Op+leaf.Name)
	}
	return fmt.Sprintf("%q", names)
}

// tableReader decodes the messages of a table. It belongs to one goroutine.
type tableReader struct {
	*tableLayout
	decoder   Decoder
	values    []Value
	counts    *columnCounts // may be nil
	stored    []int         // the slots of kept
	topicText []byte
	whole     []byte // the message as JSON
	headers   []byte // likewise
	rules     *rules // for keys; those of a lookup's table are set by its operator
	keys      keyReader
	keyed     Value // see readKeyFields

	// Of a lookup's table.
	speller keySpeller
	spelt   []byte
}

// newTableReader returns a reader that fills values, which has the layout's size.
func newTableReader(l *tableLayout, values []Value, counts *columnCounts) *tableReader {
	return &tableReader{
		tableLayout: l, decoder: l.newDecoder(), values: values, counts: counts,
		stored: l.keptSlots(), rules: l.fields.rules, keys: keyReader{keyLayout: &l.key},
	}
}

// read decodes m with d, which is the reader's own decoder or that of the records in one of its files.
func (r *tableReader) read(d Decoder, m *Message) error {
	found := r.values[:len(r.fields.paths)]
	r.whole = r.whole[:0]
	if err := r.decode(d, m, found); err != nil {
		clear(r.values)
		return err
	}
	if r.isSubquery {
		r.restoreKeys(found)
		return nil
	}
	if r.bare >= 0 && found[r.bare].kind == Missing {
		if whole := r.meta(MetaMessage, d, m); whole.kind != JSON || whole.text[0] != '{' {
			found[r.bare] = whole
		}
	}
	if len(r.key.places) > 0 {
		r.readKeyFields(m)
	}
	r.fields.resolve(found)
	for i, name := range r.metas {
		r.values[len(found)+i] = r.meta(name, d, m)
	}
	if len(r.whole) > rowBytesMax {
		return fmt.Errorf("as JSON it has more than %d bytes; select single columns", rowBytesMax)
	}
	if r.counts != nil {
		r.counts.note(found, d)
	}
	return nil
}

// readTombstone is read for a message without a value.
func (r *tableReader) readTombstone(m *Message) {
	if r.isSubquery {
		_ = r.read(r.decoder, m) // their rows always decode
		return
	}
	clear(r.values)
	r.readKeyFields(m)
	r.fields.resolve(r.values)
	for i, name := range r.metas {
		if name != MetaMessage {
			r.values[len(r.fields.paths)+i] = r.meta(name, nil, m)
		}
	}
}

// readKeyFields reads columns such as _key.id, and _key with them.
func (r *tableReader) readKeyFields(m *Message) {
	if m.HasKey {
		r.keyed = r.keys.read(m.Key)
	}
	r.keys.fill(r.values, m.HasKey)
}

func (r *tableReader) meta(name string, d Decoder, m *Message) Value {
	switch name {
	case MetaTopic:
		r.topicText = append(r.topicText[:0], m.TopicName...)
		return StringValue(r.topicText)
	case MetaPartition:
		return IntValue(int64(m.Partition))
	case MetaOffset:
		return UintValue(m.Offset)
	case MetaTime:
		return timeOfMs(int64(min(m.TimeMs, 1<<63-1)))
	case MetaKey:
		switch {
		case !m.HasKey:
			return NullValue()
		case r.rules.former():
			return StringValue(m.Key)
		case len(r.key.places) > 0:
			return r.keyed
		}
		return r.keys.read(m.Key)
	case MetaHeaders:
		r.headers = appendHeaders(r.headers[:0], m.Headers)
		return JSONValue(r.headers)
	}
	if header, ok := strings.CutPrefix(name, MetaHeader); ok {
		return m.header(header)
	}
	if r.whole = d.AppendJSON(r.whole[:0], rowBytesMax); len(r.whole) > rowBytesMax {
		return NullValue()
	}
	return scalarValue(bytes.TrimRight(r.whole[jsonscan.SkipSpace(r.whole, 0):], " \t\r\n"))
}

func timeOfMs(ms int64) Value { return TimeAt(ms/1000, ms%1000*1e6) }

// appendKept encodes what is stored of the message that was read last.
func (r *tableReader) appendKept(b []byte) []byte {
	for _, slot := range r.stored {
		b = appendColumn(b, &r.values[slot])
	}
	return b
}

// appendRow is read and appendKept.
func (r *tableReader) appendRow(b []byte, m *Message) ([]byte, error) {
	if err := r.read(r.decoder, m); err != nil {
		return b, err
	}
	return r.appendKept(b), nil
}

// loadKept puts what appendKept made into these slots of values, which then refer to it. Nothing gives nulls.
func loadKept(values []Value, slots []int, kept []byte) {
	for _, slot := range slots {
		kept = values[slot].load(kept)
	}
}

// load makes v the first of some encoded values, and returns the others.
func (v *Value) load(b []byte) (rest []byte) {
	*v = Value{}
	if n := v.setCommon(b); n > 0 || len(b) == 0 {
		return b[n:]
	}
	r := codec.NewReader(b)
	*v = readValue(&r)
	return r.Rest()
}

// setCommon is readValue for an integer or plain text, made in place in a zero Value. It returns the bytes that it has
// read, or 0 for any other value. A join reads each kept value once for each pair.
func (v *Value) setCommon(b []byte) int {
	switch {
	case len(b) > 8 && Kind(b[0]) == Int:
		v.kind, v.bits = Int, binary.LittleEndian.Uint64(b[1:])
		return 1 + 8
	case len(b) > 1 && Kind(b[0]) == String:
		size, n := binary.Uvarint(b[1:])
		if end := 1 + n + int(size); n > 0 && size <= uint64(len(b)-1-n) && !hasMark(b[1+n:end]) {
			v.kind, v.text = String, b[1+n:end:end]
			return end
		}
	}
	return 0
}
