package eval

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/query"
)

// The forms in which a SELECT gives its rows.
const (
	RowsAsJSON        = "json"
	RowsAsNDJSON      = "ndjson"
	RowsAsCSV         = "csv"
	RowsAsSpreadsheet = "spreadsheet"
)

// SQLQuery is one run of a SELECT.
type SQLQuery struct {
	*Statement
	Format   string
	MaxBytes int // if not 0, the client asks only for so many bytes of rows
	// Send, if set, gets a result that exceeds the output limit, in chunks. It closes taken once it is done with the
	// chunk, and the client can have another.
	Send func(chunk []byte) (taken <-chan struct{})

	Rows     []byte // unless Format is RowsAsJSON: the rows, which the answer then lacks
	Streamed bool   // Send has got all rows. In JSON, the answer is what follows them

	compiled *query.Program
}

func (q *SQLQuery) answer(t *Task, w *Worker) ([]byte, error) {
	defer t.pinInputs(len(q.Select.Streams()))()
	defer clear(w.pages[len(w.readers):]) // few statements need so many
	stream := &rowStream{rowRenderer: rowRenderer{format: q.Format}, task: t, plan: q.Select, send: q.Send}
	rows, err := q.run(t, w, q.limits(t, stream))
	if err != nil {
		return nil, err
	}
	w.pool.scanned.Add(uint64(rows.Scanned))
	if err := q.checkWhole(t, rows, stream.begun); err != nil {
		return nil, err
	}
	var b []byte
	if !stream.begun {
		b, err = q.render(t, rows)
	}
	if stream.begun || (err == errCSVTooLarge && q.streams() && !rows.Truncated) {
		b, err = q.finishStream(t, stream, rows)
	}
	if err != nil {
		return nil, err
	}
	b = appendTruncated(t.appendDeleted(b), rows.Truncated, rows.TruncatedBy)
	b = rows.AppendStats(append(b, ','))
	return appendStrings(append(b, `,"warnings":`...), slices.Concat(q.warnings(t, rows), rows.Warnings)), nil
}

func (q *SQLQuery) streams() bool { return q.Send != nil && q.MaxBytes == 0 }

func (q *SQLQuery) limits(t *Task, stream *rowStream) query.Limits {
	l := t.limits()
	l.SpareBytes = t.spareBytes()
	if q.streams() {
		l.Stream, l.ColumnsFirst = stream.write, q.Format == RowsAsCSV || q.Format == RowsAsSpreadsheet
	} else if q.MaxBytes > 0 {
		l.OutputBytes = min(l.OutputBytes, q.MaxBytes)
	}
	return l
}

var errOvertaken = problem.Truncated.With("messages were deleted before the query came to them, so the result lacks " +
	"rows; run it again, or leave out the oldest by _time. For an incomplete result, add partial=true (--partial)")

// checkWhole refuses an incomplete result, unless the client has asked for one and can be told that it is.
func (q *SQLQuery) checkWhole(t *Task, rows *query.Rows, streamed bool) error {
	canTell := !streamed || q.Format == RowsAsJSON // the others say it in a header
	asked := t.Partial || (q.MaxBytes > 0 && rows.TruncatedBy == "output")
	if rows.Truncated && !(asked && canTell) {
		return t.truncated(rows.TruncatedBy, smallerSelect(q.Select, rows.TruncatedBy))
	}
	overtaken := slices.ContainsFunc(t.Inputs[:len(q.Select.Streams())], func(in Input) bool { return in.overtaken })
	// It has waited for its client, so it may lack any part of the messages.
	if streamed && !t.Partial && (overtaken || len(t.appendDeleted(nil)) > 0) {
		return errOvertaken
	}
	return nil
}

// finishStream sends the last rows, and returns the beginning of the answer.
func (q *SQLQuery) finishStream(t *Task, stream *rowStream, rows *query.Rows) ([]byte, error) {
	q.Streamed = true
	if err := stream.write(rows); err != nil {
		return nil, err
	}
	b := t.beginAnswer()
	if q.Format == RowsAsJSON {
		b = []byte("],")
	}
	return appendStrings(append(b, `"columns":`...), rows.Columns), stream.flush()
}

