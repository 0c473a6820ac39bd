package sql

import (
	"slices"

	"ayder/query"
)

// suffixes reads the casts, members and elements of an operand that begins at a byte.
//
// The arrows are among them, and so bind more tightly than in DuckDB and PostgreSQL. There, a->'n' + 1, 'x' || a->>'b'
// and a->>'n'::int do not mean what they seem to.
func (p *parser) suffixes(at int, n *node) *node {
	for {
		switch {
		case p.accept("::"):
			n = p.node(at, "cast", append([]*node{n}, p.typeName()...)...)
		case p.accept("."):
			name := p.memberName()
			n = p.newNode(at, "member", n, p.textLiteral(name.at, name.text))
		case p.accept("["):
			if bounds := p.subscript(); len(bounds) == 1 {
				n = p.newNode(at, "member", n, bounds[0])
			} else {
				n = p.slice(at, n, bounds)
			}
		case p.accept("->"):
			n = p.newNode(at, "json_extract", n, p.arrowKey())
		case p.accept("->>"):
			n = p.newNode(at, "json_extract_string", n, p.arrowKey())
		default:
			return n
		}
	}
}

func (p *parser) arrowKey() *node {
	if p.sees("-") && p.peekAt(1).kind == numberToken {
		return p.number(p.advance().at, "-")
	}
	return p.primary()
}

// memberName reads what follows a dot.
func (p *parser) memberName() token {
	switch t := p.peek(); {
	case t.kind == numberToken:
		p.fail(t.at, "write an element as items[1], which is the first, and a member named by digits in quotes")
	case t.key == "*":
		p.fail(t.at, ".* can follow only a name: write address.* without parentheses, or name the value in a subquery")
	case !t.isName():
		p.fail(t.at, "expected a field's name after the dot")
	case p.peekAt(1).key == "(":
		p.fail(t.at, "a function after a dot is not supported: write %s(value)", brief(t.text))
	}
	return p.advance()
}

// subscript reads what follows an opening bracket: one expression, or the two bounds of a slice.
func (p *parser) subscript() []*node {
	bound := func(absentBefore string, otherwise int64) *node {
		if p.sees(absentBefore) {
			return p.literal(p.peek().at, query.IntValue(otherwise))
		}
		return p.expr()
	}
	bounds := []*node{bound(":", 1)}
	if p.accept(":") {
		bounds = append(bounds, bound("]", -1))
		p.refuse("a slice with a step is not supported", ":")
	}
	p.expect("]")
	return bounds
}

func (p *parser) slice(at int, of *node, bounds []*node) *node {
	return p.newNode(at, "list_slice", of, bounds[0], bounds[1])
}

// until reads elements up to a closing symbol. There may be none, or a comma after the last.
func (p *parser) until(closing string, element func()) {
	for more := true; more && !p.sees(closing); more = p.accept(",") {
		element()
	}
	p.expect(closing)
}

// elements reads [a, b].
func (p *parser) elements() (all []*node) {
	p.expect("[")
	p.until("]", func() { all = append(all, p.expr()) })
	return all
}

// arrayOrField is the name of a call that wraps the field ARRAY[1], which the binder takes only in a stored statement.
const arrayOrField = "array[]"

// array reads ARRAY[a, b]. With one constant in its brackets, it is an element of the field of that name, as it was
// before there were lists.
func (p *parser) array() *node {
	word := p.advance()
	elements := p.elements()
	if len(elements) != 1 || hasColumn(elements[0]) {
		return p.newNode(word.at, "list_value", elements...)
	}
	field := p.columnFrom(word.at, step{name: word.text}, step{subscript: elements[0]})
	if word.text != word.key || len(field.steps) != 2 {
		return field
	}
	return p.callOf(word.at, arrayOrField, field)
}

func hasColumn(n *node) (found bool) {
	n.walk(func(n *node) { found = found || n.op == columnNode || n.op == starNode })
	return found
}

// structLiteral reads {'a': x, b: y}.
func (p *parser) structLiteral() *node {
	at := p.advance().at
	var args []*node
	p.until("}", func() {
		name := p.peek()
		if !name.isName() && name.kind != textToken {
			p.unexpected("a member's name, as in {'a': 1}")
		}
		p.advance()
		args = p.appendName(args, name)
		p.expect(":")
		args = append(args, p.expr())
	})
	return p.newNode(at, "json_object", args...)
}

// structPack reads the arguments of struct_pack(a := x, b), in which a field may name itself.
func (p *parser) structPack(at int) *node {
	var args []*node
	p.until(")", func() {
		name, after := p.peek(), p.peekAt(1).key
		if name.isName() && (after == ":=" || after == "=>") {
			p.advance()
			p.advance()
			args = append(p.appendName(args, name), p.expr())
			return
		}
		value := p.expr()
		if value.op != columnNode {
			p.fail(name.at, "this member needs a name: write struct_pack(name := value), or {'name': value}")
		}
		args = append(p.appendName(args, token{text: p.nameOf(value), at: name.at}), value)
	})
	return p.newNode(at, "json_object", args...)
}

// appendName adds a name to the names and values of a struct.
func (p *parser) appendName(args []*node, name token) []*node {
	for pair := range slices.Chunk(args, 2) {
		if string(pair[0].value.Text()) == name.text {
			p.fail(name.at, "this struct has two members named %s", spell(name.text))
		}
	}
	if len(args) == 2*query.ColumnsMax {
		p.fail(name.at, "this struct has more than %d members", query.ColumnsMax)
	}
	return append(args, p.textLiteral(name.at, name.text))
}

// seesQuantifier reports whether ANY (...) or the like comes next. Without a parenthesis those are names of fields.
func (p *parser) seesQuantifier() bool {
	return p.sees("ANY", "(") || p.sees("SOME", "(") || p.sees("ALL", "(")
}

// quantified reads what follows the operator in x = ANY (array), or x <> ALL (array).
func (p *parser) quantified(at int, op string, left *node) *node {
	t := p.advance()
	all := t.key == "ALL"
	p.open()
	if (all && op != "<>") || (!all && op != "=") {
		p.fail(t.at, "%s %s is not supported: write = ANY or <> ALL, or compare with list_min or list_max", op, t.key)
	}
	array := p.expr()
	p.refuse(t.key+" takes one array: write IN (...) for several values", ",")
	p.expect(")")
	return p.negatedIf(all, p.newNode(at, "any", left, array))
}
