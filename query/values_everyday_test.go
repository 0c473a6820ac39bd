package query_test

import (
	"testing"

	"ayder/query/sql"
)

func TestQuotedNumbersAreNotRankedBehindAnExpression(t *testing.T) {
	const prices, refused = `"9.5";"10.5"`, "error: …has numbers in quotes…"
	checkOutcomes(t, []valueCase{
		{"SELECT max(v) FILTER (WHERE id >= 0) FROM t", prices, refused},
		{"SELECT max(coalesce(v, '0')) FROM t", prices, refused},
		{"SELECT id FROM t ORDER BY nullif(v, '')", `"15/03/2024"`, "error: …ranked by its bytes…"},
		{"SELECT arg_max(v, _time) AS last FROM t GROUP BY id ORDER BY last DESC", prices, refused},
		{"SELECT id FROM t ORDER BY CASE WHEN v = 'x' THEN '9' ELSE '10' END", `"x";"y"`, `{"id":1}{"id":0}|`},
		{"SELECT max(v::VARCHAR) FILTER (WHERE id >= 0) AS v FROM t", prices, `{"v":"9.5"}|`},
	})
}

func TestMostValuesOfASmallTopicAreNotOddOnes(t *testing.T) {
	checkOutcomes(t, []valueCase{
		{"SELECT sum(v) FROM t", `"9.5";"10.5";0`, "error: 2 of 3 values of v are unusable…"},
		{"SELECT max(v) FROM t", `"9.5";"10.5";0`, "error: 2 of 3 values of v are unusable…"},
		{"SELECT id FROM t WHERE v > now()", "1710057600;1710057601;0", "error: 2 of 3 values…"},
	})
}

func TestEverydayTextIsNotRefused(t *testing.T) {
	const versions = `"2020-08-27";"2024-09-30.acacia";"note 1"`
	checkOutcomes(t, []valueCase{
		{"SELECT id FROM t WHERE v <> '2020-08-27'", versions, `{"id":1}{"id":2}|`},
		{"SELECT id FROM t WHERE v <> 'note 1'", versions, `{"id":0}{"id":1}|`},
		{"SELECT id FROM t WHERE v NOT IN ('2024-09-30.acacia', 'v2')", versions, `{"id":0}{"id":2}|`},
		{"SELECT id FROM t WHERE v = 'March 10th, 2024'", `"2024-03-10"`, "error: …is not a time…"},
		{"SELECT id FROM t WHERE v = '2024-03-10 8am'", `"2024-03-10"`, "error: …is not a time…"},
		{`"filter":[{"field":"v","op":"ne","value":"2020-08-27"}]`, versions, `"rows":[{"id":1…"id":2…{"v":3}`},
		{`"filter":[{"field":"v","op":"in","value":["v2"]}]`, `"2020-08-27"`, `"rows":[],…"fields":{"v":1}`},

		{`SELECT id FROM t WITH (time_fields = '["v"]') WHERE v <> ''`, `"2024-03-10"`, `{"id":0}|`},
		{"SELECT id FROM t WHERE v <> ''", `true;""`, `{"id":0}|`},
		{"SELECT id FROM t WHERE v = 'yes'", `true;false`, `{"id":0}|`},
		{`"filter":[{"field":"v","op":"eq","value":"N/A"}]`, "7", `"rows":[],…"fields":{"v":1}`},

		{"SELECT max(v) AS v FROM t", repeated(`""`, 30) + "5", `{"v":5}|…in 30 rows…`},
		{"SELECT max(v) AS v FROM t", repeated(`""`, 30) + `"2024-03-10"`, `{"v":"2024-03-10"}|…in 30 rows…`},
		{"SELECT max(v) AS v FROM t", `"+4915112345";"+1555123"`, `{"v":"+4915112345"}|`},
		{"SELECT max(v) AS v FROM t", `"0301234";"089123456"`, `{"v":"089123456"}|`},
		{"SELECT max(v) AS v FROM t", `"12-34-5678";"10-01-0042"`, `{"v":"12-34-5678"}|`},
		{`"aggregate":{"measures":[{"op":"max","field":"v"}]}`, `"10115";"94107"`, `…"94107"}],"fields":{"v":2}`},

		{"SELECT id FROM t WHERE v > '25:00'", `"8:00";"26:30"`, `{"id":1}|`},
		{`"filter":[{"field":"v","op":"gt","value":"25:00"}]`, `"8:00"`, `"rows":[],…`},
	})
}

