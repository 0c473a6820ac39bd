package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/aof/repair"
	"ayder/test/testkit"
)

// writeMuch writes so much that several segments are full.
func (c *testCluster) writeMuch(first, n int) (want []string) {
	c.t.Helper()
	for i := first; i < first+n; i++ {
		v := fmt.Sprintf("v%d %s", i, strings.Repeat("x", largeValueBytes))
		c.commit(v, i)
		want = append(want, v)
	}
	return want
}

// rot changes a byte of the n-th segment.
func (m *member) rot(n int) { m.rotAt(n, testSegmentBytes*3/10) }

func (m *member) rotAt(n int, at int64) {
	disk, path := m.fs.(*aoftest.MemFS), m.files("0*.aof")[n]
	b, _ := disk.Get(path)
	b[at] ^= 1
	disk.Put(path, b)
}

func (m *member) quarantine() error {
	return Quarantine(m.fs, m.dir, m.id, aof.ErrDamaged, false, testLogger(m.t, m.id))
}

// mustHeal starts a damaged member and waits until its log is whole.
func (m *member) mustHeal() {
	m.t.Helper()
	if err := m.quarantine(); err != nil {
		m.t.Fatal(err)
	}
	m.start(false)
	m.mustBeWhole()
}

func (m *member) mustBeWhole() {
	m.t.Helper()
	testkit.Eventually(m.t, m.id+" is whole", func() bool { return m.node.Status().Lost == 0 })
	if len(m.files("quarantine/*")) == 0 {
		m.t.Error("nothing was kept")
	}
}

// A follower whose log was damaged while it was away gets what it lost from the others, which went on.
func TestADamagedFollowerHeals(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 90)
		c.agree(want)
		l := c.leader()
		away := c.besides(l)
		away.stop()
		want = append(want, c.writeMuch(90, 5)...)
		away.rot(1)
		away.mustHeal()
		c.agree(want)
		away.stop()
		away.start(false) // and stays whole
		if away.node.Status().Lost != 0 {
			t.Error("it has forgotten that it is whole")
		}
		want = append(want, c.writeMuch(95, 2)...)
		c.agree(want)
	})
}

// All restart, and the preferred leader's log is damaged.
func TestADamagedNodeAmongRestartingOnes(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 90)
		c.agree(want)
		c.stopAll()
		damaged := c.members[0]
		damaged.rot(0)
		if err := damaged.quarantine(); err != nil {
			t.Fatal(err)
		}
		for _, m := range c.members {
			m.start(m == damaged)
		}
		damaged.mustBeWhole()
		c.agree(want)
		want = append(want, c.writeMuch(90, 3)...)
		c.agree(want)
	})
}

// Two of three are damaged: the third, which has everything, is elected by them and gives it back.
func TestTwoDamagedNodesOfThree(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 90)
		c.agree(want)
		c.stopAll()
		for i, m := range c.members[:2] {
			m.rot(i)
			if err := m.quarantine(); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range c.members {
			m.start(false)
		}
		if l := c.leader(); l != c.members[2] {
			t.Fatal(l.id, "leads")
		}
		for _, m := range c.members[:2] {
			m.mustBeWhole()
		}
		c.agree(want)
		want = append(want, c.writeMuch(90, 3)...)
		c.agree(want)
	})
}

// Two of three are damaged, and the third had not received what they had confirmed: nobody leads, nothing is forgotten.
func TestNobodyIsElectedWithoutWhatWasConfirmed(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 80)
		c.agree(want)
		late := c.members[2]
		c.elect(c.members[0])
		late.stop()
		want = append(want, c.writeMuch(80, 3)...)
		c.stopAll()
		for i, m := range c.members[:2] {
			m.rot(i)
			if err := m.quarantine(); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range c.members {
			m.start(false)
		}
		terms := late.node.raft.CurrentTerm()
		leads := func(m *member) bool { return m.node.Leading() || m.node.Status().Role == RoleLeader }
		if testkit.Within(10*heartbeatDefault, func() bool { return slices.ContainsFunc(c.members, leads) }) {
			t.Fatal("somebody leads")
		}
		for _, m := range c.members[:2] {
			if m.node.Status().Lost == 0 {
				t.Error(m.id, "believes to be whole")
			}
		}
		if now := late.node.raft.CurrentTerm(); now != terms {
			t.Error("elections were held in vain:", terms, now)
		}
		m := c.members[0] // its files are brought back: then it has what is needed
		m.stop()
		restore(t, m)
		m.start(false)
		if l := c.leader(); l != m {
			t.Fatal(l.id, "leads")
		}
		c.agree(want)
		c.members[1].mustBeWhole()
	})
}

