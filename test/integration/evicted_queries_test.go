package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// Each statement gives the same answer for a topic on disk and for its evicted twin, and downloads at most some share
// of the files. The requests for footers take 0.15.
func TestAQueryFetchesOnlyWhatItNeeds(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const files, each = 5, 1000
	const startMs = 1_767_225_600_000 // 2026
	s := servertest.Start(t, servertest.Options{Args: tierArgs})
	w, random := &twins{Server: s, t: t}, rand.NewChaCha8([32]byte{})
	for n := 0; n < files*each; {
		var lines strings.Builder
		for range each {
			var noise [400]byte
			_, _ = random.Read(noise[:])
			value, ms := fmt.Sprintf(`"value":{"n":%d,"text":"%x"}`, n, noise[:200]), startMs+n
			switch n {
			case 2*each + 1:
				value = `"value_b64":"bm8gSlNPTg=="`
			case 2*each + 2:
				value = `"null":true`
			case files*each - 1: // it is stored late
				ms = startMs + 7
			}
			fmt.Fprintf(&lines, `{"ts_ms":%d,"key":"%x","headers":{"h":"%x"},%s}`+"\n",
				ms, noise[200:260], noise[260:], value)
			n++
		}
		for _, topic := range []string{tieredTwin, plainTwin} {
			w.do("POST", "/broker/topics/"+topic+"/produce-ndjson?envelope=1&partition=0", "%s", lines.String())
		}
		s.Evict(t, tieredTwin)
	}
	var stored struct{ Bytes float64 }
	testkit.Must(t, w.do("GET", "/broker/topics/"+tieredTwin+"/tier", "").JSON(&stored))
	ask := func(statement, topic string) (answer struct{ Rows, Stats any }) {
		text := w.do("POST", "/broker/sql", "%s", strings.ReplaceAll(statement, "@", topic)).Body
		testkit.Must(t, json.Unmarshal([]byte(strings.ReplaceAll(string(text), topic, "@")), &answer))
		return answer
	}
	for statement, most := range map[string]float64{
		"SELECT count(*) FROM @": 0.3,
		"SELECT max(k), max(_time) FROM (SELECT _key AS k, _time FROM @)":  0.45,
		"SELECT count(*) FROM @ WITH (format = 'json', encoding = 'json')": 0.85,
		"SELECT * FROM @ ORDER BY _offset DESC LIMIT 1 OFFSET 2000":        0.85,
		"SELECT max(header('h')) FROM @":                                   1.2,
		"SELECT sum(n) FROM @ WHERE _time < '2026-01-01T00:00:00.010Z'":    0.55,
	} {
		w.restart()
		got, want := ask(statement, tieredTwin), ask(statement, plainTwin)
		if want.Rows == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", statement, got, want)
		}
		share := cleanerMetric(t, s, "tier_read_bytes_total") / stored.Bytes
		if share == 0 || share > most {
			t.Errorf("%s: it downloads %.2f of the files", statement, share)
		}
	}
}
