package query

import "maps"

// addTimeFunctions completes functions.
func addTimeFunctions() {
	maps.Copy(functions, map[string]*function{
		"date":         {takes: "t", eval: func(c *calculator, args []Value) Value { return castToDate(c, &args[0]) }},
		"date_add":     {takes: "td", eval: evalDateAdd},
		"dayname":      {takes: "t", eval: namer("Monday")},
		"monthname":    {takes: "t", eval: namer("January")},
		"date_trunc":   {takes: "st|s", prepare: prepareDateTrunc},
		"date_diff":    {takes: "stt", prepare: prepareDateDiff},
		"date_part":    {takes: "sw", prepare: prepareDatePart},
		"time_bucket":  {takes: "dt|a", prepare: prepareTimeBucket},
		"epoch":        {takes: "w", eval: evalEpoch},
		"epoch_ms":     {takes: "w", eval: evalEpochMs},
		"to_timestamp": {takes: "n", compile: compileToTimestamp},
		"strftime":     {takes: "ts|s", prepare: prepareStrftime},
		"strptime":     {takes: "ss", prepare: prepareStrptime},
		"timezone":     {takes: "st", prepare: prepareTimezone},

		"epoch_us":          {takes: "w", eval: epochIn(1e6)},
		"epoch_ns":          {takes: "w", eval: epochIn(1e9)},
		"make_timestamp":    {takes: "i", eval: timeOfEpochIn(1e6)},
		"make_timestamp_ns": {takes: "i", eval: timeOfEpochIn(1e9)},
		"make_date":         {takes: "i|ii", prepare: prepareMakeDate},
	})
	for name, part := range dateParts {
		functions[name] = &function{takes: "t", eval: func(_ *calculator, args []Value) Value {
			return IntValue(int64(part(args[0].utc())))
		}}
	}
}
