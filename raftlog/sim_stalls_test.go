package raftlog

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

// In virtual time a goroutine that can run always does, so nothing can happen between two of its statements. On an
// overloaded machine anything can. Here goroutines stand still where they call out: at every line that they log, raft's
// included, and in the callbacks of the node and its transport.

// simStalls is where a machine's goroutines stand still, and whose port refuses them.
type simStalls struct {
	mu      sync.Mutex
	rng     *rand.Rand
	next    map[string]time.Duration // by place: the next goroutine there stands still so long
	odds    int                      // one in so many does anywhere; 0: none
	frozen  time.Time                // until when all do
	refused atomic.Pointer[string]
}

// simPlaces are those that matter most to a lease. The first ones are lines of the log.
var simPlaces = []string{
	"leader", "no longer leader", "transferring leadership", "entering follower state", "election won",
	"Leading", "Voters", "MayElect", "MayTakeOver", "OnProgress", "Leader", "read",
}

const simStallMax = 1500 * time.Millisecond

func (st *simStalls) change(f func()) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.next == nil {
		st.next = map[string]time.Duration{}
	}
	f()
}

// at has the caller stand still, if that is due.
func (l *simLife) at(place string) {
	var d time.Duration
	st := &l.m.stalls
	st.change(func() {
		d = max(st.next[place], time.Until(st.frozen))
		delete(st.next, place)
		if st.odds > 0 && st.rng.IntN(st.odds) == 0 {
			d += simStallMax >> st.rng.IntN(8)
		}
	})
	if d > 0 {
		select {
		case <-time.After(d):
		case <-l.dead:
		}
	}
}

type stallingLog struct {
	slog.Handler
	l *simLife
}

func (h stallingLog) Enabled(context.Context, slog.Level) bool { return true }

func (h stallingLog) Handle(ctx context.Context, r slog.Record) error {
	h.l.at(r.Message)
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h stallingLog) WithAttrs(a []slog.Attr) slog.Handler {
	return stallingLog{h.Handler.WithAttrs(a), h.l}
}

// rewire is Options.rewire.
func (l *simLife) rewire(n *Node, w *wiring) {
	l.m.s.unsafe.rewire(n, w)
	o, t := n.o, w.transport
	n.o.Logger = slog.New(stallingLog{o.Logger.Handler(), l})
	n.o.Leading = func(won bool) { o.Leading(won); l.at("Leading") }
	n.o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if refused := l.m.stalls.refused.Load(); refused != nil && *refused == addr {
			return nil, syscall.ECONNREFUSED
		}
		return o.Dial(ctx, addr)
	}
	w.transport.Dial = n.o.Dial
	w.transport.Voters = func() []raft.ServerID { defer l.at("Voters"); return t.Voters() }
	w.transport.OnProgress = func() { l.at("OnProgress"); t.OnProgress() }
	w.transport.OnLeaderHeartbeat = func(h *transport.Hello) { l.at("Leader"); t.OnLeaderHeartbeat(h) }
	w.transport.MayTakeOver = func(id string) error { defer l.at("MayTakeOver"); return t.MayTakeOver(id) }
	w.transport.MayElect = func(id string, index, term uint64) error {
		defer l.at("MayElect")
		return t.MayElect(id, index, term)
	}
}

func (m *simMachine) stallNext(place string, d time.Duration) {
	m.s.ledger.event("%s will stall for %v at %q", m.name, d, place)
	m.stalls.change(func() { m.stalls.next[place] = d })
}

func (s *sim) upTo(d time.Duration) time.Duration { return time.Duration(s.rng.Int64N(int64(d))) }

// stallOne has one goroutine of any machine stand still.
func stallOne(s *sim, _ *simMachine) {
	s.machines[s.rng.IntN(len(s.machines))].stallNext(simPlaces[s.rng.IntN(len(simPlaces))], s.upTo(2*simStallMax))
}

// stallSuccessor has the next leader's goroutine that follows raft stand still as soon as it serves.
func stallSuccessor(s *sim, _ *simMachine) {
	for _, m := range s.machines {
		m.stallNext("leader", s.upTo(3*simStallMax))
	}
	if leader := s.leader(); leader != nil {
		handOver(s, leader)
	}
}

// usurp has a node stand for election as if a TimeoutNow had just arrived, from whenever.
func usurp(s *sim, _ *simMachine) {
	m := s.machines[s.rng.IntN(len(s.machines))]
	if n := m.node(); n != nil && n.raft.State() == raft.Follower {
		s.ledger.event("%s stands for election", m.name)
		s.running.Go(n.transport.InjectTimeoutNow)
	}
}

// stallMachine has a machine's goroutines stand still here and there for a while.
func stallMachine(s *sim, m *simMachine) {
	s.ledger.event("%s is overloaded", m.name)
	st, seed := &m.stalls, s.rng.Uint64()
	st.change(func() { st.odds, st.rng = 50, rand.New(rand.NewPCG(seed, 0)) })
	time.AfterFunc(s.upTo(simStallMax), func() { st.change(func() { st.odds = 0 }) })
}

// freeze pauses a process for a while, together with every goroutine that calls out.
func freeze(s *sim, m *simMachine) {
	l := m.current()
	d := s.upTo(simStallMax)
	if l != nil {
		s.ledger.event("%s is frozen for %v", m.name, d)
		m.stalls.change(func() { m.stalls.frozen = time.Now().Add(d) })
		l.pause()
		time.AfterFunc(d, l.resume)
	}
}

