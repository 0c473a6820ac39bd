package sql

import (
	"cmp"
	"strconv"
	"strings"

	"ayder/query"
)

// How tightly operators bind, as in DuckDB.
const (
	orLevel = 1 + iota
	andLevel
	notLevel
	isLevel
	compareLevel
	likeLevel // also BETWEEN and IN
	concatLevel
	addLevel
	multiplyLevel
	powerLevel
	signLevel
)

var levels = map[string]int{
	"OR": orLevel, "AND": andLevel, "IS": isLevel, "ISNULL": isLevel, "NOTNULL": isLevel,
	"=": compareLevel, "==": compareLevel, "<>": compareLevel, "!=": compareLevel,
	"<": compareLevel, "<=": compareLevel, ">": compareLevel, ">=": compareLevel,
	"NOT": likeLevel, "BETWEEN": likeLevel, "IN": likeLevel, "LIKE": likeLevel, "ILIKE": likeLevel,
	"||": concatLevel, "+": addLevel, "-": addLevel,
	"*": multiplyLevel, "/": multiplyLevel, "//": multiplyLevel, "%": multiplyLevel, "^": powerLevel, "**": powerLevel,
}

// otherSpellings are operators that query.Expr has by another name.
var otherSpellings = map[string]string{"==": "=", "!=": "<>", "^": "pow", "**": "pow"}

// node makes one that begins at a byte and ends with the last token.
func (p *parser) node(at int, op string, args ...*node) *node {
	return p.finish(&node{op: op, args: args, at: at})
}

// finish ends a node with the last token.
func (p *parser) finish(n *node) *node {
	n.end = max(n.at, p.previous().end)
	for _, arg := range n.args {
		n.height = max(n.height, arg.height+1)
	}
	if n.height > heightMax {
		p.fail(n.at, "this expression has more than %d operators in a row", heightMax)
	}
	return n
}

// newNode is node for what the last release did not have.
func (p *parser) newNode(at int, op string, args ...*node) *node {
	p.isNew = true
	return p.node(at, op, args...)
}

func (p *parser) literal(at int, v query.Value) *node {
	n := p.node(at, literalNode)
	n.value = v
	return n
}

func (p *parser) textLiteral(at int, text string) *node { return p.literal(at, textValue(text)) }

func textValue(text string) query.Value { return query.StringValue([]byte(text)) }

func (p *parser) negatedIf(not bool, n *node) *node {
	if not {
		return p.node(n.at, "not", n)
	}
	return n
}

func (p *parser) expr() *node { return p.operators(orLevel) }

// exprOrStar also reads * and t.*, which the binder refuses inside of an expression.
func (p *parser) exprOrStar() *node {
	if p.accept("*") {
		return p.node(p.previous().at, starNode)
	}
	return p.expr()
}

// operators reads an operand, and the operators after it that bind at least so tightly.
func (p *parser) operators(least int) *node {
	at := p.peek().at
	p.depth++
	defer func() { p.depth-- }()
	if p.depth > query.NestingMax {
		p.fail(at, "this expression is nested more than %d levels deep", query.NestingMax)
		return p.literal(at, query.NullValue())
	}
	left := p.prefixed()
	for {
		key := p.peek().key
		level := levels[key]
		if p.sees("NOT", "NULL") {
			level = isLevel
		}
		switch {
		case level < least:
			p.refuseOtherOperator()
			p.tried = append(p.tried, "AND", "OR", "BETWEEN", "LIKE", "ILIKE")
			return left
		case level <= andLevel:
			args := []*node{left}
			for p.accept(key) {
				args = append(args, p.operators(level+1))
			}
			left = p.node(at, strings.ToLower(key), args...)
		case level == isLevel:
			left = p.is(at, left)
		case level == likeLevel:
			left = p.predicate(at, left)
		default:
			left = p.binary(at, left)
			if level == compareLevel && levels[p.peek().key] == level {
				p.fail(p.peek().at, "comparisons cannot be chained: write AND between them, or BETWEEN")
			}
		}
	}
}

// binary reads an operator that is a symbol, and its second operand.
func (p *parser) binary(at int, left *node) *node {
	t := p.advance()
	op := cmp.Or(otherSpellings[t.key], t.key)
	if levels[t.key] == compareLevel && p.seesQuantifier() {
		return p.quantified(at, op, left)
	}
	right := p.operators(levels[t.key] + 1)
	if op == "||" && (left.op == "list_value" || right.op == "list_value") {
		p.fail(t.at, "|| joins text: write list_concat(a, b) for arrays")
	}
	return p.node(at, op, left, right)
}

