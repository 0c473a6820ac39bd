package eval

import (
	"encoding/json"
	"errors"
	"strings"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/query"
	"ayder/query/schema"
	"ayder/query/sql"
)

// A pipeline has an input for each stream.
const _ = uint(engine.PipelineInputsMax - sql.StreamsMax)

// Statement is a parsed SQL statement with its text. It is immutable.
type Statement struct {
	*sql.Statement
	Text   string
	Params []json.RawMessage

	shift int // bytes that the parser has read before Text
}

// ParseStatement may take long, so it is not for a loop. nowMs is the value of now().
func ParseStatement(text string, params []json.RawMessage, nowMs int64) (*Statement, error) {
	return parseAfter(sql.Parse, "", text, params, nowMs)
}

// parser is sql.Parse or sql.ParseStored.
type parser func(text string, params []json.RawMessage, nowMs int64) (*sql.Statement, error)

// parseAfter parses head+text. A bug fails the request, not the process, because parsing changes nothing.
func parseAfter(parse parser, head, text string, params []json.RawMessage, nowMs int64) (s *Statement, err error) {
	defer func() {
		if p := recover(); p != nil {
			s, err = nil, problem.Internal.With("bug: parsing the statement failed: %v", p)
		}
	}()
	s = &Statement{Text: text, Params: params, shift: len(head)}
	s.Statement, err = parse(head+text, params, nowMs)
	if e, ok := errors.AsType[*sql.Error](err); ok {
		return nil, s.ErrorAt(e.Offset, problem.BadQuery.With("%s", e.Message))
	}
	return s, err
}

// ErrorAt gives e the line and column of a byte of the statement.
func (s *Statement) ErrorAt(offset int, e *problem.Error) *problem.Error {
	at := sql.ErrorAt(s.Text, offset-s.shift, "%s", strings.ToValidUTF8(e.Message, "\uFFFD"))
	return e.With("%v", at).WithPlace(at.Line, at.Column)
}

// Tables are those of FROM and JOIN, and then those of the lookups.
func (s *Statement) Tables() []*query.Table {
	if s.Select == nil {
		return nil
	}
	return s.Select.Tables()
}

// Sources are those of Tables.
func (s *Statement) Sources() (all []*query.Source) {
	for _, t := range s.Tables() {
		all = append(all, &t.Source)
	}
	return all
}

// Definition is what is stored of a CREATE PIPELINE.
func (s *Statement) Definition() Definition {
	return Definition{
		Into: s.Into, IntoPartition: s.IntoPartition, DeadLetterTopic: s.DeadLetterTopic, SQL: s.Text, Params: s.Params,
	}
}

// parsePipeline reads the statement of a definition. A bare SELECT gets the checks and the meaning of a pipeline too.
func parsePipeline(parse parser, d *Definition) (*Statement, error) {
	s, err := parseAfter(parse, "", d.SQL, d.Params, 0)
	switch {
	case err != nil:
		return nil, err
	case s.Kind == sql.Query:
		head := `CREATE PIPELINE p INTO "` + strings.ReplaceAll(d.Into, `"`, `""`) + `" AS `
		return parseAfter(parse, head, d.SQL, d.Params, 0)
	case s.Kind != sql.CreatePipeline:
		return nil, problem.BadQuery.With("sql must be a SELECT or a CREATE PIPELINE")
	}
	return s, nil
}

// program compiles the SELECT, which may take long.
func (s *Statement) program(lookup schema.Lookup) (*query.Program, error) {
	var formats []query.Format
	for _, t := range s.Tables() {
		f, err := formatOf(t, lookup)
		if err != nil {
			return nil, s.ErrorAt(t.At, problem.BadQuery.With("%s", optionNames.Replace(err.Error())))
		}
		keys, err := keyFormatOf(t.Keys, lookup)
		if err != nil {
			return nil, s.ErrorAt(t.At, problem.BadQuery.With("%s", keyOptionNames.Replace(err.Error())))
		}
		formats = append(formats, query.KeyedFormat{Format: f, Keys: keys})
	}
	p, err := s.Select.Compile(formats)
	return p, s.located(err)
}

// optionNames turns the members that an error of package schema names into the options of a table.
var optionNames = strings.NewReplacer("decode.type", "format", "decode.", "", "decode: ", "")

// formatOf lets each message say what it is, unless the table does: one with Confluent's header names its schema, and
// any other is JSON.
func formatOf(t *query.Table, lookup schema.Lookup) (query.Format, error) {
	f, err := schema.Compile(t.Decode, lookup)
	if err == nil && !namesFormat(t) {
		return schema.Detect(lookup), nil
	}
	return f, err
}

// keyFormatOf is formatOf for a table's keys.
func keyFormatOf(keys *query.Decode, lookup schema.Lookup) (query.Format, error) {
	if keys == nil || keys.Type == query.KeysAsText || keys.Type == query.KeysAsInteger {
		return schema.DetectKeys(lookup), nil
	}
	return schema.Compile(keys, lookup)
}

var keyOptionNames = strings.NewReplacer("decode.type", "key_format", "decode.", "key_", "decode: ", "keys: ")

func namesFormat(t *query.Table) bool {
	return t.Decode != nil && (t.Decode.Type != "" || t.Decode.Encoding != "")
}

// located is queryError, with the place in the statement if the error has one.
func (s *Statement) located(err error) error {
	if e, ok := errors.AsType[*query.ExprError](err); ok {
		return s.ErrorAt(e.At, problem.BadQuery.With("%s", e.Message))
	}
	return queryError(err)
}

// checkLookup refuses the input of the i-th lookup unless it is compacted, which alone keeps a row for each key.
func (s *Statement) checkLookup(i int, in *Input) error {
	for _, t := range in.topics {
		if !t.Compacted() {
			at := s.Tables()[len(s.Select.Streams())+i].At
			return s.ErrorAt(at, problem.BadQuery.With("JOIN TABLE needs a compacted topic, and "+
				"%q is not one; turn its compaction on, or join it within a time interval", t.Name()))
		}
	}
	return nil
}
