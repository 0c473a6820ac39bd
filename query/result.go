package query

import (
	"bytes"
	"slices"
	"strconv"
	"unicode/utf8"

	"ayder/internal/jsonscan"
)

// Result is the outcome of a run.
//
// Rows and aggregates are rendered during the run, so a result holds no references to the messages.
type Result struct {
	Scanned int // messages that were looked at
	Matched int // of them, those that are what was asked for
	Skipped int // of them, those that do not decode, or have no time where one is needed

	Tombstones int // of them, those that have no value

	Truncated   bool   // there was a message that was not looked at
	TruncatedBy string // "limit", "rows", "memory", "time", "output"; "" if it is not truncated
	// The aggregates lack messages that the request has asked for.
	PartialTotals bool
	// partition -> offset behind the last message that was looked at; only of partitions that had one
	Next map[PartitionKey]uint64

	FirstSkipped Skip

	Fields FieldCounts // of the messages that were looked at

	rows       []byte // joined by commas
	rowCount   int
	aggregates []byte // the same
}

// AppendJSON appends the members `"rows":[…],"aggregates":[…]`.
func (r *Result) AppendJSON(b []byte) []byte {
	b = append(b, `"rows":[`...)
	b = append(b, r.rows...)
	b = append(b, `],"aggregates":[`...)
	b = append(b, r.aggregates...)
	return append(b, ']')
}

// appendAggregate appends the object of a group's next window, whose cells these are.
func (a *aggregation) appendAggregate(b []byte, g *group, cells []int32) ([]byte, error) {
	key, from := a.keys.get(g.key), len(b)
	b = append(b, '{')
	b = a.q.appendGroup(b, key)
	if !a.q.window.none() {
		b = append(b, `,"window_start_ms":`...)
		b = strconv.AppendInt(b, g.start, 10)
		b = append(b, `,"window_end_ms":`...)
		b = strconv.AppendInt(b, g.end, 10)
	}
	var overflowed []byte
	for i := range a.q.measures {
		m := &a.q.measures[i]
		b = append(append(b, ','), m.label...)
		var fits bool
		sum := a.merged(cells, i)
		if b, fits = sum.appendJSON(b, m.op); !fits {
			overflowed = jsonscan.AppendString(append(overflowed, ','), []byte(m.name))
		}
		if len(b)-from > a.textMax {
			return b, errAggregatesTooLarge
		}
	}
	if overflowed != nil && !slices.ContainsFunc(a.q.measures, func(m measure) bool { return m.name == "overflowed" }) {
		b = append(append(append(b, `,"overflowed":[`...), overflowed[1:]...), ']')
	}
	return append(b, '}'), nil
}

// appendGroup appends `"key":"…","group":{…}`.
func (q *Query) appendGroup(b []byte, key []byte) []byte {
	b = append(b, `"key":`...)
	b = jsonscan.AppendString(b, validUTF8(q.appendKeyText(nil, key, false)))
	b = append(b, `,"group":{`...)
	for i, v := range q.groupValues(key) {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, q.groups[i].label...)
		b = v.AppendJSON(b)
	}
	return append(b, '}')
}

// appendKeyText appends a group as `f1=v1|f2=v2`. The message key of a pipeline's row must be unique: there a string is
// quoted if it could be taken for another value, or for the end of one.
func (q *Query) appendKeyText(b []byte, key []byte, unique bool) []byte {
	var scan jsonscan.Scanner
	for i, v := range q.groupValues(key) {
		if i > 0 {
			b = append(b, '|')
		}
		b = append(append(b, q.groups[i].name...), '=')
		if unique && v.kind == String && (scan.Valid(v.text) ||
			(len(q.groups) > 1 && bytes.ContainsAny(v.text, `|"`))) {
			b = jsonscan.AppendString(b, v.text)
		} else {
			b = v.appendText(b)
		}
	}
	return b
}

// appendText appends v as JSON, without quotes around it.
func (v Value) appendText(b []byte) []byte {
	if v.kind == String {
		return append(b, v.text...)
	}
	from := len(b)
	b = v.AppendJSON(b)
	if b[from] == '"' {
		b = append(b[:from], b[from+1:len(b)-1]...)
	}
	return b
}

// validUTF8 is b, with replacement characters where it is not UTF-8.
func validUTF8(b []byte) []byte {
	if utf8.Valid(b) {
		return b
	}
	return bytes.ToValidUTF8(b, []byte("\uFFFD"))
}
