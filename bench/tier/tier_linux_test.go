package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func measure(t *testing.T, flags ...string) (facts result.Facts, printed string) {
	testkit.LongOnly(t)
	file := filepath.Join(t.TempDir(), "facts.json")
	var out strings.Builder
	testkit.Must(t, run(append(flags,
		"-rounds=1", "-turn=500ms", "-rate=2", "-ayder="+proc.Binary(t), "-dir="+t.TempDir(), "-json="+file,
		"-args="+strings.Join(testkit.SmallLog, " "),
	), &out))
	text, err := os.ReadFile(file)
	testkit.Must(t, err)
	testkit.Must(t, json.Unmarshal(text, &facts))
	return facts, out.String()
}

func TestEveryFigureIsMeasured(t *testing.T) {
	facts, printed := measure(t)
	for _, figure := range shown {
		if values := facts[fact(figure, "uploads")]; len(values) != 1 || (values[0] <= 0 && figure != underLoad) {
			t.Errorf("%s: %v\n%s", figure, values, printed)
		}
	}
}

func TestEveryFigureOfReadsIsMeasured(t *testing.T) {
	facts, printed := measure(t, "-reads", "-history=8")
	for _, figure := range shownOnce {
		if values := facts[figure]; len(values) == 0 || values[0] <= 0 {
			t.Errorf("%s: %v\n%s", figure, values, printed)
		}
	}
	for _, figure := range shownWithReads {
		for _, with := range companies {
			if values := facts[fact(figure, with.name)]; len(values) != 1 {
				t.Errorf("%s with %s: %v\n%s", figure, with.name, values, printed)
			}
		}
	}
}

func TestEveryFigureOfDownloadsIsMeasured(t *testing.T) {
	facts, printed := measure(t, "-partitions=4", "-files=2", "-history=2", "-line=100", "-latency=1ms")
	for _, replay := range wholeReplays {
		for _, figure := range shownWithPartitions {
			values := facts[fact(figure, replay.name)]
			if len(values) != 1 || (values[0] <= 0) != (figure == refusals) {
				t.Errorf("%s of the %s: %v\n%s", figure, replay.name, values, printed)
			}
		}
	}
}

func TestEveryFigureOfQueriesIsMeasured(t *testing.T) {
	facts, printed := measure(t, "-partitions=2", "-history=2", "-latency=1ms", "-queries")
	for _, s := range statements(0) {
		for _, figure := range shownWithQueries {
			if values := facts[fact(figure, s.name)]; len(values) != 1 || values[0] <= 0 {
				t.Errorf("%s of %s: %v\n%s", figure, s.name, values, printed)
			}
		}
	}
}
