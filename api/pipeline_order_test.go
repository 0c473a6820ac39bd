package api

// Pipelines and joins over messages as they really come: imported partition by partition, with wrong clocks, large, or
// while a batch waits for the disk. Nothing may be late that was in order in its own partition, and a pipeline that
// is taken up again must come to the same state.

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

const (
	countByTs = `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"measures":[{"op":"count"}]}}`
	joinByTs = `"left":{"topic":"l"},"right":{"topic":"r"},"on":{"left_key":"id","right_key":"id"},
		"window":{"size_ms":5,"ts_field":"ts"}`
	year9999 = `{"ts":"9999-12-31T00:00:00Z"}`
)

// timed are messages whose id is their time.
func timed(from, to, step int) (lines []string) {
	for i := from; i < to; i += step {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%d}`, i, i))
	}
	return lines
}

func (f *fixture) topicsOf(partitions int, names ...string) {
	for _, name := range names {
		f.call("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d}`, name, partitions))
	}
}

// wantRows waits for a pipeline, and wants so many rows of it and nothing late.
func (f *fixture) wantRows(name string, rows int) {
	f.t.Helper()
	if m := f.caughtUp(name); m["rows"] != float64(rows) || m["late"] != 0.0 {
		f.t.Errorf("%s: %v rows, want %d; %v late", name, m["rows"], rows, m["late"])
	}
}

