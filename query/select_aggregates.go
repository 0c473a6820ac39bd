package query

import "fmt"

// AggregateCall is a function of all rows of a group.
type AggregateCall struct {
	// Name is count (with no argument, or one), sum, avg, min, max, count_distinct, arg_min and arg_max (with the
	// value to show and the one to rank by), or approx_quantile.
	Name     string
	Args     []*Expr
	Fraction float64 // of approx_quantile, from 0 to 1
	Text     string  // as the statement has it
}

// meaning is the same text for calls that keep the same state. Saved states have its hash.
func (a *AggregateCall) meaning() string {
	return fmt.Sprint(a.Fraction, " ", (&Expr{Op: a.Name, Args: a.Args}).Canonical())
}
