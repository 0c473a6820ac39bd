package sql

import (
	"slices"
	"strings"
)

// overSyntax is what follows OVER.
type overSyntax struct {
	named     name // in WINDOW; it has nothing else then
	partition []*node
	order     []orderTerm
	frame     frame
	at        int
}

// frame says which rows of its partition an aggregate takes for a row.
type frame uint8

const (
	untilPeers frame = iota // those before it, itself, and those that the order cannot tell from it
	untilRow
	wholePartition
)

// namedOver is one of WINDOW.
type namedOver struct {
	name string
	over *overSyntax
}

func (o *overSyntax) walk(visit func(*node)) {
	if o == nil {
		return
	}
	for _, n := range o.partition {
		n.walk(visit)
	}
	for _, term := range o.order {
		term.expr.walk(visit)
	}
}

// over reads what may follow a call.
func (p *parser) over() *overSyntax {
	at := p.peek().at
	if p.peekAt(2).key == "OVER" {
		p.refuse(noIgnoreNulls, "IGNORE", "NULLS")
		p.refuse(noRespectNulls, "RESPECT", "NULLS")
	}
	if !p.sees("OVER") {
		return nil
	}
	p.advance()
	p.isNew = true
	if !p.sees("(") {
		return &overSyntax{named: p.name("( after OVER"), at: at}
	}
	return p.overSpecification(at)
}

const noIgnoreNulls = "IGNORE NULLS is not supported: for the last value that is not null, write " +
	"last(x) FILTER (WHERE x IS NOT NULL) OVER (...)"

const noRespectNulls = "RESPECT NULLS is not supported: leave it out, since that is the default"

func (p *parser) overSpecification(at int) *overSyntax {
	o := &overSyntax{at: at}
	p.expect("(")
	clauses := []string{"PARTITION", "ORDER", "ROWS", "RANGE", "GROUPS"}
	if t := p.peek(); t.isName() && !slices.Contains(clauses, t.key) && p.peekAt(1).key != "BY" {
		p.fail(t.at, "a window that builds on another is not supported: write OVER %s without parentheses, or repeat "+
			"its PARTITION BY here", spell(t.text))
	}
	if p.keyword("PARTITION", "BY").given() {
		p.list(func() { o.partition = append(o.partition, p.expr()) })
	}
	if p.keyword("ORDER", "BY").given() {
		p.list(func() {
			p.refuse("ORDER BY ALL is not supported in OVER: list the terms", "ALL")
			o.order = append(o.order, p.orderTerm())
		})
	}
	o.frame = p.frame()
	p.expect(")")
	return o
}

func (p *parser) frame() (f frame) {
	at := p.peek().at
	switch {
	case p.accept("ROWS"):
		f = untilRow
	case !p.accept("RANGE") && !p.accept("GROUPS"):
		return untilPeers
	}
	between := p.accept("BETWEEN")
	switch begins := p.accept("UNBOUNDED", "PRECEDING"); {
	case begins && (!between || p.accept("AND", "CURRENT", "ROW")):
	case begins && p.accept("AND", "UNBOUNDED", "FOLLOWING"):
		f = wholePartition
	default:
		p.fail(at, "a frame that does not begin at UNBOUNDED PRECEDING, or ends at some distance, is not supported: "+
			"for a moving aggregate, write GROUP BY HOP(time, slide, size), or add up lag(x, 1), lag(x, 2) and so on")
	}
	p.refuse("EXCLUDE in a frame is not supported: subtract the row's own value", "EXCLUDE")
	return f
}

// namedOvers reads the WINDOW clause.
func (p *parser) namedOvers(s *selectSyntax) {
	if !p.sees("WINDOW") || p.peekAt(2).key != "AS" {
		return
	}
	p.advance()
	p.isNew = true
	p.list(func() {
		called := p.name("a name for the window")
		if s.overNamed(called.text) != nil {
			p.fail(called.at, "two windows are named %s", spell(called.text))
		}
		p.expect("AS")
		s.overs = append(s.overs, namedOver{called.text, p.overSpecification(called.at)})
		if len(s.overs) > oversMax {
			p.fail(called.at, "WINDOW has more than %d names", oversMax)
		}
	})
}

func (s *selectSyntax) overNamed(name string) *overSyntax {
	for _, o := range s.overs {
		if strings.EqualFold(o.name, name) {
			return o.over
		}
	}
	return nil
}
