package main

import (
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryRowIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	var out strings.Builder
	run := trial{options: options{calls: 1000, callers: 16, partitions: 4}, server: proc.Run(t, proc.Options{})}
	if err := run.run(t.Context(), &out); err != nil || strings.Count(out.String(), "\n") != 1+rows {
		t.Fatalf("%v\n%s", err, &out)
	}
	run.stored.Add(-1)
	if run.judge(t.Context()) == nil {
		t.Error("a message too many is not noticed")
	}
}
