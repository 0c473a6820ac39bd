package raftlog

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/test/testkit"
)

// A leader whose lease of its own is long is cut off at the moment when the others have agreed to a heartbeat and it
// has not heard so: it hears it when they have elected another. What they agreed to before a read began does not
// confirm the read.
func TestAnswersThatComeLate(t *testing.T) {
	direct(t, func(_ *testing.T, s *scenario, first *member) {
		usual, random := first.opts, rand.New(rand.NewPCG(1, 1))
		sleepUpTo := func(d time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(d)))) }
		first.opts = func(o *Options) {
			usual(o)
			o.Heartbeat, o.Election = 4*time.Second, 4*time.Second
			o.Lease = 4 * time.Second
		}
		s.kill(first)
		s.boot(first)
		for range 10 {
			s.awaitLeading(first)
			sleepUpTo(time.Second)
			for _, m := range s.others(first) {
				s.net.Block(m.id, first.id)
			}
			sleepUpTo(50 * time.Millisecond)
			s.split([]*member{first}, s.others(first))
			s.successorOf(first)
			sleepUpTo(300 * time.Millisecond)
			for _, m := range s.others(first) {
				s.net.Unblock(m.id, first.id)
			}
			time.Sleep(400 * time.Millisecond)
			s.net.Heal()
		}
	})
}

// successorOf waits until another member serves, and tells for how long it had been elected by then.
func (s *scenario) successorOf(old *member) (next *member, waited time.Duration) {
	for end := time.Now().Add(testkit.HangGuard); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for m, n := range s.nodes() {
			switch {
			case m == old:
			case n.Leading():
				return m, waited
			case n.raft.State() == raft.Leader:
				waited += time.Millisecond
			}
		}
	}
	s.t.Fatal(old.id, "has no successor")
	return nil, 0
}

// The leader closes a connection, its port refuses, and it is cut off.
func TestALiveLeaderIsTakenForDead(t *testing.T) {
	direct(t, func(_ *testing.T, s *scenario, leader *member) {
		for tries := 0; s.serving() == leader && tries < 20; tries++ { // a candidate that lacks an entry loses
			s.refused.Store(leader)
			s.split([]*member{leader}, s.others(leader))
			time.Sleep(10 * time.Millisecond) // the others get what is under way, so that any can win
			for _, m := range s.others(leader) {
				go m.node.onPeerGone(raft.ServerID(leader.id), true)
			}
			time.Sleep(heartbeatDefault)
			s.refused.Store(nil)
			s.net.Heal()
			time.Sleep(time.Second)
		}
		s.successorOf(leader)
	})
}

// A killed leader costs at most its lease, and one that hands over or has long been silent costs nothing.
func TestWhatALeaseCostsAFailover(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		const barrier = leaseDefault / 4 // more than its commit takes
		replace := func(how string, end func(*member), most time.Duration) {
			old, ended := leader, make(chan struct{})
			go func() {
				defer close(ended)
				end(old)
			}()
			var waited time.Duration
			if leader, waited = s.successorOf(old); waited > most {
				t.Errorf("after %s the winner has waited %v", how, waited)
			}
			<-ended
			s.boot(old)
			time.Sleep(time.Second)
		}
		replace("a transfer", func(m *member) { _ = handOver(m, s.members[1]) }, barrier) // successorOf judges it
		replace("a kill", s.kill, leaseDefault+barrier)
		replace("a power cut", s.powerOff, barrier)
	})
}

// The goroutine that follows raft stands still, while raft loses its term, votes, and wins a later one.
func TestALeaderThatHasNotNoticed(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, first *member) {
		m := s.members[1]
		s.stallNext(m, "leader", 3*time.Second)
		t.Log("the transfer:", handOver(first, m))
		s.successorOf(first)
		time.Sleep(leaseDefault)
		for _, next := range []*member{first, m} {
			testkit.Eventually(t, next.id+" is elected", func() bool { // a candidate that lacks an entry loses
				next.node.transport.InjectTimeoutNow()
				time.Sleep(50 * time.Millisecond)
				return next.node.raft.State() == raft.Leader
			})
			time.Sleep(500 * time.Millisecond)
		}
	})
}

// A transfer fails, the old leader loses and regains its office, and then its TimeoutNow takes effect.
func TestATimeoutNowThatComesLate(t *testing.T) {
	direct(t, func(t *testing.T, s *scenario, leader *member) {
		late, third := s.members[1], s.members[2]
		s.stallNext(late, "MayTakeOver", 3*time.Second)
		due := time.After(3*time.Second - 20*time.Millisecond)
		t.Log("the transfer:", handOver(leader, late))
		s.awaitLeading(third)
		s.awaitLeading(leader)
		<-due
		s.net.Block(late.id, leader.id)
		s.net.Block(third.id, leader.id)
		time.Sleep(heartbeatDefault)
	})
}
