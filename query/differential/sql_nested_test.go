//go:build linux && !race

package differential

// The forms of lists, structs and JSON in text, and of the aggregates that have an order or keep their values. SQLite
// has none of them.
//
// Where we differ from DuckDB on purpose, DuckDB gets another text:
//   - Its JSON is a type, which it has to cast, and its arrows need parentheses.
//   - Its quantiles of decimals are cut to their scale.
//   - Its variances lose digits if the values are large and close together, so these are kept small.
//   - Its rows have no order of their own, so it is given ours.

import "strings"

// duckForm takes our text, and then DuckDB's if that differs.
func duckForm(kinds string, prec int, ours string, duck ...string) *form {
	return &form{kinds, prec, ours, unsaid, strings.Join(duck, "")}
}

func duckAtom(kinds, ours string, duck ...string) *form {
	return duckForm(kinds, precAtom, ours, duck...)
}

// shownAsJSON compares a whole list or struct of integers and truth values. A lookup would refuse it as a key if it
// began with its bracket.
func shownAsJSON(ours string) *form {
	return duckForm("s", precConcat, "'=' || to_json("+ours+")::VARCHAR")
}

func listForms() []*form {
	return []*form{
		duckAtom("ighdsb", "[{T}, {T}, {T}][{j}]"),
		duckAtom("is", "(ARRAY[{T}, {T}])[{i9} % 3]", "(ARRAY[{0}, {1}])[({2} % 3)::INTEGER]"),
		duckAtom("t", "CAST(list_value({T}, {T})[{o}] AS TIMESTAMP)"),
		duckAtom("f", "CAST([{T}][1] AS DOUBLE)"),
		duckAtom("igds", "{'a': {T}, b: {b}}.a"),
		duckAtom("i", "(struct_pack(a := {s}, b := [{'c': {T}}])).b[1]['c']"),
		shownAsJSON("[{i}, NULL, {i}, {i}][{j}:{j}]"),
		shownAsJSON("list_concat([{i}], list_slice([{i}, {i}], {o}, -1))"),
		shownAsJSON("{'a': [{b}], 'b': {g}}"),
		duckAtom("s", "({s})[{j}:{j}]"),
		duckAtom("s", "({s})[:{j}]"),
		duckAtom("s", "string_split({s}, {c})[{j}]"),
		duckAtom("i", "len(str_split({s}, ''))"),
		duckAtom("s", "array_to_string(string_to_array({s}, {c})[2:], {c})"),
		duckAtom("s", "array_to_string([{i}, {i}], {c})"),
		duckAtom("i", "list_sum([{T}, {T}, {k}])", "list_sum([{0}, {1}, {2}])::BIGINT"),
		duckAtom("f", "list_avg([{i}, {i}])"),
		duckAtom("igds", "list_min([{T}, {T}])"),
		duckAtom("igds", "list_max([{T}, NULL, {T}])"),
		duckForm("b", precLike, "{i7} IN [{i}, {k}]"),
		duckForm("b", precLike, "{s7} NOT IN string_split({s}, {c})"),
		duckForm("b", precCompare, "{i6} = ANY([{i}, {k}])", "{0} IN ({1}, {2})"),
		duckForm("b", precCompare, "{s6} <> ALL(ARRAY[{s}, {c}])", "{0} NOT IN ({1}, {2})"),
	}
}

func jsonForms() []*form {
	return []*form{
		duckAtom("s", "json_object('a', {s}, 'b', {i})::TEXT->>'a'", "json_object('a', {0}, 'b', {1})::TEXT->>'a'"),
		duckAtom("s", "json_array({i}, {b}, [{g}])->>{j}", "json_array({0}, {1}, [{2}])->>{3}"),
		duckAtom("s", "{'a': {'b': [{s}]}}->'a'->'b'->>0", "{'a': {'b': [{0}]}}->'a'->'b'->>0"),
		duckAtom("i", "json('[0, ' || {i8} || ']')->1", "(json('[0, ' || {0} || ']')->1)::BIGINT"),
		duckForm("i", precCast, "json_extract(to_json({'a': [{i}, {i}]})::VARCHAR, '$.a[#-1]')::BIGINT"),
		duckAtom("s", `json_extract_string(json_object('a.b', [{s}])::VARCHAR, '$."a.b"[0]')`),
		duckAtom("s", "json_extract_string(json_object('a/b', [{i}]), '/a~1b/0')"),
		duckForm("i", precCast, "json_value(json_object('a', {i}, 'b', [1]), if({b}, '$.a', 'b'))::BIGINT"),
		duckAtom("s", "json_keys(json_object(coalesce({s}, 'k'), 1, 'z', 2))[{o}]"),
		duckForm("i", precCast, "json_array_length(TRY_CAST('[' || {s8} || ']' AS JSON))::BIGINT"),
		duckAtom("b", "json_valid({s})"),
		duckForm("b", precAnd, "json_object('x', {s})->>'x' = {c} AND {b3}",
			"(json_object('x', {0})->>'x') = {1} AND {2}"),
	}
}

