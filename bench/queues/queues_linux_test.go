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

func TestEveryPartRuns(t *testing.T) {
	testkit.LongOnly(t)
	nats, _ := exec.LookPath("nats-server") // a peer that is not here is left out
	redis, _ := exec.LookPath("redis-server")
	for want, args := range map[string][]string{
		"take and ack": {"rate", "-jobs=500", "-rounds=1", "-nats=" + nats, "-redis=" + redis},
		"÷ batched":    {"dispatch", "-jobs=500", "-rounds=1"},
		"Push ÷ pull":  {"push", "-jobs=500", "-rounds=1"},
		"none hangs":   {"hanging", "-jobs=20", "-endpoints=10", "-d=100ms"},
	} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			args = append(args, "-ayder="+proc.Binary(t), "-dir="+t.TempDir(), "--")
			err := run(append(args, testkit.SmallLog...), &out)
			t.Log(&out)
			if err != nil || !strings.Contains(out.String(), want) {
				t.Error(err)
			}
		})
	}
}