func TestOtherWaysToATimeDoNotMisreadIt(t *testing.T) {
	const (
		days   = "19792;19793"
		asDays = "error: …make_date(…"
	)
	checkOutcomes(t, []valueCase{
		{"SELECT id FROM t WHERE v + INTERVAL '30 days' < now()", days, asDays},
		{"SELECT date_add(v, INTERVAL '1 day') FROM t", days, asDays},
		{"SELECT date_diff('hour', v, _time) FROM t", days, asDays},
		{"SELECT strftime(v, '%m-%d') FROM t", days, asDays},
		{"SELECT v::TIMESTAMP FROM t", days, asDays},
		{`SELECT id FROM t WITH (time_fields = '["v"]') WHERE v > '2024-01-01'`, days, asDays},
		{"SELECT l.id FROM t l JOIN t r ON l.id = r.id AND r.v BETWEEN l.v AND l.v + INTERVAL '1 day'", days, asDays},

		{"SELECT date_diff('second', 0, v) AS n, strftime(v, '%S sec') AS s FROM t", "19792", `{"n":19,"s":"19 sec"}|`},
		{"SELECT second(v::TIMESTAMP) AS n FROM t", "0;19792", `{"n":0}{"n":19}|`},
		{`SELECT second(v) AS n FROM t WITH (time_fields = '["v"]')`, "0;19792", `{"n":0}{"n":19}|`},

		{"SELECT id FROM t WHERE v > now()", "20240310080000", "error: …'%Y%m%d%H%M%S'…"},
		{"SELECT count(*) FROM t GROUP BY TUMBLE(v, '1 hour')", "20240310080000", "error: …'%Y%m%d%H%M%S'…"},
		{"SELECT id FROM t WHERE to_timestamp(v) > now()", "1710057600000", "error: …epoch_ms(v)…"},
		{"SELECT to_timestamp(v) FROM t", "1710057600000000", "error: …make_timestamp(v)…"},
		{"SELECT year(to_timestamp(v)) AS y FROM t", "253402300799", `{"y":9999}|`},
		{"SELECT max(v) FROM t", `"9:55 AM";"1:00 PM"`, "error: …ranked by its bytes…"},
		{"SELECT id FROM t WHERE v < '11:00 AM'", `"9:55 AM"`, "error: …strptime…"},
	})
}

func TestANewPipelineRefusesTheConstantsThatFailAQuery(t *testing.T) {
	for _, condition := range []string{
		"_time > '1710057600'", "_time IN ('1710057600')", "_time IN ('15/03/2024')", "_time > '2026'",
		"date_diff('hour', 1710057600, _time) > 1", "greatest(1710057600, _time) > v",
		"_time > to_timestamp(1710057600000)",
	} {
		statement := "CREATE PIPELINE p INTO out AS SELECT id FROM t WHERE " + condition
		if _, err := sql.Parse(statement, nil, 0); err == nil {
			t.Errorf("%s is accepted", condition)
		}
		if _, err := sql.ParseStored(statement, nil, 0); err != nil {
			t.Errorf("%s: a stored pipeline is refused: %v", condition, err)
		}
	}
	checkOutcomes(t, []valueCase{
		{"SELECT id FROM t WHERE _time >= '1710057600000' AND date(_time) NOT LIKE '2024'", "1", `{"id":0}|`},
	})
}

func TestADateAmongNotesIsText(t *testing.T) {
	const (
		notes   = `"call back";"2024-03-10";"paid";"";"urgent";"1 box is open"`
		highest = `"aggregate":{"measures":[{"op":"max","field":"v"}]}`
		date    = `"2024-03-10"`
	)
	checkOutcomes(t, []valueCase{
		{"SELECT min(v) AS a, max(v) AS b, arg_max(id, v) AS c FROM t", notes, `{"a":"","b":"urgent","c":4}|`},
		{"SELECT max(v) AS v FROM t", repeated(`"note 1"`, 30) + date, `{"v":"note 1"}|`},
		{"SELECT id FROM t ORDER BY v LIMIT 3", notes, `{"id":3}{"id":5}{"id":1}|`},
		{"SELECT id FROM t ORDER BY v DESC LIMIT 1", repeated(notes, 50) + `"zoo"`, `{"id":300}|`},
		{"SELECT v FROM t GROUP BY v ORDER BY v DESC LIMIT 1", notes, `{"v":"urgent"}|`},
		{"SELECT max(v) AS v FROM t GROUP BY id ORDER BY 1 DESC LIMIT 1", notes, `{"v":"urgent"}|`},
		{
			"SELECT max(r.v) AS v FROM t l JOIN t r ON l.id = r.id AND r._time BETWEEN l._time AND " +
				"l._time + INTERVAL '1s'", notes,
			`{"v":"urgent"}|`,
		},
		{highest, notes, `…"max_v":"urgent"}],"fields":{"v":6}`},
		{"SELECT max(v::VARCHAR) AS v FROM t", date + `;"N/A"`, `{"v":"N/A"}|`},
		{"SELECT v::VARCHAR AS v FROM t GROUP BY 1 ORDER BY 1 DESC LIMIT 1", date + `;"N/A"`, `{"v":"N/A"}|`},

		// Markers and times in other spellings are no notes, wherever they stand.
		{"SELECT max(v) AS v FROM t", repeated(`"N/A";"none"`, 3) + date, `{"v":"2024-03-10"}|…in 6 rows…`},
		{"SELECT max(v) FROM t", repeated(`"due"`, 30) + date, "error: …CAST(v AS VARCHAR) to rank them all…"},
		{"SELECT max(v) FROM t", repeated(`"15/03/2024"`, 3) + date, "error: …strptime…"},
		{"SELECT max(v) FROM t", repeated(`"2024.03.15 8h"`, 3) + date, "error: …strptime…"},
		{"SELECT max(v) FROM t", repeated(`"1710057600"`, 3) + date, "error: …to_timestamp…"},
		{"SELECT max(v) FROM t", repeated(`"March 15th, 2024"`, 3) + date, "error: …strptime…"},
	})
}

