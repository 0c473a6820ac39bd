package main

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"ayder/bench/result"
)

func pageOf(t *testing.T, r *record) string {
	t.Helper()
	var b strings.Builder
	if err := r.writePage(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestPublishedPageIsGenerated(t *testing.T) {
	r, err := readRecord("../results/" + recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		t.Skip("no run is published")
	} else if err != nil {
		t.Fatal(err)
	}
	if pageOf(t, r) != contents("../../BENCHMARKS.md") {
		t.Error("BENCHMARKS.md is not what page.tmpl makes of its run; use bench/publish.sh bench/results")
	}
}

func TestPageWithoutFiguresClaimsNothing(t *testing.T) {
	text := pageOf(t, &record{})
	for _, claim := range []string{"| met |", "**missed**", "NaN", "Inf", "<no value>"} {
		if strings.Contains(text, claim) {
			t.Errorf("%q in\n%s", claim, text)
		}
	}
	if words := len(strings.Fields(text)); words > 2500 {
		t.Errorf("the page has %d words", words)
	}
}

func TestPageShowsLosses(t *testing.T) {
	run := func(part, server, load string, rate float64, errs map[string]int64) sample {
		return sample{part, server, load, 0, &result.Result{RequestsPerS: rate, MessagesPerS: rate, Errors: errs}}
	}
	tail := func(server string, p99, p999 float64) sample {
		latency := result.Percentiles{P99: p99, P999: p999}
		return sample{"collector", server, "5 k/s" + besideQueries, 0, &result.Result{Latency: latency}}
	}
	r := &record{
		Host: map[string]string{"ayder": "new", "ayder A": release, "ayder B": "`ayder`, new"},
		Parts: map[string]partRecord{
			"compare3": {Runs: []sample{
				run("compare3", "ayder A ×3", "1, wrk", 1000, nil), run("compare3", "ayder B ×3", "1, wrk", 1400, nil),
				run("compare3", "ayder A ×3", "64, wrk", 2e4, nil), run("compare3", "ayder B ×3", "64, wrk", 3e4, nil),
			}},
			"collector": {Facts: result.Facts{"collector collections ayder B": {4}}, Runs: []sample{
				tail("ayder A", 1000, 2000), tail("ayder B", 900, 3000),
			}},
			"open": {Runs: []sample{run("open", uring, "50 k/s", 40_000, map[string]int64{"503": 7})}},
		},
	}
	const missed = "| Three nodes ÷ release | ≥ 1.30, 1.70, 1.50 | 1.40, **1.50**, – | **missed** |"
	text := pageOf(t, r)
	for _, want := range []string{
		missed, "| now, three | 1.4 | 30 | – |", "| Ayder | – | – | behind |", "7 requests to ayder uring **failed**",
		"collecting garbage | ≤ 1.00 | **1.50**, –, – | **missed** |", "gave 4 collections",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if r.Host["ayder A"] = "another build"; strings.Contains(pageOf(t, r), missed) {
		t.Error("another build is shown as the release")
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0: missing, 0.364: "0.36", 1.72: "1.7", 9.96: "10", 1234567: "1,234,567"} {
		if got := number(v); got != want {
			t.Errorf("%v prints as %q, want %q", v, got, want)
		}
	}
}
