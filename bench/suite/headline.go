package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
)

// headlinePattern matches the sentences of the README that have figures.
var headlinePattern = regexp.MustCompile(`(?s)On one node, at .*?On three nodes .*? ms\)\.`)

// renewHeadline returns the README with the waits of this run.
func (r *record) renewHeadline(readme string) ([]byte, error) {
	text, err := os.ReadFile(readme)
	if err != nil {
		return nil, err
	}
	tables := deliveryTables(r.figures())
	switch {
	case !headlinePattern.Match(text):
		return nil, fmt.Errorf("%s has no sentences that match %s", readme, headlinePattern)
	case len(tables) != len(deliveries):
		return nil, errors.New("the run lacks Ayder's deliveries, which the README quotes")
	}
	const one = "On one node, at %s messages a second, the producer's median wait is %s ms, and the consumer's %s ms " +
		"(p99 %s ms).\n"
	const three = "  On three nodes that share a machine, at %s a second, they are %s ms and %s ms (p99 %s ms)."
	headline := tables[0].headline(one) + tables[1].headline(three)
	return headlinePattern.ReplaceAllLiteral(text, []byte(headline)), nil
}

// headline fills in the rate, and Ayder's producer p50, consumer p50 and consumer p99.
func (t deliveryTable) headline(format string) string {
	s := t.Rows[0].Spreads()
	return fmt.Sprintf(format, t.Rate(), number(s[2].Median), number(s[0].Median), number(s[1].Median))
}
