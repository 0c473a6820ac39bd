package query

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"unicode"

	"ayder/internal/portablemath"
)

// function is an operator or a scalar function. It has eval, prepare, compile or condition.
type function struct {
	// takes has a letter for each argument (see argumentTypes). Those after a "|" are optional, and "..." repeats the
	// last one.
	takes string
	nulls bool // eval is called with NULL arguments too; otherwise one of them makes the result NULL

	eval evalFunc
	// prepare makes eval from the constants among the arguments, or says what is wrong with them.
	prepare func(e *Expr) (evalFunc, error)

	// For operators that are hot, or do not evaluate all their arguments. Beside these, prepare only checks.
	compile   func(c *calculator, e *Expr) func() *Value
	condition func(c *calculator, e *Expr) func() truth
}

// evalFunc gets arguments of the types that the function takes. It may return unfit.
type evalFunc func(c *calculator, args []Value) Value

// functions is set by init, because compiling a function refers to it.
var functions map[string]*function

func init() {
	functions = map[string]*function{
		"and":              {takes: "b...", condition: connective(isFalse)},
		"or":               {takes: "b...", condition: connective(isTrue)},
		"not":              {takes: "b", condition: compileNot},
		"is null":          {takes: "a", condition: compileIsNull},
		"is distinct from": {takes: "aa", condition: compileIsDistinct},
		"=":                comparison(isFalse, isTrue, isFalse),
		"<>":               comparison(isTrue, isFalse, isTrue),
		"<":                comparison(isTrue, isFalse, isFalse),
		"<=":               comparison(isTrue, isTrue, isFalse),
		">":                comparison(isFalse, isFalse, isTrue),
		">=":               comparison(isFalse, isTrue, isTrue),
		"in":               {takes: "aa...", condition: compileIn},

		"case":     {takes: "a...", compile: compileCase},
		"if":       {takes: "baa", compile: compileCase},
		"coalesce": {takes: "a...", compile: compileCoalesce},
		"ifnull":   {takes: "aa", compile: compileCoalesce},
		"nullif":   {takes: "aa", compile: compileNullIf},
		"greatest": {takes: "a...", compile: extremeOf(1)},
		"least":    {takes: "a...", compile: extremeOf(-1)},

		"+":   arithmetic('+'),
		"-":   arithmetic('-'),
		"*":   arithmetic('*'),
		"/":   arithmetic('/'),
		"//":  arithmetic(integerDivision),
		"%":   arithmetic('%'),
		"mod": arithmetic('%'),
		"neg": {takes: "q", eval: evalNeg},

		OpExclude: {takes: "a...", compile: compileExclude},

		"cast": {takes: "as|ii", prepare: prepareCast},

		"abs":     {takes: "n", eval: evalAbs},
		"sign":    {takes: "n", eval: evalSign},
		"round":   {takes: "n|i", eval: rounder(halfAway)},
		"trunc":   {takes: "n|i", eval: rounder(towardZero)},
		"floor":   {takes: "n", eval: rounder(downward)},
		"ceil":    {takes: "n", eval: rounder(upward)},
		"pi":      {eval: func(*calculator, []Value) Value { return FloatValue(math.Pi) }},
		"sqrt":    ofDouble(math.Sqrt),
		"exp":     ofDouble(portablemath.Exp),
		"ln":      ofDouble(portablemath.Ln),
		"log":     {takes: "n|n", eval: evalLog},
		"log10":   {takes: "n", eval: evalLog},
		"log2":    ofDouble(portablemath.Log2),
		"sin":     ofDouble(portablemath.Sin),
		"cos":     ofDouble(portablemath.Cos),
		"tan":     ofDouble(portablemath.Tan),
		"radians": ofDouble(func(x float64) float64 { return x * (math.Pi / 180) }),
		"degrees": ofDouble(func(x float64) float64 { return x * (180 / math.Pi) }),
		"pow":     ofDoubles(portablemath.Pow),
		"atan2":   ofDoubles(portablemath.Atan2),

		"||":          {takes: "aa", eval: evalConcat},
		"like":        like(false),
		"ilike":       like(true),
		"concat":      {takes: "a...", nulls: true, eval: evalConcat},
		"concat_ws":   {takes: "aa...", nulls: true, eval: evalConcatWith},
		"length":      {takes: "l", eval: evalLength},
		"lower":       {takes: "s", eval: caseMapper(unicode.ToLower)},
		"upper":       {takes: "s", eval: caseMapper(upperCase)},
		"trim":        {takes: "s|s", eval: trimmer(bytes.TrimFunc)},
		"ltrim":       {takes: "s|s", eval: trimmer(bytes.TrimLeftFunc)},
		"rtrim":       {takes: "s|s", eval: trimmer(bytes.TrimRightFunc)},
		"substring":   {takes: "si|i", eval: evalSubstring},
		"left":        {takes: "si", eval: evalLeft},
		"right":       {takes: "si", eval: evalRight},
		"replace":     {takes: "sss", eval: evalReplace},
		"strpos":      {takes: "ss", eval: evalStrpos},
		"contains":    {takes: "la", eval: evalContains},
		"starts_with": ofTexts(bytes.HasPrefix),
		"ends_with":   ofTexts(bytes.HasSuffix),
		"split_part":  {takes: "ssi", eval: evalSplitPart},
		"lpad":        {takes: "sis", eval: padder(true)},
		"rpad":        {takes: "sis", eval: padder(false)},
		"reverse":     {takes: "s", eval: evalReverse},

		"regexp_matches": {takes: "ss|s", prepare: prepareRegexpMatches},
		"regexp_extract": {takes: "ss|is", prepare: prepareRegexpExtract},
		"regexp_replace": {takes: "sss|s", prepare: prepareRegexpReplace},

		"base64_decimal": {takes: "si", eval: evalBase64Decimal},

		"member":          {takes: "ak", eval: evalMember},
		"any":             {takes: "aj", nulls: true, eval: evalAny},
		"array_length":    {takes: "j", eval: evalLength},
		"array_to_string": {takes: "js", eval: evalArrayToString},
		"list_value":      {takes: "|a...", nulls: true, eval: evalListValue},
		"list_concat":     {takes: "j...", nulls: true, eval: evalListConcat},
		"list_contains":   {takes: "ja", eval: evalContains},
		"list_slice":      {takes: "lii", eval: evalSlice},
		"list_sum":        {takes: "j", eval: listTotal(measureSum)},
		"list_avg":        {takes: "j", eval: listTotal(measureAvg)},
		"list_min":        {takes: "j", eval: listExtreme(-1)},
		"list_max":        {takes: "j", eval: listExtreme(1)},
		"string_split":    {takes: "ss", eval: evalStringSplit},

		"json":                extraction("a", (*calculator).compactValueOf),
		"json_extract":        extraction("ak", (*calculator).valueOf),
		"json_extract_string": extraction("ak", (*calculator).textOf),
		"json_value":          extraction("ak", (*calculator).scalarOf),
		"json_keys":           extraction("a|k", (*calculator).keysOf),
		"json_array_length":   extraction("a|k", (*calculator).arrayLengthOf),
		"json_valid":          {takes: "a", eval: evalJSONValid},
		"json_object":         {takes: "|a...", nulls: true, prepare: prepareJSONObject},
		"to_json":             {takes: "a", eval: evalToJSON},
	}
	addTimeFunctions()
	for alias, name := range map[string]string{
		"ceiling": "ceil", "power": "pow", "len": "length", "substr": "substring", "instr": "strpos",
		"datediff": "date_diff", "datetrunc": "date_trunc", "datepart": "date_part", "try_strptime": "strptime",
		"dayofmonth": "day", "weekday": "dayofweek", "weekofyear": "week",
		"char_length": "length", "array_contains": "list_contains",
	} {
		functions[alias] = functions[name]
	}
}

