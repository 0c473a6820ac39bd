package main

import (
	"bytes"
	"os"
	"os/exec"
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
	code := run([]string{"-bin", "/bin/false", "-dir", t.TempDir(), "-netns=false", "-faults", "none"}, &out, &errs)
	if code != 1 || !strings.Contains(out.String(), "ended") {
		t.Errorf("exit status %d:\n%s%s", code, out.String(), errs.String())
	}
}

// faultsHere are the arguments for where nodes can live on this machine.
func faultsHere(t *testing.T) []string {
	t.Helper()
	n, err := newNamespaces(1)
	if err != nil {
		t.Log("without network faults: ", err)
		return []string{"-netns=false"}
	}
	if err := n.close(); err != nil {
		t.Error(err)
	}
	return nil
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
	args := append(faultsHere(t), "-duration", testkit.BriefOrLong("8s", "12s")) // 8 s hold a fault of each track
	if _, code := histories(t, proc.Binary(t), args...); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

func TestAnOldReleaseIsUpgradedBetweenFaults(t *testing.T) {
	testkit.LongOnly(t)
	args := append(faultsHere(t), "-duration", "20s", "-upgrade-from", proc.V04.Binary(t))
	if output, code := histories(t, proc.Binary(t), args...); code != 0 || !strings.Contains(output, "upgrade:3") {
		t.Errorf("exit status %d", code)
	}
}

// needSplits skips a test that calls splits, unless this is a long run on a machine that allows network namespaces.
// Other programs decide that, so that a fault in making the network fails the test.
func needSplits(t *testing.T) {
	t.Helper()
	testkit.LongOnly(t)
	for _, argv := range [][]string{{"ip", "-V"}, {"nsenter", "-V"}, {"unshare", "--net", "true"}} {
		if err := exec.Command(argv[0], argv[1:]...).Run(); err != nil {
			t.Skipf("cutting off a leader needs network namespaces: %s: %v", argv, err)
		}
	}
}

// splits runs a cluster whose only faults are network partitions.
func splits(t *testing.T, bin, seed string, args ...string) (output string, code int) {
	t.Helper()
	return histories(t, bin, append(args, "-duration", "10s", "-faults", "split", "-seed", seed)...)
}

func TestFiveNodesWithoutNamespaces(t *testing.T) {
	testkit.LongOnly(t)
	_, code := histories(t, proc.Binary(t), "-nodes", "5", "-netns=false", "-duration", "6s",
		"-faults", "kill,pause,restart,kill-all,lose")
	if code != 0 {
		t.Errorf("exit status %d", code)
	}
}

func TestWaysBack(t *testing.T) {
	testkit.LongOnly(t)
	_, code := histories(t, proc.Binary(t), "-netns=false", "-faults", "outrun,rot,rot-tail,wipe,lose")
	if code != 0 {
		t.Errorf("exit status %d", code)
	}
}

// A server that acknowledges before the commit is found out, by the messages that it loses and by its histories. What
// meets what is up to the machine, so there are several tries.
func TestAcknowledgingEarlyIsCaught(t *testing.T) {
	needSplits(t)
	bin := faulty(t, "ackearly")
	for _, seed := range []string{"1", "4", "5", "7", "8"} {
		output, code := splits(t, bin, seed)
		if code != 0 && strings.Contains(output, "LOST") && strings.Contains(output, "NOT linearizable") {
			return
		}
	}
	t.Error("it was not caught")
}

// Release 0.2.0 stops for good with a healthy majority: if a leader that has just started must install its files on a
// follower, and if two nodes find a flipped bit in old segments. Little patience is enough, since it can only help.
func TestAnOldReleaseThatStopsIsFoundOut(t *testing.T) {
	testkit.LongOnly(t)
	for faults, reason := range map[string]string{
		"outrun,lose": "about to become leader", "rot,lose": "was damaged",
	} {
		t.Run(faults, func(t *testing.T) {
			for _, seed := range []string{"1", "2", "3"} {
				output, _ := histories(t, proc.V02.Binary(t),
					"-netns=false", "-faults", faults, "-seed", seed, "-patience", "15s")
				if _, after, stuck := strings.Cut(output, "NOT live"); stuck && strings.Contains(after, reason) {
					return
				}
			}
			t.Error("it was not caught")
		})
	}
}

// faulty builds the server with a deliberate fault in it.
func faulty(t *testing.T, tag string) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("AYDER_BUILD_FLAGS", strings.TrimSpace(os.Getenv("AYDER_BUILD_FLAGS")+" -tags "+tag))
	bin, err := proc.Build(dir)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// longLease are settings of one node whose lease is longer than the other nodes' patience.
const longLease = "--raft-heartbeat-ms 4000 --raft-election-ms 4000 --raft-lease-ms 4000"

// A lease that does not mind the other nodes' patience lets a leader that is cut off serve stale reads. Nothing is lost
// by that, so nothing but the search can find it.
func TestStaleReadsAreCaught(t *testing.T) {
	needSplits(t)
	bin := faulty(t, "leaseblind")
	for _, seed := range []string{"1", "4", "5", "7", "8"} {
		output, code := splits(t, bin, seed, "-first-args", longLease)
		if strings.Contains(output, "LOST") {
			t.Error("messages were lost")
		}
		if code != 0 && strings.Contains(output, "NOT linearizable") {
			return
		}
	}
	t.Error("they were not caught")
}

// The same settings do no harm as the server is: a lease counts on the others for no longer than they wait.
func TestUnequalTimesAreHarmless(t *testing.T) {
	needSplits(t)
	for _, seed := range []string{"1", "4"} {
		if _, code := splits(t, proc.Binary(t), seed, "-first-args", longLease); code != 0 {
			t.Errorf("seed %s: exit status %d", seed, code)
		}
	}
}
