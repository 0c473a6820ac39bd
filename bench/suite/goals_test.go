package main

import (
	"strings"
	"testing"

	"ayder/bench/result"
)

func TestGoalsJudgeTheLastBuild(t *testing.T) {
	l := testLab(t, settings{builds: []string{"old", "new"}})
	for build, figures := range map[string][2]int64{"ayder A": {250, 2}, "ayder B": {500, 1}} {
		rate, times := figures[0], figures[1]
		r := &result.Result{
			MessageBytes: 1e6, Messages: rate, MessagesPerS: float64(rate),
			Server: &result.Server{WrittenBytes: times * rate * 1e6},
		}
		l.addSample("writes", cell{server: build, load: largeLoad}, 0, r)
		l.addSample("writes3", cell{server: build + timesThree, load: largeLoad}, 0, r)
	}
	l.fact("writes"+diskWrites, 1000)
	l.fact("writes3"+diskWrites, 3000)
	var b strings.Builder
	goalsTable(l, &b)
	for _, want := range []string{
		"large messages | 2.00 | 1.00 | ≤ 1.10 | met |", "÷ the disk | 0.25 | **0.50** | ≥ 0.60 | **missed** |",
		"a third of it | 0.25 | 0.50 | ≥ 0.40 | met |",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, &b)
		}
	}
}

func TestPerfTestIsRead(t *testing.T) {
	const text = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, " +
		"rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n" +
		"2026-01-01 10:00:00:000, 2026-01-01 10:00:03:000, 0.9766, 0.3255, 1000, 333.3, 1000, 2000, 0.4883, 500.0\n"
	if r, err := parsePerfTest(text, 1000); err != nil || r.MessagesPerS != 500 {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := parsePerfTest(text, 1001); err == nil {
		t.Error("a consumer that gave up early counts")
	}
}
