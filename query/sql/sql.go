// Package sql reads SQL statements into the plans that package query runs.
//
//	text --lexer--> tokens --parser--> syntax --binder--> query.Select
//
// It is pure, and knows no topic and no schema: a column is whatever field has that name. Where engines differ, a
// statement means what it means in DuckDB. What cannot be run with that meaning is refused by name, at its place.
package sql

import (
	"encoding/json"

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
	Replace         bool // CREATE OR REPLACE
	DiscardWindows  bool // open_windows = 'discard'

	PipelineAt, IntoAt int // where the statement has these names, in bytes
}

// Parse reads one statement. params are the JSON values of $1, $2 and so on, and nowMs is the value of now(). It keeps
// nothing of params. The error is an *Error.
func Parse(text string, params []json.RawMessage, nowMs int64) (*Statement, error) {
	return nil, ErrorAt(text, 0, "SQL is not supported")
}
