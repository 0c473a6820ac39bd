package raftlog

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/test/testkit"
)

// On disks that take longer for a vote than the settings allow for an election, a leader that is gone is replaced all
// the same.
func TestFailOverOnSlowDisks(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, _ *member) {
		const sync = 250 * time.Millisecond
		for round := range 6 {
			for _, m := range s.members {
				s.disks[m].delay.Store(int64(sync))
				s.boot(m)
			}
			time.Sleep(15 * time.Second)
			leader := s.serving()
			if leader == nil {
				t.Errorf("round %d: nobody leads", round)
				return
			}
			if round%2 == 0 {
				s.kill(leader)
			} else {
				s.powerOff(leader)
			}
			gap := s.longestGap(15 * time.Second)
			t.Log("without an acknowledgement:", gap)
			if gap > 12*time.Second {
				t.Errorf("round %d: nothing was acknowledged for %v", round, gap)
			}
		}
	})
}

// Nodes that have stalled lately sit out a silence that would end a term otherwise.
func TestStallsChangeNoLeader(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		term := leader.node.raft.CurrentTerm()
		for _, m := range s.members {
			m.node.timeouts.noteStall(500 * time.Millisecond)
		}
		for range 3 {
			time.Sleep(300 * time.Millisecond)
			leader.host.Pause()
			time.Sleep(800 * time.Millisecond)
			leader.host.Resume()
		}
		if now := leader.node.raft.CurrentTerm(); now != term || !leader.node.Leading() {
			t.Errorf("term %d has ended; now it is %d", term, now)
		}
	})
}

func TestStallsAreForgotten(t *testing.T) {
	var x timeouts
	for _, late := range []time.Duration{time.Second, stallMin, time.Hour} {
		x.noteStall(late)
	}
	for _, want := range []time.Duration{time.Second, time.Second, 0} {
		if got := max(x.stalls[0], x.stalls[1]); got != want {
			t.Errorf("the longest stall is %v, want %v", got, want)
		}
		x.period = x.period.Add(-2 * stallPeriod)
		x.noteStall(stallMin - 1)
	}
}

// A leader that steps down has its timeouts for a moment longer, and the next leader's lease counts on them.
func TestALeaderKeepsItsTimeout(t *testing.T) {
	direct(t, func(t *testing.T, _ *scenario, leader *member) {
		live := leader.node
		o := &Options{Heartbeat: time.Second, Election: time.Second, Lease: 50 * time.Millisecond}
		x := &timeouts{o: o, stable: live.stable, rank: func() int { return 0 }}
		x.attach(live.raft)
		live.timeouts.mu.Lock()
		defer live.timeouts.mu.Unlock()
		defer x.config.Store(x.config.Load())
		x.adapt()
		if got := live.raft.ReloadableConfig().HeartbeatTimeout; got < o.Heartbeat {
			t.Errorf("it waits for %v, and has promised %v", got, o.Heartbeat)
		}
	})
}

// A leader that stepped down may be the only node that can be elected, so it stands as soon as any follower would.
func TestAFormerLeaderStandsInTime(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		n := leader.node
		for _, m := range s.members[1:] {
			s.powerOff(m)
		}
		testkit.Eventually(t, "the end of its term", func() bool { return n.raft.State() != raft.Leader })
		time.Sleep(monitorEvery)
		most := 2 * n.raft.ReloadableConfig().HeartbeatTimeout
		time.Sleep(most)
		if state := n.raft.State(); state != raft.Candidate {
			t.Errorf("%v after its term it is a %v", most, state)
		}
	})
}

// When all disks hang for a few seconds, a leader that has stalled lately does not take the failed hand-over for a
// reason to end.
func TestAllDisksHangAfterAStall(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		leader.node.timeouts.noteStall(time.Second)
		time.Sleep(200 * time.Millisecond)
		for _, m := range s.members {
			s.disks[m].stuck.Store(true)
		}
		time.Sleep(diskHangsExit - 2*time.Second)
		if s.ended.Load() > 0 {
			t.Error("a node has ended")
		}
		s.heal()
		time.Sleep(3 * time.Second)
	})
}
