package raftlog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
	"ayder/test/testkit/bitrot"
	"ayder/test/testkit/simnet"
)

// Disks that forget: bits flip in a machine's log while it is down, or it gets an empty disk. Old segments rot on any
// number of machines, as long as every frame keeps a good copy. Only one machine at a time loses its tail or its disk,
// or what two had forgotten could have been acknowledged by them alone.

// simDamage is what the schedule has done to the disks. It belongs to the schedule's goroutine.
type simDamage struct {
	founded bool
	rot     bitrot.Rot
	flips   []simFlip

	tailless *simMachine // the last one that lost its tail
	had      logEnd      // where its log ended then

	replaced atomic.Pointer[simMachine] // has lost its disk, and is no voter again yet
}

type simFlip struct {
	*bitrot.Flip
	m *simMachine
}

// unmended are the flips that are still in a log.
func (s *sim) unmended() []simFlip {
	s.damage.flips = slices.DeleteFunc(s.damage.flips, func(f simFlip) bool { return f.Mended(f.m.disk.fs) })
	return s.damage.flips
}

// sound reports whether all damage has been made good, unless it has reached every machine. That can happen, because a
// follower may discard the last good copy before the leader knows of its damage.
func (s *sim) sound() bool {
	damaged := 0
	for _, m := range s.machines {
		if n := m.node(); n != nil && n.o.Log.DamagedUpTo() > 0 {
			damaged++
		}
	}
	return s.forgetful() == nil && (damaged == len(s.machines) || (damaged == 0 && len(s.unmended()) == 0))
}

// forgetful is the machine that lacks entries which it has acknowledged, nil for none.
func (s *sim) forgetful() *simMachine {
	d := &s.damage
	if d.tailless != nil && d.tailless.logEnd().reaches(d.had) {
		d.tailless = nil
	}
	return cmp.Or(d.tailless, d.replaced.Load())
}

// logEnd is where a running machine's log ends on its disk.
func (m *simMachine) logEnd() logEnd {
	n := m.node()
	if n == nil {
		return logEnd{}
	}
	h, _, _ := n.o.Log.Entry(n.o.Log.Durable(), nil)
	return logEnd{h.Index, h.Term}
}

// elsewhere is an index up to which a machine other than those has the committed frames.
func (s *sim) elsewhere(than ...*simMachine) (index uint64) {
	for _, m := range s.machines {
		if !slices.Contains(than, m) && !m.gone.Load() {
			index = max(index, m.durablyApplied())
		}
	}
	return index
}

// hasCopies reports whether every damaged frame has a good copy on a machine that is neither gone nor m.
func (s *sim) hasCopies(m *simMachine) bool {
	return !slices.ContainsFunc(s.unmended(), func(f simFlip) bool {
		return !f.m.gone.Load() && f.m != m && f.Last > s.elsewhere(f.m, m)
	})
}

// founded reports whether every machine has heard from a leader. One that has not gives no vote: it cannot tell that
// its disk has not been emptied.
func (s *sim) founded() bool {
	for _, m := range s.machines {
		if s.damage.founded {
			break
		}
		if st, _, err := openStable(m.disk.fs.Clone(), simDir, m.name); err != nil || st.get().Cluster == "" {
			return false
		}
	}
	s.damage.founded = true
	return true
}

// mayForget reports whether the cluster can do without what a machine has.
func (s *sim) mayForget(m *simMachine) bool {
	return s.founded() && cmp.Or(s.forgetful(), m) == m && s.damage.replaced.Load() == nil && s.hasCopies(m)
}

// flip flips a bit on a machine that is down.
func (s *sim) flip(m *simMachine, part bitrot.Part) bool {
	f, err := s.damage.rot.Flip(m.disk.fs, simDir, part, s.elsewhere(m), s.rng)
	if err != nil {
		s.ledger.reportHarm("%s cannot be damaged: %v", m.name, err)
	}
	if f != nil {
		s.ledger.event("%v rots on %s", f, m.name)
		s.damage.flips = append(s.damage.flips, simFlip{f, m})
		s.note("a bit flips in the " + string(part))
	}
	return f != nil
}

// whileOff cuts the power of machines, keeps them down while f runs, and boots them, at once or after a while.
func (s *sim) whileOff(machines []*simMachine, f func()) {
	var off []*simMachine
	for _, m := range machines {
		if m != s.damage.replaced.Load() {
			off = append(off, m)
			m.unplugged.Store(true)
			m.powerOff()
		}
	}
	synctest.Wait() // until their processes have let go of the disks
	f()
	if s.rng.IntN(2) == 0 {
		s.while()
	}
	for _, m := range off {
		m.unplugged.Store(false)
		m.boot()
	}
}

// rotOld flips a bit in an old segment of one machine or more.
func rotOld(s *sim, m *simMachine) {
	some := slices.DeleteFunc(slices.Clone(s.machines), func(x *simMachine) bool {
		return x == s.damage.replaced.Load() || (x != m && s.rng.IntN(2) == 0)
	})
	s.whileOff(some, func() {
		for _, x := range some {
			s.flip(x, bitrot.Old)
		}
	})
}

// rotTail flips a bit in a machine's tail.
func rotTail(s *sim, m *simMachine) {
	if !s.mayForget(m) {
		return
	}
	s.whileOff([]*simMachine{m}, func() {
		var had logEnd
		_, _ = repair.Check(m.disk.fs, simDir, func(f record.Frame) { had = logEnd{f.Index, f.Term} })
		if s.flip(m, bitrot.Tail) {
			if d := &s.damage; d.tailless != m || had.reaches(d.had) {
				d.tailless, d.had = m, had
			}
			m.forget()
		}
	})
}

// forget has a machine that is down count as having nothing.
func (m *simMachine) forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.durable, m.applied = 0, 0
}

