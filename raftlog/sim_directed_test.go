package raftlog

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"ayder/test/testkit"
)

// Schedules that are written out, for what random ones found once and might take long to find again.

// direct runs a schedule on a fresh cluster of three with clients, then heals it and judges as always.
func direct(t *testing.T, schedule func(s *sim, leader *simMachine)) {
	t.Helper()
	directOf(t, 3, schedule)
}

func directOf(t *testing.T, nodes int, schedule func(s *sim, leader *simMachine)) {
	t.Helper()
	var r simResult
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, nodes, unsafeOptions{})
		for _, m := range s.machines {
			m.boot()
		}
		leader := s.awaitLeader(t)
		stop := s.clients(simClients)
		schedule(s, leader)
		s.heal()
		time.Sleep(time.Second)
		stop()
		s.awaitAgreement()
		s.judge()
		s.stop()
		r = s.result(0)
	})
	if len(r.harm)+len(r.danger) > 0 {
		t.Errorf("\n%s", r.explain())
	}
}

// awaitFull waits until a machine's log has no space left, and grows no more.
func (m *simMachine) awaitFull() {
	log := m.node().o.Log
	for last, tries := uint64(0), 0; !log.Full() || log.LastIndex() != last; tries++ {
		last = log.LastIndex()
		time.Sleep(500 * time.Millisecond)
		if tries == 200 {
			m.s.ledger.reportHarm("the log of %s is not full at index %d", m.name, last)
			return
		}
	}
}

// other is a machine that is not m.
func (s *sim) other(m *simMachine) *simMachine {
	for _, x := range s.machines {
		if x != m {
			return x
		}
	}
	panic("bug: one machine only")
}

// A leader that is cut off keeps what it was given to itself, and gives it up when it comes back.
func TestSimDeposed(t *testing.T) {
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		depose(s, leader)
		time.Sleep(time.Second)
		if s.logged("log truncated") == 0 {
			s.ledger.reportHarm("no log was truncated")
		}
	})
}

// A leader whose disk is slow goes on at the pace of the others: its own sync is not waited for.
func TestSimSlowLeaderDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		leader.disk.slowDown(100 * time.Millisecond)
		time.Sleep(time.Second)
		before := s.answered("acknowledged")
		time.Sleep(2 * time.Second)
		if n := s.answered("acknowledged") - before; n < 500 || s.leader() != leader {
			s.ledger.reportHarm("%d acknowledged in two seconds", n)
		}
	})
}

// A leader whose disk hangs hands over, and writes go on.
func TestSimHungLeaderDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		leader.disk.hang()
		gap := s.longestGap(10 * time.Second)
		s.ledger.event("longest time without an acknowledgement: %v", gap)
		if gap > 5*time.Second {
			s.ledger.reportHarm("nothing was acknowledged for %v", gap)
		}
	})
}

// longestGap is the longest time without an acknowledgement while a time passes.
func (s *sim) longestGap(during time.Duration) (longest time.Duration) {
	last, at := s.answered("acknowledged"), time.Now()
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if n := s.answered("acknowledged"); n != last {
			last, at = n, time.Now()
		}
		longest = max(longest, time.Since(at))
	}
	return longest
}

// A node whose disk is full waits in the middle of raft for space; it can be stopped all the same.
func TestSimStopOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		m := s.other(leader)
		m.disk.fill(0)
		m.awaitFull()
		started := time.Now()
		m.restart()
		if took := time.Since(started); took > time.Second {
			s.ledger.reportHarm("%s took %v to stop", m.name, took)
		}
	})
}

// Handing over again and again to a node whose disk hangs comes to nothing, and leaves nothing behind: the leader,
// deposed meanwhile, can lead again.
func TestSimHandOverToAHungDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		m := s.other(leader)
		m.disk.hang()
		time.Sleep(200 * time.Millisecond)
		for range 4 {
			err := handOverTo(leader, m)
			s.ledger.event("%s handed over to %s: %v", leader.name, m.name, err)
			time.Sleep(50 * time.Millisecond)
		}
		depose(s, leader)
		m.disk.recover()
		s.awaitLeading(leader)
	})
}

// A leader whose lease of its own is long is cut off at the moment when the others have agreed to a heartbeat and it
// has not heard so: it hears it when they have elected another. What they agreed to before a read began does not
// confirm the read.
func TestSimAnswersThatComeLate(t *testing.T) {
	longSchedule(t)
	t.Parallel()
	direct(t, func(s *sim, _ *simMachine) {
		defer s.watch()()
		first := s.machines[0]
		first.patience = 4 * time.Second
		first.restart()
		for range 10 {
			s.awaitLeading(first)
			time.Sleep(time.Duration(s.rng.Int64N(int64(time.Second))))
			for _, m := range s.machines[1:] {
				s.net.Block(m.name, first.name)
			}
			time.Sleep(time.Duration(s.rng.Int64N(int64(50 * time.Millisecond))))
			for _, m := range s.machines[1:] {
				s.net.Block(first.name, m.name)
			}
			time.Sleep(600*time.Millisecond + time.Duration(s.rng.Int64N(int64(200*time.Millisecond))))
			for _, m := range s.machines[1:] {
				s.net.Unblock(m.name, first.name)
			}
			time.Sleep(400 * time.Millisecond)
			s.net.Heal()
		}
	})
}

