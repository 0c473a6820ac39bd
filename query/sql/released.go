package sql

// What the last release had. A statement with any other function or type is New.
var (
	releasedFunctions = wordSet(`abs approx_quantile arg_max arg_min argmax argmin array_contains array_length atan2 avg
		cast ceil ceiling char_length coalesce concat concat_ws contains cos count count_if count_star countif
		current_date current_timestamp date date_add date_diff date_part date_trunc datediff datepart datetrunc day
		dayname dayofmonth dayofweek dayofyear degrees ends_with epoch epoch_ms exp extract floor get_current_timestamp
		greatest hop hour if ifnull instr isodow least left len length list_contains ln localtimestamp log log10 log2
		lower lpad ltrim max max_by mean microsecond millisecond min min_by minute mod month monthname now nullif pi
		position pow power quarter radians regexp_extract regexp_matches regexp_replace replace reverse right round rpad
		rtrim second session sign sin split_part sqrt starts_with strftime strpos strptime substr substring sum tan
		time_bucket to_timestamp today transaction_timestamp trim trunc try_cast try_strptime tumble upper week weekday
		weekofyear year`)

	releasedTypes = wordSet(`bigint bool boolean char character date datetime decimal double float float4 float8 hugeint
		int int1 int2 int4 int8 integer interval long numeric real smallint string text timestamp timestamptz tinyint
		ubigint uinteger usmallint utinyint varchar`)
)
