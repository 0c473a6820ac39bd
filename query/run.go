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
	SpareBytes   int               // that a block may hold only to save time; 0: none
	Stream       func(*Rows) error // if set, it takes the rows, a part at a time, once they exceed OutputBytes
	ColumnsFirst bool              // Stream needs all columns with the first part

	// Of one block.
	tree *treeRun
	pass func(row []byte, of *Message) bool // takes the rows of a subquery, as long as it wants some. of may be nil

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

// execution is a query under way.
type execution struct {
	*evaluator
	limits Limits
	groups *aggregation // nil: nothing is measured
	files  FileDecoder  // nil: a message is one record
	result Result
	shows  bool        // the matches of the record at hand get rows
	fits   func() bool // reserves the memory that the run holds now
	sized  int         // see outgrown

	partition PartitionKey // of the last message that was looked at
	next      uint64       // offset behind it
	unasked   int          // messages since Expired was asked
	unread    int          // bytes of them
}

// Run evaluates the query over messages, which it may read twice. An error is a *RequestError: the query cannot be
// answered for these messages.
func (q *Query) Run(l Limits, messages iter.Seq[*Message]) (*Result, error) {
	r := &execution{limits: l.within(q)}
	r.evaluator = newEvaluator(q, r.takeRow)
	r.files, _ = r.decoder.(FileDecoder)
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
	r.shows = shown
	what, err := r.evaluate(m)
	stop, stopped := err.(limitReached)
	switch {
	case r.matcher.stopped:
		return "time", nil
	case stop != "":
		return string(stop), nil
	case err != nil && !stopped:
		return "output", err
	}
	r.tally(m, what)
	return "", nil
}

// limitReached is how a stage ends a run. It has the name that the result gives the limit.
type limitReached string

func (l limitReached) Error() string { return "the run has reached its limit of " + string(l) }

// takeRow is the last stage of the JSON form.
func (r *execution) takeRow() error {
	if r.matcher.stopped {
		return nil
	}
	if r.shows {
		if err := r.addRow(r.message); err != nil {
			return err
		}
	}
	if r.groups != nil {
		r.groups.add(r.values, r.time.ms)
	}
	return nil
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
func (r *execution) addRow(m *Message) error {
	most := r.limits.outputMax()
	before := len(r.result.rows)
	if before > 0 {
		r.result.rows = append(r.result.rows, ',')
	}
	r.result.rows = r.appendRow(r.result.rows, most)
	size := len(r.result.rows) - before
	switch {
	case size > most:
		return errRowTooLarge(m)
	case before > 0 && r.outputBytes() > most:
		r.result.rows = r.result.rows[:before]
		return limitReached("output")
	}
	r.result.rowCount++
	return nil
}

// tally notes what a record was to the query.
func (r *execution) tally(m *Message, what verdict) {
	r.result.Fields.note(r.values, what == matched)
	r.result.Matched += r.taken
	switch what {
	case skipped:
		r.result.Skipped++
		r.result.FirstSkipped.Note(m, r.why)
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
