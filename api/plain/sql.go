package plain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"strconv"

	"ayder/api/wire"
	"ayder/broker/eval"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/audit"
	"ayder/internal/auth"
	"ayder/internal/textfile"
	"ayder/internal/typo"
	"ayder/query/sql"
)

// Statement is the body of a call of SQL. It is read before the call is routed, since it decides which rights the call
// needs, and which node and cluster serve it. The zero value counts as a query that names nothing.
type Statement struct {
	kind   sql.Kind
	parsed *eval.Statement
	err    error // why it is nil
}

type sqlBody struct {
	SQL    string            `json:"sql"`
	Params []json.RawMessage `json:"params"`
}

// ReadStatement takes SQL, or a JSON object with sql and params. It may take long, so it is not for a loop.
// byCurl says that it came from curl, or with the content type that curl gives it.
func ReadStatement(body []byte, byCurl bool, nowMs int64) *Statement {
	body = textfile.TrimBOM(body)
	var q sqlBody
	if !bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
		q.SQL = string(body)
	} else if err := wire.DecodeJSON(body, &q); err != nil {
		return &Statement{err: err}
	}
	s := q.parse(nowMs)
	if byCurl && len(q.SQL) == len(body) && !bytes.ContainsAny(body, "\r\n") && sql.EndsInLineComment(q.SQL) {
		return &Statement{kind: s.kind, err: errJoinedLines}
	}
	return s
}

var errJoinedLines = problem.BadQuery.With("the statement is one line that ends in a -- comment. curl --data @FILE " +
	"removes line breaks, so the comment may have swallowed the rest; use --data-binary @FILE, or remove the comment")

// parse goes by the first word of a statement that has a mistake, so that it needs the same rights as without it, and
// is audited alike.
func (q *sqlBody) parse(nowMs int64) *Statement {
	parsed, err := eval.ParseStatement(q.SQL, q.Params, nowMs)
	if err == nil {
		return &Statement{kind: parsed.Kind, parsed: parsed}
	}
	kinds := map[string]sql.Kind{"CREATE": sql.CreatePipeline, "DROP": sql.DropPipeline}
	return &Statement{kind: kinds[sql.FirstWord(q.SQL)], err: err}
}

// StatementInDefinition is ReadStatement for the JSON of a pipeline, which may have none. What is wrong with that is
// for its handler to say.
func StatementInDefinition(body []byte) *Statement {
	var q sqlBody
	_ = json.Unmarshal(textfile.TrimBOM(body), &q)
	if q.SQL == "" {
		return new(Statement)
	}
	return q.parse(0)
}

// Creates reports whether s is a CREATE PIPELINE.
func (s *Statement) Creates() bool { return s.kind == sql.CreatePipeline }

// Drops reports whether s is a DROP PIPELINE.
func (s *Statement) Drops() bool { return s.kind == sql.DropPipeline }

// Names returns all that s reads, writes or defines.
func (s *Statement) Names() (topics, patterns []string, pipeline string) {
	if s.parsed == nil {
		return nil, nil, ""
	}
	for _, source := range s.parsed.Sources() {
		topics, patterns = append(topics, source.Topic), append(patterns, source.Pattern)
	}
	return append(topics, s.parsed.Into, s.parsed.DeadLetterTopic), patterns, s.parsed.Pipeline
}

// AuditSettings leaves out the text of the statement, whose constants may be users' data.
func (s *Statement) AuditSettings() (fields []audit.Field) {
	add := func(name, value string) {
		if value != "" {
			fields = append(fields, audit.Field{Name: name, Value: value})
		}
	}
	p := s.parsed
	switch {
	case p == nil:
		return nil
	case p.Kind == sql.Query:
		add("statement", "select")
	case s.Drops():
		add("statement", "drop")
	case p.Replace:
		add("statement", "create_or_replace")
	default:
		add("statement", "create")
	}
	add("name", p.Pipeline)
	add("into", p.Into)
	add("dead_letter_topic", p.DeadLetterTopic)
	if p.IntoPartition != 0 {
		add("into_partition", strconv.FormatUint(uint64(p.IntoPartition), 10))
	}
	if p.DiscardWindows {
		add("open_windows", "discard")
	}
	for i, source := range p.Sources() {
		add("table."+strconv.Itoa(i+1), cmp.Or(source.Topic, source.Pattern))
	}
	return fields
}

// SQL runs a statement: a query, or the creation or deletion of a pipeline.
func SQL(r *Request) (any, error) {
	s := r.Statement.parsed
	switch {
	case r.Statement.err != nil:
		return nil, r.Statement.err
	case s.Kind == sql.Query:
		return r.selectRows(s)
	case !engine.ValidName(s.Pipeline):
		return nil, s.ErrorAt(s.PipelineAt, problem.BadQuery.With("%s", wire.ErrBadPipeline.Message))
	case s.Kind == sql.DropPipeline:
		return r.deletePipeline(s.Pipeline, s.IfExists)
	}
	answer, err := r.definePipeline(s.Pipeline, s.Definition(), s.Replace)
	return answer, r.atTable(s, err)
}

// atTable gives an error the place of the table that has caused it, if one has.
func (r *Request) atTable(s *eval.Statement, err error) error {
	e, ok := errors.AsType[*problem.Error](err)
	if !ok || s == nil || e.Place != nil {
		return err
	}
	reader := r.As(auth.Read)
	for _, t := range s.Tables() {
		var refusal error
		if t.Pattern != "" {
			_, refusal = reader.Pattern(t.Pattern)
		} else if refusal = reader.CheckTopic([]byte(t.Topic)); refusal == nil {
			_, refusal = r.Server.Broker.Topic([]byte(t.Topic))
		}
		switch {
		case refusal == nil:
		case !errors.Is(refusal, e):
			return err
		case e.Is(problem.UnknownTopic):
			return s.ErrorAt(t.At, e.With("%s%s", problem.From(refusal).Message, r.topicHint(t.Topic)))
		default:
			return s.ErrorAt(t.At, problem.From(refusal))
		}
	}
	return err
}

// topicHint suggests a topic that the token may read.
func (r *Request) topicHint(name string) string {
	const slack = 3 // no typo makes a name shorter or longer than by this
	reader := r.As(auth.Read)
	var known []string
	for t := range r.Engine.AllTopics() {
		if n := len(t.Name()); n >= len(name)-slack && reader.CanAccess(t.Name()) {
			known = append(known, t.Name())
		}
	}
	if near := typo.Nearest(name, known); near != "" {
		return "; did you mean " + strconv.Quote(near) + "?"
	}
	return ""
}
