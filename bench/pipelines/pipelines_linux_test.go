package main

import (
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryFigureIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	flags := strings.Join(testkit.SmallLog, " ")
	err := run([]string{"-shrink=100", "-ayder=" + proc.Binary(t), "-dir=" + t.TempDir(), "-args=" + flags}, &out)
	if err != nil || strings.Count(out.String(), "\n") != 26 {
		t.Fatalf("%v\n%s", err, &out)
	}
}
