package raftlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
	"ayder/test/testkit/simnet"
)

// member is a node in this process, on a simulated network, with one goroutine as its loop.
type member struct {
	t    *testing.T
	id   string
	dir  string
	addr string
	c    *testCluster
	host *simnet.Host
	opts func(*Options)
	fs   aof.FS
	tail int64 // aof.Options.TailBytes

	doubled int // how often the sizes of segments and frames are

	log  *aof.Log
	node *Node
	p    *Proposer
	loop chan func()
	done chan struct{}

	sealed   atomic.Uint64 // last index of the newest sealed segment
	restarts atomic.Int32  // how often the node asked for one

	mu      sync.Mutex
	applied []string // values in order
	indexes []uint64
}

type testCluster struct {
	t       *testing.T
	net     *simnet.Network
	members []*member
	stopped []*raft.Raft
}

var payload = record.Stream{Topic: 1}

// The tests' logs are small. A segment holds about 24 large values.
const (
	testSegmentBytes = 128 << 10
	testFrameBytes   = 8 << 10
	largeValueBytes  = 5 << 10
)

// onCluster runs a test in virtual time, so that it waits for no timeout and a busy machine causes no election. Its
// members n1… have empty directories, and none runs yet.
func onCluster(t *testing.T, n int, test func(t *testing.T, c *testCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, net: simnet.New(1)}
		for i := range n {
			id := fmt.Sprintf("n%d", i+1)
			m := &member{t: t, id: id, dir: "/data", addr: addrOf(id), c: c, host: c.net.Boot(id)}
			m.wipe()
			c.members = append(c.members, m)
		}
		defer c.close()
		test(t, c)
	})
}

func addrOf(name string) string { return name + ":7000" }

// close ends every goroutine, as a bubble must.
func (c *testCluster) close() {
	c.stopAll()
	time.Sleep(time.Minute) // for calls that the test left under way
	for _, r := range c.stopped {
		answerStuck(r)
	}
}

func (c *testCluster) stopAll() {
	for _, m := range c.members {
		m.stop()
	}
}

// stranger is a bare transport on a machine of its own. It says hello as h, and sends what the test says.
func (c *testCluster) stranger(h transport.Hello, o transport.Options) *transport.Transport {
	name := "stranger-" + h.NodeID
	host := c.net.Boot(name)
	l, err := host.Listen(addrOf(name))
	if err != nil {
		c.t.Fatal(err)
	}
	o.Listener = l
	o.Dial = host.Dial
	o.Self = func() transport.Hello { return h }
	o.LocalDurable, o.Voters = func() uint64 { return 0 }, func() []raft.ServerID { return nil }
	tr := transport.New(o)
	c.t.Cleanup(func() { _ = tr.Close() })
	return tr
}

func rpcHeader(id, addr string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(addr)}
}

// wipe gives a member an empty disk.
func (m *member) wipe() { m.fs = aoftest.NewMemFS(1) }

// useRealDisk gives a member an empty directory of the operating system's.
func (m *member) useRealDisk() { m.fs, m.dir = aof.OS(), m.t.TempDir() }

// files returns the paths of the member's files that match a pattern, in order.
func (m *member) files(pattern string) (paths []string) {
	pattern = filepath.Join(m.dir, pattern)
	names, _ := m.fs.List(filepath.Dir(pattern)) // a missing directory has none
	for _, name := range names {
		if ok, _ := filepath.Match(filepath.Base(pattern), name); ok {
			paths = append(paths, filepath.Join(filepath.Dir(pattern), name))
		}
	}
	slices.Sort(paths)
	return paths
}

func (m *member) logOptions() aof.Options {
	return aof.Options{
		Dir: m.dir, FS: m.fs, SegmentBytes: testSegmentBytes << m.doubled, FrameBytesMax: testFrameBytes << m.doubled,
		TailBytes: m.tail, Unpaced: true,
	}
}

