package raftlog

import (
	"slices"
	"testing"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
)

// Its old log may have values whose tombstones have gone since its removal.
func TestANodeThatIsAddedAgainRefillsNobodyUntilItHasFiles(t *testing.T) {
	onCluster(t, 2, func(t *testing.T, c *testCluster) {
		for _, m := range c.members {
			m.opts = func(o *Options) { o.HolesFrom = func() uint64 { return 1 } }
		}
		c.startAll()
		l := c.leader()
		back := c.others(l)[0]
		c.agree(c.dropFront(nil, (*aof.Log).DropBefore))
		index := l.node.Applied()
		refills := func() bool {
			return slices.ContainsFunc(l.node.refilling.sources(t.Context()), func(source aof.Source) bool {
				_, err := source(index, index)
				return err == nil
			})
		}
		testkit.Eventually(t, "a voter is a source", refills)
		testkit.Must(t, l.node.Remove(t.Context(), back.id))
		time.Sleep(time.Second) // until raft has closed its pipeline
		testkit.Must(t, l.node.Add(t.Context(), Peer{ID: back.id, RaftAddr: back.addr}))
		back.awaitRestart()
		if refills() {
			t.Error("its old log is a source")
		}
		back.opts = func(o *Options) { // as a server does after an install
			testkit.Must(t, o.Recovery.CommittedUpTo(o.Log, o.Log.LastIndex()))
		}
		back.install()
		restarts := back.restarts.Load()
		testkit.Eventually(t, "its new log is a source", refills)
		testkit.Eventually(t, "its promotion", func() bool { return l.node.Promote(t.Context(), back.id) == nil })
		time.Sleep(10 * time.Second)
		if back.restarts.Load() != restarts {
			t.Error("it has fetched files again")
		}
	})
}

// The new member may have fetched values that the others have removed since.
func TestAFollowerThatHasMissedAnAdditionIsNotCleared(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		for _, m := range c.members {
			m.opts = func(o *Options) { o.Cleared = func([]StreamOffset) {} }
		}
		c.startAll()
		c.agree(c.write(0, 1))
		l := c.leader()
		behind := c.others(l)[0]
		cleared := func() bool { return behind.node.ClearedElsewhere(t.Context(), []StreamOffset{{payload, 1}}) == nil }
		behind.stop()
		testkit.Must(t, l.node.Add(t.Context(), Peer{ID: "new", RaftAddr: addrOf("new")}))
		behind.start(false)
		if cleared() {
			t.Error("the new member was not asked")
		}
		testkit.Must(t, l.node.Remove(t.Context(), "new"))
		testkit.Eventually(t, "all members answer", cleared)
	})
}
