package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryPartIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	parts, rows := []string{"readers", "many"}, 3+4
	if _, err := exec.LookPath("wrk"); err == nil {
		parts, rows = append(parts, "appends"), rows+5
	}
	var out strings.Builder
	s := settings{ayder: proc.Binary(t), rounds: 1, readers: 20, streams: 100, out: &out, facts: result.Facts{}}
	if err := s.run(parts); err != nil || strings.Count(out.String(), "|\n") != rows {
		t.Fatal(err, out.String())
	}
	if result.Median(s.facts["tenth streams"]) != 10 || result.Median(s.facts["ayder p99"]) <= 0 {
		t.Error(s.facts)
	}
}
