package sql

import (
	"slices"
	"strings"

	"ayder/internal/typo"
	"ayder/query"
)

// parser reads tokens by recursive descent. After a mistake it sees only the end, so all its loops stop.
type parser struct {
	*reporter
	tokens  []token
	next    int
	depth   int // of the expression at hand
	queries int // that it is in

	named []namedQuery // that are in sight, the innermost last
	items []item       // of all blocks

	tried      []string // the keywords that could have come next, for a suggestion
	afterAlias int      // the value of next after the last alias without AS
}

func (p *parser) peekAt(ahead int) token {
	if last := len(p.tokens) - 1; p.err != nil || p.next+ahead > last {
		return p.tokens[last]
	}
	return p.tokens[p.next+ahead]
}

func (p *parser) peek() token { return p.peekAt(0) }

func (p *parser) advance() token {
	t := p.peek()
	if t.kind != endToken {
		p.next++
		p.tried = p.tried[:0]
	}
	return t
}

// previous is the token that was read last.
func (p *parser) previous() token { return p.tokens[max(p.next-1, 0)] }

// sees reports whether these keywords or symbols come next.
func (p *parser) sees(keys ...string) bool {
	for i, key := range keys {
		if p.peekAt(i).key != key {
			return false
		}
	}
	return true
}

// accept reads these keywords or symbols if they all come next.
func (p *parser) accept(keys ...string) bool {
	if !p.sees(keys...) {
		if beginsWord(rune(keys[0][0])) {
			p.tried = append(p.tried, keys[0])
		}
		return false
	}
	for range keys {
		p.advance()
	}
	return true
}

func (p *parser) expect(keys ...string) {
	for _, key := range keys {
		if !p.accept(key) {
			p.unexpected(key)
		}
	}
}

// keyword reads a keyword and those that must follow it. The token is zero if it does not come next.
func (p *parser) keyword(first string, others ...string) token {
	t := p.peek()
	if !p.accept(first) {
		return token{}
	}
	p.expect(others...)
	return t
}

// refuse fails at these keywords or symbols if they come next.
func (p *parser) refuse(message string, keys ...string) {
	if p.sees(keys...) {
		p.fail(p.peek().at, "%s", message)
	}
}

// unexpected fails at the next token, with the most likely cause.
func (p *parser) unexpected(wanted string) {
	t, before := p.peek(), p.previous()
	if p.err != nil {
		return
	}
	for _, key := range []string{t.key + " " + p.peekAt(1).key, t.key} {
		if message, ok := refusals[key]; ok {
			p.fail(t.at, "%s", message)
		}
	}
	found, hint := "the end of the statement", ""
	if t.kind != endToken {
		found = brief(p.text[t.at:t.end])
	}
	switch {
	case t.kind == wordToken && !reserved[t.key]:
		hint = suggest(t.text, p.tried, "")
	case t.kind == symbolToken && t.key == "":
		hint = `: write a name that begins with a digit in double quotes, and a duration as INTERVAL '5 minutes'`
	case t.key == ":":
		found, hint = "a colon", ": parameters are $1, $2 and so on, and a cast is x::type"
	}
	if hint == "" && p.afterAlias == p.next && before.kind == wordToken {
		if near := typo.Nearest(brief(before.text), afterAlias); near != "" && len(before.text) > 2 {
			p.fail(before.at, "unexpected %s: did you mean %s?", before.text, near)
		}
	}
	p.fail(t.at, "expected %s, found %s%s", wanted, found, hint)
}

// list reads one or more elements with commas between them.
func (p *parser) list(element func()) {
	element()
	for p.accept(",") {
		element()
	}
}

func (p *parser) statement() *statementSyntax {
	s := new(statementSyntax)
	switch first := p.peek(); {
	case first.kind == endToken:
		p.fail(0, "the statement is empty")
	case p.accept("CREATE"):
		p.createPipeline(s, first)
	case p.accept("DROP"):
		s.kind = DropPipeline
		p.refuseStatement(first, "DROP "+p.peek().key)
		p.expect("PIPELINE")
		s.ifExists = p.keyword("IF", "EXISTS").given()
		s.pipeline = p.dottedName("a pipeline's name")
	default:
		s.query = p.query()
	}
	ended := false
	for p.accept(";") {
		ended = true
	}
	if t := p.peek(); t.kind != endToken && ended {
		p.fail(t.at, "several statements are not supported: send each by itself")
	} else if t.kind != endToken {
		p.unexpected("the end of the statement")
	}
	return s
}

func (p *parser) refuseStatement(first token, words string) {
	if hint, ok := otherStatements[words]; ok {
		p.fail(first.at, "%s is not supported: %s", words, hint)
	}
}

