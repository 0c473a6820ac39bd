package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// The files have paragraphs of this form. The last two lines are there only if DuckDB needs other words.
//
//	-- name: what it does
//	SELECT …;
//	-- DuckDB:
//	SELECT …;
var (
	//go:embed tuned.sql
	tunedText string
	//go:embed untuned.sql
	untunedText string
)

// statement is a query that both systems answer.
type statement struct {
	name, title string
	sql, duckDB string
	tuned       bool
}

// parseStatements passes over the first paragraph, which describes the file.
func parseStatements(text string, tuned bool) (all []statement) {
	for _, paragraph := range strings.Split(strings.TrimSpace(text), "\n\n")[1:] {
		head, body, _ := strings.Cut(paragraph, "\n")
		name, title, _ := strings.Cut(strings.TrimPrefix(head, "-- "), ": ")
		ours, theirs, _ := strings.Cut(body, "\n-- DuckDB:\n")
		all = append(all, statement{name, title, ours, cmp.Or(theirs, ours), tuned})
	}
	return all
}

// chooseStatements takes names of statements and of the two sets, or none for all.
func chooseStatements(names []string) (chosen []statement, _ error) {
	all := append(parseStatements(tunedText, true), parseStatements(untunedText, false)...)
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		isOther := func(s statement) bool { return s.name != name && s.set() != name }
		found := slices.DeleteFunc(slices.Clone(all), isOther)
		if len(found) == 0 {
			return nil, fmt.Errorf("there is no statement %q", name)
		}
		chosen = append(chosen, found...)
	}
	return chosen, nil
}

func (s statement) set() string {
	if s.tuned {
		return "tuned"
	}
	return "untuned"
}

func (s statement) request() request {
	return request{fmt.Sprint("/broker/sql?timeout_ms=", timeoutMs), s.sql}
}

// tolerance is by how much of itself a number may differ. DuckDB sums doubles, and both estimate approx_quantile.
func (s statement) tolerance() float64 {
	if strings.Contains(s.sql, "approx_quantile") {
		return 0.03
	}
	return 1e-10
}
