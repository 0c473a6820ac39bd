//go:build linux && !race

package differential

// Every operator, function and aggregate of the SQL, with what the other engines need in its place.
//
// Where we differ from DuckDB on purpose, there is no form, or DuckDB gets another text:
//   - What it answers with an error is NULL here: sqrt and ln beyond their domains, and a CAST that fails.
//   - A number where a time is needed is Unix milliseconds, so DuckDB gets epoch_ms around the field ms.
//   - Values have their types one by one, so // always truncates, floor keeps an integer, and the text of a decimal
//     has the scale of its value. A DATE is text.
//   - round scales a double first, so 6.55 is a half, and epoch_ms rounds down.
//   - An interval is one length, without days and months, so its text and its parts differ.

import (
	"fmt"
	"slices"
	"strings"
)

// form is a way to make a term. In ours, {i8} is an operand of kind i whose precedence is at least 8. Other letters
// are those of pools and of generator.kindOf. In lite and duck, {0} is the first operand; if they are empty, that
// engine gets our text.
type form struct {
	kinds      string // of the result; T is an operand of the same kind
	prec       int
	ours       string
	lite, duck string
}

const (
	unsaid  = "-" // SQLite has nothing like it
	anyKind = "b" // of a condition, whose operands T have any one kind
	ordered = "ighdfstv"
)

// pools are operands that are always constants.
var pools = map[byte][]string{
	'k': {"0", "1", "2", "3", "5"},
	'o': {"1", "2", "3"},
	'j': {"-2", "-1", "0", "1", "2", "4"},
	'p': {"'a%'", "'%b'", "'%a%'", "'_'", "'_b%'", "'%'", "''", "'%b%b'", "'ü%'", "'__語'", "'a_b'", "'A%'", "'x_y'"},
	'e': {"'%!%'", "'a!_b'", "'a_b'", "'%!!%'"},
	'c': {"'a'", "'b'", "','", "'ab'", "' '", "'ü'", "'本'"},
	'r': {"'a'", "'^a.*b$'", "'[a-z]+'", "'(a)(b)?'", `'\d+'`, "'b|ü'", "'.'"},
}

func atom(kinds, ours, lite string) *form { return &form{kinds, precAtom, ours, lite, ""} }

func operator(kinds string, prec int, ours, lite string) *form {
	return &form{kinds, prec, ours, lite, ""}
}

// duckAs is for the few forms whose text DuckDB does not take, or answers with an error where we give NULL.
func (f *form) duckAs(text string) *form {
	f.duck = text
	return f
}

// liteFloor rounds SQLite's time down to a multiple of ms.
func liteFloor(t string, ms any) string {
	return fmt.Sprintf("(%s - (%[1]s %% %v + %[2]v) %% %[2]v)", t, ms)
}

func liteFormat(format string) string {
	return fmt.Sprintf("strftime('%s', %s / 1000, 'unixepoch')", format, liteFloor("{0}", 1000))
}

