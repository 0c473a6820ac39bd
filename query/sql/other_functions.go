package sql

import "strings"

// byWords makes a table of lines that each have some words, and what they all stand for.
func byWords(lines [][2]string) map[string]string {
	table := make(map[string]string)
	for _, line := range lines {
		for word := range strings.FieldsSeq(line[0]) {
			table[word] = line[1]
		}
	}
	return table
}

// functionSpellings are the names that other engines have for our functions, with the same arguments.
var functionSpellings = byWords([][2]string{
	{"nvl", "ifnull"},
	{"iif iff", "if"},
	{"truncate", "trunc"},
	{"lcase", "lower"},
	{"ucase", "upper"},
	{"btrim", "trim"},
	{"mid", "substring"},
	{"character_length", "length"},
	{"startswith prefix", "starts_with"},
	{"endswith suffix", "ends_with"},
	{"regexp_like", "regexp_matches"},
	{"curdate", "current_date"},
	{"utc_timestamp", "now"},

	{"array list_pack json_array json_build_array jsonb_build_array", "list_value"},
	{"cardinality array_size", "array_length"},
	{"list_has array_has", "list_contains"},
	{"array_slice", "list_slice"},
	{"list_cat array_cat array_concat", "list_concat"},
	{"array_min", "list_min"},
	{"array_max", "list_max"},
	{"array_join", "array_to_string"},
	{"split str_split string_to_array", "string_split"},

	{"named_struct json_build_object jsonb_build_object", "json_object"},
	{"parse_json", "json"},
	{"to_jsonb", "to_json"},
	{"json_query json_extract_path jsonb_extract_path", "json_extract"},
	{"get_json_object json_extract_path_text jsonb_extract_path_text", "json_extract_string"},
	{"jsonb_array_length", "json_array_length"},

	{"json_agg jsonb_agg json_arrayagg json_group_array", "list"},
	{"group_concat listagg", "string_agg"},
	{"arbitrary", "first"},
	{"every", "bool_and"},
	{"std", "stddev_pop"},
	{"percentile", "quantile_cont"},
	{"quantile", "quantile_disc"},
	{"approx_percentile percentile_approx", "approx_quantile"},
})

var typeSpellings = map[string]string{
	"signed": "bigint", "unsigned": "ubigint", "jsonb": "json", "timestamp_ltz": "timestamp",
}

const (
	byUnnest        = "write FROM topic, unnest(items) AS t(item)"
	noLambdas       = byUnnest + ", and gather the rows again with list(item)"
	noRows          = "a row in parentheses is not supported: write a struct like {'a': x, 'b': y}, or each by itself"
	quantifierForms = "write x = ANY (array), or x <> ALL (array)"
)

