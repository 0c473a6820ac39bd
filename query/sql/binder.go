package sql

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ayder/query"
)

// statementBinder has what the blocks of a statement share.
type statementBinder struct {
	*reporter
	nameOf     func(*node) string
	params     []json.RawMessage
	usedParams map[int]query.Value // of those that are used
	nowMs      int64
	inPipeline bool
	stored     bool // see ParseStored

	facts      map[*query.Expr]facts
	ids        map[string]int
	total      size // of the expressions that are in the plan
	folded     int  // bytes that folding has read and made
	listValues int
	allOvers   int
	zoneRules  []string

	// Of a pipeline.
	timed    bool // some block goes by event time
	shiftMs  int64
	start    string
	expiryMs int64 // 0: the default
}

// binder turns the syntax of one block into its plan. After a mistake every expression is NULL.
type binder struct {
	*statementBinder
	syntax     *selectSyntax // a copy, since a query of WITH is bound for each use
	plan       *query.Select
	tables     []query.Table
	subqueries []*subquery // by table; nil for other tables
	conditions conditions
	outermost  bool

	outputs    []output
	aliases    map[string][]int // by a name in lower case: the items that have it as their alias
	shown      map[string]uint  // by a field's first name: the tables that the statement shows to have it, as bits
	windowed   bool
	groups     map[int]int // by the id of an expression: its index in Groups
	aggregates map[string]int

	// See over.go.
	overs   []*query.Over
	qualify *query.Expr
	base    *binder // of the last block: that of the first

	subscripted []*query.Expr   // the fields that have a number in brackets
	numbered    map[string]bool // by a table and a field: whether its digits were a number in brackets, or a name
	mixesDigits bool            // some field has had both
}

// facts are what the binder knows of an expression without walking it, which would take exponential time where
// subexpressions are shared.
type facts struct {
	size
	id        int  // equal for expressions that differ only in how they are spelt
	tables    uint // a bit for each table that it reads, outside of aggregates
	aggregate bool // it has one
	window    bool // it has window_start or window_end
	over      bool // it has a call with OVER
	expanded  int  // its nodes with the columns of subqueries and UNNEST written out, as a pipeline follows its time
}

// size is that of an expression with everything expanded.
type size struct{ nodes, bytes, regexpBytes int }

func (s *size) add(other size) {
	s.nodes += other.nodes
	s.bytes += other.bytes
	s.regexpBytes += other.regexpBytes
}

// perGroup reports whether the expression has a value only after grouping.
func (f facts) perGroup() bool { return f.aggregate || f.window }

func newStatementBinder(p *parser, params []json.RawMessage, nowMs int64) *statementBinder {
	return &statementBinder{
		reporter: p.reporter, nameOf: p.nameOf, params: params, nowMs: nowMs,
		usedParams: make(map[int]query.Value), facts: make(map[*query.Expr]facts), ids: make(map[string]int),
	}
}

func (b *statementBinder) newBlock(s *selectSyntax) *binder {
	return &binder{
		statementBinder: b, syntax: new(*s), plan: &query.Select{Limit: -1},
		aliases: make(map[string][]int), shown: make(map[string]uint),
		groups: make(map[int]int), aggregates: make(map[string]int), numbered: make(map[string]bool),
	}
}

func (b *statementBinder) statement(s *statementSyntax) *Statement {
	st := &Statement{
		Kind: s.kind, Replace: s.replace, IfExists: s.ifExists,
		Pipeline: s.pipeline.text, PipelineAt: s.pipeline.at, Into: s.into.text, IntoAt: s.into.at,
	}
	if len(b.params) > paramsMax {
		b.fail(0, "there are more than %d parameters", paramsMax)
	}
	if s.query != nil {
		b.inPipeline = s.kind == CreatePipeline
		root := b.newBlock(s.query)
		root.outermost = true
		root = root.bind()
		b.inTurn(root.showOutputs, func() { root.pipeline(s, st) }, func() { root.finishTables(nil) },
			func() { root.checkLive(s.options) }, func() { b.failIf(0, root.plan.CheckZones()) })
		st.Select = root.plan
	}
	for i := 1; i <= len(b.params) && b.err == nil; i++ {
		if _, used := b.usedParams[i]; !used {
			b.fail(0, "the parameter $%d is given, but the statement does not use it", i)
		}
	}
	return st
}