func (m *member) listen() net.Listener {
	l, err := m.host.Listen(m.addr)
	if err != nil {
		m.t.Fatal(err)
	}
	return l
}

func (c *testCluster) peers() (ps []Peer) {
	for i, m := range c.members {
		ps = append(ps, Peer{ID: m.id, RaftAddr: m.addr, HTTPAddr: "h" + m.addr, Priority: 100 - i})
	}
	return ps
}

func testLogger(t *testing.T, id string) *slog.Logger {
	if os.Getenv("AYDER_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	h := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})
	return slog.New(h).With("node", id, "test", t.Name())
}

// start opens the log and starts the node; what was applied before is forgotten and comes again.
func (m *member) start(bootstrap bool) {
	t := m.t
	t.Helper()
	m.applied, m.indexes = nil, nil
	checkpoint, _, err := aof.LoadCheckpoint(m.fs, m.dir, testLogger(t, m.id))
	if err != nil {
		t.Fatal(err)
	}
	rec := NewRecovery(checkpoint, func(f record.Frame) error { m.apply(f); return nil })
	logOptions := m.logOptions()
	logOptions.Logger = testLogger(t, m.id)
	logOptions.ReplayAfter = checkpoint
	logOptions.OnSealed = m.sealed.Store
	logOptions.OnDamage, logOptions.Refillable = rec.Damaged, true
	log, err := aof.Open(logOptions, rec.Frame)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Must(t, errors.Join(rec.CommittedUpTo(log, 0), rec.Check(log)))
	m.log = log
	m.loop = make(chan func(), 1024)
	m.done = make(chan struct{})
	o := Options{
		Log: log, Dir: m.dir, FS: m.fs, NodeID: m.id, Peers: m.c.peers(), Recovery: rec, Bootstrap: bootstrap,
		Listener: m.listen(), Dial: m.host.Dial,
		Apply: m.committed, PriorityHold: time.Hour, Logger: testLogger(t, m.id),
		Restart: m.askForRestart,
		Fatal:   func(err error) { t.Logf("%s: fatal: %v", m.id, err) },
	}
	if m.opts != nil {
		m.opts(&o)
	}
	if m.node, err = Start(o); err != nil {
		t.Fatal(err)
	}
	loop := m.loop
	m.p = m.node.NewProposer(func() { m.post(loop, func() { m.p.Deliver() }) })
	go func() {
		defer close(m.done)
		for fn := range loop {
			fn()
		}
	}()
}

// askForRestart is Options.Restart. A real one never returns. This one gives the test time to stop the node, because
// the leader's next offer would undo the install.
func (m *member) askForRestart() error {
	m.restarts.Add(1)
	time.Sleep(time.Second)
	return errors.New("the test starts it over")
}

// awaitRestart waits until the member asks to be restarted. No other may have asked.
func (m *member) awaitRestart() {
	m.t.Helper()
	if !testkit.Within(3*time.Minute, func() bool { return m.restarts.Load() > 0 }) {
		m.t.Fatalf("%s does not start over: %+v", m.id, m.node.Status())
	}
	for _, other := range m.c.others(m) {
		if other.restarts.Load() > 0 {
			m.t.Fatal(other.id, "starts over")
		}
	}
}

// install stops the member, and starts it with the files that it has fetched.
func (m *member) install() {
	m.t.Helper()
	m.stop()
	if installed, err := FinishInstall(m.fs, m.dir); installed == 0 || err != nil {
		m.t.Fatal(installed, err)
	}
	if again, err := FinishInstall(m.fs, m.dir); again != 0 || err != nil {
		m.t.Fatal("twice", again, err)
	}
	m.start(false)
}

// post gives the loop something to do, unless it is gone.
func (m *member) post(loop chan func(), fn func()) {
	defer func() { _ = recover() }() // a wake after the end
	loop <- fn
}

// committed is Options.Apply.
func (m *member) committed(fs []Committed) {
	for _, f := range fs {
		for _, b := range f.Own {
			m.post(m.loop, func() { b.Done(b, nil) })
		}
		m.apply(f.Frame)
	}
}

func (m *member) apply(f record.Frame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		rs := sec.Records()
		for r, ok := rs.Next(); ok; r, ok = rs.Next() {
			m.applied = append(m.applied, string(r.Value))
			m.indexes = append(m.indexes, f.Index)
		}
	}
}