func TestIdsInQuotesBreakTiesAsText(t *testing.T) {
	checkOutcomes(t, []valueCase{
		{
			"SELECT v, count(*) AS n FROM t GROUP BY v ORDER BY n DESC, v", `"9";"10";"7";"7"`,
			`{"v":"7","n":2}{"v":"10","n":1}{"v":"9","n":1}|`,
		},
		{"SELECT id FROM t ORDER BY _time, v", `"9";"10"`, `{"id":1}{"id":0}|`},
		{"SELECT id FROM t ORDER BY v, id, v", `"9";"10"`, "error: v has numbers in quotes…"},
		{"SELECT id FROM t ORDER BY _time, v", `"9.5";"10.5"`, "error: v has numbers in quotes…"},
		{"SELECT id FROM t ORDER BY _time, v", `"15/03/2024"`, "error: …ranked by its bytes…"},
	})
}

func TestSignsAndMarkersDoNotHideNumbersInQuotes(t *testing.T) {
	const highest, refused = "SELECT max(v) AS v FROM t", "error: v has numbers in quotes…"
	checkOutcomes(t, []valueCase{
		{highest, `"+9.5";"+10.5"`, refused},
		{highest, `"+9";"+12"`, refused},
		{highest, `"09.5";"100.5";"20.5"`, refused},
		{highest, `"9.5";"10.5";"N/A";"N/A";"N/A"`, refused},
		{highest, `"15/03/2024";"01/04/2024";"-";"-"`, "error: v would be ranked by its bytes…"},
		{highest, repeated(`"open";"shut"`, 15) + `"9";"10"`, `{"v":"shut"}|`},
		{highest, `"9";"10";"ann";"bob"`, `{"v":"bob"}|`},
	})
}

func TestNamesAndAddressesAreNoDates(t *testing.T) {
	const places = `"Marketing 2";"12 Main St";"Deck 5";"2024-03-10"`
	checkOutcomes(t, []valueCase{
		{"SELECT id FROM t WHERE v <> '2024-03-10'", places, `{"id":0}{"id":1}{"id":2}|`},
		{"SELECT id FROM t WHERE v <> 'Deck 5'", places, `{"id":0}{"id":1}{"id":3}|`},
		{"SELECT id FROM t WHERE v <> '12 Main St'", places, `{"id":0}{"id":2}{"id":3}|`},
		{"SELECT max(v) AS v FROM t", places, `{"v":"Marketing 2"}|`},
		{"SELECT id FROM t WHERE v = '10 March'", `"2024-03-10"`, "error: …is not a time…"},
		{"SELECT id FROM t WHERE v = 'Sept 5'", `"2024-09-05"`, "error: …is not a time…"},
		{"SELECT id FROM t WHERE v = '20240310 0800'", `"2024-03-10"`, "error: …is not a time…"},
	})
}

func TestOneNumberDoesNotExcuseAFilterOnNumbersInQuotes(t *testing.T) {
	const above, prices = `{"field":"v","op":"gt","value":10}`, `"9.5";"10.5";0`
	checkOutcomes(t, []valueCase{
		{`"filter":[` + above + `]`, prices, "error: 2 of 3 values of v are unusable…"},
		{`"filter":[{"field":"id","op":"eq","value":2},` + above + `]`, prices, `"rows":[],…`},
	})
}
