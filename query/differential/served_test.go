//go:build linux && !race

package differential

// A real server against SQLite: random orders, spread over partitions and asked about through the HTTP API.
//
// The orders have times in many zones and forms, long decimals, missing fields and nested values. SQLite has no
// decimals, so each order carries its price in cents as well, which only SQLite reads.

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// served is a topic and the table m (body), with the same messages.
type served struct {
	client *testkit.Client
	db     *sql.Tx
	topic  string
}

func startServer(t *testing.T) *testkit.Client {
	return servertest.Start(t, servertest.Options{}).Connect(t)
}

// load deals the messages out to the partitions.
func (s served) load(t testing.TB, partitions int, messages []string) {
	t.Helper()
	if err := s.client.CreateTopic(s.topic, partitions); err != nil {
		t.Fatal(err)
	}
	exec(t, s.db, "CREATE TABLE m (body TEXT)")
	lines := make([][]byte, partitions)
	for i, m := range messages {
		exec(t, s.db, "INSERT INTO m VALUES (?)", m)
		lines[i%partitions] = append(lines[i%partitions], m+"\n"...)
	}
	for partition, body := range lines {
		if _, err := s.client.ProduceLines(s.topic, partition, body); err != nil {
			t.Fatal(err)
		}
	}
}

// loadAsTopics deals the messages out to topics with the prefix s.topic, with random timestamps. The table gets those
// from fromMs and before toMs, with their topics.
func (s served) loadAsTopics(t testing.TB, rng *rand.Rand, messages []string, fromMs, toMs int) {
	t.Helper()
	exec(t, s.db, "CREATE TABLE m (body TEXT, topic TEXT)")
	for _, m := range messages {
		topic, ms := fmt.Sprint(s.topic, ".", rng.IntN(6)), 1+rng.IntN(100)
		r, err := s.client.Post(fmt.Sprintf("/broker/topics/%s/produce?ts_ms=%d", topic, ms), []byte(m))
		if err != nil || r.Status != 200 {
			t.Fatal(err, r.String())
		}
		exec(t, s.db, "INSERT INTO m SELECT ?1, ?2 WHERE ?3 >= ?4 AND ?3 < ?5", m, topic, ms, fromMs, toMs)
	}
}

// question is the same for both. columns are the members of a row, or of an aggregate and its group, that the statement
// selects. Rows are compared in the order of their first column, aggregates in their own.
type question struct{ about, request, columns, statement string }

// ask compares the two answers, and returns how many lines they have.
func (s served) ask(t testing.TB, decode string, q question) int {
	t.Helper()
	return s.askOf(t, fmt.Sprintf(`"topic":%q,"decode":{%s}`, s.topic, decode), q)
}

// askOf is ask with the members of a source.
func (s served) askOf(t testing.TB, source string, q question) int {
	t.Helper()
	request := fmt.Sprintf(`{"source":{%s},%s}`, source, q.request)
	response, err := s.client.Post("/broker/query", []byte(request))
	var answer struct {
		OK, Truncated    bool
		Rows, Aggregates []map[string]json.RawMessage
	}
	if err != nil || response.JSON(&answer) != nil || !answer.OK || answer.Truncated {
		t.Fatalf("%s: %v %s", request, err, response.String())
	}
	columns := strings.Fields(q.columns)
	slices.SortFunc(answer.Rows, func(a, b map[string]json.RawMessage) int {
		return bytes.Compare(a[columns[0]], b[columns[0]])
	})
	for _, a := range answer.Aggregates {
		var group map[string]json.RawMessage
		if err := json.Unmarshal(a["group"], &group); err != nil {
			t.Fatal(err)
		}
		maps.Copy(a, group)
	}
	got, want := append(answer.Rows, answer.Aggregates...), rowsOf(t, s.db, q.statement)
	if len(got) != len(want) {
		t.Errorf("%s: %d lines, SQLite has %d\n%s", q.about, len(got), len(want), request)
		return 0
	}
	for i, row := range want {
		for k, name := range columns {
			if !isSame(string(got[i][name]), row[k]) {
				t.Errorf("%s: %s of line %d is %s, SQLite has %v\n%s", q.about, name, i, got[i][name], row[k], request)
			}
		}
	}
	return len(want)
}