func TestImportedHistoryIsNotLate(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(3, "l", "r")
	for p := range 3 {
		f.produceTo("r", 2-p, timed(p, 3000, 3)...)
		f.call("POST", fmt.Sprintf("/broker/topics/l/produce?partition=%d&ts_ms=4102444800000", p), year9999)
		f.produceTo("l", p, slices.Insert(timed(p, 3000, 3), 100*p+50, `{"ts":1700000000000}`, `{}`)...)
	}
	_, m := f.call("POST", "/broker/join", `{`+joinByTs+`,"emit":{"max_rows":5000}}`)
	wantAt(t, m, `3000`, "stats", "rows")
	wantAt(t, m, `52`, "stats", "left_first_skipped", "offset")
	f.pipeline("counts", countByTs, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	f.wantRows("counts", 299)
	f.wantRows("pairs", 3000)
	_, m = f.call("GET", "/broker/pipelines", "")
	for i, member := range []string{"first_skipped", "left_first_skipped"} {
		listed := m["pipelines"].([]any)[i]
		wantAt(t, listed, `3`, "skipped")
		wantAt(t, listed, `{"offset":52,"partition":0,"reason":"the message has no value for ts_field"}`, member)
	}
}

// Most of such a history is late, but the pipelines must live to see what follows it.
func TestPipelinesOutliveAHistoryStoredNewestFirst(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	var history []string
	for i := 1200; i > 0; i-- {
		history = append(history, fmt.Sprintf(`{"id":%d,"ts":%[1]d,"pad":%q}`, 10*i, strings.Repeat("x", 4000)))
	}
	for lines := range slices.Chunk(append(history, timed(2e4, 2e4+20, 10)...), 200) {
		f.produceTo("l", 0, lines...)
		f.produceTo("r", 0, lines...)
	}
	f.pipeline("counts", `"query":{"source":{"topic":"l"},"window":{"size_ms":10,"ts_field":"ts"},
		"aggregate":{"group_by":["pad"],"measures":[{"op":"count"}]}}`, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	for _, name := range []string{"counts", "pairs"} {
		if m := f.caughtUp(name); m["rows"] == 0.0 || m["late"] == 0.0 {
			t.Error(m)
		}
	}
}

func TestJoinPagesOverPartitions(t *testing.T) {
	for _, shuffled := range []bool{false, true} {
		f := newFixture(t, "auto")
		f.topicsOf(2, "l", "r")
		rng := rand.New(rand.NewPCG(1, 2))
		for i := range 4 {
			lines := timed(i%2, 1000, 2)
			if shuffled {
				rng.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
			}
			f.produceTo([]string{"l", "r"}[i/2], i%2, lines...)
		}
		var keys []string
		for left, right := []byte(`{}`), []byte(`{}`); len(keys) <= 1000; {
			_, m := f.call("POST", "/broker/join", fmt.Sprintf(`{"on":{"left_key":"id","right_key":"id"},
				"left":{"topic":"l","offsets":%s},"right":{"topic":"r","offsets":%s},
				"window":{"size_ms":300,"ts_field":"ts"}}`, left, right))
			for _, row := range m["rows"].([]any) {
				keys = append(keys, at(row, "key").(string))
			}
			if m["resume"] != "exact" {
				break
			}
			left, _ = json.Marshal(at(m, "resume_offsets", "left"))
			right, _ = json.Marshal(at(m, "resume_offsets", "right"))
		}
		slices.Sort(keys)
		if len(keys) != 1000 || len(slices.Compact(keys)) != 1000 {
			t.Errorf("shuffled %v: %d rows, or some twice", shuffled, len(keys))
		}
	}
}

// Each message is read before the next one comes, so only the clock can tell which is wrong.
func TestPipelinesOutliveAWrongClock(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	f.pipeline("counts", countByTs, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	for i, line := range timed(0, 100, 10) {
		if i == 0 || i == 5 {
			f.produceTo("l", 0, year9999)
			f.caughtUp("counts")
		}
		f.produceTo("l", 0, line)
		f.produceTo("r", 0, line)
		f.wantRows("pairs", i+1)
	}
	f.wantRows("counts", 9)
}

// Local times without a zone may be hours ahead. They close windows only with max_ahead, and the pipeline says so.
func TestTimesAheadNeedMaxAhead(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	ahead := int(time.Now().UnixMilli()) + 9*3600e3
	f.produceTo("l", 0, timed(ahead, ahead+300, 10)...)
	f.produceTo("r", 0, timed(ahead, ahead+300, 10)...)
	f.pipeline("waits", countByTs, "waits")
	f.pipeline("counts", strings.Replace(countByTs, `"ts"`, `"ts","max_ahead_ms":36000000`, 1), "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	f.wantRows("waits", 0)
	f.wantRows("counts", 29)
	f.wantRows("pairs", 30)
	if text := fmt.Sprint(f.describePipeline("waits")); !strings.Contains(text, "window.max_ahead_ms") {
		t.Error(text)
	}
}

// A wrong time in the past cannot be told when it comes. Its side then seems far ahead, and must be read all the same.
func TestJoinPipelineReadsASideThatFellBack(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "l", "r")
	f.pipeline("pairs", `"join":{`+joinByTs+`}`, "pairs")
	f.produceTo("r", 0, `{"ts":1700000000000}`)
	f.caughtUp("pairs")
	f.produceTo("r", 0, timed(0, 100, 10)...)
	f.produceTo("l", 0, timed(0, 100, 10)...)
	f.wantRows("pairs", 10)
}

func TestPipelinesOfLargeMessages(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	f.topicsOf(8, "l", "r")
	for i := range 12 {
		f.produceTo("l", (5*i+3)%8, fmt.Sprintf(`{"id":%d,"ts":%[1]d,"text":%q}`, 10*i, strings.Repeat("x", 2e6)))
	}
	f.produceTo("r", 0, timed(0, 120, 10)...)
	f.pipeline("counts", countByTs, "counts")
	f.pipeline("pairs", `"join":{`+joinByTs+`,"emit":{"left_fields":["id"]}}`, "pairs")
	f.wantRows("counts", 11)
	f.wantRows("pairs", 12)
}

// A window has rows for several batches. They come once.
func TestPipelineClosesAWindowInPieces(t *testing.T) {
	testkit.Bulky(t)
	const groups = 3000
	f := newFixture(t, "auto", func(o *settings) { o.HTTP.BodyMax = 64 << 10 })
	f.topicsOf(1, "l")
	for lines := range slices.Chunk(append(timed(0, groups, 1), `{"ts":1e6}`), 1000) {
		f.produceTo("l", 0, lines...)
	}
	long := strings.Repeat("x", 250)
	f.pipeline("copy", fmt.Sprintf(`"query":{"source":{"topic":"l"},
		"transform":{"left_fields":["a%s","b%[1]s","c%[1]s"]}}`, long), "copy")
	f.wantRows("copy", groups+1)
	f.pipeline("p", fmt.Sprintf(`"query":{"source":{"topic":"l"},"window":{"size_ms":100000,"ts_field":"ts"},
		"aggregate":{"group_by":["id",%q],"measures":[{"op":"count"}]}}`, long), "out")
	waitFor(t, "all rows", func() bool { return f.caughtUp("p")["rows"] == float64(groups) })
	if rows, _, _ := f.stored("out", 0); len(rows) != groups || len(slices.Compact(rows)) != groups {
		t.Errorf("%d rows, or some twice", len(rows))
	}
}