func (p *parser) createPipeline(s *statementSyntax, first token) {
	s.kind = CreatePipeline
	s.replace = p.keyword("OR", "REPLACE").given()
	p.refuseStatement(first, "CREATE "+p.peek().key)
	p.expect("PIPELINE")
	p.refuse("IF NOT EXISTS is not supported: creating the same pipeline again changes nothing", "IF", "NOT")
	p.refuse("expected the pipeline's name before INTO", "INTO")
	s.pipeline = p.dottedName("a pipeline's name")
	p.refuse("expected INTO and the topic that the pipeline writes to", "AS")
	p.expect("INTO")
	s.into = p.dottedName("a topic")
	s.options = p.options()
	p.expect("AS")
	s.query = p.query()
}

// dottedName reads the name of a topic or a pipeline: in quotes, or words with only dots between them.
func (p *parser) dottedName(wanted string) name {
	first := p.peek()
	if first.kind == quotedToken {
		p.advance()
		return p.checkName(name{first.text, first.at})
	}
	// All that was probably meant as the name.
	end, plain := first.at, first.kind == wordToken
	for t := first; t.at == end && isInTopic(t); t = p.peek() {
		plain = plain && t.key != "-" && t.key != "*" && t.key != "**"
		end = p.advance().end
	}
	text := p.text[first.at:end]
	switch {
	case first.kind == textToken:
		p.fail(first.at, `expected %s, found text: write "%s" in double quotes`, wanted, brief(first.text))
	case first.kind == paramToken:
		p.fail(first.at, "expected %s, found a parameter, which can only be a value", wanted)
	case text == "":
		p.unexpected(wanted)
	case end == first.end && reserved[first.key]:
		p.fail(first.at, `expected %s, found %s: if that is its name, write "%[2]s"`, wanted, text)
	case !plain || strings.HasSuffix(text, "."):
		p.fail(first.at, `write this name in double quotes: "%s"`, brief(text))
	case strings.HasPrefix(p.text[end:], "--"):
		p.fail(first.at, "write this name in double quotes, or a space before the comment")
	}
	return p.checkName(name{text, first.at})
}

func isInTopic(t token) bool {
	return t.kind == wordToken || t.kind == numberToken ||
		(t.kind == symbolToken && slices.Contains([]string{"", ".", "-", "*", "**"}, t.key))
}

func (p *parser) checkName(n name) name {
	if len(n.text) > query.NameBytesMax {
		p.fail(n.at, "this name is longer than %d bytes", query.NameBytesMax)
	}
	return n
}

func (p *parser) options() (all []option) {
	if !p.accept("WITH") {
		return nil
	}
	p.expect("(")
	p.list(func() {
		t := p.peek()
		if !t.isName() && t.kind != textToken {
			p.unexpected("an option")
		}
		p.advance()
		p.expect("=")
		all = append(all, option{name{strings.ToLower(t.text), t.at}, p.expr()})
	})
	p.expect(")")
	return all
}

// selection reads a SELECT up to its ORDER BY.
func (p *parser) selection() *selectSyntax {
	s := new(selectSyntax)
	p.refuseStatement(p.peek(), p.peek().key)
	p.expect("SELECT")
	if s.distinct = p.keyword("DISTINCT"); s.distinct.given() {
		p.refuse("DISTINCT ON is not supported: write QUALIFY row_number() OVER (PARTITION BY key ORDER BY _time) = 1",
			"ON")
	} else {
		p.accept("ALL")
	}
	if p.sees("TOP") && p.peekAt(1).kind == numberToken {
		p.fail(p.peek().at, "TOP is not supported: write LIMIT at the end")
	}
	p.list(func() {
		if len(s.items) == 0 || !p.seesFromClause() { // DuckDB allows a last comma
			s.items = append(s.items, p.item())
		}
	})
	p.items = append(p.items, s.items...)
	if t := p.peek(); t.kind == endToken || t.key == ";" || t.key == ")" || t.key == "UNION" {
		p.fail(t.at, "SELECT without FROM is not supported: name the topic to read")
	}
	p.expect("FROM")
	p.from(s)
	if p.accept("WHERE") {
		s.where = p.expr()
	}
	p.groupBy(s)
	if p.accept("HAVING") {
		s.having = p.expr()
	}
	p.namedOvers(s)
	if p.accept("QUALIFY") {
		s.qualify = p.expr()
	}
	return s
}

// seesFromClause tells the keyword FROM from a column or an alias of that name, as in SELECT a, from FROM t.
func (p *parser) seesFromClause() bool {
	return p.sees("FROM") && !p.sees("FROM", "FROM") && !p.sees("FROM", ",")
}