// FunctionNames lists the functions that are called by name, sorted.
func FunctionNames() []string {
	operators := []string{
		"and", "or", "not", "is null", "is distinct from", "in", "like", "ilike", "case", "cast", "neg",
		"member", "any",
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(functions)), func(name string) bool {
		return name[0]-'a' >= 26 || slices.Contains(operators, name)
	})
}

// call compiles a function that has eval or prepare.
func (c *calculator) call(e *Expr) func() *Value {
	f := functions[e.Op]
	eval := f.evalFor(e)
	operands, types := make([]operand, len(e.Args)), make([]byte, len(e.Args))
	for i, arg := range e.Args {
		types[i] = f.typeOf(i)
		operands[i] = c.argument(arg, types[i])
	}
	var times uint8 // a bit for each argument that is one; no such function has many
	for i := range min(len(e.Args), 8) {
		if readsTime(e, i) {
			times |= 1 << i
		}
	}
	dated, u := times != 0 && readsDate(e), c.uses.useOf(e, 0)
	if e.Tries || e.Op == "try_strptime" {
		u = new(use)
	}
	u.doubtsDays = e.Op == "cast"
	isDiff := f == functions["date_diff"]
	args := make([]Value, len(operands))
	var result Value
	return func() *Value {
		for i, o := range operands {
			given := o.get()
			args[i] = *given
			switch v := &args[i]; {
			case v.kind <= Null && !f.nulls:
				return &nullResult
			case !c.spend(len(v.text)):
				return c.refuse(e)
			case times>>i&1 == 1 && v.isNumber() &&
				!c.takesTime(u, e.Args[i], v, dated || (isDiff && c.isBesideDate(v, operands, i))):
				u.values++
				return &nullResult
			case v.kind > Null && !convertArgument(v, types[i]):
				u.values++
				if times>>i&1 == 1 {
					return c.reject(u, e.Args[i], given, 't')
				}
				return c.reject(u, e.Args[i], given, types[i])
			}
		}
		u.values++
		if result = eval(c, args); result.kind == Missing {
			u.noteFailure(e, args, times != 0, c.fault)
			c.fault = fault{}
			return c.refuse(e)
		}
		return &result
	}
}

