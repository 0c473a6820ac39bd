package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const timeLimitDefault = 30 * time.Second // the server's

// beginsAsQuery matches only statements that change nothing. One that it misses, as behind a nested comment, just
// gets fewer retries.
var beginsAsQuery = regexp.MustCompile(`(?i)^([\s(]|--[^\r\n]*[\r\n]|/\*[^*]*[^*/]\*/)*(select|with)\b`)

// SQLOptions are the settings of [Client.SQLWith].
type SQLOptions struct {
	// TimeLimit is how long the server may run a query before it fails as truncated. The client waits that much
	// longer than [Options.Timeout]. The default is 30 seconds, and the most is 10 minutes.
	TimeLimit time.Duration
	// AllowTruncated returns a truncated result without an error. Check its TruncatedBy.
	AllowTruncated bool
}

// SQLResult has the rows of a SELECT, or the name of the pipeline that a statement has created, replaced or dropped.
type SQLResult struct {
	Columns []string
	// Rows have each value by its column. Numbers are [json.Number], so that none is rounded, and times are text in
	// RFC 3339. For other types, see [SQLResult.Decode].
	Rows        []map[string]any
	Stats       SQLStats
	Warnings    []string // likely mistakes; [Options.OnWarning] has been told of each
	TruncatedBy string   // the server's limit that has ended the query early, such as "time" or "memory"; or empty
	Pipeline    string

	rows json.RawMessage
}

// SQLStats count the messages of a query.
type SQLStats struct {
	Scanned  int64
	Matched  int64
	Skipped  int64            // they do not decode, or lack a time that is needed
	Missing  map[string]int64 // by column, those that lack it
	Unusable map[string]int64 // by expression, how often a value's type did not fit, which gave NULL

	Missed     map[string]int64 // by the name of a JOIN TABLE, how often it had no row for a key
	Tombstones int64            // they have no value, and are in no row
}

// Decode stores the rows in a slice, such as one of structs, as [json.Unmarshal] does.
func (r SQLResult) Decode(rows any) error {
	if r.rows == nil {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(r.rows))
	d.UseNumber()
	return d.Decode(rows)
}

// TruncatedError means that a limit of the server has ended a query early.
type TruncatedError struct {
	Result SQLResult // It has TruncatedBy. For the rows, set [SQLOptions.AllowTruncated].

	refusal *Error
}

// Error names the limit, and what helps.
func (e *TruncatedError) Error() string {
	if e.refusal != nil {
		why, _, _ := strings.Cut(e.refusal.Message, ". For an incomplete result")
		return why + ". For an incomplete result, set AllowTruncated"
	}
	return fmt.Sprintf("the result is truncated by the server's %s limit: narrow the query, or set AllowTruncated",
		e.Result.TruncatedBy)
}

// SQL runs a SELECT, which sees every acknowledged write, or a CREATE PIPELINE or DROP PIPELINE. Only a SELECT is
// repeated after a lost response; the others then fail with [ErrUncertain].
//
// The params are the values of $1, $2 and so on: nil, a bool, text, a number, a [json.Number], a pointer to a number
// of [math/big], a [time.Time], or a [time.Duration] for INTERVAL $1.
//
// A truncated result is a [*TruncatedError]. A mistake in the statement is an [*Error] with a Line and a Column.
func (c *Client) SQL(ctx context.Context, statement string, params ...any) (SQLResult, error) {
	return c.SQLWith(ctx, SQLOptions{}, statement, params...)
}

