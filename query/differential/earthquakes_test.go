//go:build linux && !race

package differential

// Ten questions about a week of earthquakes, as recorded by the U.S. Geological Survey (see testdata/README.md).
//
// The server has the events in four partitions, SQLite in a view over the same JSON.

import (
	"compress/gzip"
	"io"
	"os"
	"strings"
	"testing"
)

const earthquakeView = `CREATE VIEW e AS SELECT id, p->>'mag' AS mag, p->>'place' AS place, p->>'time' AS ms,
	p->>'felt' AS felt, p->>'alert' AS alert, p->>'status' AS status, p->>'net' AS net, p->>'nst' AS nst,
	p->>'type' AS type, c AS coordinates, c->>0 AS longitude, c->>1 AS latitude, c->>2 AS depth
	FROM (SELECT body->>'id' AS id, body->'properties' AS p, body->'$.geometry.coordinates' AS c FROM m)`

var earthquakeQuestions = []question{
	{
		"How many events were there, from when to when?",
		aggregate("", "count", "min p.time", "max p.time"), "count min_p.time max_p.time",
		`SELECT count(*), rtrim(strftime('%Y-%m-%dT%H:%M:%f', min(ms)/1e3, 'unixepoch'), '0')||'Z',
			rtrim(strftime('%Y-%m-%dT%H:%M:%f', max(ms)/1e3, 'unixepoch'), '0')||'Z' FROM e`,
	},
	{
		"Which had a magnitude of 5.3 or more?",
		`"filter":[{"field":"p.mag","op":"ge","value":5.3}],"transform":{"left_fields":["id","p.mag","p.place"]}`,
		"id p.mag p.place", "SELECT id, mag, place FROM e WHERE mag >= 5.3 ORDER BY id",
	},
	{
		"What magnitudes does each network record?",
		aggregate("p.net", "min p.mag", "avg p.mag", "max p.mag"), "p.net min_p.mag avg_p.mag max_p.mag",
		"SELECT net, min(mag), avg(mag), max(mag) FROM e GROUP BY 1 ORDER BY 1",
	},
	{
		"How many of each type were there on each day?",
		`"window":{"size_ms":86400000,"ts_field":"p.time"},` + aggregate("p.type", "count"),
		"window_start_ms p.type count",
		"SELECT ms/86400000*86400000, type, count(*) FROM e GROUP BY 1, 2 ORDER BY 1, 2",
	},
	{
		"How many people felt them, by network and alert?",
		aggregate("p.net p.alert", "count p.felt", "sum p.felt"), "p.net p.alert count_p.felt sum_p.felt",
		"SELECT net, alert, count(felt), sum(felt) FROM e GROUP BY 1, 2 ORDER BY 1, 2",
	},
	{
		"What happened in Alaska on 3 February, local time?",
		`"filter":[{"field":"p.place","op":"contains","value":"Alaska"},
			{"field":"p.time","op":"ge","value":"2018-02-03 00:00-0900"},
			{"field":"p.time","op":"lt","value":"2018-02-04T00:00:00-09:00"}]`,
		"id", `SELECT id FROM e WHERE instr(place, 'Alaska') AND date(ms/1000, 'unixepoch', '-9 hours') = '2018-02-03'
			ORDER BY id`,
	},
	{
		"How deep were those south of the equator?",
		`"filter":[{"field":"geometry.coordinates[1]","op":"lt","value":0}],` +
			aggregate("", "count", "sum geometry.coordinates[2]", "max geometry.coordinates[2]"),
		"count sum_geometry.coordinates[2] max_geometry.coordinates[2]",
		"SELECT count(*), sum(CAST(round(depth*100) AS INTEGER))||'e-2', max(depth) FROM e WHERE latitude < 0",
	},
	{
		"How often was each magnitude confirmed by California's networks?",
		`"filter":[{"field":"p.net","op":"in","value":["ci","nc"]},
			{"not":{"field":"p.status","op":"eq","value":"automatic"}}],` + aggregate("p.mag", "count"),
		"p.mag count",
		"SELECT mag, count(*) FROM e WHERE net IN ('ci','nc') AND status <> 'automatic' GROUP BY 1 ORDER BY 1",
	},
	{
		"Where were the blasts, and how many stations saw them?",
		`"filter":[{"field":"p.type","op":"ne","value":"earthquake"}],` +
			aggregate("geometry.coordinates", "sum p.nst"),
		"geometry.coordinates sum_p.nst",
		"SELECT coordinates, sum(nst) FROM e WHERE type <> 'earthquake' GROUP BY 1 ORDER BY 1",
	},
	{
		"Which series did Hawaii have, with less than two hours between events?",
		`"filter":[{"field":"p.net","op":"eq","value":"hv"}],
			"window":{"type":"session","gap_ms":7200000,"ts_field":"p.time"},` + aggregate("", "count", "max p.mag"),
		"window_start_ms count max_p.mag",
		`SELECT min(ms), count(*), max(mag) FROM (SELECT *, total(first) OVER (ORDER BY ms) AS series FROM
			(SELECT *, ms - lag(ms) OVER (ORDER BY ms) >= 7200000 AS first FROM e WHERE net = 'hv'))
			GROUP BY series ORDER BY 1`,
	},
}

func TestTenQuestionsAboutEarthquakes(t *testing.T) {
	file, err := os.Open("testdata/earthquakes.ndjson.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	db, err := openSQLite(t).BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	s := served{startServer(t), db, "earthquakes"}
	s.load(t, 4, strings.Split(strings.TrimSpace(string(text)), "\n"))
	exec(t, db, earthquakeView)
	for _, q := range earthquakeQuestions {
		lines := s.ask(t, `"field_aliases":{"p":["properties"]},"time_fields":["p.time"]`, q)
		t.Logf("%s %d lines", q.about, lines)
		if lines == 0 {
			t.Errorf("%s No line was compared.", q.about)
		}
	}
}
