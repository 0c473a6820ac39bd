package eval

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"ayder/broker/problem"
	"ayder/internal/jsonscan"
	"ayder/internal/rowtext"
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
	Format string
	Rows   []byte // unless Format is RowsAsJSON: the rows, which the answer then lacks
}

func (q *SQLQuery) answer(t *Task, w *Worker) ([]byte, error) {
	rows, err := q.run(t, w)
	if err != nil {
		return nil, err
	}
	w.pool.scanned.Add(uint64(rows.Scanned))
	b := appendStrings(append(t.beginAnswer(), `"columns":`...), rows.Columns)
	if q.Format == RowsAsJSON {
		b = appendRows(append(b, `,"rows":`...), rows)
	} else if q.Rows, err = q.render(rows, t.env.outputBytesMax()); err != nil {
		return nil, err
	}
	b = appendTruncated(t.appendDeleted(b), rows.Truncated, rows.TruncatedBy)
	b = rows.AppendStats(append(b, ','))
	return appendStrings(append(b, `,"warnings":`...), slices.Concat(q.warnings(t, rows), rows.Warnings)), nil
}

func (q *SQLQuery) run(t *Task, w *Worker) (*query.Rows, error) {
	program, err := q.program(t.schemaByID)
	if err != nil {
		return nil, err
	}
	tables := program.NewTables()
	if err := q.loadTables(t, w, tables); err != nil {
		return nil, err
	}
	var scans []*scan
	var sources []iter.Seq[*query.Message]
	if q.Select.Join == nil {
		scans = append(scans, t.scan(0, w))
		sources = append(sources, scans[0].byPartition(t.env))
	} else if scans, err = t.joinScans(w); err != nil {
		return nil, err
	} else {
		sources = append(sources, scans[0].byTime(program.Clock(0)), scans[1].byTime(program.Clock(1)))
	}
	rows, err := program.Run(t.limits(), tables, sources...)
	for _, s := range scans {
		if s.err != nil {
			return nil, s.err
		}
	}
	return rows, q.located(err)
}

func (q *SQLQuery) loadTables(t *Task, w *Worker, tables []*query.LookupTable) error {
	for i, table := range tables {
		source := len(q.Select.From) + i
		if err := q.checkLookup(i, &t.Inputs[source]); err != nil {
			return err
		}
		if err := t.loadTable(source, w, table); err != nil {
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
		if t.Inputs[i].overtaken && i < len(q.Select.From) {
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

// render refuses CSV that is far larger than its rows, as it is where each of them has a few of very many columns.
func (q *SQLQuery) render(rows *query.Rows, rowBytesMax int) (b []byte, _ error) {
	if q.Format == RowsAsNDJSON {
		for row := range rows.All() {
			b = append(append(b, row...), '\n')
		}
		return b, nil
	}
	csv := rowtext.NewCSV(rows.Columns, q.Format == RowsAsSpreadsheet)
	b = csv.AppendHeader(b)
	for row := range rows.All() {
		if b = csv.AppendRow(b, row); len(b) > 2*rowBytesMax {
			return nil, problem.OutputTooLarge.With("as CSV with %d columns, the rows exceed the response size limit; "+
				"name fewer columns, or add a LIMIT", len(rows.Columns))
		}
	}
	return b, nil
}

func appendRows(b []byte, rows *query.Rows) []byte {
	b = append(b, '[')
	empty := len(b)
	for row := range rows.All() {
		if len(b) > empty {
			b = append(b, ',')
		}
		b = append(b, row...)
	}
	return append(b, ']')
}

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
