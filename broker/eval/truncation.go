package eval

import (
	"fmt"

	"ayder/broker/problem"
	"ayder/query"
)

// truncated is the error for a result that a limit has cut. smaller says how the query could do with less.
func (t *Task) truncated(by, smaller string) error {
	var why string
	switch by {
	case "time":
		why = fmt.Sprintf("the query takes longer than its time limit of %v; raise timeout_ms (--timeout), or read a "+
			"narrower range of times or offsets", t.Timeout)
	case "memory":
		why = fmt.Sprintf("the query needs more than the %d MiB of memory that it may use; %s. A larger "+
			"--memory-limit on the server helps too", t.memory.refusedAtMiB(), smaller)
	case "columns":
		why = fmt.Sprintf("* finds more than %d columns; name those that you need", query.ResultColumnsMax)
	default:
		why = fmt.Sprintf("the result exceeds %d bytes; %s", t.env.outputBytesMax(), smaller)
	}
	if !t.Partial {
		why += ". For an incomplete result, add partial=true (--partial)"
	}
	err := problem.Truncated.With("%s", why).WithLimit(by)
	if by == "memory" {
		return t.memoryRefusal(err)
	}
	return err
}

// smallerSelect says how a statement could stay within that limit.
func smallerSelect(s *query.Select, by string) string {
	switch {
	case by == "output":
		return "a larger one is streamed, which needs HTTP/1.1 in the client and in every proxy"
	case s.HasOver():
		return "OVER sorts all its rows, so narrow WHERE before it, select fewer columns, or run it as a pipeline"
	case len(s.Blocks()) > 1:
		return "make fewer groups, join within shorter intervals, leave out ORDER BY, or narrow WHERE in the subqueries"
	case s.Join != nil && s.Grouped:
		return "join within a shorter interval, make fewer groups, or narrow WHERE"
	case s.Join != nil:
		return "join within a shorter interval, select fewer columns, or narrow WHERE"
	case s.Grouped && s.Order != nil && s.Limit < 0:
		return "make fewer groups or distinct values, narrow WHERE, or leave out ORDER BY"
	case s.Grouped:
		return "make fewer groups or distinct values, or narrow WHERE"
	case s.Order == nil:
		return "select fewer or shorter columns"
	case s.Limit < 0:
		return "add a LIMIT, select fewer columns, or leave out ORDER BY"
	case s.WithTies:
		return "leave out WITH TIES, lower LIMIT and OFFSET, or select fewer columns"
	}
	return "lower LIMIT and OFFSET, or select fewer columns"
}

// smallerAggregates is the same for the JSON form.
func smallerAggregates(by string) string {
	if by == "output" {
		return "make fewer groups or windows, or use SQL, whose result may have any size"
	}
	return "make fewer groups or windows"
}
