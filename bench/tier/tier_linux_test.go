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

func TestEveryFigureIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	file := filepath.Join(t.TempDir(), "facts.json")
	var out strings.Builder
	testkit.Must(t, run([]string{
		"-rounds=1", "-turn=500ms", "-rate=2", "-ayder=" + proc.Binary(t), "-dir=" + t.TempDir(), "-json=" + file,
		"-args=" + strings.Join(testkit.SmallLog, " "),
	}, &out))
	text, err := os.ReadFile(file)
	testkit.Must(t, err)
	var facts result.Facts
	testkit.Must(t, json.Unmarshal(text, &facts))
	for _, figure := range shown {
		if values := facts[figure+": uploads"]; len(values) != 1 || (values[0] <= 0 && figure != underLoad) {
			t.Errorf("%s: %v\n%s", figure, values, &out)
		}
	}
}