// restore puts the files back from quarantine, the damage mended, as a person could from a backup of that segment.
func restore(t *testing.T, m *member) {
	t.Helper()
	for _, path := range append(m.files("*.aof"), m.files("spare-*")...) {
		if err := m.fs.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range m.files("quarantine/*") {
		if err := m.fs.Rename(path, filepath.Join(m.dir, filepath.Base(path))); err != nil {
			t.Fatal(err)
		}
	}
	m.rot(0) // the same bit
}

// What one node alone has, or no cluster, is not put aside.
func TestASingleNodeKeepsItsDamage(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		if err := m.quarantine(); !errors.Is(err, aof.ErrDamaged) {
			t.Error("no state:", err)
		}
		m.start(true)
		c.writeMuch(0, 60)
		testkit.Eventually(t, "a configuration", func() bool { return len(m.node.stable.get().Configurations) > 0 })
		m.stop()
		m.rot(0)
		if err := m.quarantine(); !errors.Is(err, aof.ErrDamaged) || !strings.Contains(err.Error(), "no other node") {
			t.Error("the only voter:", err)
		}
		if len(m.files("quarantine/*")) > 0 {
			t.Error("something was moved")
		}
	})
}

func TestBounds(t *testing.T) {
	for _, c := range []struct {
		loss repair.Loss
		want logEnd
	}{
		{repair.Loss{Index: 20, Seen: 20, Term: 3}, logEnd{20, 3}},
		{repair.Loss{Index: 25, Seen: 20, Term: 3}, logEnd{25, 7}},
		{repair.Loss{Index: 25, Seen: 20, Term: 3, EndUnknown: true}, logEnd{unknownIndex, 7}},
		{repair.Loss{Index: 25}, logEnd{25, 7}},
	} {
		if got := boundOf(&c.loss, 7); got != c.want {
			t.Errorf("%+v: %v", c.loss, got)
		}
	}
	for _, c := range []struct {
		end, bound logEnd
		want       bool
	}{
		{logEnd{20, 3}, logEnd{20, 3}, true},
		{logEnd{21, 3}, logEnd{20, 3}, true},
		{logEnd{1, 4}, logEnd{20, 3}, true},
		{logEnd{19, 3}, logEnd{20, 3}, false},
		{logEnd{99, 2}, logEnd{20, 3}, false},
		{logEnd{99, 7}, logEnd{unknownIndex, 7}, false},
		{logEnd{1, 8}, logEnd{unknownIndex, 7}, true},
	} {
		if got := c.end.reaches(c.bound); got != c.want {
			t.Errorf("%v reaches %v: %v", c.end, c.bound, got)
		}
	}
	if got := laterEnd(&logEnd{9, 4}, logEnd{20, 3}); *got != (logEnd{9, 4}) {
		t.Error("a second loss lowers the bound:", got)
	}
	if got := laterEnd(nil, logEnd{20, 3}); *got != (logEnd{20, 3}) {
		t.Error(got)
	}
}

// A damaged node votes as the log that it lost would have, whoever asks, and is no candidate, whoever wants it.
func TestTheVoteOfADamagedNode(t *testing.T) {
	n := newNode(Options{NodeID: "n1", Peers: []Peer{{ID: "n1", RaftAddr: "a:1"}}})
	n.stable = &stable{s: state{Lost: &logEnd{20, 3}}}
	n.makeParts()
	h := n.healing
	n.identity.cluster.Store(&[16]byte{1})
	if h.mayElect("n2", 19, 3) == nil || h.mayElect("n2", 50, 2) == nil {
		t.Error("a vote for a log that lacks something")
	}
	if err := errors.Join(h.mayElect("n2", 20, 3), h.mayElect("n2", 1, 4)); err != nil {
		t.Error(err)
	}
	if h.mayCampaign() == nil || n.mayVote("a:1") == nil {
		t.Error("it stands for election")
	}
	if err := n.mayVote("b:1"); err != nil {
		t.Error(err)
	}
	n.stable.s.Lost = nil
	if err := errors.Join(h.mayElect("n2", 1, 1), h.mayCampaign(), n.mayVote("a:1")); err != nil {
		t.Error("raft decides alone:", err)
	}
}