// isSame compares our JSON with a value of SQLite's: exactly, but for the last bits of its floats.
func isSame(ours string, theirs any) bool {
	if theirs == nil {
		return ours == "null"
	}
	text := fmt.Sprint(theirs)
	got, isNumber := new(big.Rat).SetString(ours)
	if !isNumber {
		return ours == quote(text) || ours == text
	}
	if want, ok := theirs.(float64); ok {
		f, _ := got.Float64()
		return math.Abs(f-want) <= 1e-14*math.Abs(want)
	}
	want, ok := new(big.Rat).SetString(text)
	return ok && got.Cmp(want) == 0
}

// zonedTime is one of 100 half hours around a new year, in a form that SQLite reads too.
func zonedTime(rng *rand.Rand) string {
	at := time.Date(2023, 12, 31, 0, 30*rng.IntN(100), 0, 0, time.UTC)
	if rng.IntN(4) == 0 {
		return at.Format(pick(rng, time.DateOnly, time.DateTime, "2006-01-02T15:04"))
	}
	at = at.In(time.FixedZone("", 1800*(rng.IntN(49)-24)))
	return at.Format(pick(rng, time.RFC3339, "2006-01-02 15:04:05.000-07:00"))
}

func randomOrder(rng *rand.Rand, id int) string {
	cents := pick[int64](rng, 0, 1999, 1<<56, -1<<56) + rng.Int64N(5) - 2
	level := pick(rng, "info", "warn")
	order := fmt.Sprintf(`{"id":"%03d"`, id)
	for _, member := range []string{
		fmt.Sprintf(`"at":%q`, zonedTime(rng)),
		fmt.Sprintf(`"cents":%d,"price":%s`, cents, big.NewRat(cents, 100).FloatString(2+rng.IntN(2))),
		fmt.Sprintf(pick(rng, `"log":{"level":%q}`, `"log.level":%q`), level),
		fmt.Sprintf(`"items":[%s]`, pick(rng, "", `{"n":1}`, `{ "n": 1 }`, `{"n":2},{"n":3}`, `{"n":2}, {"n":3}`)),
	} {
		if rng.IntN(5) > 0 {
			order += "," + member
		}
	}
	return order + "}"
}

// orderQuestions share a random filter.
func orderQuestions(rng *rand.Rand) []question {
	op := pick(rng, [][2]string{{"lt", "<"}, {"le", "<="}, {"ge", ">="}, {"gt", ">"}, {"eq", "="}, {"ne", "<>"}}...)
	at := zonedTime(rng)
	c := pick(rng, [][4]string{
		{"at", quote(at), "unixepoch(body->>'at')", "unixepoch(" + quoted(at) + ")"},
		{"price", "720575940379279.37", "body->>'cents'", "72057594037927937"},
		{"items[0].n", "1", "body->>'$.items[0].n'", "1"},
	}...)
	filter := fmt.Sprintf(`"filter":[{"field":%q,"op":%q,"value":%s}],`, c[0], op[0], c[1])
	from := " FROM m WHERE " + c[2] + op[1] + c[3]
	by := func(field, column string) question {
		return question{
			"by " + field,
			filter + aggregate(field, "count", "sum price", "avg price", "max price", "sum nothing"),
			field + " count sum_price avg_price max_price sum_nothing",
			"SELECT " + column +
				", count(*), sum(body->>'cents')||'e-2', sum(body->>'cents')/100.0/count(body->>'cents'), " +
				"max(body->>'cents')||'e-2', sum(body->>'nothing')" + from + " GROUP BY 1 ORDER BY 1",
		}
	}
	times := "(SELECT body->>'at' AS at" + from + " AND at NOT NULL ORDER BY "
	return []question{
		by("at", "strftime('%Y-%m-%dT%H:%M:%SZ', body->>'at')"), // with time_fields
		by("log.level", `coalesce(body->>'$.log.level', body->>'$."log.level"')`),
		by("items", "body->'items'"),
		{
			"by price", filter + aggregate("price", "count"), "price count",
			"SELECT (body->>'cents')||'e-2', count(*)" + from + " GROUP BY 1 ORDER BY body->>'cents'",
		},
		{
			"first and last", filter + aggregate("", "min at", "max at"), "min_at max_at",
			"SELECT " + times + "unixepoch(at), at), " + times + "unixepoch(at) DESC, at DESC)",
		},
		{
			"by day", filter + `"window":{"size_ms":86400000,"ts_field":"at"},` + aggregate("", "count"),
			"window_start_ms count",
			"SELECT unixepoch(date(body->>'at'))*1000 AS day, count(*)" + from +
				" AND day NOT NULL GROUP BY 1 ORDER BY 1",
		},
		{
			"rows", filter + `"transform":{"left_fields":["id","price","items[1].n"]}`, "id price items[1].n",
			"SELECT body->>'id', body->'price', body->>'$.items[1].n'" + from + " ORDER BY 1",
		},
	}
}

