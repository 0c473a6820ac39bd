package eval

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // which empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestAnIdlePipelineKeepsNoPage(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const join = `"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":1,"ts_field":"ts"}}`
	f := newStore(t, 1, "l", "r", "silent")
	var lines []string
	for i := range 1000 {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"ts":%d,"note":"\t%s"}`, i, 100*i, strings.Repeat("x", 200)))
	}
	lines = append(lines, `{"id":0,"ts":200000,"note":"","more":"\t`+strings.Repeat("x", 200_000)+`"}`)
	for _, topic := range []string{"l", "r"} {
		f.produceTo(topic, 0, append(lines, `{"id":0,"ts":300000}`, `{"id":0,"ts":400000}`)...)
	}
	for i, c := range []struct {
		what   string
		topics []string
		most   int // a join keeps one chunk for the messages that wait
	}{
		{`"query":{"source":{"topic":"l"},"filter":[{"field":"more","op":"ne","value":"a"}]}`, []string{"l"}, 20_000},
		{`"query":{"source":{"topic":"l"},"window":{"size_ms":150000,"ts_field":"ts"},
			"aggregate":{"group_by":["id","note"],"measures":[{"op":"count"}]}}`, []string{"l"}, 20_000},
		{`"join":{"left":{"topic":"l"},"right":{"topic":"r"},` + join, []string{"l", "r"}, 100_000},
		{`"join":{"left":{"topic":"l"},"right":{"topic":"silent"},` + join, []string{"l", "silent"}, 100_000},
	} {
		s := f.pipeline(fmt.Sprint("p", i), c.what, c.topics...)
		if s.drain() == 0 {
			t.Errorf("%s has read nothing", c.what)
		}
		s.rows = nil
		with := liveBytes()
		s.Executor = nil
		if kept := with - liveBytes(); kept > c.most {
			t.Errorf("%s keeps %d bytes", c.what, kept)
		}
		runtime.KeepAlive(s)
	}
}

func TestAPipelineReleasesItsMemorySeldomAndKeepsItsCounts(t *testing.T) {
	f := newStore(t, 1, "l", "r")
	s := f.pipeline("p", `"join":{"left":{"topic":"l"},"right":{"topic":"r"},
		"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":1,"ts_field":"ts"}}`, "l", "r")
	f.produceTo("l", 0, slices.Concat([]string{"no JSON"}, timed(0, 1000))...)
	s.releaseAfter = 1 << 62
	s.drain()
	report, _ := s.Report()
	before := report.Counts
	if s.retryAt != s.releaseAfter || before.FirstSkipped[0].Reason == "" {
		t.Fatalf("it asks to go on at %d, and counts %+v", s.retryAt, before)
	}
	s.releaseAfter = 0
	s.drain()
	if after, _ := s.Report(); s.usedBytes != 0 || s.retryAt != 0 || !reflect.DeepEqual(before, after.Counts) {
		t.Errorf("it has used %d bytes, goes on at %d, and counts %+v after %+v", s.usedBytes, s.retryAt, after, before)
	}
	f.produceTo("r", 0, timed(0, 1000)...)
	if read := s.drain(); read != 2001 {
		t.Errorf("%d messages were read, with those whose page was dropped", read)
	}
}

// No row waits for the time. A side with its own times may still bring partners, and then the buffer must stay.
func TestAnIdleJoinFreesItsBuffer(t *testing.T) {
	for _, c := range []struct {
		join     string
		ownTimes bool
	}{{`"type":"inner"`, false}, {`"type":"full"`, false}, {`"type":"inner"`, true}} {
		f := newStore(t, 1, "l", "r")
		now := f.stopClock()
		if c.ownTimes {
			f.stamps = record.OwnStamps
		}
		s := f.pipeline("p", `"join":{"left":{"topic":"l"},"right":{"topic":"r"},"join":{`+c.join+`},
			"on":{"left_key":"id","right_key":"id"},"window":{"size_ms":60000}}`, "l", "r")
		for i := range 50 {
			*now += 1000
			f.produceTo("l", 0, timed(100*i, 100*i+100)...)
			f.produceTo("r", 0, timed(100*i, 100*i+100)...)
			s.drain()
		}
		s.releaseAfter = 0
		s.drain()
		full, steps := s.claim.bytes, s.steps
		var last Result
		for range 1000 {
			*now += 1000
			s.releaseAfter = 0
			last = s.run()
		}
		freed := s.claim.bytes < full/10
		if freed == c.ownTimes || s.steps > steps+4 || last != (Result{}) || len(s.rows) != 5000 || s.waits() != "" {
			t.Errorf("%+v: %d bytes of %d after %d steps, %d rows, %+v; it waits for %s",
				c, s.claim.bytes, full, s.steps-steps, len(s.rows), last, s.waits())
		}
	}
}

// Many pipelines of one topic all have their first turn before any has its second.
func TestPipelinesAtWorkShareTheMemoryForBuffers(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const limit, pipelines = 1 << 20, 20
	for _, messageBytes := range []int{200, 600_000} {
		f := newStore(t, 1, "in")
		f.env.BufferMemory = NewStateMemory(limit)
		line := fmt.Sprintf(`{"n":1,"text":"%s"}`, strings.Repeat("x", messageBytes))
		lines := slices.Repeat([]string{line}, 1+700_000/messageBytes)
		f.produceTo("in", 0, lines...)
		var all []*stepper
		for i := range pipelines {
			all = append(all, f.pipeline(fmt.Sprint("p", i),
				`"query":{"source":{"topic":"in"},"filter":[{"field":"n","op":"eq","value":2}]}`, "in"))
		}
		before := liveBytes()
		for _, s := range all {
			for s.counts.Scanned == 0 {
				testkit.Must(t, s.once().Err)
			}
		}
		if held := liveBytes() - before; held > 2*limit {
			t.Errorf("messages of %d bytes: %d bytes are held, the limit is %d", messageBytes, held, limit)
		}
		for _, s := range all {
			if read := s.drain(); read != uint64(len(lines)) {
				t.Errorf("%d of %d messages were read", read, len(lines))
			}
			s.Close()
		}
		if used, _ := f.env.BufferMemory.Use(); used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	}
}
