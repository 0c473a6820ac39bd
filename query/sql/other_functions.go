package sql

import "strings"

const (
	noExactQuantiles = "write approx_quantile(value, 0.5), since exact quantiles would keep every value"
	byArgMinOrMax    = "write arg_min(value, _time) for the first value, or arg_max(value, _time) for the last"
	byMoments        = "compute it from count(x), sum(x) and sum(x * x)"
	aggregatesAre    = "the aggregates are count, sum, avg, min, max, arg_min, arg_max, count_if and approx_quantile"
)

// otherFunctions say what to write in place of a function of other engines.
var otherFunctions = func() map[string]string {
	hints := make(map[string]string)
	for _, group := range [][2]string{
		{"median quantile quantile_cont quantile_disc percentile percentile_cont percentile_disc", noExactQuantiles},
		{"approx_percentile percentile_approx reservoir_quantile", "write approx_quantile(value, 0.5)"},
		{"approx_count_distinct count_distinct", "write count(DISTINCT value)"},
		{"first last any_value arbitrary first_value last_value earliest_by_offset latest_by_offset", byArgMinOrMax},
		{"stddev stddev_pop stddev_samp variance var_pop var_samp", byMoments},
		{"bool_and bool_or every", "write min(condition) or max(condition)"},
		{"array_agg list string_agg group_concat listagg collect_list histogram mode product", aggregatesAre},
		{"corr covar_pop covar_samp bit_and bit_or bit_xor entropy kurtosis skewness mad topk", aggregatesAre},
		{"tumble_start hop_start session_start", "write window_start"},
		{"tumble_end hop_end session_end", "write window_end"},
		{"rollup cube grouping", "run one query for each grouping"},
		{"explode flatten", "write FROM topic, unnest(items) AS t(item)"},
		{"random uuid gen_random_uuid", "the same messages must give the same rows"},
		{"json_extract json_extract_string json_value", "write a nested field as a.b, and an element as a[1]"},
		{"string_split str_split split", "write split_part(text, separator, n)"},
		{"to_char date_format format_timestamp", "write strftime(time, '%Y-%m-%d')"},
		{"to_date str_to_date parse_timestamp", "write strptime(text, '%d/%m/%Y')"},
		{"from_unixtime timestamp_seconds", "write to_timestamp(seconds)"},
		{"unix_timestamp to_unixtime", "write epoch(time)"},
		{"convert_tz convert_timezone", "write time AT TIME ZONE 'Europe/Berlin'"},
		{"from_utc_timestamp to_utc_timestamp at_timezone with_timezone", "write time AT TIME ZONE 'Europe/Berlin'"},
		{"add_months timestampadd dateadd adddate date_sub subdate", "write time + INTERVAL '1 month', or with -"},
		{"make_interval to_months to_quarters to_years", "write INTERVAL '1 month', or INTERVAL (n) MONTHS"},
		{"timestampdiff months_between age", "write date_diff('month', from, to), which counts the months that begin"},
		{"last_day", "write date_trunc('month', time) + INTERVAL '1 month' - INTERVAL '1 day'"},
		{"date_bin", "write time_bucket(interval, time, origin)"},
		{"any some", "write IN (...)"},
		{"row struct_pack list_value", "name each value by itself"},
	} {
		for function := range strings.FieldsSeq(group[0]) {
			hints[function] = group[1]
		}
	}
	return hints
}()