// SQLWith is [Client.SQL] with settings.
func (c *Client) SQLWith(ctx context.Context, o SQLOptions, statement string, params ...any) (SQLResult, error) {
	body, err := sqlBody(statement, params)
	if err != nil {
		return SQLResult{}, err
	}
	limit := max(positiveOr(o.TimeLimit, timeLimitDefault), time.Millisecond)
	q := Request{
		Method: http.MethodPost, Path: "/broker/sql", Body: body, Wait: limit,
		Query:    url.Values{"consistency": {"leader"}, "timeout_ms": {strconv.FormatInt(limit.Milliseconds(), 10)}},
		ReadOnly: beginsAsQuery.MatchString(statement),
	}
	if o.AllowTruncated {
		q.Query.Set("partial", "true")
	}
	var got struct {
		Columns     []string
		Rows        json.RawMessage
		Stats       SQLStats
		Warnings    []string
		TruncatedBy string   `json:"truncated_by"`
		Deleted     []string `json:"deleted_topics"`
		Name        string
	}
	var text []byte
	err = c.Stream(ctx, q, func(resp *http.Response) (err error) {
		text, err = ReadResult(resp.Body)
		return err
	})
	if e, ok := errors.AsType[*Error](err); ok && e.Code == "truncated_result" {
		_ = json.Unmarshal(e.Body, &got) // it has been decoded before
		return SQLResult{}, &TruncatedError{SQLResult{TruncatedBy: got.TruncatedBy}, e}
	} else if err != nil {
		return SQLResult{}, explainOldServer(err, "not_found")
	}
	if err := decodeResponse(&q, text, &got); err != nil {
		return SQLResult{}, err
	}
	if len(got.Deleted) > 0 {
		got.Warnings = append(got.Warnings, "topics were deleted during the query: "+strings.Join(got.Deleted, ", "))
	}
	r := SQLResult{
		Columns: got.Columns, Stats: got.Stats, Warnings: got.Warnings, TruncatedBy: got.TruncatedBy,
		Pipeline: got.Name, rows: got.Rows,
	}
	if err := r.Decode(&r.Rows); err != nil {
		return SQLResult{}, fmt.Errorf("decode the rows: %w", err)
	}
	for _, w := range r.Warnings {
		c.warn("SQL: %s", w)
	}
	if r.TruncatedBy != "" && !o.AllowTruncated { // A server of 0.8.0 does not refuse it.
		return SQLResult{}, &TruncatedError{Result: r}
	}
	return r, nil
}

// ReadResult reads the body of a response to SQL, for [Client.Stream]. A large result is streamed, so it may break off
// after its status was sent. The error is then the [*Error] that the server has given as the reason, if it could.
func ReadResult(body io.Reader) ([]byte, error) {
	text, err := io.ReadAll(body)
	if err == nil {
		return text, nil
	}
	text = bytes.TrimSpace(text)
	e := &Error{Status: http.StatusUnprocessableEntity, Body: bytes.Clone(text[bytes.LastIndexByte(text, '\n')+1:])}
	if bytes.HasPrefix(e.Body, []byte(`{"ok":false,`)) && json.Unmarshal(e.Body, e) == nil {
		return nil, e
	}
	return nil, err
}

func sqlBody(statement string, params []any) ([]byte, error) {
	values := make([]json.RawMessage, len(params))
	for i, param := range params {
		value, err := sqlValue(param)
		if err == nil {
			values[i], err = json.Marshal(value)
		}
		if err != nil {
			return nil, fmt.Errorf("the parameter $%d: %w", i+1, err)
		}
	}
	return json.Marshal(object{"sql": statement, "params": values})
}

// sqlValue replaces the values whose JSON would mean something else to the server.
func sqlValue(param any) (any, error) {
	switch v := param.(type) {
	case time.Time:
		return v.UTC(), nil
	case time.Duration:
		return fmt.Sprintf("%d microseconds", v.Microseconds()), nil
	case []byte:
		if v != nil {
			return sqlValue(string(v))
		}
	case string:
		if !utf8.ValidString(v) {
			return nil, errors.New("it is not UTF-8")
		}
	case *big.Float:
		if v != nil {
			return json.Number(v.Text('f', -1)), nil
		}
	case *big.Rat:
		if v != nil {
			digits, exact := v.FloatPrec()
			if !exact {
				return nil, fmt.Errorf("%s is not a decimal: round it first", v)
			}
			return json.Number(v.FloatString(digits)), nil
		}
	}
	return param, nil
}
