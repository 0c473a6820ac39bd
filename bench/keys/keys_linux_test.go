package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryCaseRuns(t *testing.T) {
	testkit.LongOnly(t)
	redis, _ := exec.LookPath("redis-server") // a peer that is not here is left out
	args := []string{
		"-keys=2000", "-requests=500", "-turns=1",
		"-ayder=" + proc.Binary(t), "-redis=" + redis, "-dir=" + t.TempDir(), "--",
	}
	var out strings.Builder
	err := run(append(args, testkit.SmallLog...), &out)
	t.Log(&out)
	if err != nil || strings.Count(out.String(), "| ayder |") != 12 {
		t.Error(err)
	}
}
