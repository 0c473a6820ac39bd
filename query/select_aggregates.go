package query

import "fmt"

// AggregateCall is a function of all rows of a group.
type AggregateCall struct {
	// Name is count (with no argument, or one), sum, avg, min, max, count_distinct, arg_min and arg_max (with the
	// value to show and the one to rank by), approx_quantile, or lag.
	Name     string
	Args     []*Expr
	Fraction float64 // of approx_quantile, from 0 to 1
	Back     int     // of lag, from 1 to LagMax: how many rows before the last one
	Text     string  // as the statement has it
}

// meaning is the same text for calls that keep the same state. Saved states have its hash.
func (a *AggregateCall) meaning() string {
	text := fmt.Sprint(a.Fraction, " ", (&Expr{Op: a.Name, Args: a.Args}).Canonical())
	if a.Back > 0 {
		text += fmt.Sprint(" ", a.Back)
	}
	return text
}
