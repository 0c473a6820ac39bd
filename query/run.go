package query

import (
	"fmt"
	"iter"
	"math"
)

// Limits say where a run stops. 0 means that only the request's own limit applies.
type Limits struct {
	Rows        int         // rows of the answer
	Scanned     int         // messages
	StateBytes  int         // memory of groups, of rows that are sorted, and of a join's messages
	OutputBytes int         // of the answer
	Expired     func() bool // asked every few hundred messages: time is up, or nobody waits any more

	// Reserve, if set, is told how much memory the run holds, with its buffers. False stops the run. It must be cheap.
	Reserve func(bytes int) bool
	// Whole says that a truncated result is of no use, so the run only names the limit and makes no further rows.
	Whole bool

	// Of a Program.
	RowBytes     int               // of one row, and of the texts that are computed for it
	Stream       func(*Rows) error // if set, it takes the rows, a part at a time, once they exceed OutputBytes
	ColumnsFirst bool              // Stream needs all columns with the first part

	TopicName func(id uint32) string // for the errors of a join of patterns
}

// fits reports whether a run may go on with so much memory.
func (l *Limits) fits(stateBytes, bufferBytes int) bool {
	return (l.StateBytes == 0 || stateBytes <= l.StateBytes) && (l.Reserve == nil || l.Reserve(stateBytes+bufferBytes))
}

// pause lets other work run, in a loop that cannot stop halfway.
func (l *Limits) pause() {
	if l.Expired != nil {
		l.Expired()
	}
}

// outputMax is how many bytes an answer may have.
func (l *Limits) outputMax() int {
	if l.OutputBytes == 0 {
		return math.MaxInt
	}
	return l.OutputBytes
}

// aggregatesMax is how many bytes aggregates may have at last: the run ended when they were about outputMax, by an
// estimate.
func (l *Limits) aggregatesMax() int { return min(l.outputMax(), math.MaxInt/4) * 4 }

// evaluator judges messages by one query. It belongs to one goroutine.
type evaluator struct {
	q         *Query
	decoder   Decoder
	values    []Value
	matcher   matcher
	time      instant // of the message at hand
	timed     bool    // there is such a time
	timeValue *Value  // that it was read from, unless it is the log's
	why       error   // the message at hand is skipped
	topic     string  // of the message at hand

	topicText []byte     // see setTopic
	sql       *selectRow // nil in the JSON form
}

// verdict is what a message is to a query.
type verdict uint8

const (
	skipped verdict = iota
	unmatched
	matched
)

func newEvaluator(q *Query) *evaluator {
	e := &evaluator{q: q, decoder: q.format.NewDecoder(q.fields.paths), values: make([]Value, len(q.fields.paths))}
	e.matcher.rules = q.rules
	return e
}

// evaluate decodes and judges a message.
func (e *evaluator) evaluate(m *Message) verdict {
	if e.sql != nil {
		return e.evaluateSelect(m)
	}
	if e.q.rules.deletes(m) {
		clear(e.values)
		return unmatched
	}
	if e.why = e.decoder.Decode(m.Value, e.values); e.why != nil {
		clear(e.values)
		return skipped
	}
	e.resolve(m)
	e.matcher.message = m
	if !e.matcher.all(e.q.filter, e.values) {
		return unmatched
	}
	e.timeOf(m)
	if !e.timed && !e.q.window.none() && len(e.q.measures) > 0 {
		e.why = whyNoTime(e.values, e.q.window.tsField)
		return skipped
	}
	return matched
}

// resolve completes the values that the decoder has found in m.
func (e *evaluator) resolve(m *Message) {
	e.topic, e.topicText = m.TopicName, e.q.fields.setTopic(e.values, m, e.topicText)
	e.q.fields.resolve(e.values)
}

// timeOf finds a message's event time.
func (e *evaluator) timeOf(m *Message) {
	switch place := e.q.window.tsField; {
	case e.sql != nil && e.sql.time != nil:
		e.timeValue = e.sql.time()
	case place >= 0:
		e.timeValue = &e.values[place]
	default:
		e.time, e.timed = instant{ms: int64(m.TimeMs)}, m.TimeMs <= timeMsMax
		return
	}
	e.time, e.timed = e.q.rules.eventTime(e.timeValue, e.q.window.dated())
}