// otherFunctions say what to write in place of a function of other engines.
var otherFunctions = byWords([][2]string{
	{"reservoir_quantile", "write approx_quantile(value, 0.5)"},
	{"approx_count_distinct count_distinct", "write count(DISTINCT value)"},
	{"earliest_by_offset", "write first(value)"},
	{"latest_by_offset", "write last(value)"},
	{"collect collect_list", "write list(value) FILTER (WHERE value IS NOT NULL)"},
	{"collect_set", "write list(DISTINCT value)"},
	{"json_object_agg jsonb_object_agg json_objectagg json_group_object", "write list({'key': key, 'value': value})"},
	{"histogram mode topk approx_top_k", "write GROUP BY value, with count(*) and ORDER BY"},
	{"product", "write exp(sum(ln(value)))"},
	{"corr covar_pop covar_samp regr_slope regr_intercept", "compute it from avg(x * y), avg and stddev_pop"},
	{"kurtosis skewness", "compute it from the averages of the value's powers"},
	{"bit_and bit_or bit_xor entropy mad", "compute it from the result of list(value), outside of SQL"},
	{"ntile percent_rank cume_dist", "compute it from rank() OVER (ORDER BY ...) and count(*) OVER ()"},
	{"nth_value", "write (list(value) OVER (...))[n]"},
	{"generate_subscripts posexplode", "write FROM topic, unnest(list) WITH ORDINALITY AS t(item, n)"},
	{"tumble_rowtime hop_rowtime session_rowtime", "write _time in the query that reads these rows"},
	{"tumble_start hop_start session_start", "write window_start"},
	{"tumble_end hop_end session_end", "write window_end"},
	{"rollup cube grouping", "run one query for each grouping"},
	{"explode flatten", byUnnest},
	{"json_each json_table json_array_elements jsonb_array_elements", "write FROM topic, unnest(json(s)) AS t(item)"},
	{"random uuid gen_random_uuid rand", "the same messages must give the same rows"},
	{"proctime current_row_timestamp", "write _time, which is the message's timestamp"},
	{"to_char date_format format_timestamp", "write strftime(time, '%Y-%m-%d')"},
	{"to_date str_to_date parse_timestamp", "write strptime(text, '%d/%m/%Y')"},
	{"from_unixtime timestamp_seconds", "write to_timestamp(seconds)"},
	{"unix_timestamp to_unixtime", "write epoch(time)"},
	{"to_timestamp_ltz timestamp_millis", "write epoch_ms(milliseconds), or to_timestamp(seconds)"},
	{"convert_tz convert_timezone", "write time AT TIME ZONE 'Europe/Berlin'"},
	{"from_utc_timestamp to_utc_timestamp at_timezone with_timezone", "write time AT TIME ZONE 'Europe/Berlin'"},
	{"add_months timestampadd dateadd adddate date_sub subdate", "write time + INTERVAL '1 month', or with -"},
	{"make_interval to_months to_quarters to_years", "write INTERVAL '1 month', or INTERVAL (n) MONTHS"},
	{"timestampdiff months_between age", "write date_diff('month', from, to), which counts the months that begin"},
	{"last_day", "write date_trunc('month', time) + INTERVAL '1 month' - INTERVAL '1 day'"},
	{"date_bin", "write time_bucket(interval, time, origin)"},
	{"convert to_number", "write CAST(value AS type)"},
	{"locate charindex", "write strpos(text, part)"},
	{"substring_index split_index", "write split_part(text, separator, n), which counts from 1"},
	{"find_in_set", "write value IN string_split(text, ',')"},
	{"regexp_substr", "write regexp_extract(text, pattern)"},
	{"regexp_split_to_array string_split_regex", "write string_split(regexp_replace(text, pattern, ',', 'g'), ',')"},
	{"format printf", "write concat(...), with round(number, digits) or strftime(time, format)"},
	{"any some", quantifierForms},
	{"row struct map", "write a struct like {'a': x, 'b': y}"},
	{"row_to_json json_string", "write CAST(to_json(value) AS VARCHAR)"},
	{"list_extract array_extract list_element element_at struct_extract", "write array[1], or struct.name"},
	{"list_append array_append list_prepend array_prepend", "write list_concat(array, [value])"},
	{"list_has_any array_has_any arrays_overlap", "write x IN array OR y IN array"},
	{"list_has_all array_has_all json_contains", "write x IN array AND y IN array"},
	{"list_transform array_transform list_apply list_filter array_filter list_reduce transform", noLambdas},
	{"list_sort array_sort list_distinct array_distinct list_reverse array_remove", noLambdas},
	{"list_aggregate list_aggr", "write list_sum, list_avg, list_min, list_max or array_to_string"},
	{"map_keys json_object_keys jsonb_object_keys", "write json_keys(object)"},
	{"json_length", "write json_array_length(json), or len(json_keys(json))"},
	{"json_unquote", "write json->>'name', or json_extract_string(json, path)"},
	{"json_exists json_contains_path", "write json->'name' IS NOT NULL"},
	{"from_json json_transform", "write json(text), whose members need no declaration"},
})

// otherOperators is the same for operators that follow an operand.
var otherOperators = byWords([][2]string{
	{"#>", "write json->'$.a.b'"},
	{"#>>", "write json->>'$.a.b'"},
	{"@> <@", "write x IN array, or compare each member"},
	{"DIV", "write //"},
	{"MOD", "write %"},
	{"XOR", "write (a) <> (b)"},
})

// refuseOtherOperator tells such a word from an alias by the operand after it.
func (p *parser) refuseOtherOperator() {
	t, after := p.peek(), p.peekAt(1)
	hint, ok := otherOperators[t.key]
	if !ok {
		return
	}
	isOperand := after.kind == numberToken || after.kind == paramToken || after.key == "(" ||
		(after.isName() && !reserved[after.key])
	if t.kind == symbolToken || isOperand {
		p.fail(t.at, "%s is not supported: %s", t.key, hint)
	}
}

// refuseOtherArguments is for what other engines have after an argument.
func (p *parser) refuseOtherArguments(function string) {
	if needsOver(function) {
		p.refuse(noIgnoreNulls, "IGNORE", "NULLS")
	}
	p.refuse(noRespectNulls, "RESPECT", "NULLS")
	if function == "unnest" && p.sees(":=") {
		p.fail(p.peek().at, "options of UNNEST are not supported: %s, and item.* for the fields", unnestInFrom)
	}
	p.refuse("IGNORE NULLS is not supported: write FILTER (WHERE value IS NOT NULL) after the call", "IGNORE", "NULLS")
	p.refuse("SEPARATOR is not supported: write string_agg(value, ', ' ORDER BY value)", "SEPARATOR")
	p.refuse("RETURNING is not supported: write CAST(json_value(json, path) AS type)", "RETURNING")
	if function == "json_object" && !p.sees(")") {
		p.fail(p.peek().at, "write json_object('a', x, 'b', y), or {'a': x, 'b': y}")
	}
}