func conditionForms() []*form {
	all := []*form{
		operator("b", precOr, "{b1} OR {b2}", ""),
		operator("b", precOr, "{b2} OR {b2} OR {b2}", ""),
		operator("b", precAnd, "{b2} AND {b3}", ""),
		operator("b", precOr, "{b2} OR {b3} AND {b3}", "{0} OR ({1} AND {2})"),
		operator("b", precNot, "NOT {b3}", ""),
		operator("b", precIs, "{T5} IS NULL", ""),
		operator("b", precIs, "{T5} IS NOT NULL", ""),
		operator("b", precIs, "{T5} ISNULL", ""),
		operator("b", precIs, "{T5} NOTNULL", ""),
		operator("b", precCompare, "{T6} == {T6}", ""),
		operator("b", precIs, "{b5} IS TRUE", ""),
		operator("b", precIs, "{b5} IS NOT TRUE", ""),
		operator("b", precIs, "{b5} IS FALSE", ""),
		operator("b", precIs, "{b5} IS NOT FALSE", ""),
		operator("b", precIs, "{T5} IS DISTINCT FROM {T5}", ""),
		operator("b", precIs, "{T5} IS NOT DISTINCT FROM {T5}", ""),
		operator("b", precLike, "{T7} BETWEEN {T7} AND {T7}", ""),
		operator("b", precLike, "{N7} NOT BETWEEN {E7} AND {E7}", ""),
		operator("b", precLike, "{W7} BETWEEN {W7} AND {t7}", ""),
		operator("b", precLike, "{T7} IN ({T}, {T}, {T})", ""),
		operator("b", precLike, "{E7} IN (0, 1, 2.0, 0.5, -1, 3, 4, 5, 6, 20)", ""),
		operator("b", precLike, "{s7} IN ({c}, {c}, 'DE')", ""),
		operator("b", precLike, "{T7} NOT IN ({T}, {T})", ""),
		operator("b", precLike, "{T7} IN ({T}, NULL)", ""),
		operator("b", precLike, "{T7} NOT IN (NULL, {T})", ""),
		operator("b", precLike, "{s7} LIKE {p}", ""),
		operator("b", precLike, "{s7} NOT LIKE {p}", ""),
		operator("b", precLike, "{s7} LIKE {s7}", ""),
		operator("b", precLike, "{s7} LIKE {e} ESCAPE '!'", ""),
		operator("b", precLike, "{s7} ILIKE {p}", unsaid),
		operator("b", precLike, "{s7} NOT ILIKE {e} ESCAPE '!'", unsaid),
		operator("b", precCompare, "{i6} >= '2'", "{0} >= 2"),
		operator("b", precCompare, "{W6} < '2024-01-01'", "{0} < 1704067200000"),
		atom("b", "CAST({i} AS BOOLEAN)", "{0} <> 0"),
		atom("b", "contains({s}, {s})", "instr({0}, {1}) > 0"),
		atom("b", "starts_with({s}, {s})", "instr({0}, {1}) = 1"),
		atom("b", "ends_with({s}, {c})", "substr({0}, -length({1})) = {1}"),
		atom("b", "regexp_matches({s}, {r})", unsaid),
		atom("b", "regexp_matches({s}, {r}, 'i')", unsaid),
	}
	for _, op := range []string{"=", "<>", "!=", "<", "<=", ">", ">="} {
		for _, operands := range []string{"{T6} %s {T6}", "{N6} %s {N6}", "{W6} %s {W6}"} {
			all = append(all, operator("b", precCompare, fmt.Sprintf(operands, op), ""))
		}
	}
	return all
}

func choiceForms() []*form {
	return []*form{
		atom(ordered, "CASE WHEN {b} THEN {T} ELSE {T} END", ""),
		atom(ordered, "CASE WHEN {b} THEN {T} WHEN {b} THEN {T} END", ""),
		atom(ordered, "CASE {i} WHEN {k} THEN {T} WHEN {i} THEN NULL ELSE {T} END", ""),
		atom(ordered+"b", "COALESCE({T}, {T})", ""),
		atom(ordered, "COALESCE(NULL, {T}, {T})", ""),
		atom(ordered, "NULLIF({T}, {T})", ""),
		atom(ordered, "ifnull({T}, {T})", ""),
		atom(ordered, "if({b}, {T}, {T})", "iif({0}, {1}, {2})"),
		atom("ighdfst", "greatest({T}, {T})", "max(coalesce({0}, {1}), coalesce({1}, {0}))"),
		atom("ighdfst", "least({T}, {T})", "min(coalesce({0}, {1}), coalesce({1}, {0}))"),
		// DuckDB's greatest takes a day and a half for more than 604,800 seconds, although its > does not.
		atom("v", "greatest({v}, {v})", "max(coalesce({0}, {1}), coalesce({1}, {0}))").
			duckAs("CASE WHEN {0} > {1} OR {1} IS NULL THEN {0} ELSE {1} END"),
	}
}