// appendRow appends what is shown of the message at hand. most is where it stops being looked at: the row is then too
// large.
func (e *evaluator) appendRow(b []byte, most int) []byte {
	if len(e.q.project) == 0 {
		return e.q.fields.topic.appendWhole(b, e.decoder, e.topic, most)
	}
	from := len(b)
	b = append(b, '{')
	for i := range e.q.project {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, e.q.project[i].label...)
		b = e.values[e.q.project[i].place].AppendJSON(b)
		if len(b)-from > most {
			break
		}
	}
	return append(b, '}')
}

// execution is a query under way.
type execution struct {
	*evaluator
	limits Limits
	groups *aggregation // nil: nothing is measured
	files  FileDecoder  // nil: a message is one record
	result Result
	show   func(*Message) (fits bool, err error) // adds the row of a match
	fits   func() bool                           // reserves the memory that the run holds now
	sized  int                                   // see outgrown

	partition PartitionKey // of the last message that was looked at
	next      uint64       // offset behind it
	unasked   int          // messages since Expired was asked
	unread    int          // bytes of them
}

// Run evaluates the query over messages, which it may read twice. An error is a *RequestError: the query cannot be
// answered for these messages.
func (q *Query) Run(l Limits, messages iter.Seq[*Message]) (*Result, error) {
	r := &execution{evaluator: newEvaluator(q), limits: l.within(q)}
	r.files, _ = r.decoder.(FileDecoder)
	r.show = r.addRow
	r.fits = func() bool { return r.limits.fits(r.groupBytes(), 2*r.outputBytes()) }
	r.result.Next = make(map[PartitionKey]uint64)
	r.result.Fields = newFieldCounts(q.fields, q.filter, q.measures)
	// So every run gets on by a message, unless its filter is made to take long.
	r.matcher.expired, r.matcher.looked = l.Expired, -firstLookedBytes
	if len(q.measures) > 0 {
		if !q.window.none() {
			r.result.Fields.needTime(q.window.tsField, q.window.dated())
		}
		r.groups = newAggregation(q)
		r.groups.textMax = l.aggregatesMax()
	}
	for m := range messages {
		more, err := r.take(m)
		if err != nil {
			return nil, err
		}
		if !more {
			r.result.Truncated = true
			break
		}
	}
	if again := q.withProse(r.result.Fields); again != nil && r.result.TruncatedBy != "time" {
		return again.Run(l, messages)
	}
	return r.finish()
}

// within is l, or less where the request asks for less.
func (l Limits) within(q *Query) Limits {
	l.Rows = least(l.Rows, q.emitRows)
	if q.emitRows == 0 {
		l.Rows = 0
	}
	l.Scanned = least(l.Scanned, q.limit)
	return l
}

// least is the smaller of limits, of which 0 is none.
func least(a, b int) int {
	if a == 0 || (b > 0 && b < a) {
		return b
	}
	return a
}

// take processes a message, unless the run has to stop before it.
//
// Limits are checked before a message is processed, never after. So a result is truncated exactly when some message was
// not processed, and the next offset is that of the first such message. In return, one message may take the run past a
// limit.
func (r *execution) take(m *Message) (more bool, err error) {
	if r.result.TruncatedBy = r.full(m); r.result.TruncatedBy != "" {
		return false, nil
	}
	if r.files != nil && !m.Tombstone {
		err = r.takeFile(m)
		return r.result.TruncatedBy == "", err
	}
	r.result.TruncatedBy, err = r.takeRecord(m, r.result.rowCount < r.limits.Rows)
	if r.result.TruncatedBy == "time" && r.result.Scanned == 0 {
		err = badQuery("filter", "exceeds a query's time limit on the message at %s", m.place())
	}
	if err != nil || r.result.TruncatedBy != "" {
		return false, err
	}
	r.count(m)
	return true, nil
}

// takeRecord adds a message, or one record of it, to the result, or names the limit that leaves no space for it.
func (r *execution) takeRecord(m *Message, shown bool) (limit string, err error) {
	what := r.evaluate(m)
	if r.matcher.stopped {
		return "time", nil
	}
	if what == matched && shown {
		if fits, err := r.show(m); !fits {
			return "output", err
		}
	}
	r.tally(m, what)
	if what == matched && r.groups != nil {
		r.groups.add(r.values, r.time.ms)
	}
	return "", nil
}