// bindBlock binds a SELECT, apart from its columns and its tables: those depend on what reads it.
func (b *statementBinder) bindBlock(s *selectSyntax) *binder { return b.newBlock(s).bind() }

func (b *binder) bind() *binder {
	b.inTurn(
		b.addUnnestOfSelect,
		b.declareTables,
		b.expandStars,
		b.declareNames,
		b.bindLists,
		b.bindItems,
		b.bindConditions,
		b.placeConditions,
		b.bindGroups,
		b.bindHaving,
		b.bindQualify,
		b.bindOrder,
	)
	switch {
	case b.err != nil:
	case b.overs != nil:
		b = b.splitOver()
	case b.qualify != nil:
		b.fail(b.syntax.qualify.at, "QUALIFY needs a function with OVER: write other conditions in WHERE or HAVING")
	}
	b.inTurn(b.bindLimits, b.finishGrouping, b.checkContinuous)
	return b
}

// inTurn takes steps of which each may rely on those before it.
func (b *statementBinder) inTurn(steps ...func()) {
	for _, step := range steps {
		if b.err == nil {
			step()
		}
	}
}

// outdated is fail for what earlier releases have accepted.
func (b *binder) outdated(at int, format string, args ...any) {
	if !b.stored {
		b.fail(at, format, args...)
	}
}

// outdatedIf takes nil or a *query.ExprError.
func (b *binder) outdatedIf(err error) {
	if mistake, ok := errors.AsType[*query.ExprError](err); ok {
		b.outdated(mistake.At, "%s", mistake.Message)
	}
}

// note records the facts of a new expression, whose arguments have theirs.
func (b *binder) note(e *query.Expr) *query.Expr {
	f := facts{
		size:      size{nodes: 1, bytes: len(e.Value.Text())},
		aggregate: e.Op == query.OpAggregate,
		window:    e.Op == query.OpWindowStart || e.Op == query.OpWindowEnd,
		over:      e.Op == opOver,
		expanded:  1,
	}
	key := []byte(e.Op)
	if e.IsLeaf() {
		key = append(key, e.Canonical()...)
	}
	if e.Value.Kind() == query.Decimal {
		key = append(key, e.Value.Text()...) // 1.5 and 1.50 are different texts after a cast
	}
	if e.Op == query.OpField || e.Op == query.OpMeta {
		f.tables = 1 << e.Table
		if u := e.Table - len(b.tables) + len(b.plan.Unnests); u >= 0 && u < len(b.plan.Unnests) {
			f.expanded += b.facts[b.plan.Unnests[u].List].expanded
		}
	}
	for _, origin := range e.Origins {
		f.expanded = max(f.expanded, b.facts[origin].expanded)
	}
	if isRegexp(e.Op) && len(e.Args) > 1 {
		f.regexpBytes = max(len(e.Args[1].Value.Text()), regexpBytesMin, query.SlowRanges(e)*slowRangeBytes)
	}
	for _, arg := range e.Args {
		of := b.facts[arg]
		f.add(of.size)
		f.tables |= of.tables
		f.aggregate = f.aggregate || of.aggregate
		f.window = f.window || of.window
		f.over = f.over || of.over
		f.expanded += of.expanded
		key = strconv.AppendInt(append(key, ','), int64(of.id), 10)
	}
	if f.id = b.ids[string(key)]; f.id == 0 {
		f.id = len(b.ids) + 1
		b.ids[string(key)] = f.id
	}
	b.checkSize(e.At, f.size)
	if f.expanded > query.ItemsMax {
		b.fail(e.At, "this expression has more than %d operators and operands, with the columns of subqueries "+
			"written out", query.ItemsMax)
	}
	b.facts[e] = f
	return e
}

func (b *binder) checkSize(at int, s size) {
	const expanded = "with aliases, BETWEEN and CASE written out"
	switch {
	case s.nodes > query.ItemsMax:
		b.fail(at, "the statement has more than %d operators and operands, %s", query.ItemsMax, expanded)
	case s.bytes > constantBytesMax:
		b.fail(at, "the statement's constants have more than %d bytes, %s", constantBytesMax, expanded)
	case s.regexpBytes > regexpBytesMax:
		b.fail(at, "the statement has more than %d regular expressions, or %d bytes of them, %s; "+
			"a wide range of characters that ignores case counts as %d bytes",
			regexpBytesMax/regexpBytesMin, regexpBytesMax, expanded, slowRangeBytes)
	}
}