func numberForms() []*form {
	return []*form{
		operator("idf", precAdd, "{T8} + {T9}", ""),
		operator("idf", precAdd, "{T8} - {T9}", ""),
		operator("idf", precMultiply, "{T9} * {T10}", ""),
		operator("idf", precAdd, "{T8} - {T9} * {i10}", "{0} - ({1} * {2})"),
		operator("idfgh", precNegate, "- {T10}", ""),
		operator("dg", precAdd, "{T8} + {i9}", ""),
		operator("d", precMultiply, "{i9} * {d10}", ""),
		operator("f", precAdd, "{E8} + {f9}", ""),
		operator("i", precMultiply, "{i9} // {i10}", "{0} / {1}"),
		operator("i", precMultiply, "{i9} % {i10}", ""),
		operator("i", precMultiply, "{g9} % {i10}", ""),
		operator("i", precMultiply, "{h9} % {i10}", ""),
		operator("g", precMultiply, "{g9} // {o}", "{0} / {1}"),
		operator("h", precAdd, "{h8} + {g9}", unsaid),
		operator("h", precMultiply, "{h9} * {i10}", unsaid),
		operator("d", precMultiply, "{d9} % {E10}", "mod({0}, {1})"),
		operator("f", precMultiply, "{N9} / {N10}", "1.0 * {0} / {1}"),
		atom("idfg", "abs({T})", ""),
		atom("i", "sign({N})", ""),
		atom("idf", "floor({T})", "").duckAs("cast_to_type(floor({0}), {0})"),
		atom("df", "ceil({T})", ""),
		atom("df", "round({T})", ""),
		atom("d", "ceiling({T})", ""),
		atom("df", "trunc({T})", ""),
		atom("d", "trunc({T}, {j})", unsaid),
		atom("f", "round({T}, {k})", unsaid).duckAs("round({0} * 10 ** {1}) / 10 ** {1}"),
		atom("i", "mod({i}, {i})", "{0} % {1}"),
		operator("f", precMultiply, "{f9} % {N10}", "mod({0}, {1})"),
		operator("f", precMultiply, "{N9} * pi()", ""),
		atom("id", "round({T}, {j})", unsaid),
		atom("f", "sqrt({N})", "").duckAs("sqrt(CASE WHEN {0} >= 0 THEN {0} END)"),
		atom("x", "ln({N})", "").duckAs("ln(CASE WHEN {0} > 0 THEN {0} END)"),
		atom("x", "log10({N})", "").duckAs("log10(CASE WHEN {0} > 0 THEN {0} END)"),
		atom("x", "log2({N})", "").duckAs("log2(CASE WHEN {0} > 0 THEN {0} END)"),
		atom("x", "exp({i10} % 20)", ""),
		atom("x", "power({N}, {k})", ""),
		atom("x", "pow(abs({N}), 0.3)", ""),
		atom("x", "log({N})", "").duckAs("log(CASE WHEN {0} > 0 THEN {0} END)"),
		atom("x", "log(3, {N})", "").duckAs("log(3, CASE WHEN {0} > 0 THEN {0} END)"),
		operator("x", precMultiply, "{N10} ^ {k}", "power({0}, {1})"),
		operator("x", precMultiply, "{N9} * {N10} ** {k}", "{0} * power({1}, {2})"),
		atom("x", "sin({E})", ""),
		atom("x", "cos({E})", ""),
		atom("x", "tan({E})", ""),
		atom("x", "atan2({i}, {i})", ""),
		atom("x", "radians({N})", ""),
		atom("x", "degrees({N})", ""),
		atom("i", "CAST({d} AS BIGINT)", "CAST(round({0}) AS INTEGER)"),
		atom("i", "CAST({f} AS BIGINT)", unsaid),
		atom("i", "CAST({b} AS INTEGER)", ""),
		atom("i", "TRY_CAST({E9} * 3 AS TINYINT)::BIGINT", unsaid),
		atom("i", "TRY_CAST({i} AS UINTEGER)::BIGINT", unsaid),
		atom("h", "CAST({g} AS HUGEINT)", "{0}"),
		atom("d", "TRY_CAST({E} AS DECIMAL(3, 2))", unsaid),
		atom("d", "CAST({f} AS DECIMAL(18, 2))", unsaid),
		operator("i", precCast, "{n11}::int", "CAST({0} AS INTEGER)"),
		atom("i", "TRY_CAST({s} AS INTEGER)", unsaid),
		atom("i", "CAST({s} AS BIGINT)", unsaid).duckAs("TRY_CAST({0} AS BIGINT)"),
		atom("d", "CAST({E} AS DECIMAL(18, 1))", unsaid),
		atom("d", "CAST({n} AS DECIMAL(9, 2))", "CAST({0} AS REAL)"),
		operator("f", precCast, "{N11}::DOUBLE", "CAST({0} AS REAL)"),
		atom("f", "CAST({n} AS DOUBLE)", "CAST({0} AS REAL)"),
	}
}

