package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestUsageErrors(t *testing.T) {
	for want, args := range map[string][]string{
		`unknown fault "flood"`: {"-faults", "flood"},
		"nodes are from 3":      {"-nodes", "2"},
		"unexpected argument":   {"now"},
		"duration is more":      {"-duration", "0s"},
		"at least one client":   {"-clients", "0"},
		"rate is from":          {"-clients", "20", "-rate", "10"},
	} {
		var out, errs bytes.Buffer
		if code := run(args, &out, &errs); code != 2 || !strings.Contains(errs.String(), want) {
			t.Errorf("%v: exit status %d and %q, want 2 and something with %q", args, code, errs.String(), want)
		}
	}
}

// Servers that end at once are a failure, not a hang and not a success.
func TestAProgramThatEndsFails(t *testing.T) {
	var out, errs bytes.Buffer
	code := run([]string{"-bin", "/bin/false", "-dir", t.TempDir(), "-faults", "none"}, &out, &errs)
	if code != 1 || !strings.Contains(out.String(), "ended") {
		t.Errorf("exit status %d:\n%s%s", code, out.String(), errs.String())
	}
}

// histories runs a cluster for a while and shows what was printed.
func histories(t *testing.T, bin string, args ...string) (output string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	args = append(args, "-bin", bin, "-dir", t.TempDir())
	code = run(args, &out, &errs)
	t.Logf("histcheck %s\n%s%s", strings.Join(args, " "), out.String(), errs.String())
	return out.String(), code
}

func TestThreeNodes(t *testing.T) {
	testkit.Slow(t)
	args := []string{"-duration", testkit.BriefOrLong("8s", "30s")} // 8 s hold a fault
	if _, code := histories(t, proc.Binary(t), args...); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

func TestAnOldReleaseIsUpgradedBetweenFaults(t *testing.T) {
	testkit.LongOnly(t)
	args := []string{"-duration", "20s", "-upgrade-from", proc.V08.Binary(t)}
	if output, code := histories(t, proc.Binary(t), args...); code != 0 || !strings.Contains(output, "upgrade:3") {
		t.Errorf("exit status %d", code)
	}
}
