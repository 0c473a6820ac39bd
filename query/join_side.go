package query

import "fmt"

// joinSide is one compiled side of a join. It is immutable.
type joinSide struct {
	format  Format
	fields  *fieldSet
	keys    []int   // places of the fields that have to be equal
	ts      int     // place of the event time, -1: the log's time
	project []named // empty: whole messages
	limit   int     // messages
	rules   *rules

	program *Program // if it is a statement's; then keys and ts only say whether there are any
	number  int      // of its table there
}

// sideRequest is what a request says about a side, and where.
type sideRequest struct {
	name     string // "left", "right"
	source   *Source
	keys     []string
	keysPath string
	ts       *string // the side's own
	commonTs *string
	fields   []string
}

func (s *sideRequest) compile() (joinSide, error) {
	side := joinSide{ts: -1, limit: *s.source.Limit}
	var err error
	if side.fields, err = newSourceFields(s.source, s.name+".decode"); err != nil {
		return side, err
	}
	for i, name := range s.keys {
		place, err := side.fields.add(s.keyPath(i), name)
		if err != nil {
			return side, err
		}
		side.keys = append(side.keys, place)
	}
	tsPath, ts := "window."+s.name+"_ts_field", s.ts
	if ts == nil {
		tsPath, ts = "window.ts_field", s.commonTs
	}
	if ts != nil {
		if side.ts, err = side.fields.add(tsPath, *ts); err != nil {
			return side, err
		}
	}
	side.project, err = nameFields(side.fields, "emit."+s.name+"_fields", s.fields, projectedMax)
	return side, err
}

// keyPath is where in the request a key's field is named.
func (s *sideRequest) keyPath(i int) string {
	if s.keysPath[len(s.keysPath)-1] != 's' { // the single one
		return s.keysPath
	}
	return fmt.Sprintf("%s[%d]", s.keysPath, i)
}

// sideReader reads messages of a side. It belongs to one goroutine.
//
// Keys are equal as bytes exactly when all their values are equal (appendKey: 1 equals 1.0). The output fields are
// rendered immediately, because they are all that a buffered message is needed for. Rendering is skipped for a message
// that cannot be joined.
type sideReader struct {
	*joinSide
	decoder Decoder
	values  []Value

	// Of the message that was read last:
	timeMs int64
	key    []byte // see appendKey; of all key fields
	keyed  bool   // it can join
	row    []byte
	topic  string

	topicText []byte      // see setTopic
	sql       *selectSide // nil in the JSON form
	unwanted  bool        // it is in no row, not even in an outer join

	rowMax int // bytes of row beyond which it is not finished, because no result has space for it
}

func newSideReader(s *joinSide, rowMax int) *sideReader {
	if s.program != nil { // see joiner.feed
		return nil
	}
	return &sideReader{
		joinSide: s, rowMax: rowMax, decoder: s.format.NewDecoder(s.fields.paths),
		values: make([]Value, len(s.fields.paths)),
	}
}

// read takes a message, or says why it is skipped.
func (r *sideReader) read(m *Message) error {
	if r.sql != nil {
		return r.readSelect(m)
	}
	if r.rules.deletes(m) {
		clear(r.values)
		return errUnwanted
	}
	if err := r.decoder.Decode(m.Value, r.values); err != nil {
		clear(r.values)
		return err
	}
	r.topic, r.topicText = m.TopicName, r.fields.setTopic(r.values, m, r.topicText)
	r.fields.resolve(r.values)
	r.row = r.row[:0]
	if !r.readTime(m) {
		return whyNoTime(r.values, r.ts)
	}
	r.key, r.keyed = r.key[:0], true
	for _, place := range r.keys {
		v := r.values[place]
		r.keyed = r.keyed && joins(v)
		r.key = appendKey(r.key, v)
	}
	return nil
}

// Clock returns the clock of a source: 0 is left, 1 is right.
func (j *Join) Clock(source int) Clock {
	if j.program != nil {
		return j.program.clock(source)
	}
	if j.sides[source].ts < 0 {
		return nil
	}
	r := newSideReader(&j.sides[source], 0)
	return func(m *Message) (int64, bool) {
		ok := r.read(m) == nil
		return r.timeMs, ok
	}
}

// formerKey is the key of the last message as appendFormerKey makes it.
func (r *sideReader) formerKey() (key []byte) {
	for _, place := range r.keys {
		key = appendFormerKey(key, r.values[place])
	}
	return key
}

// work is what was done for the last message besides reading its bytes.
func (r *sideReader) work() int {
	n := r.decoder.Work() + len(r.row)
	if r.sql != nil {
		n += r.sql.calc.work()
	}
	return n
}

func (r *sideReader) readTime(m *Message) bool {
	if r.ts < 0 {
		r.timeMs = int64(m.TimeMs)
		return m.TimeMs <= timeMsMax
	}
	at, ok := r.rules.eventTime(&r.values[r.ts], false)
	r.timeMs = at.ms
	return ok
}

// joins reports whether a message with v in its key can have a partner: one whose value is equal to it.
func joins(v Value) bool {
	return v.kind != Missing && v.kind != Null && v.kind != JSON
}

// render renders what a row holds of the message that was read last. It is valid until the next call.
func (r *sideReader) render(leaveMissingOut bool) []byte {
	r.row = r.row[:0]
	if r.sql != nil {
		r.row = r.sql.reader.appendKept(r.row)
		return r.row
	}
	if len(r.project) == 0 {
		r.row = r.fields.topic.appendWhole(r.row, r.decoder, r.topic, r.rowMax)
		return r.row
	}
	r.row = append(r.row, '{')
	for i := range r.project {
		v := r.values[r.project[i].place]
		if v.kind == Missing && leaveMissingOut {
			continue
		}
		if len(r.row) > 1 {
			r.row = append(r.row, ',')
		}
		if r.row = v.AppendJSON(append(r.row, r.project[i].label...)); len(r.row) > r.rowMax {
			break
		}
	}
	r.row = append(r.row, '}')
	return r.row
}