// full returns which limit is reached, "" if none is.
func (r *execution) full(m *Message) string {
	l, found := &r.limits, &r.result
	switch {
	case l.Scanned > 0 && found.Scanned >= l.Scanned:
		return "limit"
	case r.groups == nil && l.Rows > 0 && found.rowCount >= l.Rows:
		return "rows"
	case r.outgrown():
		return "memory"
	case l.OutputBytes > 0 && r.outputBytes() > l.OutputBytes:
		return "output"
	case r.expired(m):
		return "time"
	}
	return ""
}

// outgrown reports whether the memory does not suffice. Most messages add nothing to it, and then that is not asked.
func (r *execution) outgrown() bool {
	size := cap(r.result.rows)
	if a := r.groups; a != nil {
		size += int(a.cells.count) + a.cells.textHeld
		for _, col := range a.cells.collectors {
			size += col.usage(a.cells.count).held
		}
	}
	if size == r.sized {
		return false
	}
	r.sized = size
	return !r.fits()
}

func (r *execution) groupBytes() int {
	if r.groups == nil {
		return 0
	}
	return r.groups.batchBytes()
}

func (r *execution) outputBytes() int {
	n := len(r.result.rows)
	if r.groups != nil {
		n += r.groups.shownBytes()
	}
	return n
}

// expired asks now and then whether time is up; not before the first message, so that every run gets on.
func (r *execution) expired(m *Message) bool {
	if r.limits.Expired == nil {
		return false
	}
	r.unread += r.decoder.Work() // of the message before
	if r.sql != nil {
		r.unread += r.sql.calc.work()
	}
	if r.unasked < expiryMessages && r.unread < expiryBytes {
		r.unasked++
		r.unread += len(m.Value)
		return false
	}
	r.unasked, r.unread = 1, len(m.Value)
	return r.limits.Expired()
}

// addRow adds what is shown of the message at hand, unless the output gets too large by it.
func (r *execution) addRow(m *Message) (fits bool, err error) {
	most := r.limits.outputMax()
	before := len(r.result.rows)
	if before > 0 {
		r.result.rows = append(r.result.rows, ',')
	}
	r.result.rows = r.appendRow(r.result.rows, most)
	size := len(r.result.rows) - before
	switch {
	case size > most:
		return false, errRowTooLarge(m)
	case before > 0 && r.outputBytes() > most:
		r.result.rows = r.result.rows[:before]
		return false, nil
	}
	r.result.rowCount++
	return true, nil
}

// tally notes what a record was to the query.
func (r *execution) tally(m *Message, what verdict) {
	r.result.Fields.note(r.values, what == matched)
	switch what {
	case skipped:
		r.result.Skipped++
		r.result.FirstSkipped.Note(m, r.why)
	case matched:
		r.result.Matched++
	case unmatched:
		if m.Tombstone {
			r.result.Tombstones++
		}
	}
}

// count notes that a message was looked at.
func (r *execution) count(m *Message) {
	if r.result.Scanned > 0 && m.partitionKey() != r.partition {
		r.result.Next[r.partition] = r.next
	}
	r.result.Scanned++
	r.partition, r.next = m.partitionKey(), m.Offset+1
}

// finish makes the result complete.
func (r *execution) finish() (*Result, error) {
	if err := r.result.Fields.check(); err != nil {
		return nil, err
	}
	if r.result.Scanned > 0 {
		r.result.Next[r.partition] = r.next
	}
	a := r.groups
	r.result.PartialTotals = a != nil && r.result.Truncated && r.result.TruncatedBy != "limit"
	if a == nil || (r.result.PartialTotals && r.limits.Whole) {
		return &r.result, nil
	}
	for g, cells := range a.batchRows(r.limits.pause) {
		if len(r.result.aggregates) > 0 {
			r.result.aggregates = append(r.result.aggregates, ',')
		}
		var err error
		if r.result.aggregates, err = a.appendAggregate(r.result.aggregates, g, cells); err != nil {
			return nil, err
		}
		if len(r.result.aggregates) > a.textMax {
			return nil, errAggregatesTooLarge
		}
	}
	return &r.result, nil
}

// errAggregatesTooLarge: one message can be in a thousand windows, and of each the largest.
var errAggregatesTooLarge = &RequestError{"output_too_large", fmt.Sprintf(
	"the aggregates exceed the fixed result size limit (%d bytes)", rowBytesMax)}

func errRowTooLarge(m *Message) error {
	return &RequestError{"output_too_large", fmt.Sprintf(
		"the row for %s exceeds the result size limit (%d bytes); select fewer fields", m.place(), rowBytesMax)}
}
