package sql

import (
	"strings"

	"ayder/query"
)

// units are those of INTERVAL 5 SECONDS, in the singular. query.ParseInterval refuses those above a year.
var units = wordSet(`MICROSECOND MILLISECOND SECOND MINUTE HOUR DAY WEEK MONTH QUARTER YEAR DECADE CENTURY CENTURIE
	MILLENNIUM MILLENNIA`)

// literalTypes may stand before a text, as in DATE '2024-01-31'.
var literalTypes = wordSet("DATE DATETIME TIME TIMESTAMP TIMESTAMPTZ")

func isUnit(t token) bool { return units[strings.TrimSuffix(t.key, "S")] }

// seesInterval tells the keyword INTERVAL from a column of that name.
func (p *parser) seesInterval() bool {
	t := p.peekAt(1)
	return t.kind == textToken || t.kind == numberToken || t.kind == paramToken || t.key == "(" ||
		(t.key == "-" && isUnit(p.peekAt(3)))
}

func (p *parser) interval() *node {
	at := p.advance().at
	var amount *node
	if p.sees("-") {
		amount = p.prefixed()
	} else {
		amount = p.primary()
	}
	unit := ""
	if t := p.peek(); isUnit(t) {
		unit = strings.ToLower(p.advance().key)
	} else if amount.op == literalNode && amount.value.Kind() != query.String {
		p.tried = strings.Fields("MILLISECONDS SECONDS MINUTES HOURS DAYS WEEKS")
		p.unexpected("a unit such as SECONDS")
	}
	p.refuse("an interval with two units is not supported: write INTERVAL '1 hour 30 minutes'", "TO")
	n := p.node(at, intervalNode, amount)
	n.name = unit
	return n
}

func (p *parser) typedLiteral() *node {
	at := p.peek().at
	to := p.typeName()
	t := p.peek()
	if t.kind != textToken {
		p.unexpected("a time in single quotes")
	}
	p.advance()
	return p.node(at, "cast", append([]*node{p.textLiteral(t.at, t.text)}, to...)...)
}

// inTimeZone reads what may follow an operand that begins at a byte. AT is not reserved: alone, it is an alias.
func (p *parser) inTimeZone(at int, n *node) *node {
	for p.sees("AT", "TIME", "ZONE") {
		p.expect("AT", "TIME", "ZONE")
		n = p.callOf(at, "timezone", p.primary(), n)
	}
	p.refuse("AT LOCAL is not supported, since a statement has no session: write AT TIME ZONE 'Europe/Berlin'",
		"AT", "LOCAL")
	return n
}
