//go:build sim

package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// stage is a pipeline of a chain, which writes to the topic of its name. Every stage's rows have the columns g, v, kept
// and at, so any can follow any other.
type stage struct {
	name    string
	input   string // as it stands in the query
	query   string
	options []string
	filters bool     // it only leaves rows out
	grouped bool     // it has a window
	nested  bool     // it reads a subquery
	times   []string // of its rows, by which a later stage may go

	replaced bool  // by a statement with one more aggregate
	sinceMs  int64 // with start = 'latest', after which no message may be missing; otherwise 0
}

// addedColumn is what a replacement adds.
const addedColumn = "added"

func interval(ms int) string { return fmt.Sprintf("INTERVAL '%d milliseconds'", ms) }

// addStage appends a random one.
func (c *chain) addStage() {
	s, times := &stage{name: fmt.Sprint(c.name, "_", len(c.stages)+1)}, []string{c.rawTime()}
	if len(c.stages) == 0 {
		s.input = c.newFeed(c.name + "_in").table
	} else {
		last := c.stages[len(c.stages)-1]
		s.input, times = strconv.Quote(last.name), last.times
	}
	if c.closersMayEnd {
		times = slices.DeleteFunc(slices.Clone(times), func(name string) bool { return name == "at" })
	}
	at := pick(times...)
	c.needsClosers = c.needsClosers || at == "at" // no pipeline knows that it follows the clock
	switch kind := pick("filter", "window", "window", "join", "windowed join", "over", "window over window"); {
	case kind == "filter" || (len(c.stages) == 0 && c.length > 1 && oneIn(4)):
		s.filter(at, times)
	case kind == "over":
		s.over(at)
	case kind == "window over window":
		s.windowOverWindow(at)
	case kind == "window" || len(c.feeds) > 1:
		s.window(s.sameRows(at)+" l", "l.g", "l.v", "l."+at)
	default:
		s.join(c, at, kind != "join")
	}
	if !s.filters {
		lateness := pick(0, 0, 0, 700)
		if c.disorderOneIn > 0 {
			lateness = pick(0, 700, 2000, 4000)
		}
		s.options = append(s.options, "allowed_lateness = "+interval(lateness))
	}
	c.stages = append(c.stages, s)
}

func (c *chain) rawTime() string {
	if c.timing == fieldTimes {
		return "at"
	}
	return "_time"
}

func (s *stage) filter(at string, times []string) {
	s.filters, s.times = true, times
	s.query = fmt.Sprintf("SELECT * FROM %s WHERE kept", s.input)
	if oneIn(3) {
		s.query = fmt.Sprintf("SELECT g, v, kept, %s AS at, %[1]s AS renamed FROM %s WHERE kept", at, s.input)
		s.times = []string{"renamed"}
	} else if oneIn(3) {
		s.nested = true
		s.query = fmt.Sprintf("SELECT * FROM %s WHERE kept", s.inParts())
	}
}

// sameRows is the input, or a subquery that has just its rows.
func (s *stage) sameRows(at string) string {
	if !oneIn(3) {
		return s.input
	}
	s.nested = true
	twice := pick(s.input+", unnest([1, 2])", fmt.Sprintf("(SELECT * FROM %s UNION ALL SELECT * FROM %[1]s)", s.input))
	return pick(s.inParts(), fmt.Sprintf(
		"(SELECT * FROM %s QUALIFY row_number() OVER (PARTITION BY _topic, _partition, _offset ORDER BY %s) = 1)",
		twice, pick(at, "_time")))
}

// inParts reads the input three times.
func (s *stage) inParts() string {
	var parts []string
	for i := range 3 {
		parts = append(parts, fmt.Sprintf("SELECT * FROM %s WHERE _offset %% 3 = %d", s.input, i))
	}
	return "(" + strings.Join(parts, " UNION ALL ") + ")"
}

// over has only functions whose results do not depend on the order of rows that tie.
func (s *stage) over(at string) {
	from := s.sameRows(at)
	s.times = []string{"renamed"}
	s.query = fmt.Sprintf("SELECT g, sum(v) OVER w + rank() OVER w AS v, kept, %s AS at, %[1]s AS renamed FROM %s "+
		"WINDOW w AS (PARTITION BY g ORDER BY %[1]s)", at, from)
}

