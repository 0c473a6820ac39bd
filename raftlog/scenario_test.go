package raftlog

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
	"ayder/test/testkit/simnet"
)

// scenario is a cluster under load, for schedules that reach into a node. Random faults are in test/simulation.
//
// Throughout, no two members may apply different values at one index, and a member that passes for the leader must
// have applied all that was acknowledged, and must be of the newest term that has served.
type scenario struct {
	*testCluster
	acked   atomic.Int64
	ended   atomic.Int64 // members, by Options.Fatal
	refused atomic.Pointer[member]

	mu      sync.Mutex
	running map[*member]*Node
	applied map[uint64]string
	index   uint64 // the highest that was acknowledged
	harm    []string
	stalls  map[stall]time.Duration
	disks   map[*member]*slowDisk
}

// stall is where a member's next goroutine stands still: at a line of the log, or in MayTakeOver.
type stall struct {
	m     *member
	place string
}

// direct runs a schedule on a cluster of three. In the end all faults go, and writes must come back.
func direct(t *testing.T, schedule func(t *testing.T, s *scenario, leader *member)) {
	testkit.Slow(t)
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		s := newScenario(c, func(*Options) {})
		defer s.load()()
		leader := s.awaitLeading(c.members[0])
		time.Sleep(time.Second)
		schedule(t, s, leader)
		s.heal()
		before := s.acked.Load()
		testkit.Eventually(t, "writes come back", func() bool { return s.acked.Load() > before+1 })
		for _, text := range s.harms() {
			t.Error(text)
		}
	})
}

func newScenario(c *testCluster, more func(*Options)) *scenario {
	s := &scenario{
		testCluster: c, running: map[*member]*Node{}, applied: map[uint64]string{},
		stalls: map[stall]time.Duration{}, disks: map[*member]*slowDisk{},
	}
	for _, m := range c.members {
		s.disks[m] = &slowDisk{}
		m.opts = func(o *Options) {
			s.observe(m, o)
			more(o)
		}
	}
	s.heal()
	return s
}

func (s *scenario) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *scenario) harms() (all []string) {
	s.locked(func() { all = s.harm[:min(len(s.harm), 5)] })
	return all
}

func (s *scenario) nodes() (all map[*member]*Node) {
	s.locked(func() { all = maps.Clone(s.running) })
	return all
}

func (s *scenario) observe(m *member, o *Options) {
	o.Fatal = func(error) { s.ended.Add(1) }
	o.Logger = slog.New(stallingLog{o.Logger.Handler(), func(line string) { s.standStill(m, line) }})
	o.Apply = func(all []Committed) {
		s.locked(func() {
			for _, c := range all {
				value := fmt.Sprint(c.Frame.Term, c.Frame.Payload)
				if other, known := s.applied[c.Frame.Index]; known && other != value {
					s.harm = append(s.harm, fmt.Sprintf("%s applies another entry at index %d", m.id, c.Frame.Index))
				}
				s.applied[c.Frame.Index] = value
			}
		})
		m.committed(all)
	}
	dial := o.Dial
	o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if refused := s.refused.Load(); refused != nil && refused.addr == addr {
			return nil, syscall.ECONNREFUSED
		}
		return dial(ctx, addr)
	}
	o.rewire = func(_ *Node, w *wiring) {
		may := w.transport.MayTakeOver
		w.transport.MayTakeOver = func(id string) error {
			defer s.standStill(m, "MayTakeOver")
			return may(id)
		}
	}
}

func (s *scenario) stallNext(m *member, place string, d time.Duration) {
	s.locked(func() { s.stalls[stall{m, place}] = d })
}

func (s *scenario) standStill(m *member, place string) {
	var d time.Duration
	s.locked(func() {
		d = s.stalls[stall{m, place}]
		delete(s.stalls, stall{m, place})
	})
	time.Sleep(d)
}

type stallingLog struct {
	slog.Handler
	at func(line string)
}

func (h stallingLog) Enabled(context.Context, slog.Level) bool { return true }

func (h stallingLog) Handle(ctx context.Context, r slog.Record) error {
	h.at(r.Message)
	return h.Handler.Handle(ctx, r)
}

func (h stallingLog) WithAttrs(a []slog.Attr) slog.Handler {
	return stallingLog{h.Handler.WithAttrs(a), h.at}
}

// load begins the writes and the checks of leases. The function that it returns ends them, and all faults of disks.
func (s *scenario) load() (stop func()) {
	var all sync.WaitGroup
	var stopped atomic.Bool
	repeat := func(step func()) {
		all.Go(func() {
			for ; !stopped.Load(); time.Sleep(5 * time.Millisecond) {
				step()
			}
		})
	}
	var offset atomic.Uint64
	for _, m := range s.members {
		repeat(func() { s.writeAt(m, offset.Add(1)) })
		repeat(func() { s.checkRead(m, "has a lease", (*Node).Leased) })
		repeat(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
			defer cancel()
			s.checkRead(m, "passes a read barrier", func(n *Node) bool { return n.ReadBarrier(ctx) == nil })
		})
	}
	return func() {
		stopped.Store(true)
		for _, d := range s.disks {
			d.mend()
		}
		all.Wait()
	}
}

