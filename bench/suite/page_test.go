package main

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"ayder/bench/result"
)

// pageOf returns the page, followed by the report.
func pageOf(t *testing.T, r *record) string {
	t.Helper()
	var b strings.Builder
	if err := errors.Join(r.render(&b), r.writeReport(&b)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestWhatIsPublishedIsGenerated(t *testing.T) {
	out := t.TempDir()
	if err := run(t.Context(), []string{"-from", "../results/" + recordFile, "-out", out}, io.Discard); err != nil {
		t.Fatal(err)
	}
	for made, published := range map[string]string{
		"page.md": "BENCHMARKS.md", "report.md": "bench/results/report.md", recordFile: "bench/results/" + recordFile,
		chartFile: "bench/pictures/" + chartFile,
	} {
		if contents(filepath.Join(out, made)) != contents("../../"+published) {
			t.Errorf("%s is not what the suite makes of its run; use bench/publish.sh bench/results", published)
		}
	}
}

func TestPartsOfAnotherRunAreAdded(t *testing.T) {
	other, out := t.TempDir(), t.TempDir()
	r := &record{Date: "2001-02-03", Host: map[string]string{"ayder": "ayder v9.9.9 (abc)", "processor": "Z80"}}
	r.Parts = map[string]partRecord{"pauses": {Facts: result.Facts{pauseFact("cut", "Java"): {700, 900, 800}}}}
	args := []string{"-from", "../results/" + recordFile, "-add", filepath.Join(other, recordFile), "-out", out}
	if err := errors.Join(r.save(other), run(t.Context(), args, io.Discard)); err != nil {
		t.Fatal(err)
	}
	page := contents(filepath.Join(out, "page.md"))
	before, _, _ := strings.Cut(contents("../../BENCHMARKS.md"), "## Failures")
	for _, want := range []string{
		before, "in Java | – ms | 800 ms |", "another run (Ayder 9.9.9, 2001-02-03, Z80): `pauses`.",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}
}

func TestOlderPartsAreKept(t *testing.T) {
	old := t.TempDir()
	r := &record{Date: "2001"}
	r.Parts = map[string]partRecord{"restart": {}, "produce": {}, "pauses": {Apart: "2000"}, "tls": {}}
	newer := &record{Parts: map[string]partRecord{"produce": {}}}
	if err := errors.Join(r.save(old), newer.add(filepath.Join(old, recordFile), false)); err != nil {
		t.Fatal(err)
	}
	p := newer.Parts
	if len(p) != 3 || p["produce"].Apart != "" || p["pauses"].Apart != "2000" ||
		!strings.Contains(p["restart"].Apart, "2001") {
		t.Errorf("%+v", p)
	}
}

func TestPageIsShort(t *testing.T) {
	if lines := strings.Count(contents("../../BENCHMARKS.md"), "\n"); lines >= 150 {
		t.Errorf("BENCHMARKS.md has %d lines; move some to the report", lines)
	}
}

func TestPageWithoutFiguresClaimsNothing(t *testing.T) {
	text := pageOf(t, &record{})
	for _, claim := range []string{"| met |", "**missed**", "NaN", "Inf", "<no value>", "is faster o", "es faster"} {
		if strings.Contains(text, claim) {
			t.Errorf("%q in\n%s", claim, text)
		}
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
		Host: map[string]string{
			"wrk": "4", "ayder": "ayder v0.3.0 (abc)",
			"ayder A": "`old`, ayder eede8f5", "ayder B": "`ayder`, ayder v0.3.0 (abc)",
		},
		Parts: map[string]partRecord{
			"compare3": {Runs: []sample{
				run("compare3", "ayder A ×3", "1, wrk", 1000, nil), run("compare3", "ayder B ×3", "1, wrk", 1400, nil),
				run("compare3", "ayder A ×3", "64, wrk", 2e4, nil), run("compare3", "ayder B ×3", "64, wrk", 1e4, nil),
			}},
			"collector": {Facts: result.Facts{"collector collections ayder B": {4}}, Runs: []sample{
				tail("ayder A", 1000, 2000), tail("ayder B", 900, 3000),
			}},
			"kafka": {Facts: result.Facts{"kafka compiler percent": {20}}, Runs: []sample{
				run("kafka", uring, "1", 100, map[string]int64{"503": 7}), run("kafka", uring, "64", 1000, nil),
				run("kafka", kafka, "1"+kafkaDefaults, 150, nil), run("kafka", kafka, "64"+kafkaDefaults, 500, nil),
			}},
		},
	}
	const missed = "| Three nodes ÷ 0.2.0 | ≥ 1.00 | 1.40, **0.50**, – | **missed** |"
	text := pageOf(t, r)
	for _, want := range []string{
		missed, "| Kafka, unsynced | one | 150 | 50 | – | – |", "7 requests to ayder uring **failed**",
		"beside queries | ≤ 1.00 × | 1.50 × | **missed** |",
		"- Kafka, unsynced, is faster on one connection.", "`kafka` the JVM was **not fully warm**",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	r.Host["ayder A"] = "another build"
	if strings.Contains(pageOf(t, r), missed) {
		t.Error("another build is shown as the baseline")
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0: missing, 0.364: "0.36", 1.72: "1.7", 9.96: "10", 1234567: "1,234,567"} {
		if got := number(v); got != want {
			t.Errorf("%v prints as %q, want %q", v, got, want)
		}
	}
}
