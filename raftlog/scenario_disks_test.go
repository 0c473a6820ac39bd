package raftlog

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof/aoftest"
	"ayder/test/testkit"
)

func TestALeaderWhoseDiskHangsHandsOver(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		s.disks[leader].hung.Store(true)
		if gap := s.longestGap(5 * time.Second); gap > 2*time.Second {
			t.Errorf("nothing was acknowledged for %v", gap)
		}
		s.successorOf(leader)
	})
}

// A node whose disk is full waits in the middle of raft for space; it can be stopped all the same.
func TestAStopOnAFullDisk(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, _ *member) {
		m := s.members[1]
		disk := m.fs.(*aoftest.MemFS)
		disk.SetSpace(0)
		testkit.Eventually(t, "its log is full, and grows no more", func() bool {
			last := m.log.LastIndex()
			time.Sleep(500 * time.Millisecond)
			return m.log.Full() && m.log.LastIndex() == last
		})
		s.locked(func() { delete(s.running, m) })
		began := time.Now()
		m.stop()
		if took := time.Since(began); took > time.Second {
			t.Errorf("it has taken %v to stop", took)
		}
		disk.SetSpace(-1)
	})
}

// Handing over again and again to a node whose disk hangs comes to nothing, and leaves nothing behind: the leader,
// deposed meanwhile, can lead again.
func TestHandingOverToAHungDisk(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		m := s.members[1]
		s.disks[m].hung.Store(true)
		time.Sleep(200 * time.Millisecond)
		for range 4 {
			if handOver(leader, m) == nil {
				t.Error("a node whose disk hangs has taken over")
			}
			time.Sleep(50 * time.Millisecond)
		}
		s.split([]*member{leader}, s.others(leader))
		time.Sleep(time.Second)
		s.heal()
		s.awaitLeading(leader)
	})
}

// A promotion that is asked for while its node's removal is being stored does not bring the node back.
func TestAPromotionDuringARemoval(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		n, ctx := leader.node, t.Context()
		p := n.peers.peer(s.members[1].id)
		s.disks[leader].delay.Store(int64(20 * time.Millisecond))
		n.raft.DemoteVoter(raft.ServerID(p.ID), 0, 0)
		time.Sleep(200 * time.Millisecond)
		brief, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		removal := n.Remove(brief, p.ID) // goes on without its caller
		if err := n.Promote(ctx, p.ID); !errors.Is(removal, context.DeadlineExceeded) ||
			!errors.Is(err, ErrUnknownNode) {
			t.Errorf("removal: %v; promotion behind it: %v", removal, err)
		}
		testkit.Must(t, n.Add(ctx, p))
	})
}

// A member that has stored nothing is not promoted, however short the log is: it would count in every majority, and
// give no vote if the leader failed.
func TestAPromotionBeforeAnythingIsStored(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		n, m := leader.node, s.members[1]
		s.disks[m].hung.Store(true)
		err := errors.Join(n.Remove(t.Context(), m.id), n.Add(t.Context(), n.peers.peer(m.id)))
		time.Sleep(200 * time.Millisecond)
		if promotion := n.Promote(t.Context(), m.id); err != nil || !errors.Is(promotion, ErrNotCurrent) {
			t.Errorf("added: %v; promoted: %v", err, promotion)
		}
	})
}

// The leader is lost right after a promotion that the third node has missed. Only the promoted node can be elected.
func TestTheThirdMissesAPromotion(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		promoted, away := s.members[1], s.members[2]
		testkit.Must(t, leader.node.raft.DemoteVoter(raft.ServerID(promoted.id), 0, 0).Error())
		time.Sleep(200 * time.Millisecond)
		s.powerOff(away)
		testkit.Must(t, leader.node.Promote(t.Context(), promoted.id))
		s.powerOff(leader)
		s.boot(away)
		testkit.Eventually(t, "the promoted node is elected", promoted.node.Leading)
	})
}

// ungatedStore never waits for the disk.
type ungatedStore struct{ *store }

func (s ungatedStore) StoreLogs(logs []*raft.Log) error { return s.place(logs) }

// Without R4 two changes of membership can be made on the strength of a leader's copy that its disk does not have. The
// schedule: n3 is cut off, the leader's log stops being written, n4 and n5 become voters; then the leader loses its
// power, and with it both changes. Now the old leader and n3 are a majority of the three they know of, and the others
// one of five.
func TestGateR4(t *testing.T) {
	testkit.Slow(t)
	for name, gated := range map[string]bool{"with": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, 5, func(t *testing.T, c *testCluster) {
				s := newScenario(c, func(o *Options) {
					o.Peers = slices.DeleteFunc(o.Peers, func(p Peer) bool { return p.ID > "n3" && p.ID != o.NodeID })
					if !gated {
						o.rewire = func(n *Node, w *wiring) { w.logs = ungatedStore{n.store} }
					}
				})
				s.makeTwoHalves()
				defer s.load()()
				harmed := testkit.Within(10*time.Second, func() bool { return len(s.harms()) > 0 })
				if harmed == gated {
					t.Errorf("the harm is %q", s.harms())
				}
			})
		})
	}
}

func (s *scenario) makeTwoHalves() {
	leader, third := s.awaitLeading(s.members[0]), s.members[2]
	time.Sleep(time.Second)
	s.split([]*member{third}, s.others(third))
	s.disks[leader].stuck.Store(true)
	for _, m := range s.members[3:] {
		leader.node.raft.AddVoter(raft.ServerID(m.id), raft.ServerAddress(m.addr), 0, 50*time.Millisecond)
		time.Sleep(250 * time.Millisecond)
	}
	leader.fs.(*aoftest.MemFS).DropPending()
	s.powerOff(leader)
	s.net.Heal()
	s.split([]*member{leader, third}, append([]*member{s.members[1]}, s.members[3:]...))
	s.boot(leader)
}