func (s *stage) windowOverWindow(at string) {
	var inner stage
	inner.window(s.sameRows(at)+" l", "l.g", "l.v", "l."+at)
	times := []string{"_time", "until", "since"}
	if strings.Contains(inner.query, "SESSION") {
		times = times[:2]
	}
	s.nested = true
	s.window("("+inner.query+") l", "l.g", "l.v * l.n", "l."+pick(times...))
}

func (s *stage) window(from, group, amount, at string) {
	window := pick(
		fmt.Sprintf("TUMBLE(%s, %s)", at, interval(pick(500, 1000, 3000))),
		fmt.Sprintf("HOP(%s, %s, %s)", at, interval(pick(500, 1000)), interval(pick(2000, 2500))),
		fmt.Sprintf("SESSION(%s, %s)", at, interval(pick(500, 1000, 2500))))
	s.grouped, s.times = true, []string{"_time", "_time", "since", "until", "at"}
	s.query = fmt.Sprintf("SELECT %s AS g, sum(%s) AS v, count(*) AS n, count(*) <> 3 OR %[1]s = '%[3]s' AS kept, "+
		"window_start AS since, window_end AS until, max(%s) AS at FROM %s GROUP BY %[1]s, %[6]s",
		group, amount, closerName, at, from, window)
}

// join has a feed of its own on the right.
func (s *stage) join(c *chain, at string, windowed bool) {
	kind := pick("INNER", "LEFT", "RIGHT", "FULL")
	left, right := "l."+at, "r."+c.rawTime()
	other := c.newFeed(c.name + "_other").table
	from := fmt.Sprintf("%s l %s JOIN %s r ON l.g = r.g AND %s BETWEEN %s - %s AND %[5]s + %[7]s",
		s.sameRows(at), kind, other, right, left, interval(pick(0, 0, 500, 2000)), interval(pick(300, 1000, 3000)))
	group, amount := "coalesce(l.g, r.g)", "coalesce(l.v, 0) + 1000 * coalesce(r.v, 0)"
	if kind == "LEFT" && oneIn(2) {
		from += fmt.Sprintf(" LEFT JOIN %s x ON l.g = x.g AND x.%s BETWEEN %s - %s AND %[3]s + %[5]s",
			other, c.rawTime(), left, interval(0), interval(pick(300, 1000)))
		amount += " + 1000000 * coalesce(x.v, 0)"
	}
	if windowed && kind != "FULL" { // in which either time may be NULL
		s.window(from, group, amount, map[string]string{"INNER": pick(left, right), "LEFT": left, "RIGHT": right}[kind])
	} else {
		s.query = fmt.Sprintf("SELECT %s AS g, %s AS v, coalesce(l.kept, r.kept) AS kept, "+
			"%s AS left_at, %s AS right_at, coalesce(%[3]s::TIMESTAMP, %[4]s::TIMESTAMP) AS at FROM %s",
			group, amount, left, right, from)
		s.times = map[string][]string{
			"INNER": {"_time", "left_at", "right_at"}, "LEFT": {"_time", "left_at", "at"},
			"RIGHT": {"_time", "right_at", "at"}, "FULL": {"_time", "at"},
		}[kind]
	}
	c.closersMayEnd = kind == "INNER"
}

// currentQuery is the stage's query since its replacement, if it had one.
func (s *stage) currentQuery() string {
	if s.replaced {
		return strings.Replace(s.query, " FROM ", ", min(l.v) AS "+addedColumn+" FROM ", 1)
	}
	return s.query
}

func (s *stage) statement() string {
	verb, options := "CREATE", s.options
	if s.replaced {
		verb, options = "CREATE OR REPLACE", append(slices.Clone(options), "open_windows = 'discard'")
	}
	with := ""
	if options != nil {
		with = " WITH (" + strings.Join(options, ", ") + ")"
	}
	return fmt.Sprintf("%s PIPELINE %s INTO %[2]s%s AS %s", verb, s.name, with, s.currentQuery())
}
