package integration

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// A node loses its oldest segment together with the sidecar, as when somebody makes room.

// The node is also the leader from which another takes its files, while the only sound copy is away.
func TestALostFrontIsRefilledAndNotCopied(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 1)
	lost := c.Nodes[0]
	empty := c.Nodes[1]
	sound := c.Nodes[2]
	c.Stop(empty) // first: if it saw a hand-over that lost did not, it would rightly refuse its vote
	c.Stop(lost, sound)
	loseFront(c.Machine(lost), string(c.slabs[0][:20]))
	for _, path := range filesLike(c.Machine(empty), "checkpoint-*") { // so that it puts its whole log aside
		c.Machine(empty).Disk().Delete(path)
	}
	loseFront(c.Machine(empty), string(c.slabs[0][:20]))
	c.Begin(lost)
	c.Begin(empty)
	c.WaitLog(empty, "the leader's files are installed")
	for _, n := range c.Others(sound) {
		c.await(n, "/admin/backup", 200, `"incomplete":true`)
		c.await(n, "/admin/problems", 200, "its log has damaged segments")
	}
	c.Start(sound)
	for _, n := range c.Others(sound) {
		c.awaitOffset("slabs", 0, n)
		c.await(n, "/metrics", 200, "\nayder_log_damaged_segments 0\n")
		if r, err := c.Ask(n, "GET", "/admin/backup", nil); err != nil || bodyHas(r, "incomplete") {
			t.Errorf("%s: %s, %v", n.ID, &r, err)
		}
	}
}

func TestALostFrontIsAProblemUntilItsMessagesAreDeleted(t *testing.T) {
	testkit.Bulky(t)
	s := withOldSegments(t, 1)
	testkit.Must(t, s.Stop())
	loseFront(s, "")
	s.Start()
	client := s.Connect(t)
	listed := func() bool { return bodyHas(client.MustDo(t, "GET", "/admin/problems", ""), "damaged segments") }
	if !listed() {
		t.Error("the loss is not listed")
	}
	client.MustDo(t, "POST", "/broker/delete-before", `{"topic":"slabs","partition":0,"before_offset":35}`)
	testkit.Eventually(t, "the problem ends", func() bool {
		s.Pass(time.Second)
		return !listed()
	})
}

// A quiet cluster makes no checkpoint after its keys are deleted.
func TestAFrontThatAllHaveLostEndsWithItsKeys(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := &slabCluster{testCluster: startThree(t, keepingTheLeader)}
	c.MustDo("PUT", "/kv/app/key", "the only value")
	c.add(slabsPerSegment + 5)
	c.awaitOffset("slabs", len(c.slabs)-1, c.Nodes...)
	c.Stop(c.Nodes...)
	for _, n := range c.Nodes {
		loseFront(c.Machine(n), "the only value")
	}
	c.Start(c.Nodes...)
	n := c.Follower()
	c.await(n, "/admin/problems", 200, "its log has damaged segments")
	c.MustDo("POST", "/broker/delete-before", `{"topic":"slabs","partition":0,"before_offset":40}`)
	c.MustDo("DELETE", "/kv/app/key", "")
	testkit.Eventually(t, "the problem ends", func() bool {
		c.Pass(time.Second)
		r, err := c.Ask(n, "GET", "/admin/backup", nil)
		return err == nil && r.Status == 200 && !bodyHas(r, "incomplete")
	})
}

// No frame says that the last one is committed, and here space has been reclaimed because of it.
func TestANodeRemembersTheCommitThatItHasActedOn(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 4)
	n := c.Follower()
	c.MustDo("POST", "/broker/delete-before", `{"topic":"slabs","partition":0,"before_offset":35}`)
	c.WaitLog(n, "disk space reclaimed")
	c.powerCut(c.Nodes...)
	c.Begin(n)
	c.await(n, "/broker/consume/slabs/g/0?offset=0", 410)
}

// The newest segments leave no other trace. With the node that was away, this one could elect a leader that lacks them.
func TestANodeWhoseMarkerIsPastItsLogKnowsOfTheLoss(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 1)
	n := c.Follower()
	c.Stop(n)
	disk := c.Machine(n).Disk()
	before := disk.Clone()
	c.Start(n)
	c.add(1)
	c.awaitOffset("slabs", len(c.slabs)-1, n)
	c.Stop(c.Nodes...)
	for _, pattern := range []string{"*.aof", "*.idx", "*.ckp", "spare-*"} {
		for _, path := range filesLike(c.Machine(n), pattern) {
			disk.Delete(path)
		}
	}
	for _, path := range before.Paths() {
		if aof.Owns(filepath.Base(path)) && !strings.Contains(path, "committed-") {
			data, _ := before.Get(path)
			disk.Put(path, data)
		}
	}
	c.Begin(n)
	c.WaitLog(n, "the end of the log is missing")
	c.await(n, "/metrics_ha", 200, "\nramforge_ha_lost_index ")
	if r, _ := c.Ask(n, "GET", "/metrics_ha", nil); bodyHas(r, "\nramforge_ha_lost_index 0\n") {
		t.Fatal("it votes as if it had lost nothing")
	}
	c.Start(slices.DeleteFunc(slices.Clone(c.Nodes), func(o *cluster.Node) bool { return o == n })...)
	c.await(n, "/metrics_ha", 200, "\nramforge_ha_lost_index 0\n")
	c.awaitOffset("slabs", len(c.slabs)-1, n)
}
