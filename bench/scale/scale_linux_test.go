package main

import (
	"os"
	"strings"
	"testing"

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
	if text := out.String(); strings.Count(text, "cpu ") != 16 || strings.Count(text, "wait ") != 8 {
		t.Fatal(text)
	}
	if result.Median(run.facts["full GET /metrics"]) <= 0 {
		t.Error(run.facts)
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