func (s *scenario) writeAt(m *member, offset uint64) {
	b, done := record.NewBatch(), make(chan error, 1)
	b.AppendRecord(record.Stream{Topic: uint32(offset)}, 0, &record.Record{Value: []byte(m.id)})
	b.Done = func(_ *record.Batch, err error) { done <- err }
	s.mu.Lock()
	if n := s.running[m]; n == nil || !n.Leading() {
		s.mu.Unlock()
		return
	}
	m.loop <- func() {
		if err := m.p.Admit(); err != nil {
			done <- err
		} else {
			m.p.Append(b)
		}
	}
	s.mu.Unlock()
	select {
	case err := <-done:
		if err == nil {
			s.locked(func() { s.index = max(s.index, b.Index) })
			s.acked.Add(1)
		}
	case <-time.After(2 * time.Second):
	}
}

func (s *scenario) checkRead(m *member, how string, passes func(*Node) bool) {
	var acked, newest uint64
	s.locked(func() { acked = s.index })
	nodes := s.nodes()
	for _, n := range nodes {
		newest = max(newest, n.leadership.term.Load())
	}
	n := nodes[m]
	if n == nil || !n.Leading() || !passes(n) || s.nodes()[m] != n {
		return
	}
	if term, applied := n.leadership.term.Load(), n.Applied(); term < newest || applied < acked {
		s.locked(func() {
			s.harm = append(s.harm, fmt.Sprintf("%s %s in term %d at index %d, after term %d has begun and index %d "+
				"was acknowledged", m.id, how, term, applied, newest, acked))
		})
	}
}

// heal ends every fault, and starts what is down.
func (s *scenario) heal() {
	s.net.Heal()
	for _, m := range s.members {
		s.disks[m].mend()
		s.boot(m)
	}
}

func (s *scenario) boot(m *member) {
	if m.node != nil {
		return
	}
	m.host = s.net.Boot(m.id)
	m.fs.(*aoftest.MemFS).Pace(s.disks[m].pace)
	m.start(m == s.members[0])
	s.locked(func() { s.running[m] = m.node })
}

func (s *scenario) kill(m *member)     { s.end(m, (*simnet.Host).Kill, (*aoftest.MemFS).Kill) }
func (s *scenario) powerOff(m *member) { s.end(m, (*simnet.Host).PowerOff, (*aoftest.MemFS).Crash) }

// end cuts a member off, and lets it wind down on a disk that its machine no longer has.
func (s *scenario) end(m *member, cut func(*simnet.Host), lose func(*aoftest.MemFS)) {
	s.locked(func() { delete(s.running, m) })
	cut(m.host)
	left := m.fs.(*aoftest.MemFS).Clone()
	lose(left)
	s.disks[m].mend()
	m.stop()
	m.fs = left
}

// serving returns a member that leads, or nil.
func (s *scenario) serving() *member {
	for m, n := range s.nodes() {
		if n.Leading() {
			return m
		}
	}
	return nil
}

// awaitLeading has leadership handed over to a member until it leads.
func (s *scenario) awaitLeading(m *member) *member {
	testkit.Eventually(s.t, m.id+" leads", func() bool {
		if now := s.serving(); now != nil && now != m {
			_ = handOver(now, m) // the next try follows
		}
		return m.node.Leading()
	})
	return m
}

func handOver(from, to *member) error {
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
	defer cancel()
	return from.node.Transfer(ctx, to.id)
}

// split cuts every connection between two groups.
func (s *scenario) split(left, right []*member) {
	for _, a := range left {
		for _, b := range right {
			s.net.Block(a.id, b.id)
			s.net.Block(b.id, a.id)
		}
	}
}

// longestGap is the longest time without an acknowledgement while a time passes.
func (s *scenario) longestGap(during time.Duration) (longest time.Duration) {
	last, at := s.acked.Load(), time.Now()
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if n := s.acked.Load(); n != last {
			last, at = n, time.Now()
		}
		longest = max(longest, time.Since(at))
	}
	return longest
}

// slowDisk delays only the writes of the log's thread and of the node's state. Others may hold a mutex, and a goroutine
// that waits for one keeps virtual time from moving.
type slowDisk struct {
	delay       atomic.Int64
	hung, stuck atomic.Bool // all of those writes wait, or only the log's
}

func (d *slowDisk) mend() {
	d.delay.Store(0)
	d.hung.Store(false)
	d.stuck.Store(false)
}

func (d *slowDisk) pace(int) {
	ofLog := calledBy("aof.(*Thread).write")
	if !ofLog && !calledBy("raftlog.(*stateFile).write") {
		return
	}
	time.Sleep(200*time.Microsecond + time.Duration(d.delay.Load()))
	for d.hung.Load() || (ofLog && d.stuck.Load()) {
		time.Sleep(5 * time.Millisecond)
	}
}

func calledBy(function string) bool {
	var pcs [32]uintptr
	for frames, more := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])]), true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasSuffix(f.Function, function) {
			return true
		}
	}
	return false
}
