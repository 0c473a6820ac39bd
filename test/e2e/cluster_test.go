package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/tenant"
)

// Clusters of processes, which are killed, paused and signalled, and which start their program over.

// redirecting is for a test that must know which node has responded.
var redirecting = proc.Options{Args: []string{cluster.IgnorePriorities}, Env: []string{cluster.Redirecting}}

func TestLeaderKilledUnderLoad(t *testing.T) {
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{})
	load := c.Load("kill", 4)
	load.More(20)
	for range testkit.BriefOrLong(1, 10) {
		leader := c.Leader()
		c.Crash(leader)
		load.More(20) // with two nodes
		c.Start(leader)
	}
	load.Stop()
}

// A leader that was paused for a while believes that it leads when it continues. What has been written meanwhile must
// not be missing in its responses to reads that were sent afterwards.
func TestPausedLeaderServesNoStaleReads(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := cluster.Run(t, 3, redirecting)
	c.ProduceCounted("pause", 0, 3, 50)
	for round := range testkit.BriefOrLong(1, 5) {
		leader, number := c.Leader(), 3+round
		paused := leader.Process()
		waiting := paused.Connect(t) // open before, so that the request is the first thing that the process finds
		testkit.Must(t, paused.Signal(syscall.SIGSTOP))
		c.Leader(leader)
		rest := cluster.Fixture{Cluster: &cluster.Cluster{Nodes: c.Others(leader), Dial: c.Dial}, TB: t}
		rest.ProduceCounted("pause", number, 1, 50)
		request := waiting.AppendRequest(nil, "GET", fmt.Sprint("/broker/consume/pause/g/0?offset=", number), nil)
		testkit.Must(t, waiting.Send(append(request, request...)))
		testkit.Must(t, paused.Signal(syscall.SIGCONT))
		for range 2 {
			r, err := waiting.Receive("GET")
			testkit.Must(t, err)
			fresh := r.Status == 200 && bytes.Contains(r.Body, fmt.Appendf(nil, `"offset":%d,`, number))
			follows := bytes.Contains(r.Body, []byte(`"role":"follower"`)) || r.Status == 416 || r.Status == 503 ||
				r.Status == 307
			if !fresh && !follows {
				t.Errorf("round %d: a stale read: %s", round, &r)
			}
		}
		waiting.Close()
	}
}

func TestPausedFollowerCatchesUp(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := cluster.Run(t, 3, redirecting)
	load := c.Load("nap", 3)
	load.More(10)
	for range 2 {
		paused := c.Follower().Process()
		testkit.Must(t, paused.Signal(syscall.SIGSTOP))
		load.More(30)
		testkit.Must(t, paused.Signal(syscall.SIGCONT))
		load.More(10)
	}
	load.Stop()
}

// Whoever stops a leader may do it more than once: a terminal and a supervisor both pass on what they are told.
func TestFurtherSignalsDoNotBreakAStopOff(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := cluster.Run(t, 3, redirecting)
	load := c.Load("kept", 4)
	load.More(20)
	leader := c.Leader()
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGTERM} {
		testkit.Must(t, leader.Process().SignalIfAlive(sig))
	}
	if code, err := leader.Process().Exit(testkit.HangGuard); code != 0 || err != nil {
		t.Errorf("exit status %d, %v", code, err)
	}
	for _, fault := range []string{"a leadership transfer is already in progress", "the node is stopping"} {
		if strings.Contains(leader.Server.Log(), fault) {
			t.Errorf("the hand-over was disturbed: %s", fault)
		}
	}
	load.More(20)
	c.Start(leader)
	load.Stop()
	load.MustBeUnbroken()
}

// Damage in a cluster node's directory is no matter for "ayder repair": the next start mends it.
func TestADamagedNodeIsStartedAndNotRepaired(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const count, size = 75, 120_000 // two segments are full
	c := cluster.Run(t, 3, proc.Options{})
	want := c.ProduceCounted("slabs", 0, count, size)
	n := c.Follower()
	dir := n.Options.Dir
	testkit.Eventually(t, "the follower has everything", func() bool {
		r, err := c.Ask(n, "GET", fmt.Sprint("/broker/consume/slabs/g/0?offset=", count-1), nil)
		return err == nil && bytes.Contains(r.Body, []byte(`"count":1`))
	})
	c.Stop(n)
	segment, err := os.OpenFile(filepath.Join(dir, firstSegment), os.O_RDWR, 0)
	testkit.Must(t, err)
	_, err = segment.WriteAt([]byte("these are not the bytes that were written"), 1<<20+100)
	testkit.Must(t, errors.Join(err, segment.Close()))

	mustExit(t, 3, "damage:", "check", dir)
	mustExit(t, 1, "must not discard entries it acknowledged", "repair", dir, "--cut", "--yes")
	if _, err := os.Stat(filepath.Join(dir, "quarantine")); err == nil {
		t.Error("the repair that was refused has put something aside")
	}
	c.Begin(n)
	c.WaitLog(n, "has been refilled")
	if got := c.Holds(n, "slabs", 0, count); !slices.EqualFunc(got, want, bytes.Equal) {
		t.Error("the node holds other messages than were written")
	}
	c.Stop(n)
	mustExit(t, 0, "ok", "check", dir)
}

const firstSegment = "00000000000000000001.aof"

// A node that needs what the others have reclaimed fetches the leader's files, and starts its program over on them.
// It does not while it stops, because the new program would know nothing of the SIGTERM.
func TestANodeStartsOverWithTheLeadersFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, stopping := range []bool{false, true} {
		t.Run(fmt.Sprint("stopping=", stopping), func(t *testing.T) { startOver(t, stopping) })
	}
}

func startOver(t *testing.T, stopping bool) {
	t.Parallel()
	c := cluster.Run(t, 3, proc.Options{Args: []string{"--head-timeout=1h", "--shutdown-timeout=1h"}})
	away := c.Follower()
	c.Crash(away)
	want := c.ProduceCounted("kept", 0, 3, 50)
	for range 27 { // five segments
		c.Produce("bulk", 0, tenant.Slab)
	}
	c.Do("DELETE", "/broker/topics/bulk", nil)
	for _, n := range c.Others(away) {
		c.WaitLog(n, "disk space reclaimed")
	}
	c.Crash(c.Nodes...) // or the entries would still be in the others' memory
	if stopping {
		c.Begin(away)
		c.WaitLog(away, "serving")
		s := away.Process()
		holder := s.Connect(t) // an unfinished request holds up the stop
		holder.MustDo(t, "GET", "/health", "")
		testkit.Must(t, errors.Join(holder.Send([]byte("G")), s.Signal(syscall.SIGTERM)))
		mustSay(t, s, "finishing open requests first")
		c.Start(c.Others(away)...)
		mustSay(t, s, "the server is stopping")
		holder.Close()
		if code, err := s.Exit(testkit.HangGuard); err != nil || code != 0 {
			t.Fatalf("exit status %d, %v", code, err)
		}
		c.Start(away)
	} else {
		c.Start(c.Nodes...)
	}
	c.MustAllHold("kept", 0, want)
	c.WaitLog(away, "the leader's files are installed")
	c.Stop(away)
	mustExit(t, 0, "ok", "check", away.Options.Dir)
}