func (p *parser) prefixed() *node {
	at := p.peek().at
	switch {
	case p.accept("NOT"):
		return p.node(at, "not", p.operators(notLevel))
	case p.sees("-") && p.peekAt(1).kind == numberToken && p.peekAt(2).key != "::":
		p.advance()
		return p.number(at, "-")
	case p.accept("-"):
		return p.node(at, "neg", p.operators(signLevel))
	case p.accept("+"):
		return p.node(at, plusNode, p.operators(signLevel))
	}
	return p.inTimeZone(at, p.suffixes(at, p.primary()))
}

func (p *parser) is(at int, left *node) *node {
	if key := p.advance().key; key != "IS" {
		if key == "NOT" {
			p.expect("NULL")
		}
		return p.negatedIf(key != "ISNULL", p.node(at, "is null", left))
	}
	not := p.accept("NOT")
	t := p.peek()
	switch {
	case p.accept("NULL"), p.accept("UNKNOWN"):
		return p.negatedIf(not, p.node(at, "is null", left))
	case p.accept("TRUE"), p.accept("FALSE"):
		truth := p.node(at, "cast", left, p.textLiteral(t.at, "boolean"))
		wanted := p.literal(t.at, query.BoolValue(t.key == "TRUE"))
		return p.negatedIf(!not, p.node(at, "is distinct from", truth, wanted))
	case p.keyword("DISTINCT", "FROM").given():
		return p.negatedIf(not, p.node(at, "is distinct from", left, p.operators(isLevel+1)))
	}
	p.unexpected("NULL, TRUE, FALSE or DISTINCT FROM")
	return left
}

// predicate reads BETWEEN, IN or LIKE.
func (p *parser) predicate(at int, left *node) *node {
	not := p.accept("NOT")
	args, op := []*node{left}, strings.ToLower(p.peek().key)
	switch {
	case p.accept("BETWEEN"):
		p.refuse("BETWEEN SYMMETRIC is not supported: write the lower bound first", "SYMMETRIC")
		op, args = betweenNode, append(args, p.operators(likeLevel+1))
		p.expect("AND")
		args = append(args, p.operators(likeLevel+1))
	case p.accept("IN"):
		if t := p.peek(); t.kind == paramToken || t.kind == textToken || t.kind == numberToken {
			p.fail(t.at, "IN needs its values in parentheses, as in IN (1, 2) or IN ($1, $2)")
		}
		if !p.sees("(") {
			return p.negatedIf(not, p.newNode(at, "list_contains", p.operators(likeLevel+1), left))
		}
		p.open()
		p.list(func() {
			if len(args) == 1 || !p.sees(")") {
				args = append(args, p.expr())
			}
		})
		p.expect(")")
	case p.accept("LIKE"), p.accept("ILIKE"):
		args = append(args, p.operators(likeLevel+1))
		if p.accept("ESCAPE") {
			args = append(args, p.operators(likeLevel+1))
		}
	default:
		p.unexpected("BETWEEN, IN or LIKE")
	}
	return p.negatedIf(not, p.node(at, op, args...))
}

// open reads an opening parenthesis that does not begin a subquery.
func (p *parser) open() {
	p.expect("(")
	p.refuse(noSubqueries, "SELECT")
	p.refuse(noSubqueries, "WITH")
}

func (p *parser) primary() *node {
	t, after := p.peek(), p.peekAt(1)
	switch {
	case t.kind == numberToken:
		return p.number(t.at, "")
	case t.kind == textToken:
		return p.textLiteral(t.at, p.advance().text)
	case t.kind == paramToken:
		p.advance()
		n := p.node(t.at, paramNode)
		n.name = t.text
		return n
	case t.key == "(":
		p.open()
		n := p.expr()
		p.refuse(noRows, ",")
		p.expect(")")
		return n
	case t.key == "[":
		return p.newNode(t.at, "list_value", p.elements()...)
	case p.sees("ARRAY", "["):
		return p.array()
	case t.key == "{":
		return p.structLiteral()
	case p.accept("NULL"):
		return p.literal(t.at, query.NullValue())
	case p.accept("TRUE"), p.accept("FALSE"):
		return p.literal(t.at, query.BoolValue(t.key == "TRUE"))
	case t.key == "CASE" && after.key != ".":
		return p.caseExpr()
	case t.key == "INTERVAL" && p.seesInterval():
		return p.interval()
	case literalTypes[t.key] && (after.kind == textToken || after.key == "WITH" || after.key == "WITHOUT"):
		return p.typedLiteral()
	case t.key == "CURRENT_TIMESTAMP", t.key == "CURRENT_DATE", t.key == "LOCALTIMESTAMP":
		if after.key == "(" {
			return p.call()
		}
		p.advance()
		return p.callOf(t.at, strings.ToLower(t.key))
	case t.kind == wordToken && !reserved[t.key] && after.key == "(":
		return p.call()
	case t.isName() && (!reserved[t.key] || after.key == "."):
		return p.column()
	}
	p.noExpression()
	return p.literal(t.at, query.NullValue())
}