func textForms() []*form {
	return []*form{
		operator("s", precConcat, "{s7} || {s8}", ""),
		operator("s", precConcat, "{s7} || {i8}", ""),
		atom("s", "concat({s}, {i}, {s})", ""),
		atom("s", "lower({s})", unsaid),
		atom("s", "upper({s})", unsaid),
		atom("i", "length({s})", ""),
		atom("s", "trim({s})", ""),
		atom("s", "ltrim({s})", ""),
		atom("s", "rtrim({s}, {c})", ""),
		atom("s", "TRIM(BOTH {c} FROM {s})", "trim({1}, {0})"),
		atom("s", "TRIM(LEADING {c} FROM {s})", "ltrim({1}, {0})"),
		atom("s", "TRIM(TRAILING {c} FROM {s})", "rtrim({1}, {0})"),
		atom("s", "substring({s}, {o})", ""),
		atom("s", "substring({s}, {j}, {j})", unsaid),
		atom("s", "SUBSTRING({s7} FROM {o} FOR {k})", "substring({0}, {1}, {2})"),
		atom("s", "replace({s}, {c}, {s})", ""),
		atom("i", "strpos({s}, {s})", "instr({0}, {1})"),
		atom("i", "POSITION({c} IN {s7})", "instr({1}, {0})"),
		atom("s", "CAST({i} AS VARCHAR)", ""),
		operator("s", precCast, "{g11}::text", "CAST({0} AS TEXT)"),
		atom("s", "CAST({b} AS VARCHAR)", "CASE {0} WHEN 1 THEN 'true' WHEN 0 THEN 'false' END"),
		atom("s", "CAST({f8} + 1 AS VARCHAR)", unsaid),
		atom("s", "CAST(CAST({E} AS DECIMAL(14, 2)) AS VARCHAR)", unsaid),
		operator("s", precConcat, "'at ' || CAST({t} AS VARCHAR)", unsaid),
		atom("s", "concat_ws({c}, {s}, {i}, {s})", unsaid),
		atom("i", "len({s})", "length({0})"),
		atom("i", "char_length({s})", "length({0})"),
		atom("i", "instr({s}, {c})", ""),
		atom("s", "substr({s}, {o}, {k})", ""),
		atom("s", "left({s}, {k})", "substr({0}, 1, {1})"),
		atom("s", "left({s}, {j})", unsaid),
		atom("s", "right({s}, {j})", unsaid),
		atom("s", "split_part({s}, {c}, {j})", unsaid),
		atom("s", "lpad({s}, {k}, {c})", unsaid),
		atom("s", "rpad({s}, {k}, {c})", unsaid),
		atom("s", "reverse({s})", unsaid),
		atom("s", "regexp_extract({s}, {r})", unsaid),
		atom("s", "regexp_extract({s}, '(a)(b)?', {o} % 3)", unsaid),
		atom("s", `regexp_replace({s}, {r}, '<\0>')`, unsaid),
		atom("s", "regexp_replace({s}, {r}, {c}, 'g')", unsaid),
	}
}

