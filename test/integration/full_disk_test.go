package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/tenant"
)

// A disk that runs full is not a failure, and every way of deleting leads out of it. A follower that cannot take more
// keeps nobody else from writing, and catches up when there is room. A leader that cannot either gives its place to a
// node that can, or responds 507.

const (
	smallDisk = 48 << 20
	nodeDisk  = 64 << 20 // a node keeps more room ready, and needs this to fill some segments
	noLimit   = -1
)

// startOnDisk starts a single node on a disk of that size.
func startOnDisk(t *testing.T, o servertest.Options, size int64) (*servertest.Server, *tenant.Tenant) {
	t.Helper()
	t.Parallel()
	s := servertest.New(t, o)
	s.Disk().SetSpace(size)
	s.Start()
	return s, &tenant.Tenant{TB: t, Addr: s.Addr, AwaitReclaim: func() { s.Pass(time.Second) }}
}

// startOnDisks starts three nodes on disks of these sizes. The first one leads.
func startOnDisks(t *testing.T, sizes ...int64) (testCluster, *tenant.Tenant) {
	t.Helper()
	return startOnDisksWith(t, notForwarding, sizes...)
}

func startOnDisksWith(t *testing.T, o servertest.Options, sizes ...int64) (testCluster, *tenant.Tenant) {
	t.Helper()
	t.Parallel()
	c := newThree(t, o)
	for i, n := range c.Nodes {
		c.Machine(n).Disk().SetSpace(sizes[i])
	}
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	return c, &tenant.Tenant{TB: t, Addr: c.Nodes[0].Addr(), AwaitReclaim: func() { c.Pass(time.Second) }}
}

// overfill writes more than a disk of that size holds, which a majority must take.
func overfill(u *tenant.Tenant, size int) {
	u.TB.Helper()
	for range size / len(tenant.Slab) {
		testkit.Eventually(u.TB, "the majority takes two messages", func() bool {
			return u.Write("/broker/topics/a/produce?partition=0", tenant.Slab) && u.Keep()
		})
	}
}

func TestWayOutOfAFullDisk(t *testing.T) {
	testkit.Slow(t)
	s, u := startOnDisk(t, servertest.Options{}, smallDisk)
	u.FillTopic("a")
	u.MustBeUnready(s.Addr)
	s.Disk().SetSpace(0) // another program takes the rest
	u.Commit(func() string { return s.Addr }, 1<<20)
	testkit.Must(t, s.PowerCut())
	s.Start()
	u.DeleteTopic()
	if !testing.Short() {
		u.OtherWaysOut()
	}
	testkit.Must(t, s.PowerCut())
	s.Start()
	c := s.Connect(t)
	for i, want := range u.Kept {
		c.MustFind(t, "kept", 0, uint64(i), want)
	}
}

// All that is dead lies in the segment that was sealed last, and no frame follows the checkpoint made then. Writes are
// refused, and there is nothing to delete.
func TestWayOutOfADiskFullOfOldValues(t *testing.T) {
	s, u := startOnDisk(t, oneLoop, 20<<20)
	s.HoldBackground()
	put := func() bool { return u.Write("/kv/ns/k", tenant.Slab) }
	for put() {
	}
	testkit.Must(t, s.Stop()) // which makes a checkpoint at the last frame
	checkpoints := filesLike(s, "*.ckp")
	for _, older := range checkpoints[:len(checkpoints)-1] { // whether there is one depends on timing
		s.Disk().Delete(older)
	}
	s.Start()
	testkit.Eventually(t, "the value is taken", func() bool { u.AwaitReclaim(); return put() })
}

// A pipeline lets go of deleted messages with its next step, and on a full disk there is none.
func TestWayOutOfADiskThatAPipelineHolds(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	_, u := startOnDisk(t, oneLoop, smallDisk)
	p := &pipetest.Driver{TB: t, Do: u.Ask}
	p.CountByK(1, `{"size_ms":1000,"ts_field":"ts"}`)
	p.ProduceKeys(500, 1) // a state too large to be logged with every step
	for range 25 {
		u.Must("POST", "/broker/topics/in/produce?partition=0",
			`{"k":0,"ts":1,"x":"`+strings.Repeat("x", len(tenant.Slab))+`"}`)
	}
	p.CaughtUp("p")
	u.FillTopic("other")
	deleteBefore(u, "in", 525)
	u.Resumes("delete-before")
}

func TestFullDiskOfAFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c, u := startOnDisks(t, noLimit, noLimit, smallDisk)
	small := c.Nodes[2]
	overfill(u, smallDisk)
	u.MustBeUnready(small.Addr())
	c.Machine(small).Disk().SetSpace(noLimit)
	c.MustAllHold("kept", 0, u.Kept)
}

func TestFullDiskOfTheLeader(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c, u := startOnDisks(t, smallDisk, noLimit, noLimit)
	small := c.Nodes[0]
	overfill(u, smallDisk)
	if c.Leader() == small {
		t.Error("the node without room leads")
	}
	c.powerCut(small)
	c.Machine(small).Disk().SetSpace(noLimit)
	c.Start(small)
	u.Resumes("space was added")
	c.MustAllHold("kept", 0, u.Kept)
}

func TestWayOutOfFullDisksEverywhere(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c, u := startOnDisks(t, nodeDisk, nodeDisk, nodeDisk)
	u.FillTopic("a")
	u.Commit(func() string { return c.Leader().Addr() }, 1<<20)
	c.powerCut(c.Nodes...)
	c.Start(c.Nodes...)
	u.DeleteTopic()
	u.OtherWaysOut()
	u.FillTopic("d")
	for _, n := range c.Nodes {
		c.Machine(n).Disk().SetSpace(noLimit)
	}
	u.Resumes("space was added")
	c.MustAllHold("kept", 0, u.Kept)
}

// The leader has space, but a deletion needs a majority.
func TestWayOutOfFullFollowers(t *testing.T) {
	testkit.Slow(t)
	c, u := startOnDisks(t, noLimit, nodeDisk, nodeDisk)
	u.FillTopic("a")
	u.MustBeUnready(c.Leader().Addr())
	u.DeleteTopic()
	c.MustAllHold("kept", 0, u.Kept)
}

// The deletion comes after entries that the follower has no room for.
func TestWayOutOfOneFullFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	const discarding = "discarding this node's log"
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			c, u := startOnDisks(t, noLimit, noLimit, nodeDisk)
			small := c.Nodes[2]
			overfill(u, nodeDisk)
			u.MustBeUnready(small.Addr())
			if strings.Contains(small.Server.Log(), discarding) {
				t.Fatal("the log was discarded although the leader's does not fit")
			}
			if restart {
				c.powerCut(small)
			}
			u.DeleteTopic()
			if restart { // it is offered files that do not fit beside its own
				c.WaitLog(c.Leader(), "disk space reclaimed")
				c.Begin(small)
			}
			c.await(small, "/ready", 200)
			// After a restart or a change of leader, the files may fit without that.
			if strings.Contains(small.Server.Log(), discarding) {
				c.WaitLog(small, "log has been repaired")
			}
			c.MustAllHold("kept", 0, u.Kept)
		})
	}
}
