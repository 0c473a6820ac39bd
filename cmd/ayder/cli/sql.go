package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"ayder/query/sql"
)

var sqlCommand = command{
	name: "sql", args: "[STATEMENT|FILE|-]", count: [2]int{0, 1}, build: runSQL,
	help:    "Run a SQL statement: SELECT, CREATE PIPELINE or DROP PIPELINE",
	outputs: []string{"table", "json", "ndjson", "csv", "spreadsheet"},
	notes: `Without an argument, the statement is read from standard input.
-o spreadsheet is CSV in which no text becomes a formula.

Example:
  ayder sql 'SELECT country, count(*) FROM orders WHERE price > $1 GROUP BY 1' --param 100
`,
}

// statement is the body of a call with SQL.
type statement struct {
	SQL         string            `json:"sql"`
	Params      []json.RawMessage `json:"params,omitempty"`
	OpenWindows string            `json:"open_windows,omitempty"` // only of a replacement
}

func paramFlag(f *pflag.FlagSet) *[]string {
	return f.StringArray("param", nil,
		`the `+"`value`"+` of $1, then of $2 and so on: JSON such as 7, true or '"7"', or else text`)
}

func newStatement(text []byte, params []string) (*statement, error) {
	st := &statement{SQL: string(text)}
	for _, p := range params {
		value := []byte(p)
		if !utf8.Valid(value) {
			return nil, usagef("--param %q is not UTF-8", p)
		} else if !json.Valid(value) {
			value, _ = json.Marshal(p) // which a string cannot fail
		}
		st.Params = append(st.Params, value)
	}
	return st, nil
}

// readStatement takes an argument for a file's name if that file exists, or if it is one word, as no statement is.
func (s *session) readStatement(arg string) ([]byte, error) {
	if _, err := os.Stat(arg); err != nil && strings.ContainsFunc(arg, unicode.IsSpace) {
		return jsonText("the statement", []byte(arg))
	}
	return s.readJSON(arg)
}

// spareComments keeps a statement that begins with a comment from being taken for a flag.
func spareComments(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		isValue := i > 0 && args[i-1] == "--param"
		if strings.HasPrefix(name, "--") && strings.ContainsFunc(name, unicode.IsSpace) && !isValue {
			args[i] = " " + arg
		}
	}
	return args
}

func (st *statement) begins(keyword string) bool {
	return strings.EqualFold(sql.FirstWord(st.SQL), keyword)
}

func (st *statement) isQuery() bool { return st.begins("select") || st.begins("with") }

// call returns the request, which is retried only if a second time does no harm.
func (st *statement) call(method, path string) (call, error) {
	body, err := json.Marshal(st)
	discards := st.OpenWindows != "" // each time, unlike the option in a statement
	asks := path == sqlPath && st.isQuery()
	return call{
		method: method, path: path, body: body, asks: asks, repeat: asks || (st.begins("create") && !discards),
	}, err
}

const sqlPath = "/broker/sql"

func runSQL(f *pflag.FlagSet) func(*session, []string) error {
	params := paramFlag(f)
	timeout := timeoutFlag(f)
	partial := partialFlag(f)
	return func(s *session, args []string) error {
		text, err := s.readStatement(append(args, "-")[0])
		if err != nil {
			return err
		}
		st, err := newStatement(text, *params)
		if err != nil {
			return err
		}
		q, err := st.call(http.MethodPost, sqlPath)
		if err != nil {
			return err
		}
		var spool rowSpool
		defer spool.close()
		body, err := s.evaluate(q, *timeout, *partial, &spool)
		if err != nil {
			return st.pointAt(explainOldServer(err, "not_found"))
		}
		err = s.showResult(body, &spool, *partial)
		return cmp.Or(err, spool.err)
	}
}

// sqlResult is the response to a SELECT.
type sqlResult struct {
	Columns     []string
	Rows        []json.RawMessage
	Truncated   bool
	TruncatedBy string   `json:"truncated_by"`
	Warnings    []string // also of skipped messages and unusable values
	Deleted     []string `json:"deleted_topics"`

	spool *rowSpool // has the rows instead, if they were streamed
}

func (s *session) showResult(body []byte, spool *rowSpool, partial bool) error {
	r := sqlResult{spool: spool}
	err := decode(body, &r)
	switch {
	case err != nil && s.json: // rows may nest too deep for it, and are printed all the same
	case err != nil:
		return err
	case r.Truncated && !partial: // A server of 0.8.0 does not refuse it.
		return fmt.Errorf("%s; it is printed only with --partial", r.truncation())
	case r.Rows == nil && s.quiet && s.tables:
		return nil
	case r.Rows == nil: // it was about a pipeline
		return s.printJSON(body)
	}
	switch format := cmp.Or(s.output, "table"); {
	case s.json:
		err = s.printWhole(body, spool)
	case format == "table":
		err = s.printRowTable(&r)
	default:
		err = s.printRows(&r, format)
	}
	s.warnOfResult(&r)
	return err
}

// warnOfResult tells of all that makes a result incomplete, even with --quiet.
func (s *session) warnOfResult(r *sqlResult) {
	for _, w := range r.Warnings {
		s.warn("%s", escapeControls(w))
	}
	s.noteDeleted(r.Deleted)
	if r.Truncated {
		s.warn("%s", r.truncation())
	}
}

func (r *sqlResult) truncation() string {
	advice := "narrow the query"
	if r.TruncatedBy == "time" {
		advice = "raise --timeout, or narrow the query"
	}
	return fmt.Sprintf("the result is truncated by its %s limit (%s)", printable(r.TruncatedBy), advice)
}

// placedError is an error with the line of the statement that it is about.
type placedError struct {
	error
	excerpt string
}

// Error returns the message, and the excerpt below it.
func (e placedError) Error() string { return escapeControls(e.error.Error()) + "\n" + e.excerpt }

// Unwrap returns the error, which decides the exit status.
func (e placedError) Unwrap() error { return e.error }

var lineBreak = regexp.MustCompile(`\r\n|\r|\n`)

// pointAt adds the line that an error names, with a caret under the place.
func (st *statement) pointAt(err error) error {
	const context = 60 // characters that are shown on either side
	var at struct{ Line, Column int }
	_ = json.Unmarshal(refusal(err).Body, &at) // other errors have no place
	lines := lineBreak.Split(st.SQL, -1)
	if at.Line < 1 || at.Line > len(lines) || at.Column < 1 {
		return err
	}
	line := []rune(strings.ReplaceAll(lines[at.Line-1], "\t", " "))
	column := min(at.Column-1, len(line))
	before, after := string(line[:column]), string(line[column:])
	if column > context {
		before = "..." + string(line[column-context:column])
	}
	if len(line)-column > context {
		after = string(line[column:column+context]) + "..."
	}
	before = "  " + escapeControls(before)
	return placedError{err, before + escapeControls(after) + "\n" + strings.Repeat(" ", textWidth(before)) + "^"}
}