func timeForms() []*form {
	all := []*form{
		atom("t", "CAST({W} AS TIMESTAMP)", "{0}"),
		operator("t", precAdd, "{M8} + {v9}", ""),
		operator("t", precAdd, "{M8} - {v9}", ""),
		operator("v", precAdd, "{t8} - {W9}", ""),
		operator("v", precAdd, "{v8} + {v9}", ""),
		operator("v", precAdd, "{v8} - {v9}", ""),
		atom("g", "epoch_ms({W})", "{0}").duckAs("epoch_ms(date_trunc('millisecond', {0}))"),
		atom("s", "strftime({M}, '%d.%m.%Y %H:%M:%S')", liteFormat("%d.%m.%Y %H:%M:%S")),
		atom("t", "date_trunc('month', {M})", "1000 * unixepoch("+liteFormat("%Y-%m-01")+")"),
		atom("t", "date_trunc('year', {M})", "1000 * unixepoch("+liteFormat("%Y-01-01")+")"),
		atom("t", "date_trunc('week', {M})", unsaid),
		atom("t", "date_trunc('quarter', {M})", unsaid),
		operator("t", precCast, "{W11}::DATE::TIMESTAMP", liteFloor("{0}", 86_400_000)),
		atom("t", "time_bucket(INTERVAL '15 seconds', {M})", liteFloor("{0}", 15_000)),
		atom("t", "time_bucket(INTERVAL '5 days', {M})", unsaid),
		atom("t", "time_bucket(INTERVAL '7 seconds', {W}, {t})", unsaid),
		atom("t", "epoch_ms({i11}::BIGINT * 1001)", "{0} * 1001"),
		atom("g", "epoch_us({W})", "{0} * 1000"),
		atom("g", "epoch_ns({v})", "{0} * 1000000"),
		atom("t", "make_timestamp(epoch_us({W}))", "{0}"),
		atom("t", "make_timestamp_ns({i11}::BIGINT * 1000000)::TIMESTAMP", "{0}"),
		atom("t", "make_date(CAST({i9} % 9999 AS INTEGER))::TIMESTAMP", "({0}) % 9999 * 86400000"),
		atom("t", "to_timestamp({E})::TIMESTAMP", unsaid),
		atom("t", "strptime(strftime({M}, '%d %b %Y %I:%M %p'), '%d %b %Y %I:%M %p')", liteFloor("{0}", 60_000)),
		atom("s", "strftime({M}, '%a %A %B %-d %j %y %g %f %u %V %G %%')", unsaid),
		atom("f", "epoch({W})", "{0} / 1000.0"),
		atom("f", "epoch({v})", "{0} / 1000.0").duckAs("epoch_us({0}) / 1e6"), // it would round its days and the rest
		atom("i", "date_diff('day', {M}, {M})",
			"("+liteFloor("{1}", 86_400_000)+" - "+liteFloor("{0}", 86_400_000)+") / 86400000"),
		operator("i", precMultiply, "date_diff('minute', {M}, {M}) % 1000", unsaid),
		atom("i", "date_diff('week', {M}, {M})", unsaid),
		atom("i", "datediff('month', {M}, {M})", unsaid),
		// By itself it would be a date, beside which other text is unusable.
		operator("s", precConcat, "'on ' || date({M})::VARCHAR", unsaid),
		atom("t", "date_add({M}, INTERVAL 90 MINUTES)", unsaid),
		atom("t", "datetrunc('hour', {M})", unsaid),
		atom("t", "try_strptime(strftime({M}, '%d.%m.%Y'), '%d.%m.%Y')", unsaid),
		atom("s", "dayname({M})", unsaid),
		atom("s", "monthname({M})", unsaid),
		atom("i", "datepart('hour', {M})", unsaid),
		atom("i", "dayofmonth({M})", unsaid),
		atom("i", "weekday({M})", unsaid),
		atom("i", "weekofyear({M})", unsaid),
		operator("v", precMultiply, "{v9} * {k}", ""),
		operator("v", precNegate, "- {v10}", ""),
	}
	for i, unit := range []string{"second", "minute", "hour", "day"} {
		ms := []int{1000, 60_000, 3_600_000, 86_400_000}[i]
		all = append(all, atom("t", "date_trunc('"+unit+"', {M})", liteFloor("{0}", ms)))
	}
	for i, part := range strings.Fields("year:Y month:m day:d hour:H minute:M second:S week:V isodow:u dayofweek:w " +
		"dayofyear:j quarter millisecond microsecond") {
		name, specifier, _ := strings.Cut(part, ":")
		lite := unsaid
		if specifier != "" {
			lite = "CAST(" + liteFormat("%"+specifier) + " AS INTEGER)"
		}
		other := []string{"EXTRACT(" + name + " FROM {M})", "date_part('" + name + "', {M})"}[i%2]
		all = append(all, atom("i", name+"({M})", lite), atom("i", other, lite))
	}
	return all
}

