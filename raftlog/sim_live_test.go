package raftlog

import (
	"slices"
	"testing"
	"time"

	"ayder/test/testkit"
)

// Liveness: whatever has happened, a majority that is connected and has working disks accepts writes within simLive,
// whoever else is gone. docs/testing.md says when that is not owed.

const simLive = 30 * time.Second // virtual

// loseMinority ends all faults, takes a minority away, and may restart the others. The minority stays away until the
// others have accepted writes.
func loseMinority(s *sim, victim *simMachine) {
	if !s.founded() {
		return
	}
	lost := s.minority(victim)
	for _, m := range lost {
		s.ledger.event("%s is gone", m.name)
		m.gone.Store(true)
		s.crash(m)
	}
	if s.rng.IntN(3) > 0 {
		for _, m := range s.machines {
			if s.rng.IntN(4) > 0 {
				s.ledger.event("%s goes down", m.name)
				s.crash(m)
			}
		}
	}
	s.heal()
	for range 2 { // a node may give up after the first writes, when it finds its damage
		if s.writes() {
			s.note(survivedLine)
		} else if s.owesWrites() {
			s.reportStuck("with a majority")
			return
		} else {
			s.note(excusedLine)
			break
		}
		s.while()
	}
	for _, m := range lost {
		m.gone.Store(false)
	}
}

// minority is as many machines as the cluster can do without. A machine whose disk is being replaced is among them.
func (s *sim) minority(victim *simMachine) (some []*simMachine) {
	candidates := []*simMachine{s.damage.replaced.Load(), victim}
	for _, i := range s.rng.Perm(len(s.machines)) {
		candidates = append(candidates, s.machines[i])
	}
	for _, m := range candidates {
		if m != nil && !slices.Contains(some, m) && len(some) < (len(s.machines)-1)/2 {
			some = append(some, m)
		}
	}
	return some
}

// crash kills a machine's process, or cuts its power.
func (s *sim) crash(m *simMachine) {
	if s.rng.IntN(2) == 0 {
		m.kill()
	} else {
		m.powerOff()
	}
}

// writes reports whether a write that begins after now is acknowledged within simLive.
func (s *sim) writes() bool {
	underWay := s.answered("acknowledged") + simClients
	return s.supervise(simLive, func() bool { return s.answered("acknowledged") > underWay })
}

// supervise is testkit.Within, and boots meanwhile whoever goes down in an install.
func (s *sim) supervise(limit time.Duration, ok func() bool) bool {
	return testkit.Within(limit, func() bool {
		for _, m := range s.machines {
			m.boot()
		}
		return ok()
	})
}

// owesWrites reports whether the machines that are not gone have, among them, all that they have ever stored.
func (s *sim) owesWrites() bool {
	m := s.forgetful()
	whole := func(x *simMachine) bool { return x.logEnd().reaches(s.damage.had) }
	return s.hasCopies(nil) && (m == nil || m.gone.Load() || slices.ContainsFunc(s.machines, whole))
}

func (s *sim) reportStuck(when string) {
	s.ledger.reportHarm("nothing is acknowledged for %v %s", simLive, when)
	for _, m := range s.machines {
		s.ledger.reportHarm("%s", m.describe())
	}
}

// outrun takes a machine down, and lets the others work until their leader has reclaimed what it needs next.
func outrun(s *sim, m *simMachine) {
	if s.forgetful() != nil { // the others would be no majority
		return
	}
	s.ledger.event("%s falls behind", m.name)
	m.unplugged.Store(true)
	defer m.unplugged.Store(false)
	s.crash(m)
	s.heal()
	testkit.Within(5*time.Second, func() bool {
		return slices.ContainsFunc(s.machines, func(x *simMachine) bool {
			n := x.node()
			return n != nil && n.Leading() && n.o.Log.FirstIndex() > m.onDisk()+1
		})
	})
}

// overfill fills a machine's disk while the others' logs shrink, for as long as it takes to discard its own.
func overfill(s *sim, m *simMachine) {
	s.heal()
	fillDisk(s, m)
	s.overfull.Store(m)
	defer s.overfull.Store(nil)
	life := m.current()
	testkit.Within(2*discardAfter, func() bool { return m.current() != life })
}

// ambush has a machine's next install end in the middle, while it fetches or while it puts the files in place.
func ambush(s *sim, m *simMachine) {
	end := []func(){m.kill, m.powerOff}[s.rng.IntN(2)]
	m.disk.ambushAt(1+s.rng.IntN(12), func() {
		s.ledger.event("%s goes down in an install", m.name)
		s.note(interruptedLine)
		end()
	})
}

// waysBack are the faults after which a node needs more than entries, among all others.
func waysBack() faults {
	f := everyFault
	f.lasting, f.rotting = 30*time.Second, true
	f.odds = append([]odd{
		{12, loseMinority}, {6, outrun}, {4, ambush}, {2, overfill}, {5, rotOld}, {3, rotTail}, {1, replaceDisk},
	}, f.odds...)
	f.coverage = []string{
		survivedLine, installedLine, interruptedLine, replacedLine, quarantineLine, wholeLine, discardLine,
		"a bit flips in the old segment", "a bit flips in the tail",
	}
	return f
}

const (
	survivedLine    = "a bare majority writes"
	excusedLine     = "a bare majority lacks what it has stored"
	installedLine   = "an install is finished"
	interruptedLine = "an install is interrupted"
	replacedLine    = "a disk has been replaced"
	wholeLine       = "the damaged log has been repaired"
	quarantineLine  = "the log is damaged: moving the unreadable part and everything after it to quarantine; " +
		"the other nodes have a copy"
	discardLine = "the disk is full and the leader's log is smaller: " +
		"discarding this node's log and fetching the leader's"
)

func TestSimWaysBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	runSims(t, 3, testkit.BriefOrLong(2, 2*simManyRuns), waysBack())
}

func TestSimWaysBackOfFive(t *testing.T) {
	longSchedule(t)
	t.Parallel()
	runSims(t, 5, testkit.BriefOrLong(0, 5), waysBack())
}