// replaceDisk gives a machine an empty disk. An operator then follows the guide, while other things happen.
func replaceDisk(s *sim, m *simMachine) {
	if !s.mayForget(m) {
		return
	}
	s.ledger.event("%s loses its disk", m.name)
	s.damage.tailless = nil
	s.damage.replaced.Store(m)
	m.unplugged.Store(true)
	m.powerOff()
	m.disk.recover()
	m.wiped.Store(true)
	m.forget()
	for _, path := range m.disk.fs.Paths() {
		m.disk.fs.Delete(path)
	}
	s.running.Go(func() {
		s.insist(m.name+" is removed", func(ctx context.Context, n *Node) error {
			if err := n.Remove(ctx, m.name); !errors.Is(err, ErrUnknownNode) {
				return err
			}
			return nil // by an earlier attempt
		})
		m.unplugged.Store(false)
		m.boot()
		p := s.peers[slices.Index(s.machines, m)]
		s.insist(m.name+" is added", func(ctx context.Context, n *Node) error { return n.Add(ctx, p) })
		s.insist(m.name+" is promoted", func(ctx context.Context, n *Node) error { return n.Promote(ctx, m.name) })
		s.note(replacedLine)
		s.damage.replaced.Store(nil)
	})
}

// insist asks whoever leads for a change until it is made.
func (s *sim) insist(what string, change func(context.Context, *Node) error) {
	for ; !s.stopping.Load(); time.Sleep(100 * time.Millisecond) {
		m := s.leader()
		if m == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), simAnswerWait)
		n := m.node()
		done := n != nil && change(ctx, n) == nil
		cancel()
		if done {
			s.ledger.event("%s", what)
			return
		}
	}
}

// openLog opens a machine's log as the program does.
func (l *simLife) openLog() (*aof.Log, *Recovery, error) {
	log, recovery, err := l.tryLog()
	for _, all := range []bool{false, true} {
		if !errors.Is(err, aof.ErrDamaged) {
			break
		}
		if err := Quarantine(l.fsys, simDir, l.m.name, err, all, l.m.s.logger(l.m.name)); err != nil {
			return nil, nil, err
		}
		log, recovery, err = l.tryLog()
	}
	return log, recovery, err
}

func (l *simLife) tryLog() (*aof.Log, *Recovery, error) {
	l.state.mu.Lock()
	l.state.last = 0
	l.state.loaded = 0
	l.state.next = map[uint32]uint64{}
	l.state.mu.Unlock()
	installed, err := FinishInstall(l.fsys, simDir)
	if err != nil {
		return nil, nil, err
	} else if installed > 0 {
		l.m.s.note(installedLine)
	}
	index, err := l.state.load(l.fsys)
	if err != nil {
		return nil, nil, err
	}
	l.checkpointed = index
	recovery := NewRecovery(index, func(f record.Frame) error { l.state.take(&f); return nil })
	log, err := aof.Open(aof.Options{
		Dir: simDir, FS: l.fsys, SegmentBytes: simSegmentBytes,
		FrameBytesMax: simFrameBytes, TailBytes: 4 * simSegmentBytes, Unpaced: true,
		Logger: l.m.s.logger(l.m.name), Committed: recovery.Committed, KnownCommitted: installed,
		ReplayAfter: index, OnSealed: l.sealed, OnDamage: recovery.Damaged, Refillable: true,
	}, recovery.Frame)
	if err != nil {
		return nil, nil, err
	}
	if err := errors.Join(recovery.CommittedUpTo(log.ReliesOn()), recovery.Check(log)); err != nil {
		return nil, nil, errors.Join(err, log.Close())
	}
	for _, first := range log.Verifiable() { // as the program's scrubber does after a start
		_ = log.Verify(first)
	}
	return log, recovery, nil
}

// startOver is Options.Restart.
func (l *simLife) startOver() error {
	l.m.s.ledger.event("%s starts over", l.m.name)
	if n := l.node.Load(); n != nil && n.healing.lost() != nil { // it discards its log
		l.m.s.rotting.Store(true)
	}
	l.m.s.running.Go(func() {
		l.m.end(l, (*simnet.Host).Kill, (*simDisk).kill)
		l.m.boot()
	})
	<-l.dead
	return errors.New("it has ended")
}

// rot is everyFault with tails that rot.
func rot() faults {
	f := everyFault
	f.lasting, f.rotting = 30*time.Second, true
	f.odds = append([]odd{{4, rotTail}}, f.odds...)
	return f
}

// Without the bound the same faults lose what was acknowledged.
func TestSimRotWithoutTheBound(t *testing.T) {
	longSchedule(t)
	t.Parallel()
	f := rot()
	f.odds = append([]odd{{6, witnessRots}}, f.odds...)
	first := firstSeed()
	for seed := first; seed < first+simControlRuns; seed++ {
		if r := simulate(t, seed, 3, unsafeOptions{noBound: true}, f); len(r.harm) > 0 {
			t.Logf("found with seed %d: %s", seed, r.harm[0])
			return
		}
	}
	t.Errorf("%d seeds showed no harm", simControlRuns)
}

// witnessRots lets only the last machine and one other receive anything for a while; then everybody stops, the last one
// rots, and the other comes late.
func witnessRots(s *sim, _ *simMachine) {
	last := s.machines[2]
	other := s.machines[0]
	late := s.machines[1]
	if s.rng.IntN(2) == 0 {
		other, late = late, other
	}
	s.net.Heal()
	s.split([]*simMachine{late}, []*simMachine{last, other})
	time.Sleep(2 * time.Second)
	other.powerOff()
	late.powerOff()
	rotTail(s, last)
	late.boot()
	s.net.Heal()
	s.late(other)
}