// awaitLeading has leadership handed over to a machine until it leads.
func (s *sim) awaitLeading(m *simMachine) {
	for end := time.Now().Add(time.Minute); m.node() == nil || !m.node().Leading(); time.Sleep(100 * time.Millisecond) {
		if now := s.leader(); now != nil && now != m {
			_ = handOverTo(now, m)
		}
		if time.Now().After(end) {
			s.ledger.reportHarm("%s never leads", m.name)
			return
		}
	}
}

func handOverTo(from, to *simMachine) error {
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
	defer cancel()
	return from.node().Transfer(ctx, to.name)
}

// A promotion that is asked for while its node's removal is being stored does not bring the node back.
func TestSimPromotedWhileRemoved(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		n, ctx := leader.node(), context.Background()
		p := n.peers.peer(s.other(leader).name)
		time.Sleep(time.Second)
		leader.disk.slowDown(20 * time.Millisecond)
		n.raft.DemoteVoter(raft.ServerID(p.ID), 0, 0)
		time.Sleep(200 * time.Millisecond)
		brief, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		removal := n.Remove(brief, p.ID) // goes on without its caller
		if err := n.Promote(ctx, p.ID); !errors.Is(removal, context.DeadlineExceeded) ||
			!errors.Is(err, ErrUnknownNode) {
			s.ledger.reportHarm("removal: %v; promotion behind it: %v", removal, err)
		}
		if err := n.Add(ctx, p); err != nil {
			s.ledger.reportHarm("added again: %v", err)
		}
	})
}

// A member that has stored nothing is not promoted, however short the log is: it would count in every majority, and
// give no vote if the leader failed.
func TestSimPromotedBeforeItHasStoredAnything(t *testing.T) {
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		n := leader.node()
		m := s.other(leader)
		ctx := context.Background()
		s.rotting.Store(true) // the observer does not know what a majority is
		time.Sleep(100 * time.Millisecond)
		m.disk.hang()
		err := errors.Join(n.Remove(ctx, m.name), n.Add(ctx, n.peers.peer(m.name)))
		time.Sleep(200 * time.Millisecond)
		if promotion := n.Promote(ctx, m.name); err != nil || !errors.Is(promotion, ErrNotCurrent) {
			s.ledger.reportHarm("added: %v; promoted: %v", err, promotion)
		}
	})
}

// The leader is lost right after a promotion that the third node has missed. Only the promoted node can be elected.
func TestSimTheThirdMissesAPromotion(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		others := slices.DeleteFunc(slices.Clone(s.machines), func(m *simMachine) bool { return m == leader })
		n := leader.node()
		promoted := others[0]
		away := others[1]
		s.rotting.Store(true) // the observer does not know what a majority is
		time.Sleep(time.Second)
		err := n.raft.DemoteVoter(raft.ServerID(promoted.name), 0, 0).Error()
		time.Sleep(200 * time.Millisecond)
		away.gone.Store(true)
		away.powerOff()
		err = errors.Join(err, n.Promote(context.Background(), promoted.name))
		leader.gone.Store(true)
		leader.powerOff()
		away.gone.Store(false)
		away.boot()
		if err != nil || !testkit.Within(simLive, func() bool { return s.leader() == promoted }) {
			s.ledger.reportHarm("%s is not elected: %v", promoted.name, err)
		}
		leader.gone.Store(false)
	})
}

// A node is away while another's disk is replaced, and an install takes it past the removal. When it leads, it must not
// take the new disk for one that was emptied behind the cluster's back.
func TestSimAnInstallSkipsAReplacement(t *testing.T) {
	longSchedule(t)
	t.Parallel()
	directOf(t, 5, func(s *sim, _ *simMachine) {
		away, replaced := s.machines[0], s.machines[4]
		s.rotting.Store(true)
		time.Sleep(time.Second)
		away.powerOff()
		replaceDisk(s, replaced)
		testkit.Within(simLive, func() bool { return s.forgetful() == nil })
		replaced.gone.Store(true)
		replaced.powerOff()
		away.gone.Store(true)
		outrun(s, away)
		time.Sleep(2 * time.Second) // in which the removal is reclaimed, too
		blackout(s, nil)            // so that it is in nobody's cache
		away.gone.Store(false)
		away.boot()
		s.awaitLeading(away)
		if s.logged(replacedLine) == 0 || s.logged(installedLine) == 0 {
			s.ledger.reportHarm("no disk was replaced, or nothing was installed")
		}
		replaced.gone.Store(false)
	})
}