// root counts and checks an expression that the plan will evaluate. Only after that may it be walked.
func (b *binder) root(e *query.Expr) *query.Expr {
	b.total.add(b.facts[e].size)
	b.checkSize(e.At, b.total)
	b.check(e)
	if b.err != nil {
		return b.null(e.At)
	}
	return e
}

func (b *binder) check(e *query.Expr) {
	if b.err != nil {
		return
	}
	b.failIf(e.At, query.CheckExpr(e))
}

// failIf takes the place of an error that has none.
func (b *statementBinder) failIf(at int, err error) {
	if mistake, ok := errors.AsType[*query.ExprError](err); ok {
		b.fail(mistake.At, "%s", mistake.Message)
	} else if err != nil {
		b.fail(at, "%v", err)
	}
}

func (b *binder) textOf(n *node) string { return b.text[n.at:n.end] }

// leaf gives an expression without arguments the place of n.
func (b *binder) leaf(n *node, e query.Expr) *query.Expr {
	e.Text, e.At = b.textOf(n), n.at
	return b.note(&e)
}

func (b *binder) constant(n *node, v query.Value) *query.Expr {
	b.spend(n.at, len(v.Text()))
	if b.err != nil {
		return b.null(n.at)
	}
	return b.leaf(n, query.Expr{Op: query.OpConstant, Value: v})
}

// spend bounds the work on constants, also on those that folding removes from the plan.
func (b *binder) spend(at, bytes int) {
	b.folded += bytes
	b.checkSize(at, size{bytes: b.folded})
}

func (b *binder) null(at int) *query.Expr {
	return b.note(&query.Expr{Op: query.OpConstant, Value: query.NullValue(), Text: "NULL", At: at})
}

func isConstant(e *query.Expr) bool { return e.Op == query.OpConstant }

func isRegexp(op string) bool { return strings.HasPrefix(op, "regexp_") }

var searches = []string{"like", "ilike", "trim", "ltrim", "rtrim"}

// apply makes an operator or a function, or its value if its arguments are constants.
func (b *binder) apply(n *node, op string, args ...*query.Expr) *query.Expr {
	e := b.note(&query.Expr{Op: op, Args: args, Text: b.textOf(n), At: n.at})
	if b.err != nil {
		return b.null(n.at)
	}
	b.outdatedIf(query.CheckTimeConstants(e))
	b.noteCalendar(e)
	bytes := 0
	for _, arg := range args {
		if !isConstant(arg) {
			return e
		}
		bytes += len(arg.Value.Text())
	}
	// A search may take the product of its arguments' lengths, and only a run can be stopped.
	if isRegexp(op) || (bytes > searchedBytesMax && slices.Contains(searches, op)) {
		return e
	}
	b.spend(n.at, bytes)
	b.check(e)
	if b.err != nil {
		return b.null(n.at)
	}
	if v, ok := query.Fold(e); ok {
		return b.constant(n, v)
	}
	if v, err := query.FoldOutdated(e); err != nil {
		b.outdatedIf(err)
		return b.constant(n, v)
	}
	return e
}

// bareDate is arithmetic that is meant as a date.
var bareDate = regexp.MustCompile(
	`^(?:(?:19|20)\d\d[-/][01]?\d[-/][0-3]?\d|[0-3]?\d[-/][0-3]?\d[-/](?:19|20)\d\d)$`)