func (p *parser) noExpression() {
	t := p.peek()
	p.refuse(noSubqueries, "SELECT")
	p.refuse(quantifierForms, "ALL", "(")
	if p.previous().key == "SELECT" && p.seesFromClause() {
		p.fail(t.at, "expected columns or * before FROM")
	}
	if reserved[t.key] {
		p.fail(t.at, `expected an expression, found %s: if that is a field, write "%[1]s"`, t.text)
	}
	p.tried = nil
	p.unexpected("an expression")
}

func (p *parser) number(at int, sign string) *node {
	v, ok := numberValue(sign + p.advance().text)
	if !ok {
		p.fail(at, "this number is too large")
	}
	return p.literal(at, v)
}

// numberValue types a number as DuckDB does: with an exponent it is a double, and otherwise exact.
func numberValue(text string) (v query.Value, ok bool) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || strings.ContainsAny(text, "eE") {
		return query.FloatValue(f), err == nil
	}
	unsigned := strings.TrimPrefix(text, "-")
	digits := strings.TrimLeft(unsigned, "0")
	if digits == "" || digits[0] == '.' {
		digits = "0" + digits
	}
	if strings.HasSuffix(digits, ".") {
		digits += "0"
	}
	if f < 0 {
		digits = "-" + digits
	}
	return query.NumberValue([]byte(digits)), true
}

func (p *parser) column() *node {
	first := p.advance()
	return p.columnFrom(first.at, step{name: first.text})
}

// columnFrom reads the rest of a column that begins at a byte, with these steps. A slice ends it.
func (p *parser) columnFrom(at int, steps ...step) *node {
	n := p.node(at, columnNode)
	n.steps = steps
	for n.op == columnNode && (p.sees(".") || p.sees("[")) {
		switch {
		case p.advance().key == "[":
			bounds := p.subscript()
			if len(bounds) > 1 {
				return p.slice(at, n, bounds)
			}
			n.steps = append(n.steps, step{subscript: bounds[0]})
		case p.accept("*"):
			n.op = starNode
		default:
			n.steps = append(n.steps, step{name: p.memberName().text})
		}
		n.end = max(at, p.previous().end)
	}
	return n
}

func (p *parser) caseExpr() *node {
	at, op := p.advance().at, "case"
	var args []*node
	if !p.sees("WHEN") {
		op, args = simpleCaseNode, append(args, p.expr())
	}
	p.expect("WHEN")
	for more := true; more; more = p.accept("WHEN") {
		args = append(args, p.expr())
		p.expect("THEN")
		args = append(args, p.expr())
	}
	if p.accept("ELSE") {
		args = append(args, p.expr())
	} else {
		args = append(args, p.literal(at, query.NullValue()))
	}
	p.expect("END")
	return p.node(at, op, args...)
}

// typeName reads a type into the arguments that a cast has after its value.
func (p *parser) typeName() []*node {
	t := p.peek()
	if t.kind != wordToken {
		p.unexpected("a type")
	}
	written := strings.ToLower(p.advance().key)
	to := cmp.Or(typeSpellings[written], written)
	p.isNew = p.isNew || !releasedTypes[written]
	switch {
	case written == "signed", written == "unsigned":
		_ = p.accept("INTEGER") || p.accept("INT")
	case to == "json":
		p.accept("[", "]") // as DuckDB needs it for unnest
	case to == "double":
		p.accept("PRECISION")
	case to == "character" && p.accept("VARYING"):
		to = "varchar"
	case to == "timestamp" && p.accept("WITH", "TIME", "ZONE"):
		to = "timestamptz"
	case to == "timestamp":
		p.accept("WITHOUT", "TIME", "ZONE")
	}
	args := []*node{p.textLiteral(t.at, to)}
	open := p.peek()
	if p.accept("(") {
		p.list(func() {
			if p.peek().kind != numberToken {
				p.unexpected("a number")
			}
			args = append(args, p.number(p.peek().at, ""))
		})
		p.expect(")")
		if to == "varchar" && len(args) == 2 {
			args = args[:1] // DuckDB ignores the length
		} else if to != "decimal" && to != "numeric" {
			p.fail(open.at, "%s with a precision is not supported: leave it out", brief(t.text))
		}
	}
	p.refuse("a cast to a list is not supported: write CAST(text AS JSON), or cast each element", "[")
	return args
}

