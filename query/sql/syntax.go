package sql

import (
	"slices"

	"ayder/query"
)

// node is an expression as it is written. Nodes form a tree: what repeats an operand is expanded by the binder, which
// counts it.
type node struct {
	op   string // an operator of query.Expr, or one of the constants below
	args []*node

	value    query.Value // of a literal
	name     string      // of a function or an interval's unit, in lower case; of a parameter, its digits
	steps    []step      // of a column; of a star, those before it
	distinct bool        // of a call
	filter   *node       // of a call
	order    []orderTerm // of an aggregate's values
	over     *overSyntax // of a call

	at, end int
	height  int
}

// The nodes that are not operators of query.Expr.
const (
	literalNode    = "#literal"
	paramNode      = "#param"
	columnNode     = "#column"
	starNode       = "#star"
	callNode       = "#call"
	betweenNode    = "#between"
	simpleCaseNode = "#case" // the operand, then as "case"
	intervalNode   = "#interval"
	tryCastNode    = "#try_cast"
	plusNode       = "#plus"
)

// step is a part of a column: a name, or a subscript.
type step struct {
	name      string
	subscript *node
}

// bareName is the name of a column that has no other step, or "".
func (n *node) bareName() string {
	if n.op != columnNode || len(n.steps) > 1 {
		return ""
	}
	return n.steps[0].name
}

// withSteps is a column in the place of n.
func (n *node) withSteps(first, rest []step) *node {
	return &node{op: columnNode, steps: slices.Concat(first, rest), at: n.at, end: n.end}
}

// walk visits n, which may be nil, and everything in it.
func (n *node) walk(visit func(*node)) {
	if n == nil {
		return
	}
	visit(n)
	n.filter.walk(visit)
	n.over.walk(visit)
	for _, term := range n.order {
		term.expr.walk(visit)
	}
	for _, arg := range n.args {
		arg.walk(visit)
	}
}

// name is a name and its place. Its text is empty if the statement has none.
type name struct {
	text string
	at   int
}

type statementSyntax struct {
	kind           Kind
	replace        bool
	ifExists       bool
	pipeline, into name
	options        []option
	query          *selectSyntax
}

// option is one of WITH (name = value). The name is in lower case.
type option struct {
	name
	value *node
}

// selectSyntax is a SELECT. Its tokens are the keywords that it has, and zero for those that it lacks.
type selectSyntax struct {
	items                       []item
	tables                      []tableSyntax
	where, having, qualify      *node
	overs                       []namedOver
	groups                      []*node
	order                       []orderTerm
	limit, offset               *node
	distinct, groupBy, groupAll token
	orderBy, ties, perWindow    token

	isUnion bool // it is SELECT * of a query in parentheses, or of several with UNION ALL
	counts       // of its tables
}

// given reports whether the statement has this token.
func (t token) given() bool { return t.kind != endToken }

type item struct {
	expr  *node
	alias name

	excluded []*node // of a star
	star     *star   // of one that the binder has expanded
}

type tableSyntax struct {
	topic, alias name // a table that is no topic has only the place of the former
	options      []option
	columns      []name // after its alias
	position     int    // in FROM; the binder sorts the tables by their numbers

	branches []*selectSyntax // of a subquery
	nests    bool            // that is the tables before a join, whose names stay in sight

	// Of an UNNEST.
	list     *node
	numbered bool // WITH ORDINALITY
	inSelect bool // see addUnnestOfSelect

	// Of the tables after the first:
	joinAt      int
	lookup      bool
	left, right bool // which sides are outer
	on          *node
}

// isStream reports whether the table belongs in query.Select.From.
func (t *tableSyntax) isStream() bool { return !t.lookup && t.list == nil }

const unnamedSubquery = "unnamed_subquery"

type orderTerm struct {
	expr                   *node // nil: ALL
	descending, nullsFirst bool
}