// expr binds an expression.
func (b *binder) expr(n *node, s scope) *query.Expr {
	if b.err != nil {
		return b.null(n.at)
	}
	switch n.op {
	case literalNode:
		return b.constant(n, n.value)
	case paramNode:
		return b.constant(n, b.param(n))
	case columnNode:
		return b.column(n, s)
	case callNode:
		return b.anyCall(n, s)
	case starNode:
		b.fail(n.at, "* can stand only by itself after SELECT, and in count(*)")
		return b.null(n.at)
	case "-", "/":
		if text := b.textOf(n); len(text) <= len("2024-03-10") && bareDate.MatchString(text) {
			b.outdated(n.at, "%s without quotes is arithmetic: write a date like '2024-03-10', or put spaces between "+
				"the numbers", text)
		}
	case "in":
		b.listValues += len(n.args) - 1
		if b.listValues > query.ListValuesMax {
			b.fail(n.at, "the lists of IN have more than %d values", query.ListValuesMax)
		}
	}
	args := b.exprs(n.args, s)
	switch n.op {
	case plusNode:
		return args[0]
	case betweenNode:
		return b.apply(n, "and", b.apply(n, ">=", args[0], args[1]), b.apply(n, "<=", args[0], args[2]))
	case simpleCaseNode:
		for i := 1; i < len(args)-1; i += 2 {
			args[i] = b.apply(n, "=", args[0], args[i])
		}
		return b.apply(n, "case", args[1:]...)
	case intervalNode:
		return b.interval(n, args[0])
	case tryCastNode:
		return b.tryCast(n, args)
	}
	return b.apply(n, n.op, args...)
}

func (b *binder) anyCall(n *node, s scope) *query.Expr {
	switch {
	case n.over != nil:
		return b.overCall(n, s)
	case needsOver(n.name):
		b.fail(n.at, "%s needs OVER, as in %[1]s(...) OVER (PARTITION BY key ORDER BY _time)", n.name)
		return b.null(n.at)
	case n.name == "unnest":
		return b.unnestOfSelect(n, s)
	case n.name == "header", n.name == "headers":
		return b.header(n, s)
	}
	return b.call(n, s)
}

// tryCast is a cast that gives NULL for a constant which CAST refuses as a mistake. Its type is still checked.
func (b *binder) tryCast(n *node, args []*query.Expr) *query.Expr {
	if isConstant(args[0]) && query.CheckExpr(&query.Expr{Op: "cast", Args: args}) != nil {
		args[0] = b.null(n.at)
	}
	e := b.apply(n, "cast", args...)
	e.Tries = e.Op == "cast"
	return e
}

func (b *binder) exprs(nodes []*node, s scope) []*query.Expr {
	all := make([]*query.Expr, len(nodes))
	for i, n := range nodes {
		all[i] = b.expr(n, s)
	}
	return all
}

// param is the value of a parameter, which has the type that it would have as a literal.
func (b *binder) param(n *node) query.Value {
	i, err := strconv.Atoi(n.name)
	if err != nil || i < 1 {
		b.fail(n.at, "parameters are $1, $2 and so on")
		return query.NullValue()
	}
	if i > len(b.params) {
		b.fail(n.at, "there is no value for $%d: params has %d", i, len(b.params))
		return query.NullValue()
	}
	v, known := b.usedParams[i]
	if !known {
		if v, err = scalar(b.params[i-1]); err != nil {
			b.fail(n.at, "the value of $%d %v", i, err)
		}
		b.usedParams[i] = v
	}
	return v
}

func scalar(raw json.RawMessage) (query.Value, error) {
	if !json.Valid(raw) {
		return query.NullValue(), errors.New("is not JSON")
	}
	switch text := strings.TrimSpace(string(raw)); text[0] {
	case 'n':
		return query.NullValue(), nil
	case 't', 'f':
		return query.BoolValue(text == "true"), nil
	case '"':
		err := json.Unmarshal(raw, &text)
		return textValue(text), err
	case '[', '{':
		return query.NullValue(), errors.New("must be a string, a number, true, false or null")
	default:
		v, ok := numberValue(text)
		if !ok {
			return v, errors.New("is a number that is too large")
		}
		return v, nil
	}
}

// value binds an expression that must be a constant. what names it in errors.
func (b *binder) value(n *node, what string) query.Value {
	e := b.expr(n, scope{clause: what, constant: true})
	if !isConstant(e) {
		b.fail(n.at, "%s must be a constant", what)
	}
	return e.Value
}

func (b *binder) integer(n *node, what string, most int64) int64 {
	return b.integerOf(n, b.value(n, what), what, most)
}

func (b *binder) integerOf(n *node, v query.Value, what string, most int64) int64 {
	if v.Kind() != query.Int || v.Int() < 0 || v.Int() > most {
		b.fail(n.at, "%s must be a whole number from 0 to %d", what, most)
		return 0
	}
	return v.Int()
}
