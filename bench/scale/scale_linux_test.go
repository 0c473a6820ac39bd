package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryRowIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	run := trial{topics: 100, rounds: 1, size: "full", facts: result.Facts{}}
	if err := compare(&out, []string{proc.Binary(t)}, nil, run); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Count(text, "cpu ") != 12 || strings.Count(text, "wait ") != 7 {
		t.Fatal(text)
	}
	if result.Median(run.facts["full GET /metrics"]) <= 0 {
		t.Error(run.facts)
	}
}

func TestEveryNeighbourIsServed(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	n := neighbourhood{clients: 2, jobs: 100, slowFor: 10 * time.Millisecond, memory: "256MiB", facts: result.Facts{}}
	if err := n.compare(&out, []string{proc.Binary(t)}, nil); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		if strings.HasPrefix(line, "reads") && !strings.HasSuffix(line, " 2 of 2\n") {
			t.Error(line)
		}
	}
	if strings.Count(out.String(), "p99") != len(loads(n.only)) || result.Median(n.facts["purge longest"]) <= 0 {
		t.Error(out.String(), n.facts)
	}
}

func TestSecondUploadIsRefused(t *testing.T) {
	testkit.LongOnly(t)
	run := trial{server: proc.Run(t, proc.Options{DefaultSizes: true, Args: []string{"--upload-bytes", "10MiB"}})}
	first, err := run.stall()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	for range 100 { // a slow server may look like one that waits for the last byte
		c, err := run.stall()
		if err == errRefused {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	t.Error("no upload was refused")
}