// A damaged node that needs what the leader has dropped is given files, and is whole when it has what came after them.
func TestADamagedNodeIsGivenFiles(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		want := c.writeMuch(0, 90)
		c.agree(want)
		l := c.leader()
		away := c.besides(l)
		away.stop()
		want = c.dropFront(want, (*aof.Log).DropBefore)
		away.rot(0)
		if err := away.quarantine(); err != nil {
			t.Fatal(err)
		}
		away.start(false)
		lost := away.node.Status().Lost
		if lost == 0 || away.log.LastIndex() != 0 {
			t.Fatal(lost, away.log.LastIndex())
		}
		away.awaitRestart()
		away.install()
		away.mustBeWhole()
		testkit.Eventually(t, "the rest", func() bool { return away.node.Applied() >= l.node.Applied() })
		if got := away.values(); len(got) == 0 || got[len(got)-1] != want[len(want)-1] {
			t.Error("has not the end of the log")
		}
	})
}

// A better leader that does not take over is not asked again at every turn.
func TestARefusingSuccessorIsLeftAlone(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		for i, m := range c.members {
			m.opts = func(o *Options) { o.PriorityHold = 50 * time.Millisecond }
			m.start(i == 0)
		}
		c.agree(c.write(0, 3))
		best := c.members[0]
		testkit.Eventually(t, "the best one leads", func() bool { return c.leader() == best })
		bound := &logEnd{unknownIndex, best.node.raft.CurrentTerm() + 100}
		if err := best.node.stable.change(func(s *state) { s.Lost = bound }); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "another leader", func() bool { return best.node.Transfer(t.Context(), "") == nil })
		testkit.Eventually(t, "a refusal", func() bool {
			err := c.leader().node.Transfer(t.Context(), best.id)
			return err != nil && strings.Contains(err.Error(), "cannot start an election")
		})
		var b priorityWatch
		testkit.Eventually(t, "an attempt", func() bool {
			b.check(c.leader().node)
			return !b.backoffUntil[best.id].IsZero()
		})
		b.check(c.leader().node)
		if b.id == best.id {
			t.Error("it is wanted again at once")
		}
	})
}

// A leader that wins a second term has not been given it by the one that died before its first.
func TestOnlyTheLastLeaderIsSparedTheLead(t *testing.T) {
	back := []MemberStatus{{Peer: Peer{ID: "n1"}, Connected: true}}
	b := priorityWatch{before: "n1"}
	b.updateBackoffs(&Status{Members: back}, nil)
	b.updateBackoffs(&Status{Members: back}, map[string]bool{"n1": true})
	if len(b.backoffUntil) > 0 {
		t.Error("a node that had died is spared")
	}
	b.before = "n1"
	b.updateBackoffs(&Status{Members: back}, map[string]bool{"n1": true})
	if len(b.backoffUntil) == 0 {
		t.Error("a node that gave the lead away is not spared")
	}
}

// The others may commit a cluster's first entries before a node hears of it.
func TestDamageBeforeTheFirstKnownCommit(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"the founder", "a follower"} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 3, func(t *testing.T, c *testCluster) {
				m := c.members[i]
				m.opts = func(o *Options) { o.rewire = func(n *Node, w *wiring) { w.fsm = deafFSM{&fsm{node: n}} } }
				c.startAll()
				testkit.Eventually(t, "the first entries", func() bool { return m.log.Durable() >= 3 })
				// Without a later write, the damage would pass for a write that never completed.
				later := m.log.Durable() + 1
				testkit.Must(t, c.leader().node.raft.Barrier(0).Error())
				testkit.Eventually(t, "a later entry", func() bool { return m.log.Durable() >= later })
				m.stop()
				want := c.write(0, 3)
				m.opts = nil
				m.rotAt(0, aof.BlockBytes)
				m.mustHeal()
				c.agree(want)
			})
		})
	}
}

// deafFSM is that of a node which never learns that anything is committed.
type deafFSM struct{ *fsm }

func (deafFSM) ApplyBatch(logs []*raft.Log) []any { return make([]any, len(logs)) }

// Until its cluster has committed something, a founder may have the only copy.
func TestAFounderKeepsWhatNobodyElseCanHave(t *testing.T) {
	met := map[string]string{"n2": "1"}
	for name, s := range map[string]state{
		"has met nobody":         {VoteTerm: 2, FoundedEmpty: true},
		"has not voted":          {Peers: met, FoundedEmpty: true},
		"may have brought a log": {Peers: met, VoteTerm: 2}, // as 0.2.0 writes it
	} {
		s.Cluster = "1"
		s.Founding = true
		if s.othersVote("n1") {
			t.Error("it gives up its log although it", name)
		}
	}
}