func (q *SQLQuery) run(t *Task, w *Worker, limits query.Limits) (*query.Rows, error) {
	program := q.compiled
	tables := program.NewTables()
	t.tables = tables
	if err := q.openTables(t, tables); err != nil {
		return nil, err
	}
	var scans []*scan
	var sources []iter.Seq[*query.Message]
	clocks, headers := program.JoinClocks(), q.Select.ReadsHeaders()
	for i := range q.Select.Streams() {
		s := t.scan(i, w)
		scans = append(scans, s)
		for j := range s.extents {
			s.extents[j].headers = headers
		}
		if clock, joined := clocks[i]; !joined {
			s.ahead = q.newReadAhead(t, i)
			sources = append(sources, s.byPartition(t.env))
		} else if err := t.prepareMerge(s); err != nil {
			return nil, err
		} else {
			sources = append(sources, s.byTime(clock))
		}
	}
	rows, err := program.Run(limits, tables, sources...)
	for _, s := range scans {
		if s.err != nil {
			return nil, s.err
		}
	}
	if err := t.lookupErr(); err != nil {
		return nil, err
	}
	return rows, q.located(err)
}

// lookupErr is why a lookup has ceased to find rows, or nil.
func (t *Task) lookupErr() (err error) {
	for _, table := range t.tables {
		err = cmp.Or(err, table.Err())
	}
	return err
}

func (q *SQLQuery) openTables(t *Task, tables []*query.LookupTable) error {
	for i, table := range tables {
		source := len(q.Select.Streams()) + i
		if err := q.checkLookup(i, &t.Inputs[source]); err != nil {
			return err
		}
		in := &t.Inputs[source]
		open, err := t.openTable(in.Topic(), in.source)
		if err != nil {
			return err
		}
		t.atEnd, in.extents = append(t.atEnd, open.close), nil
		table.Open(open, t.spareBytes()/len(tables))
		if err := table.Err(); err != nil {
			return err
		}
	}
	return nil
}

// warnings are those that package query cannot know of.
func (q *SQLQuery) warnings(t *Task, rows *query.Rows) (all []string) {
	for i, table := range q.Tables() {
		if len(t.Inputs[i].topics) == 0 {
			all = append(all, NoTopicWarning(table.Pattern))
		}
		if t.Inputs[i].overtaken && i < len(q.Select.Streams()) {
			all = append(all, fmt.Sprintf("messages of %q were deleted while the query ran, and are not in the result",
				table.Topic+table.Pattern))
		}
	}
	if t.refusal != nil && rows.Skipped > 0 {
		all = append(all, problem.From(t.refusal).Message)
	} else if rows.Scanned > 0 && rows.Skipped == rows.Scanned {
		all = append(all, "no message could be used; if they are Avro or Protobuf, name their format after the "+
			"topic, as in WITH (format = 'avro', schema_id = 1)")
	}
	return all
}

// NoTopicWarning is for a pattern that matches nothing. Topics that the token cannot read do not count.
func NoTopicWarning(pattern string) string {
	warning := fmt.Sprintf("the pattern %q matches no topic", pattern)
	if strings.Contains(pattern, ".*") {
		warning += fmt.Sprintf("; it is not a regular expression, so a dot matches only a dot, unlike the star in %q",
			strings.ReplaceAll(pattern, ".*", "*"))
	}
	return warning
}

// errCSVTooLarge is for CSV that is far larger than its rows, as it is where each has a few of very many columns.
var errCSVTooLarge = problem.OutputTooLarge.With("as CSV, the rows exceed the response size limit; name fewer columns")

// render returns the beginning of an answer that is not streamed. Unless that is JSON, the rows go to Rows.
func (q *SQLQuery) render(t *Task, rows *query.Rows) ([]byte, error) {
	r := rowRenderer{format: q.Format}
	b := appendStrings(append(t.beginAnswer(), `"columns":`...), rows.Columns)
	if q.Format == RowsAsJSON {
		b = append(slices.Grow(b, rows.Bytes()+answerEndBytes), `,"rows":[`...)
		for row := range rows.All() {
			b = r.appendRow(b, row)
		}
		return append(b, ']'), nil
	}
	text := r.appendHead(make([]byte, 0, rows.Bytes()), rows.Columns)
	for row := range rows.All() {
		if text = r.appendRow(text, row); len(text) > 2*max(t.env.outputBytesMax(), rows.Bytes()) {
			return nil, errCSVTooLarge
		}
	}
	q.Rows = text
	return b, nil
}

// answerEndBytes is what follows the rows of an answer, mostly.
const answerEndBytes = 512

func appendStrings(b []byte, list []string) []byte {
	b = append(b, '[')
	for i, s := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = jsonscan.AppendString(b, []byte(s))
	}
	return append(b, ']')
}