// conversionForms are leaves that are made of fields of another kind.
var conversionForms = append([]*form{
	atom("f", "CAST({E} AS DOUBLE)", "CAST({0} AS REAL)"),
	operator("f", precMultiply, "{E9} / {o}", "1.0 * {0} / {1}"),
	operator("v", precAdd, "{z11}::TIMESTAMP - {W9}", "{0} - {1}"),
	atom("i", "array_length({a})", "json_array_length({0})"),
	atom("i", "len({a})", "json_array_length({0})"),
	atom("b", "list_contains({a}, {k})", unsaid),
	atom("b", "array_contains({a}, {k})", unsaid),
	atom("b", "contains({a}, {k})", "instr({0}, {1}) > 0"),
}, listConversions...)

// standIns make the kinds of a topic's fields for a table that lacks them.
var standIns = map[kind]*form{
	kindBig:     operator("g", precAdd, "{i9} % 4 + 9007199254740992", ""),
	kindHuge:    operator("h", precAdd, "9223372036854775805 + {i9} % 3", ""),
	kindDecimal: operator("d", precMultiply, "{i9} % 100 * 0.25", ""),
	kindText:    atom("s", "CASE {i9} % 3 WHEN 0 THEN 'a' WHEN 1 THEN 'B' END", ""),
	kindDigits:  atom("n", "CAST({i9} % 10 AS VARCHAR)", ""),
	kindBool:    operator("b", precCompare, "{i9} % 3 <> 0", ""),
	kindTime: atom("t", "epoch_ms(1704067140000 + {i11}::BIGINT % 100 * 1000)",
		"(1704067140000 + {0} % 100 * 1000)"),
	kindArray: atom("a", "[abs({i9} % 5), 1]", "json_array(abs({0} % 5), 1)"),
}

func liteArg(direction string) string {
	return "json_group_array({0} ORDER BY {1}" + direction + ") FILTER (WHERE {0} NOT NULL AND {1} NOT NULL) ->> 0"
}

// In aggregateForms, U ranks the rows of the table that the operand before it reads, without ties.
var aggregateForms = append([]*form{
	atom("i", "COUNT(*)", ""),
	atom("i", "count(*) FILTER (WHERE {b})", ""),
	atom("i", "count({s})", ""),
	atom("i", "count({N})", ""),
	atom("i", "count(DISTINCT {N})", ""),
	atom("i", "count(DISTINCT {s})", ""),
	atom("i", "COUNT(DISTINCT {t})", ""),
	atom("i", "count(DISTINCT {g})", ""),
	atom("g", "SUM({g})", ""),
	// DuckDB's sum has 38 digits, so that a CASE with it rounds the decimals of other branches to its scale.
	atom("i", "SUM({i})", "").duckAs("sum({0})::BIGINT"),
	atom("i", "sum({i}) FILTER (WHERE {b})", "").duckAs("(sum({0}) FILTER (WHERE {1}))::BIGINT"),
	atom("d", "sum({d})", "").duckAs("cast_to_type(sum({0}), max({0}) + 0)"),
	atom("d", "sum({d}) FILTER (WHERE {b})", "").duckAs("cast_to_type(sum({0}) FILTER (WHERE {1}), max({0}) + 0)"),
	atom("h", "sum({h})", unsaid),
	atom("x", "sum(abs({f}))", ""),
	atom("f", "avg({E})", ""),
	atom("x", "avg(abs({f}))", ""),
	atom(ordered+"b", "min({T})", ""),
	atom(ordered+"b", "MAX({T})", ""),
	atom("igs", "arg_min({T}, {U})", liteArg("")),
	atom("igs", "arg_max({T}, {U})", liteArg(" DESC")),
	atom("dtb", "arg_max({T}, - {U})", unsaid),
}, keepingAggregates...)

var quantileForm = atom("q", "approx_quantile({N}, %v)",
	"group_concat(printf('%!.17g', {0}), ' ') FILTER (WHERE {0} NOT NULL)").
	duckAs("string_agg({0}::DOUBLE::VARCHAR, ' ')")

var (
	scalarForms = slices.Concat(conditionForms(), choiceForms(), numberForms(), textForms(), timeForms(),
		listForms(), jsonForms())
	formsOf      = byKind(scalarForms)
	conversions  = byKind(conversionForms)
	aggregatesOf = byKind(aggregateForms)
)

func byKind(forms []*form) map[kind][]*form {
	all := map[kind][]*form{}
	for _, f := range forms {
		for _, k := range []kind(f.kinds) {
			all[k] = append(all[k], f)
		}
	}
	return all
}
