package integration

import (
	"path"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/tenant"
)

// Founding a cluster on a single node's log. Most logs that are restored have lost their first segments to retention,
// so the other nodes cannot replay them. They need the founder's files, at a time when nothing can be committed yet
// and they vote for nobody else.

// foundOn writes two messages to "t" and kills the server. The first of three nodes gets its disk.
func foundOn(t *testing.T, s *servertest.Server) (c testCluster, founder *cluster.Node, want [][]byte) {
	t.Helper()
	want = [][]byte{[]byte("a"), []byte("b")}
	for _, body := range want {
		s.Connect(t).MustProduce(t, "t", 0, body)
	}
	testkit.Must(t, s.Kill())
	c = newThree(t, servertest.Options{})
	c.Machine(c.Nodes[0]).SetDisk(s.Disk())
	return c, c.Nodes[0], want
}

// withBulk returns a server whose first segments hold the topic "bulk", and are covered by two checkpoints.
func withBulk(t *testing.T) *servertest.Server {
	s := servertest.Start(t, servertest.Options{})
	for range 3 {
		for range 6 {
			s.Connect(t).MustProduce(t, "bulk", 0, tenant.Slab)
		}
		testkit.Must(t, s.Stop())
		s.Start()
	}
	return s
}

func deleteBulk(t *testing.T, s *servertest.Server) {
	t.Helper()
	(&tenant.Tenant{TB: t, Addr: s.Addr}).Must("DELETE", "/broker/topics/bulk", "")
}

func firstSegmentIsGone(s *servertest.Server) bool {
	data, _ := s.Disk().Get(path.Join(servertest.Dir, "00000000000000000001.aof"))
	return len(data) < 200_000
}

// crashAfter runs a node until it has logged the text, and cuts its power.
func (c testCluster) crashAfter(n *cluster.Node, text string) {
	c.t.Helper()
	c.Begin(n)
	c.WaitLog(n, text)
	c.powerCut(n)
}

func TestSingleNodeBecomesTheFirstOfACluster(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	single := s.Connect(t)
	testkit.Must(t, single.CreateTopic("old", 3))
	var want [][]byte
	for i := range 150 {
		want = append(want, testkit.Counted(i, 1000))
		single.MustProduce(t, "old", 2, want[i])
	}
	const keyed = "/broker/topics/old/produce?partition=1&idempotency_key=once"
	if r, err := single.Post(keyed, []byte("once")); err != nil || r.Status != 200 {
		t.Fatal(&r, err)
	}
	testkit.Must(t, single.Commit("old", "readers", 2, 123))
	c, _, _ := foundOn(t, s)
	c.Start(c.Nodes...)
	c.MustAllHold("old", 2, want)
	if r := c.MustDo("POST", keyed, "once"); !bodyHas(r, `"duplicate":true`, `"offset":0,`) {
		t.Errorf("a key from before: %s", &r)
	}
	c.MustAllHold("old", 1, [][]byte{[]byte("once")})
	for _, n := range c.Nodes {
		c.await(n, "/broker/consume/old/readers/2?limit=1", 200, `"committed_offset":123,`, `"offset":123,`)
	}
	c.Produce("old", 2, []byte("and on"))
	c.MustAllHold("old", 2, append(want, []byte("and on")))
}

func TestClusterIsFoundedOnALogWithoutItsStart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := withBulk(t)
	deleteBulk(t, s)
	testkit.Eventually(t, "the first segment is gone", func() bool { return firstSegmentIsGone(s) })
	c, founder, want := foundOn(t, s)
	c.crashAfter(founder, "serving")
	c.Begin(founder)
	c.crashAfter(c.Nodes[1], "fetching the leader's files")
	c.powerCut(founder)
	c.Start(c.Nodes[:2]...)
	c.Start(c.Nodes[2])
	c.powerCut(founder)
	c.Leader()
	c.MustAllHold("t", 0, want)
}

func TestFounderGivesSpaceBackWhileItWaits(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := withBulk(t)
	s.HoldBackground()
	deleteBulk(t, s)
	c, founder, want := foundOn(t, s)
	if firstSegmentIsGone(s) {
		t.Fatal("nothing is left for the founder to give back")
	}
	c.Begin(founder)
	testkit.Eventually(t, "the first segment is gone", func() bool { return firstSegmentIsGone(c.Machine(founder)) })
	c.Start(c.Nodes[1])
	ready := c.Machine(c.Nodes[1]).Connect(t) // so it must have everything at once
	ready.MustFind(t, "t", 0, 0, want[0])
	ready.MustFind(t, "t", 0, 1, want[1])
}

func TestFounderCrashesBeforeItsStateIsWritten(t *testing.T) {
	t.Parallel()
	c, founder, want := foundOn(t, servertest.Start(t, servertest.Options{}))
	c.crashAfter(founder, "serving")
	testkit.Must(t, c.Machine(founder).Disk().Remove(path.Join(servertest.Dir, "raft.state")))
	c.crashAfter(founder, "serving")
	c.Start(c.Nodes...)
	c.MustAllHold("t", 0, want)
}