// listConversions read the field that is an array.
var listConversions = []*form{
	duckAtom("i", "({a})[{j}]"),
	duckAtom("i", "{a}[{i9} % 3]", "{0}[({1} % 3)::INTEGER]"),
	duckAtom("i", "list_max({a}[{o}:])"),
	duckAtom("i", "{a}->{j}", "({0}->{1})::BIGINT"),
	duckAtom("b", "({k} = ANY({a}))"),
	duckAtom("b", "({k} IN {a})"),
}

// In keepingAggregates, O is our order of rows without ORDER BY, and P that of the ties which one leaves.
var keepingAggregates = []*form{
	duckAtom("x", "stddev({N9} % 1000)"),
	duckAtom("x", "stddev_samp({E}) FILTER (WHERE {b})"),
	duckAtom("x", "stddev_pop({N9} % 1000)"),
	duckAtom("x", "variance({E})"),
	duckAtom("x", "var_samp({N9} % 1000)"),
	duckAtom("x", "var_pop({N9} % 1000)"),
	duckAtom("x", "median(abs({N}))", "median(abs({0})::DOUBLE)"),
	duckAtom("x", "quantile_cont(abs({N}), 0.9)", "quantile_cont(abs({0})::DOUBLE, 0.9)"),
	duckAtom("f", "median({i})"),
	duckAtom("f", "percentile_cont(0.25) WITHIN GROUP (ORDER BY {i})"),
	duckAtom("f", "quantile_disc({N}, 0.3)", "quantile_disc({0}::DOUBLE, 0.3)"),
	duckAtom("v", "median({v})"),
	duckAtom("b", "bool_and({b})"),
	duckAtom("b", "bool_or({b}) FILTER (WHERE {b})"),
	duckAtom("igdstb", "first({T}{O})"),
	duckAtom("igdstb", "last({T}{O})"),
	duckAtom("is", "any_value({T}{O})"),
	duckAtom("is", "first({T} ORDER BY {N} DESC, {s}{P})"),
	duckAtom("dt", "last({T} ORDER BY {t} NULLS FIRST{P}) FILTER (WHERE {b})"),
	duckAtom("s", "string_agg({s}{O})"),
	duckAtom("s", "string_agg({i}, {c} ORDER BY {b} DESC{P}) FILTER (WHERE {b})"),
	duckAtom("s", "string_agg(DISTINCT {s}, {c})", "string_agg(DISTINCT {0}, {1} ORDER BY {0})"),
	duckAtom("ids", "array_agg({T} ORDER BY {s}{P})[{j}]"),
	shownAsJSON("list({i}{O})"),
	shownAsJSON("list({'a': {i}}{O}) FILTER (WHERE {b})"),
	shownAsJSON("list(DISTINCT {i})").duckAs("'=' || to_json(list_sort(list(DISTINCT {0})))::VARCHAR"),
}

// naturalOrder is the operand O or P of an aggregate. Where DuckDB cannot be given our order, both get another.
func (b *builder) naturalOrder(letter kind) term {
	before := map[kind]string{'O': " ORDER BY ", 'P': ", "}[letter]
	var keys []string
	for _, s := range b.streams {
		switch {
		case !s.natural:
			return term{texts: concat(before, b.rowKey())}
		case s.alias == "":
			keys = append(keys, s.keys...)
		default:
			keys = append(keys, strings.ReplaceAll("*._time, *._topic, *._partition, *._offset", "*", s.alias))
		}
	}
	return term{texts: texts{duckDB: before + strings.Join(keys, ", ")}}
}
