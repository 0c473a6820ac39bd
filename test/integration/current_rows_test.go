package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestAConditionOnTheKeyFindsWhatAScanFinds(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	s.must("POST", "/broker/topics", `{"name":"t","compact":true}`)
	s.must("POST", "/registry/subjects/t-key/versions", `{"schema":"\"string\""}`)
	const header, envelope = "\x00\x00\x00\x00\x01\x02", `{"schema":null,"payload":null}`
	for _, key := range []string{"7", "0.5", "true", "\x00\x00\x00\x07", header + "a", envelope} {
		s.must("POST", "/broker/topics/t/produce?key="+url.QueryEscape(key), "{}")
	}
	for format, constants := range map[string][]string{
		"integer": {"007", "+7", " 7", "7."}, "json": {"07", ".5", "TRUE", "t"}, "text": {header + "a", envelope},
	} {
		for _, constant := range constants {
			rows := func(condition string) []map[string]any {
				var a struct{ Rows []map[string]any }
				statement := fmt.Sprintf("SELECT _offset FROM t WITH (key_format = '%s') WHERE %s", format, condition)
				body, _ := json.Marshal(map[string]any{"sql": statement, "params": []string{constant}})
				r := s.must("POST", "/broker/sql", string(body))
				testkit.Must(t, r.JSON(&a))
				return a.Rows
			}
			got, want := rows("_key = $1"), rows("_key IS NOT DISTINCT FROM $1")
			if len(want) == 0 || !reflect.DeepEqual(got, want) {
				t.Errorf("%q as %s: got %v, want %v", constant, format, got, want)
			}
		}
	}
}

// Large batches are stored compressed, single messages are not, and erasing compacts both.
func TestAQueryGivesTheCurrentRowsOfACompactedTopic(t *testing.T) {
	t.Parallel()
	s, random := startSingle(t, servertest.Options{}), testkit.Random(t)
	s.must("POST", "/broker/topics", `{"name":"t","compact":true,"partitions":3}`)
	s.must("POST", "/broker/topics", `{"name":"t2"}`)
	model := map[string]int{}
	check := func(statement string, wanted func(key string) bool) {
		t.Helper()
		var a struct {
			Rows []struct {
				K string
				V int
			}
		}
		r := s.must("POST", "/broker/sql", statement)
		testkit.Must(t, r.JSON(&a))
		got, want := map[string]int{}, maps.Clone(model)
		maps.DeleteFunc(want, func(key string, _ int) bool { return !wanted(key) })
		for _, row := range a.Rows {
			got[row.K] = row.V
		}
		if len(a.Rows) != len(want) || !maps.Equal(got, want) {
			t.Fatalf("%s: got %d rows, want %d", statement, len(a.Rows), len(want))
		}
	}
	all, written := func(string) bool { return true }, 0
	for round, size := range []int{3000, 1, 20, 6000, 5, 300} {
		var lines strings.Builder
		for range size {
			key := fmt.Sprint(random.IntN(500 * (1 + round%2)))
			written++
			model[key] = written
			if random.IntN(4) == 0 {
				delete(model, key)
				fmt.Fprintf(&lines, `{"key":%q,"null":true}`+"\n", key)
			} else {
				fmt.Fprintf(&lines, `{"key":%q,"value":{"v":%d,"pad":"%040d"}}`+"\n", key, written, 0)
			}
		}
		s.must("POST", "/broker/topics/t/produce-ndjson?envelope=1&route=key", lines.String())
		if round%3 == 1 {
			erase(t, s.Server)
		}
		some := []string{"7", "8", "9", "499", "600", "none"}
		check("SELECT _key AS k, v FROM t", all)
		check(`SELECT _key AS k, v FROM "t*" WHERE _time > '2020-01-01'`, all)
		check("SELECT a._key AS k, b.v FROM t a JOIN TABLE t b ON b._key = a._key", all)
		check("SELECT a._key AS k, b.v FROM t a JOIN t b ON a._key = b._key "+
			"AND b._time BETWEEN a._time - INTERVAL 1 HOUR AND a._time + INTERVAL 1 HOUR", all)
		check("SELECT * FROM (SELECT _key AS k, v FROM t) WHERE k IN ('"+strings.Join(some, "', '")+"')",
			func(key string) bool { return slices.Contains(some, key) })
	}
	scanned := func(path, body string) int {
		var a struct{ Stats struct{ Scanned int } }
		r := s.must("POST", path, body)
		testkit.Must(t, r.JSON(&a))
		return a.Stats.Scanned
	}
	for _, key := range []string{"x", "x", "y"} {
		s.must("POST", "/broker/topics/t/produce?key="+key, "{}")
	}
	const counting = `,"aggregate":{"measures":[{"op":"count"}]}}`
	rows := len(model) + 2
	if got := []int{
		scanned("/broker/sql", "SELECT * FROM t WHERE _key = 'x'"),
		scanned("/broker/query", `{"source":{"topic":"t"}`+counting),
	}; !slices.Equal(got, []int{1, rows}) {
		t.Errorf("%d messages were scanned, of %d rows", got, rows)
	}
	if got := []int{
		scanned("/broker/sql", "SELECT count(*) FROM t WITH (changes = true)"),
		scanned("/broker/query", `{"source":{"topic":"t","changes":true}`+counting),
	}; got[0] <= rows || got[1] != got[0] {
		t.Errorf("%d changes were scanned, with %d rows", got, rows)
	}
}
