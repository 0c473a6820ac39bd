package query

import (
	"fmt"
	"slices"
)

// AggregateCall is a function of all rows of a group. Name is one of these, and says what Args has:
//
//	count                                         nothing, or the value
//	sum, avg, min, max, count_distinct            the value
//	var_samp, var_pop, stddev_samp, stddev_pop    the value
//	approx_quantile, quantile_cont, quantile_disc the value
//	lag                                           the value
//	arg_min, arg_max                              the value, and the one to rank by
//	first, last, list, string_agg                 the value, one for each of Order, and one that only counts the row
//	list_distinct, string_agg_distinct            the same
//
// Each but lag skips a row whose last argument is null.
type AggregateCall struct {
	Name      string
	Args      []*Expr
	Fraction  float64 // of a quantile, from 0 to 1
	Back      int     // of lag, from 1 to LagMax: how many rows before the last one
	Separator string  // of string_agg

	// Without an order, rows are in that in which they were added, and distinct values rise. The order of distinct
	// values can have only the value itself.
	Order []SortKey

	Text string // as the statement has it
}

// Signature is the same for calls that differ only in their arguments.
func (a *AggregateCall) Signature() string { return fmt.Sprint(a.Name, " ", a.Fraction, a.settings()) }

// meaning is the same text for calls that keep the same state. Saved states have its hash.
func (a *AggregateCall) meaning() string {
	return fmt.Sprint(a.Fraction, " ", (&Expr{Op: a.Name, Args: a.Args}).Canonical(), a.settings())
}

// settings is empty for the calls that 0.8.0 had.
func (a *AggregateCall) settings() (text string) {
	if a.Back > 0 {
		text += fmt.Sprint(" ", a.Back)
	}
	if a.Separator != "" {
		text += fmt.Sprintf(" %q", a.Separator)
	}
	for _, k := range a.Order {
		text += fmt.Sprint(" ", k.Descending, k.NullsFirst)
	}
	return text
}

// noteOverflow counts a call whose result does not fit. A list that is too long also fails a query, since all its
// values are sound.
func (c *selectCounts) noteOverflow(call *AggregateCall, m *measure) {
	blamed := &Expr{Text: call.Text}
	c.noteUnusable(blamed)
	if m.op.lists() {
		blamed.At = call.Args[0].At
		c.useOf(call.Args[0], 'j').exceed(blamed, fmt.Sprintf(
			"its result can have at most %d values, %d bytes, and as many levels as a message: "+
				"make the groups smaller, or add DISTINCT or FILTER", listedValuesMax, listedBytesMax))
	}
}

// orderAsText is withProse for the orders of aggregates. p is a copy.
func (p *Program) orderAsText(c *selectCounts) {
	for i := range p.query.measures {
		m := &p.query.measures[i]
		m.order = slices.Clone(m.order)
		for j, k := range m.order {
			if ranks := c.ranks[k.Expr]; ranks != nil && ranks.isProse() {
				m.order[j].asText = true
			}
		}
	}
}