// takeForDead makes a live leader look dead: it closes a connection, its port refuses, and it is cut off.
func takeForDead(s *sim, _ *simMachine) {
	leader := s.leader()
	if leader == nil {
		return
	}
	s.ledger.event("%s is taken for dead", leader.name)
	for _, m := range s.machines {
		if n := m.node(); n != nil && m != leader {
			m.stalls.refused.Store(new(simAddr(leader.name)))
			s.split([]*simMachine{m}, []*simMachine{leader})
			s.running.Go(func() {
				time.Sleep(10 * time.Millisecond) // the others get what is under way, so that any can win
				n.onPeerGone(raft.ServerID(leader.name), true)
			})
			defer s.join([]*simMachine{m}, []*simMachine{leader})
			defer m.stalls.refused.Store(nil)
		}
	}
	time.Sleep(heartbeatDefault)
}

// checkRead judges a node that passes for the leader. It must have applied all that was acknowledged. That finds
// something only if a client happens to have written, so it is also enough that a later term has begun to serve.
func (m *simMachine) checkRead(l *simLife, n *Node, how string, passes func() bool) {
	acknowledged, newest := m.s.ledger.acknowledged(), uint64(0)
	for _, x := range m.s.machines {
		if other := x.node(); other != nil {
			newest = max(newest, other.leadership.term.Load())
		}
	}
	if !passes() {
		return
	}
	if term := n.leadership.term.Load(); term < newest && !l.over() {
		m.s.ledger.reportHarm("%s %s in term %d, after term %d has begun", m.name, how, term, newest)
	}
	l.at("read")
	l.mustHaveApplied(acknowledged, how)
}

var stallFaults = faults{
	lasting: 20 * time.Second, pauseMin: 20 * time.Millisecond, pauseMax: 420 * time.Millisecond,
	odds: []odd{
		{8, stallOne},
		{2, stallSuccessor},
		{6, usurp},
		{2, stallMachine},
		{2, freeze},
		{2, takeForDead},
		{5, handOver},
		{2, depose},
		{2, isolate},
		{4, healNetwork},
		{1, restart},
		{2, crashOrBoot},
		{3, bootAll},
	},
}

func TestSimStalls(t *testing.T) {
	longSchedule(t)
	t.Parallel()
	runSims(t, 3, testkit.BriefOrLong(1, 10), stallFaults)
}

func TestSimStallsOfFiveNodes(t *testing.T) {
	testkit.LongOnly(t)
	longSchedule(t)
	t.Parallel()
	runSims(t, 5, 5, stallFaults)
}

// watched is direct with the checks of leases, from a moment at which the leader has one.
func watched(t *testing.T, schedule func(s *sim, leader *simMachine)) {
	t.Helper()
	t.Parallel()
	direct(t, func(s *sim, leader *simMachine) {
		defer s.watch()()
		time.Sleep(leaseDefault)
		schedule(s, leader)
	})
}

// successorOf waits until another machine serves, and tells for how long it had been elected by then.
func (s *sim) successorOf(old *simMachine) (next *simMachine, waited time.Duration) {
	for end := time.Now().Add(simAgreeTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		for _, m := range s.machines {
			switch n := m.node(); {
			case m == old || n == nil:
			case n.Leading():
				return m, waited
			case n.raft.State() == raft.Leader:
				waited += time.Millisecond
			}
		}
	}
	s.ledger.reportHarm("%s has no successor", old.name)
	return old, waited
}

func TestSimALiveLeaderIsTakenForDead(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(s *sim, leader *simMachine) {
		for tries := 0; s.leader() == leader && tries < 20; tries++ { // a candidate that lacks an entry loses
			takeForDead(s, leader)
			time.Sleep(time.Second)
		}
		s.successorOf(leader)
	})
}

// A killed leader costs at most its lease, and one that hands over or has long been silent costs nothing.
func TestSimWhatALeaseCostsAFailover(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(s *sim, leader *simMachine) {
		const barrier = leaseDefault / 4 // more than its commit takes
		replace := func(how string, end func(), most time.Duration) {
			old, waited := leader, time.Duration(0)
			s.running.Go(end)
			if leader, waited = s.successorOf(old); waited > most {
				s.ledger.reportHarm("after %s the winner waited %v", how, waited)
			}
			old.boot()
			time.Sleep(time.Second)
		}
		replace("a transfer", func() { _ = handOverTo(s.machines[0], s.machines[1]) }, barrier)
		replace("a kill", leader.kill, leaseDefault+barrier)
		replace("a power cut", leader.powerOff, barrier)
	})
}

// The goroutine that follows raft stands still, while raft loses its term, votes, and wins a later one.
func TestSimALeaderThatHasNotNoticed(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(s *sim, first *simMachine) {
		m := s.other(first)
		m.stallNext("leader", 3*time.Second)
		_ = handOverTo(first, m)
		s.successorOf(first)
		time.Sleep(leaseDefault)
		for _, next := range []*simMachine{first, m} {
			next.node().transport.InjectTimeoutNow()
			time.Sleep(time.Second)
		}
	})
}

// A transfer fails, the old leader loses and regains its office, and then its TimeoutNow takes effect.
func TestSimATimeoutNowThatComesLate(t *testing.T) {
	testkit.Slow(t)
	watched(t, func(s *sim, leader *simMachine) {
		late, third := s.machines[1], s.machines[2]
		late.stallNext("MayTakeOver", 3*time.Second)
		due := time.After(3*time.Second - 20*time.Millisecond)
		_ = handOverTo(leader, late)
		s.awaitLeading(third)
		s.awaitLeading(leader)
		<-due
		s.net.Block(late.name, leader.name)
		s.net.Block(third.name, leader.name)
		time.Sleep(heartbeatDefault)
	})
}