func (p *parser) item() item {
	e := p.exprOrStar()
	if e.op != starNode {
		return item{expr: e, alias: p.alias()}
	}
	it := item{expr: e}
	if p.sees("EXCLUDE") {
		it.excluded = p.excluded()
	}
	if p.sees("EXCEPT", "(") {
		p.fail(p.peek().at, "* EXCEPT is not supported: write * EXCLUDE (...)")
	}
	if t := p.peek(); t.key == "REPLACE" || t.key == "RENAME" {
		p.fail(t.at, "* %s is not supported: write * EXCLUDE (name), and then the new column", t.key)
	}
	return it
}

// excluded reads EXCLUDE, and one column or several in parentheses.
func (p *parser) excluded() (columns []*node) {
	p.advance()
	p.isNew = true
	column := func() {
		if t := p.peek(); !t.isName() || reserved[t.key] {
			p.unexpected("a column")
		}
		if columns = append(columns, p.column()); len(columns) > query.ColumnsMax {
			p.fail(p.previous().at, "EXCLUDE has more than %d columns", query.ColumnsMax)
		}
	}
	if p.accept("(") {
		p.list(column)
		p.expect(")")
	} else {
		column()
	}
	return columns
}

// nameOf is the name of a column without an alias: the last name of its field, or else its text, with one space in
// place of line breaks and comments.
func (p *parser) nameOf(n *node) string {
	if n.op == columnNode && n.steps[len(n.steps)-1].subscript == nil {
		return n.steps[len(n.steps)-1].name
	}
	var name strings.Builder
	i, _ := slices.BinarySearchFunc(p.tokens, n.at, func(t token, at int) int { return t.at - at })
	for end := n.at; p.tokens[i].at < n.end && name.Len() < query.NameBytesMax; i++ {
		t := p.tokens[i]
		if t.at > end {
			name.WriteByte(' ')
		}
		name.WriteString(p.text[t.at:t.end])
		end = t.end
	}
	return cut(name.String(), query.NameBytesMax)
}

func (p *parser) alias() name {
	as := p.accept("AS")
	t := p.peek()
	_, refused := refusals[t.key+" "+p.peekAt(1).key]
	switch {
	case as && t.kind == textToken:
		p.fail(t.at, `expected an alias, found text: write "%s" in double quotes`, brief(t.text))
	case as && (!t.isName() || p.seesFromClause()):
		p.unexpected("an alias")
	case as:
	case !t.isName() || reserved[t.key] || needAS[t.key] || refused:
		return name{}
	default:
		p.afterAlias = p.next + 1
	}
	p.advance()
	return p.checkName(name{t.text, t.at})
}

func (p *parser) groupBy(s *selectSyntax) {
	if s.groupBy = p.keyword("GROUP", "BY"); !s.groupBy.given() {
		return
	}
	p.list(func() {
		p.refuse(noGroupingSets, "GROUPING", "SETS")
		if all := p.keyword("ALL"); all.given() {
			s.groupAll = all
		} else {
			s.groups = append(s.groups, p.expr())
		}
	})
}

func (p *parser) orderTerm() (term orderTerm) {
	if !p.accept("ALL") {
		term.expr = p.expr()
	}
	term.descending = !p.accept("ASC") && p.accept("DESC")
	if p.accept("NULLS") {
		if term.nullsFirst = p.accept("FIRST"); !term.nullsFirst && !p.accept("LAST") {
			p.unexpected("FIRST or LAST")
		}
	}
	return term
}

// limits reads LIMIT or FETCH, OFFSET and PER WINDOW, in any order.
func (p *parser) limits(s *selectSyntax) {
	for {
		switch {
		case s.limit == nil && p.accept("LIMIT"):
			if p.accept("ALL") {
				s.limit = p.literal(p.previous().at, query.NullValue())
			} else {
				s.limit = p.expr()
			}
			p.refuse("LIMIT with two numbers is not supported: write LIMIT count OFFSET skipped", ",")
			s.ties = p.keyword("WITH", "TIES")
		case s.limit == nil && p.accept("FETCH"):
			p.fetch(s)
		case s.offset == nil && p.accept("OFFSET"):
			s.offset = p.expr()
			_ = p.accept("ROWS") || p.accept("ROW")
		case !s.perWindow.given() && p.sees("PER"):
			s.perWindow = p.keyword("PER", "WINDOW")
		default:
			return
		}
	}
}

func (p *parser) fetch(s *selectSyntax) {
	if !p.accept("NEXT") {
		p.expect("FIRST")
	}
	if p.sees("ROW") || p.sees("ROWS") {
		s.limit = p.literal(p.previous().at, query.IntValue(1))
	} else {
		s.limit = p.expr()
	}
	if !p.accept("ROW") {
		p.expect("ROWS")
	}
	if s.ties = p.keyword("WITH", "TIES"); !s.ties.given() {
		p.expect("ONLY")
	}
}