// noteFailure is for a function that has no result. Only a fault, or the failure of a conversion, says that its
// argument does not fit.
func (u *use) noteFailure(e *Expr, args []Value, toTime bool, f fault) {
	switch {
	case f.why != "":
		u.refuseFor(e, &f.value, f.why)
		if f.convertible {
			u.convertible++
		}
	case e.Op == "strptime":
		format := shownConstant(e.Args[1])
		u.refuseFor(e, &args[0], "does not have the format "+format+": try_strptime takes it for NULL")
	case e.Op != "cast":
	case toTime:
		first := u.reason
		u.refuse(e.Args[0], &args[0], 't')
		if u.reason != first {
			u.blamed = e
		}
	default:
		u.refuseFor(e, &args[0], "cannot be converted: TRY_CAST takes it for NULL")
	}
}

func (f *function) evalFor(e *Expr) evalFunc {
	if f.prepare == nil {
		return f.eval
	}
	eval, err := f.prepare(e)
	if err != nil {
		panic("bug: an expression was not checked: " + err.Error())
	}
	return eval
}

// argument compiles an operand of the given type. A constant is converted once.
func (c *calculator) argument(e *Expr, want byte) operand {
	if e.Op == OpConstant && (want != 't' || !e.Value.isNumber()) { // such a number has yet to be checked
		if v, ok := convertConstant(e.Value, want); ok {
			return operand{at: &v}
		}
	}
	return c.operand(e)
}

// argumentTypes describes the letters of function.takes.
var argumentTypes = map[byte]string{
	'a': "any value",
	'b': "a condition",
	'n': "a number",
	'i': "an integer",
	's': "text",
	't': "a time",
	'd': "an interval",
	'q': "a number or an interval",
	'w': "a number, a time or an interval",
	'j': "an array",
	'l': "text or an array",
	'o': "an object",
	'k': "a name or an integer",
}

// convertArgument gives a value that is not NULL the type that a function wants, if it can have it.
func convertArgument(v *Value, want byte) (ok bool) {
	switch want {
	case 'b':
		return v.kind == Bool
	case 'n':
		return v.isNumber()
	case 'i':
		if v.kind == Int || !v.isNumber() {
			return v.kind == Int
		}
		f := v.Float()
		*v = IntValue(int64(max(-1<<62, min(f, 1<<62)))) // no function tells larger ones apart
		return f == math.Trunc(f)
	case 's':
		return v.isText()
	case 't':
		*v, ok = v.toTime()
		return ok
	case 'd':
		return v.isInterval()
	case 'q':
		return v.isNumber() || v.isInterval()
	case 'w':
		return v.isNumber() || v.isInterval() || convertArgument(v, 't')
	case 'j':
		return v.isArray()
	case 'l':
		return v.isText() || v.isArray()
	case 'k':
		return v.isText() || convertArgument(v, 'i')
	}
	return true
}

// convertConstant is convertArgument for a constant, which may be a number, a time or an interval in quotes.
func convertConstant(v Value, want byte) (Value, bool) {
	if converted := v; v.kind <= Null || convertArgument(&converted, want) {
		return converted, true
	}
	v = readQuoted(v)
	ok := v.kind != Missing && convertArgument(&v, want)
	return v, ok
}

// readQuoted is what else a text constant can be: a number, a time, an interval or a truth value. Otherwise it is
// Missing.
func readQuoted(v Value) Value {
	if v.kind != String {
		return Value{}
	}
	for _, read := range []func([]byte) (Value, bool){parseNumber, parseTime, parseIntervalText, parseBool} {
		if other, ok := read(v.text); ok {
			return other
		}
	}
	return Value{}
}

func (v *Value) isText() bool { return v.kind == String || v.kind == Bytes || v.variant == keyAsText }

func (v *Value) isArray() bool { return v.kind == JSON && v.text[0] == '[' }