// aggregate is that member of a request, from fields with spaces between them and measures such as "sum price".
func aggregate(groupBy string, measures ...string) string {
	var list []string
	for _, m := range measures {
		list = append(list, `{"op":"`+strings.Replace(m, " ", `","field":"`, 1)+`"}`)
	}
	return `"aggregate":{"group_by":` + jsonList(strings.Fields(groupBy)) + `,"measures":[` +
		strings.Join(list, ",") + `]}`
}

func TestServedQueriesAreThoseOfSQLite(t *testing.T) {
	if os.Getenv("AYDER_QUERY_CASES") == "" {
		t.Setenv("AYDER_QUERY_CASES", testkit.BriefOrLong("10", "60"))
	}
	client, lines := startServer(t), 0
	eachCase(t, func(t testing.TB, rng *rand.Rand, db *sql.Tx) {
		var orders []string
		for id := range 5 + rng.IntN(80) {
			orders = append(orders, randomOrder(rng, id))
		}
		s := served{client, db, fmt.Sprint("orders", rng.Uint64())}
		s.load(t, 1+rng.IntN(5), orders)
		questions := orderQuestions(rng)
		lines += s.ask(t, `"time_fields":["at"]`, questions[0])
		for _, q := range questions[1:] {
			lines += s.ask(t, "", q)
		}
	})
	t.Logf("%d rows and groups", lines)
}

func TestPatternsAndTimeRangesAreThoseOfSQLite(t *testing.T) {
	if os.Getenv("AYDER_QUERY_CASES") == "" {
		t.Setenv("AYDER_QUERY_CASES", testkit.BriefOrLong("5", "40"))
	}
	client, lines := startServer(t), 0
	eachCase(t, func(t testing.TB, rng *rand.Rand, db *sql.Tx) {
		var orders []string
		for id := range 20 + rng.IntN(80) {
			orders = append(orders, randomOrder(rng, id))
		}
		s := served{client, db, fmt.Sprint("orders", rng.Uint64())}
		fromMs, toMs := rng.IntN(40), 60+rng.IntN(50)
		s.loadAsTopics(t, rng, orders, fromMs, toMs)
		source := fmt.Sprintf(`"pattern":"%s.*","topic_field":"t","from_ts_ms":%d,"to_ts_ms":%d`, s.topic, fromMs, toMs)
		for _, q := range append(orderQuestions(rng)[1:], question{
			"by topic", aggregate("t", "count", "sum cents"), "t count sum_cents",
			"SELECT topic, count(*), sum(body->>'cents') FROM m GROUP BY 1 ORDER BY 1",
		}) {
			lines += s.askOf(t, source, q)
		}
	})
	t.Logf("%d rows and groups", lines)
}