func (p *parser) callOf(at int, function string, args ...*node) *node {
	return p.finish(&node{op: callNode, name: function, args: args, at: at})
}

func (p *parser) call() *node {
	t := p.advance()
	written := strings.ToLower(t.key)
	if hint, ok := otherFunctions[written]; ok && p.peekAt(1).key != "SELECT" {
		p.fail(t.at, "%s is not supported: %s", t.text, hint)
	}
	p.isNew = p.isNew || !releasedFunctions[written]
	p.open()
	n := &node{op: callNode, name: cmp.Or(functionSpellings[written], written), at: t.at}
	switch n.name {
	case "cast", "try_cast":
		return p.cast(t)
	case "struct_pack":
		return p.structPack(t.at)
	case "extract":
		n.name, n.args = "date_part", p.extractArgs()
	case "position":
		n.name, n.args = "strpos", p.positionArgs()
	case "substring":
		n.args = p.substringArgs()
	case "trim":
		n.name, n.args = p.trimArgs()
	default:
		p.callArgs(n)
	}
	p.expect(")")
	p.withinGroup(n)
	if p.accept("FILTER", "(") {
		p.accept("WHERE")
		n.filter = p.expr()
		p.expect(")")
	}
	n.over = p.over()
	return p.finish(n)
}

// callArgs reads what most calls have in their parentheses.
func (p *parser) callArgs(call *node) {
	if call.distinct = p.accept("DISTINCT"); !call.distinct {
		p.accept("ALL")
	}
	if !p.sees(")") {
		p.list(func() { call.args = append(call.args, p.exprOrStar()) })
	}
	call.order = p.callOrder()
	p.refuseOtherArguments(call.name)
}

func (p *parser) callOrder() (terms []orderTerm) {
	if !p.keyword("ORDER", "BY").given() {
		return nil
	}
	p.list(func() {
		p.refuse("ORDER BY ALL is not supported in a function: name the values", "ALL")
		terms = append(terms, p.orderTerm())
	})
	return terms
}

// withinGroup reads the standard's form of an ORDER BY in a call. A percentile has its value there.
func (p *parser) withinGroup(call *node) {
	if call.order == nil && p.accept("WITHIN", "GROUP", "(") {
		call.order = p.callOrder()
		p.expect(")")
	}
	method, isPercentile := strings.CutPrefix(call.name, "percentile_")
	switch {
	case !isPercentile || p.err != nil:
	case len(call.args) != 1 || len(call.order) != 1 || call.order[0].descending:
		p.fail(call.at, "write %s(0.5) WITHIN GROUP (ORDER BY value), or quantile_%s(value, 0.5)",
			brief(call.name), brief(method))
	default:
		call.name = "quantile_" + method
		call.args, call.order = []*node{call.order[0].expr, call.args[0]}, nil
	}
}

func (p *parser) cast(t token) *node {
	args := []*node{p.expr()}
	p.expect("AS")
	args = append(args, p.typeName()...)
	p.expect(")")
	if t.key == "TRY_CAST" {
		return p.node(t.at, tryCastNode, args...)
	}
	return p.node(t.at, "cast", args...)
}

func (p *parser) extractArgs() []*node {
	t := p.peek()
	if t.kind != wordToken && t.kind != textToken {
		p.unexpected("a part of a time, such as hour")
	}
	part := p.textLiteral(t.at, strings.ToLower(p.advance().text))
	p.expect("FROM")
	return []*node{part, p.expr()}
}

func (p *parser) positionArgs() []*node {
	sought := p.operators(likeLevel + 1)
	p.expect("IN")
	return []*node{p.expr(), sought}
}

func (p *parser) substringArgs() []*node {
	args := []*node{p.expr()}
	switch {
	case p.accept("FROM"):
		args = append(args, p.expr())
	case p.sees("FOR"):
		args = append(args, p.literal(p.peek().at, query.IntValue(1)))
	}
	if p.accept("FOR") {
		return append(args, p.expr())
	}
	for p.accept(",") {
		args = append(args, p.expr())
	}
	return args
}

func (p *parser) trimArgs() (function string, args []*node) {
	function = "trim"
	switch {
	case p.accept("LEADING"):
		function = "ltrim"
	case p.accept("TRAILING"):
		function = "rtrim"
	default:
		p.accept("BOTH")
	}
	if !p.sees("FROM") {
		p.list(func() { args = append(args, p.expr()) })
	}
	if p.accept("FROM") {
		args = append([]*node{p.expr()}, args...)
	}
	return function, args
}
