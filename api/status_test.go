package api

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"ayder/internal/metrics"
	"ayder/test/testkit"
)

// What Prometheus is shown.

// metric are the values of a metric by its labels.
func (f *fixture) metric(name string) map[string]string {
	f.t.Helper()
	_, text, _ := f.raw("GET", "/metrics", "")
	all := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^`+name+`(?:\{(.*)\})? (.*)$`).FindAllStringSubmatch(string(text), -1) {
		all[m[1]] = m[2]
	}
	return all
}

// TestLargestLagsAreShown: where there are more than are shown, each scrape has the same ones, and those that matter.
func TestLargestLagsAreShown(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "evio")
	f.createTopic("t", 1)
	f.call("POST", "/broker/topics/t/produce-ndjson?partition=0", strings.Repeat("1\n", 10))
	c, r := f.dial()
	const step = 200
	for from := 0; from < 2*metrics.GroupLagsMax+2*step; from += step {
		var b strings.Builder
		for i := range step {
			b.WriteString(post("/broker/commit",
				fmt.Sprintf(`{"topic":"t","group":"device-%d","partition":0,"offset":%d}`, from+i, 1+7*(i%2))))
		}
		fmt.Fprint(c, b.String())
		for range step {
			if status, text := answer(t, r, "POST"); status != 200 {
				t.Fatal(status, text)
			}
		}
	}
	first := f.metric("ayder_group_lag_messages")
	if len(first) != metrics.GroupLagsMax {
		t.Errorf("%d lags are shown", len(first))
	}
	for labels, lag := range first {
		if lag != "8" && lag != "9" {
			t.Fatalf("%s lags by %s only", labels, lag)
		}
	}
	for range 3 {
		if again := f.metric("ayder_group_lag_messages"); !maps.Equal(first, again) {
			t.Error("the next scrape shows others")
		}
	}
}

// TestTimingResetLeavesHistograms: the console's percentiles begin anew; what Prometheus reads only grows.
func TestTimingResetLeavesHistograms(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
	for i := range 6 {
		f.call("GET", "/health", "")
		if i%2 == 1 {
			f.call("GET", "/admin/timing?reset=1", "")
		}
	}
	if n := f.metric("ayder_http_stage_duration_seconds_count")[`route="GET /health",stage="total"`]; n != "6" {
		t.Errorf("%s of 6 requests are counted", n)
	}
	if _, text, _ := f.raw("GET", "/admin/timing", ""); strings.Contains(string(text), "/health") {
		t.Errorf("after a reset: %s", text)
	}
}

// TestAppendedBytes: those of keys and values are counted, as when they are consumed, whatever stood around them.
func TestAppendedBytes(t *testing.T) {
	f := newFixture(t, "evio")
	f.createTopic("t", 1)
	if status, m := f.call("POST", "/broker/topics", `{"name":"fast","partitions":1,"mode":"rocket"}`); status != 201 {
		t.Fatal(m)
	}
	for _, topic := range []string{"t", "fast"} {
		f.call("POST", "/broker/topics/"+topic+"/produce?key=0123456789", "v")
		f.call("POST", "/broker/topics/"+topic+"/produce-ndjson?key=k", "1\n\n2\n")
		f.call("POST", "/broker/topics/"+topic+"/produce-ndjson?envelope=1",
			`{"value":"abc","key":"k","headers":{"a":"b"}}`)
		f.sendBatch(topic,
			"["+cloudEvent("1", `,"data":1`)+","+cloudEvent("2", `,"data":2,"partitionkey":"k"`)+"]", 200)
		f.call("GET", "/broker/consume/"+topic+"/g/0", "")
	}
	in, out := f.metric("ayder_appended_bytes_total")[""], f.metric("ayder_consumed_bytes_total")[""]
	if want := fmt.Sprint(2 * (11 + 4 + 4 + 3)); in != want || out != want {
		t.Errorf("%s bytes were appended and %s consumed, not %s", in, out, want)
	}
}
