package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// headlinePattern matches the sentences of the README that have figures.
var headlinePattern = regexp.MustCompile(`(?s)(In three emulated zones.*?)?On one node without delays.*? ms\)\.`)

// renewHeadline returns the README with the waits of this run.
func (r *record) renewHeadline(readme string) ([]byte, error) {
	text, err := os.ReadFile(readme)
	if err != nil {
		return nil, err
	}
	if !headlinePattern.Match(text) {
		return nil, fmt.Errorf("%s has no sentences that match %s", readme, headlinePattern)
	}
	var lines []string
	for _, t := range deliveryTables(r.figures()) {
		switch t.delivery {
		case threeZones:
			lines = append(lines, t.zonesHeadline())
		case oneNode:
			lines = append(lines, "On one node without delays, "+t.headline()+".")
		}
	}
	return headlinePattern.ReplaceAllLiteral(text, []byte(strings.Join(lines, "\n  "))), nil
}

func (t deliveryTable) headline() string {
	s := t.Rows[0].Spreads()
	return fmt.Sprintf("at %s messages a second, the median wait from producer to consumer is %s ms (p99 %s ms)",
		t.Rate(), number(s[consumerP50].Median), number(s[consumerP99].Median))
}

func (t deliveryTable) zonesHeadline() string {
	text := fmt.Sprintf("In three emulated zones of a cloud, %s, of which network and disk take %s ms.", t.headline(),
		number(t.Delays.Least()))
	var others []string
	for _, row := range t.Rows[1:] {
		others = append(others, number(row.Spreads()[consumerP50].Median)+" ms with "+row.Name)
	}
	if len(others) > 0 {
		text += " It is " + inWords(others) + "."
	}
	if t.coldTurns > 0 {
		text += " " + coldJVM
	}
	return text
}