func (m *member) values() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.applied)
}

// stop ends the node and closes its log.
func (m *member) stop() {
	if m.node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := m.node.Shutdown(ctx); err != nil {
		m.t.Errorf("%s: %v", m.id, err)
	}
	close(m.loop)
	<-m.done
	m.c.stopped = append(m.c.stopped, m.node.raft)
	m.node = nil
	if err := m.log.Close(); err != nil {
		m.t.Errorf("%s: %v", m.id, err)
	}
}

// propose has the value committed by this member. The offset of each record is taken from a counter that only this test
// knows: the log wants growing ones.
func (m *member) propose(value string, offset uint64) error {
	result := make(chan error, 1)
	m.loop <- func() {
		if err := m.p.Admit(); err != nil {
			result <- err
			return
		}
		b := record.NewBatch()
		b.TimeMs = 1000
		b.AppendRecord(payload, offset, &record.Record{Value: []byte(value)})
		b.Done = func(_ *record.Batch, err error) { result <- err }
		m.p.Append(b)
	}
	select {
	case err := <-result:
		return err
	case <-time.After(30 * time.Second):
		return errors.New("no outcome")
	}
}

// startAll starts the members; the first one founds the cluster.
func (c *testCluster) startAll() {
	c.t.Helper()
	for i, m := range c.members {
		m.start(i == 0)
	}
}

// besides is a member of three that is not l, nor the first one.
func (c *testCluster) besides(l *member) *member {
	if c.members[1] == l {
		return c.members[2]
	}
	return c.members[1]
}

// leader waits for one.
func (c *testCluster) leader() (l *member) {
	c.t.Helper()
	testkit.Eventually(c.t, "a leader", func() bool {
		for _, m := range c.members {
			if m.node != nil && m.node.Leading() {
				l = m
				return true
			}
		}
		return false
	})
	return l
}

// elect has leadership handed over to m, and waits until m leads.
func (c *testCluster) elect(m *member) {
	c.t.Helper()
	testkit.Eventually(c.t, m.id+" leads", func() bool {
		if l := c.leader(); l != m {
			_ = l.node.Transfer(c.t.Context(), m.id)
		}
		return m.node.Leading()
	})
}

// write has values committed by whoever leads, each once.
func (c *testCluster) write(first, n int) (want []string) {
	c.t.Helper()
	for i := first; i < first+n; i++ {
		v := fmt.Sprintf("v%d", i)
		c.commit(v, i)
		want = append(want, v)
	}
	return want
}

// commit appends a value at offset, whoever leads and however long a leader cannot take it.
func (c *testCluster) commit(v string, offset int) {
	c.t.Helper()
	testkit.Eventually(c.t, fmt.Sprint("the commit at ", offset), func() bool {
		err := c.leader().propose(v, uint64(offset))
		switch {
		case errors.Is(err, ErrLeadershipLost): // the next leader knows what became of it
			return slices.Contains(c.leader().values(), v)
		case err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, aof.ErrBusy):
			c.t.Fatal(err)
		}
		return err == nil
	})
}

func (c *testCluster) agree(want []string) {
	c.t.Helper()
	for _, m := range c.members {
		if m.node == nil {
			continue
		}
		testkit.Eventually(c.t, m.id+" has everything", func() bool { return len(m.values()) >= len(want) })
		if got := m.values(); !slices.Equal(got, want) {
			c.t.Fatalf("%s has %.10q, want %.10q", m.id, got, want)
		}
	}
}

func (c *testCluster) others(m *member) (all []*member) {
	for _, x := range c.members {
		if x != m {
			all = append(all, x)
		}
	}
	return all
}
