// Package sql reads SQL statements into the plans that package query runs.
//
//	text --lexer--> tokens --parser--> syntax --binder--> query.Select
//
// It is pure, and knows no topic and no schema: a column is whatever field has that name. Where engines differ, a
// statement means what it means in DuckDB. What cannot be run with that meaning is refused by name, at its place.
package sql

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"ayder/query"
)

// Kind says what a statement does.
type Kind uint8

// The kinds of statements.
const (
	Query Kind = iota
	CreatePipeline
	DropPipeline
)

// Statement is a checked statement.
type Statement struct {
	Kind   Kind
	Select *query.Select // nil for DropPipeline

	Pipeline        string
	Into            string
	DeadLetterTopic string // "": none
	IntoPartition   uint32
	NamesPartition  bool // it has into_partition, which may be 0
	Replace         bool // CREATE OR REPLACE
	IfExists        bool // DROP PIPELINE IF EXISTS
	DiscardWindows  bool // open_windows = 'discard'

	// New says that the last release could not run the statement, so a pipeline has to wait for the cluster's version.
	New bool

	PipelineAt, IntoAt int // where the statement has these names, in bytes
}

// Parse reads one statement. params are the JSON values of $1, $2 and so on, and nowMs is the value of now(). It keeps
// nothing of params. The error is an *Error.
func Parse(text string, params []json.RawMessage, nowMs int64) (*Statement, error) {
	return bind(text, params, nowMs, false)
}

// ParseStored is Parse for a pipeline that exists. It takes the constants and subscripts that 0.8.0 took, with the
// meaning that they had there.
func ParseStored(text string, params []json.RawMessage, nowMs int64) (*Statement, error) {
	return bind(text, params, nowMs, true)
}

func bind(text string, params []json.RawMessage, nowMs int64, stored bool) (*Statement, error) {
	p, syntax := read(text)
	if p.err != nil {
		return nil, p.err
	}
	b := newStatementBinder(p, params, nowMs)
	b.stored = stored
	statement := b.statement(syntax)
	if p.err != nil {
		return nil, p.err
	}
	statement.New = p.isNew
	return statement, nil
}

// read parses a statement without binding it, in linear time. The parser has the tokens and the error.
func read(text string) (*parser, *statementSyntax) {
	r := &reporter{text: text}
	p := &parser{reporter: r, tokens: lex(r)}
	return p, p.statement()
}

// Tables lists the topics and patterns that a statement reads, in the order of query.Select.Tables. It goes by the
// syntax alone, so it is fast. It returns nil if that has a mistake.
func Tables(text string) []string {
	if p, s := read(text); p.err == nil && s.query != nil {
		return s.query.appendLookups(s.query.appendStreams(nil))
	}
	return nil
}

func (s *selectSyntax) appendStreams(names []string) []string {
	for _, t := range s.tables {
		if t.isStream() && t.branches == nil {
			names = append(names, t.topic.text)
		}
		for _, branch := range t.branches {
			names = branch.appendStreams(names)
		}
	}
	return names
}

func (s *selectSyntax) appendLookups(names []string) []string {
	for _, t := range s.tables {
		for _, branch := range t.branches {
			names = branch.appendLookups(names)
		}
		if t.lookup {
			names = append(names, t.topic.text)
		}
	}
	return names
}

// FirstWord returns the keyword that a statement begins with after any parentheses, in upper case, whatever mistakes
// follow it.
func FirstWord(text string) string {
	l := lexer{reporter: &reporter{text: text}}
	for l.skipSpace(); strings.HasPrefix(l.rest(), "("); l.skipSpace() {
		l.at++
	}
	return strings.ToUpper(l.take(continuesWord))
}

// Same reports whether two statements differ at most in spacing, comments, a last semicolon and OR REPLACE. Spacing
// counts where it is part of a column's name.
func Same(a, b string) bool { return a == b || slices.Equal(essence(a), essence(b)) }

func essence(text string) (parts []string) {
	p, s := read(text)
	if p.err != nil {
		return []string{"", text}
	}
	for i, t := range p.tokens {
		if t.key != ";" && (!s.replace || i < 1 || i > 2) {
			parts = append(parts, text[t.at:t.end])
		}
	}
	for _, item := range p.items {
		parts = append(parts, cmp.Or(item.alias.text, p.nameOf(item.expr)))
	}
	return parts
}
