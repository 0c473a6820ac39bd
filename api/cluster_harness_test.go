package api

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/raftlog"
)

// A cluster without other nodes: a replicated log whose commits the test decides, and a Cluster that says what the test
// wants. It stands in for package raftlog. Its calls come from the test's goroutine, as raft's come from one.

// repLog is a log whose batches are proposals until the test commits or loses them.
type repLog struct {
	*memLog // what is committed, for readers

	mu         sync.Mutex
	accepting  bool
	manual     bool // commits wait for the test
	term       uint64
	last       uint64 // index of the last proposal or foreign frame
	stored     uint64 // index of the last frame that is committed
	pending    []*proposal
	everywhere uint64
	behind     bool   // everywhere does not follow the commits by itself
	ownDisk    uint64 // if set, this node's disk has nothing beyond it
	holders    int
	voters     int
	writers    []*repWriter
	work       chan struct{} // there may be something to commit
}

// proposal is a frame between Append and its end.
type proposal struct {
	batches []*record.Batch
	loops   []*netpoll.Loop // of each
	frame   []byte
}

// repWriter is one loop's Log.
type repWriter struct {
	*repLog
	loop   *netpoll.Loop
	wake   func()
	wanted uint64
}

func (w *repWriter) Admit() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.accepting {
		return raftlog.ErrNotLeader
	}
	return w.Writer(w.loop).Admit()
}

func (w *repWriter) Deliver() {}

func (w *repWriter) Append(b *record.Batch) {
	w.PrepareAppend(b)
	w.AppendPrepared([]*record.Batch{b})
}

func (w *repWriter) PrepareAppend(b *record.Batch) { b.Prepared = w.loop }

func (w *repWriter) AppendPrepared(parts []*record.Batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.accepting {
		w.CancelPrepared(parts)
		return
	}
	w.last++
	frame := record.Joined(parts).Seal(record.Header{Index: w.last, Term: w.term}, 1)
	for _, b := range parts {
		b.SealedIn(frame)
	}
	w.pending = append(w.pending, proposalOf(parts, frame))
	w.wakePump()
}

func (w *repWriter) CancelPrepared(parts []*record.Batch) {
	proposalOf(parts, nil).fail(raftlog.ErrNotProposed)
}

func (p *proposal) fail(err error) { p.each(func(b *record.Batch) { b.Done(b, err) }) }

// loop is that of the first batch.
func (p *proposal) loop() *netpoll.Loop { return p.loops[0] }

// each runs f for each batch, on its loop.
func (p *proposal) each(f func(*record.Batch)) {
	for i, b := range p.batches {
		p.loops[i].Post(func() { f(b) })
	}
}

func proposalOf(parts []*record.Batch, frame []byte) *proposal {
	p := &proposal{batches: parts, frame: frame}
	for _, b := range parts {
		p.loops = append(p.loops, b.Prepared.(*netpoll.Loop))
	}
	return p
}

func (w *repWriter) CommitIndex() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stored
}

func (w *repWriter) IndexOnAllVoters() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.everywhere
}

func (w *repWriter) ReplicaCount(index uint64) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index <= w.everywhere {
		return w.voters
	}
	return w.holders
}

func (w *repWriter) DurableIndex() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.ownDisk, w.last)
}

func (w *repWriter) WakeWhenDurable(index uint64) {
	if w.DurableIndex() >= index {
		w.wake()
	}
}

func (w *repWriter) Held() bool { return false }

func (w *repWriter) WakeWhenOnAllVoters(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted = index
	if w.everywhere >= index {
		w.wake()
	}
}

func (r *repLog) wakePump() {
	select {
	case r.work <- struct{}{}:
	default:
	}
}

// take removes up to n of the oldest proposals, all if n is negative.
func (r *repLog) take(n int) []*proposal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n < 0 || n > len(r.pending) {
		n = len(r.pending)
	}
	taken := r.pending[:n:n]
	r.pending = r.pending[n:]
	return taken
}

// proposed is how many batches are neither committed nor lost.
func (r *repLog) proposed() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.pending)
}

func (r *repLog) with(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	manual := r.manual
	f()
	if manual && !r.manual {
		r.wakePump()
	}
}

// fakeCluster is the Cluster that the server asks.
type fakeCluster struct {
	changed func() // Broker.LeaderChanged
	mu      sync.Mutex
	status  raftlog.Status
	leading bool
	leased  bool
	age     time.Duration
	ageless bool // the age is unknown
	hold    bool
	asked   []func(error) // barriers that are held
	refusal error         // of barriers
	changes []raftlog.Peer
	aborted int // changes whose context has ended
	verbs   []string
	fault   error         // of changes
	lasting bool          // a transfer changes nothing by itself
	block   chan struct{} // changes wait for this, if it is set, or for their context
}

func (c *fakeCluster) set(f func(c *fakeCluster)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	leader := c.status.Leader
	addr := c.status.LeaderHTTP
	term := c.status.Term
	leading := c.leading
	f(c)
	st := &c.status
	if c.changed != nil && (st.Leader != leader || st.LeaderHTTP != addr || st.Term != term || c.leading != leading) {
		c.changed()
	}
}

func (c *fakeCluster) Status() *raftlog.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := c.status
	st.Members = slices.Clone(st.Members)
	return &st
}

func (c *fakeCluster) Leading() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leading
}

func (c *fakeCluster) Age() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.age, !c.ageless
}

func (c *fakeCluster) Leased() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leading && c.leased
}

// ReadBarrier outlasts its deadline when it is held, so that it does not matter how slow the test is.
func (c *fakeCluster) ReadBarrier(context.Context) error {
	result := make(chan error, 1)
	c.set(func(c *fakeCluster) {
		if c.hold {
			c.asked = append(c.asked, func(err error) { result <- err })
		} else {
			result <- c.refusal
		}
	})
	return <-result
}

// barriers is how many are held.
func (c *fakeCluster) barriers() (n int) {
	c.set(func(c *fakeCluster) { n = len(c.asked) })
	return n
}

// pass ends the oldest barrier that is held.
func (c *fakeCluster) pass(err error) {
	var done func(error)
	c.set(func(c *fakeCluster) { done, c.asked = c.asked[0], c.asked[1:] })
	done(err)
}

func (c *fakeCluster) change(ctx context.Context, verb string, m raftlog.Peer) error {
	c.mu.Lock()
	c.verbs, c.changes = append(c.verbs, verb), append(c.changes, m)
	fault, block := c.fault, c.block
	c.mu.Unlock()
	if block == nil {
		return fault
	}
	select {
	case <-block:
		return fault
	case <-ctx.Done():
		c.set(func(c *fakeCluster) { c.aborted++ })
		return ctx.Err()
	}
}

func (c *fakeCluster) Add(ctx context.Context, m raftlog.Peer) error { return c.change(ctx, "add", m) }

func (c *fakeCluster) Promote(ctx context.Context, id string) error {
	return c.change(ctx, "promote", raftlog.Peer{ID: id})
}

func (c *fakeCluster) Remove(ctx context.Context, id string) error {
	return c.change(ctx, "remove", raftlog.Peer{ID: id})
}

func (c *fakeCluster) Transfer(ctx context.Context, id string) error {
	err := c.change(ctx, "transfer", raftlog.Peer{ID: id})
	if err == nil && !c.lasting {
		c.set(func(c *fakeCluster) { c.status.Term++ }) // this node has won again
	}
	return err
}

// clusterFixture is a server that is one node of three.
type clusterFixture struct {
	*fixture
	rep     *repLog
	cluster *fakeCluster
	raft    sync.Mutex    // the goroutine that raft would have: commits and terms come one after the other
	pumped  chan struct{} // closed when commits do not go by themselves any more
	tries   int           // of requests that had to be made again
}

const leaderAddr = "127.0.0.9:1109" // of the node that leads when we do not

// newClusterFixture starts a follower that knows its leader. Commits go by themselves unless rep.manual is set.
func newClusterFixture(t *testing.T, backend string, change ...func(*settings)) *clusterFixture {
	t.Helper()
	rep := &repLog{memLog: &memLog{}, term: 1, holders: 2, voters: 3, work: make(chan struct{}, 1)}
	cluster := &fakeCluster{leased: true, status: raftlog.Status{
		NodeID: "n1", Role: raftlog.RoleFollower, Term: 1, Leader: "n2", LeaderHTTP: leaderAddr, CaughtUp: true,
		FreshQuorum: true,
		Members: []raftlog.MemberStatus{
			{
				Peer:  raftlog.Peer{ID: "n1", RaftAddr: "127.0.0.1:7001", HTTPAddr: "127.0.0.1:7101", Priority: 10},
				Voter: true,
			},
			{
				Peer:  raftlog.Peer{ID: "n2", RaftAddr: "127.0.0.1:7002", HTTPAddr: leaderAddr, Priority: 5},
				Voter: true, Connected: true, LastContact: time.Now(),
			},
			{Peer: raftlog.Peer{ID: "n3", RaftAddr: "127.0.0.1:7003", Priority: 1}},
		},
	}}
	f := &clusterFixture{rep: rep, cluster: cluster, pumped: make(chan struct{})}
	stop := make(chan struct{})
	cleanup(t, func() { close(stop); <-f.pumped }) // after the server has stopped: until then batches are committed
	f.fixture = newFixture(t, backend, append(change, func(o *settings) {
		o.Cluster = cluster
		o.NewReader = func() broker.Reader { return rep.memLog }
		o.OpenLog = func(l *netpoll.Loop, wake func()) (broker.Log, error) {
			w := &repWriter{repLog: rep, loop: l, wake: wake}
			rep.with(func() { rep.writers = append(rep.writers, w) })
			return w, nil
		}
	})...)
	f.log, cluster.changed = rep.memLog, f.broker.LeaderChanged
	go f.pump(stop)
	cleanup(t, func() { f.rep.with(func() { f.rep.manual = false }) })
	return f
}

// pump commits what is proposed, unless the test does.
func (f *clusterFixture) pump(stop chan struct{}) {
	defer close(f.pumped)
	for {
		select {
		case <-stop:
			return
		case <-f.rep.work:
			time.Sleep(100 * time.Microsecond) // a round trip, in which leadership may be lost
		}
		due := 0 // not what is proposed after the test has taken over
		f.rep.with(func() {
			if !f.rep.manual {
				due = len(f.rep.pending)
			}
		})
		f.commit(due)
	}
}

// commit commits the n oldest proposals, all if n is negative.
func (f *clusterFixture) commit(n int) {
	f.raft.Lock()
	defer f.raft.Unlock()
	var frames []raftlog.Committed
	for _, p := range f.rep.take(n) {
		frames = append(frames, raftlog.Committed{Frame: p.batches[0].Frame(), Own: p.batches})
		f.store(p.frame)
	}
	if len(frames) > 0 {
		f.broker.ApplyCommitted(frames)
	}
}

// store makes a frame readable.
func (f *clusterFixture) store(frame []byte) {
	f.rep.Set(func(m *memLog) { m.Frames = append(m.Frames, frame) })
	h, err := record.ReadHeader(frame)
	if err != nil {
		f.t.Fatal(err)
	}
	f.rep.with(func() {
		f.rep.last, f.rep.stored = max(f.rep.last, h.Index), h.Index
		if !f.rep.behind {
			f.rep.everywhere = h.Index
		}
	})
}

// reach says that every voter has the log up to index.
func (f *clusterFixture) reach(index uint64) {
	var wake []func()
	f.rep.with(func() {
		f.rep.everywhere = index
		for _, w := range f.rep.writers {
			if w.wanted != 0 && w.wanted <= index {
				wake = append(wake, w.wake)
			}
		}
	})
	for _, w := range wake {
		w()
	}
}

// sync says that the n oldest proposals are on this node's disk.
func (f *clusterFixture) sync(n int) {
	f.rep.with(func() {
		for _, p := range f.rep.pending[:n] {
			p.each(func(b *record.Batch) {
				if b.Synced != nil {
					b.Synced(b)
				}
			})
		}
	})
}

// lead makes this node the leader.
func (f *clusterFixture) lead() {
	f.t.Helper()
	before, waiting := len(f.broker.NumberedEpochs()), f.rep.proposed()
	f.beginTerm()
	waitFor(f.t, "the term's epoch", func() bool {
		manual := false
		f.rep.with(func() { manual = f.rep.manual })
		if manual && f.rep.proposed() > waiting {
			f.commit(-1)
		}
		return len(f.broker.NumberedEpochs()) > before
	})
}

func (f *clusterFixture) beginTerm() {
	f.raft.Lock()
	defer f.raft.Unlock()
	f.broker.BeginTerm()
	f.rep.with(func() { f.rep.accepting = true; f.rep.term++ })
	f.cluster.set(func(c *fakeCluster) {
		c.leading = true
		c.status.Role = raftlog.RoleLeader
		c.status.Leader = "n1"
		c.status.LeaderHTTP = "127.0.0.1:7101"
		c.status.Term++
	})
}

// depose ends this node's leadership; leader is who leads then, empty for nobody. The proposals are returned.
func (f *clusterFixture) depose(leader string) []*proposal {
	f.cluster.set(func(c *fakeCluster) {
		c.leading = false
		c.status.Role = raftlog.RoleFollower
		c.status.Leader = leader
		c.status.LeaderHTTP = ""
		if leader != "" {
			c.status.LeaderHTTP = leaderAddr
		}
	})
	f.rep.with(func() { f.rep.accepting = false })
	taken := f.rep.take(-1)
	for _, p := range taken {
		p.fail(raftlog.ErrLeadershipLost)
	}
	for _, l := range f.server.loops {
		l.net.Post(func() {})
	}
	return taken
}

// foreign has frames committed that this node did not propose, or not in this term. It returns when they are applied.
func (f *clusterFixture) foreign(frames ...[]byte) {
	f.t.Helper()
	f.raft.Lock()
	defer f.raft.Unlock()
	var all []raftlog.Committed
	for _, b := range frames {
		frame, err := record.ReadFrame(b, 1)
		if err != nil {
			f.t.Fatal(err)
		}
		f.store(b)
		all = append(all, raftlog.Committed{Frame: frame})
	}
	f.broker.ApplyCommitted(all)
	f.awaitLoops()
}

// otherNode makes frames as a node with so many loops would: an engine of its own, applied at once.
type otherNode struct {
	engine *engine.Engine
	index  uint64
	term   uint64
}

func newOtherNode(loops int) *otherNode {
	return &otherNode{engine: engine.New(engine.Config{Shards: loops}), term: 7}
}

// adopt applies a frame that came from elsewhere.
func (o *otherNode) adopt(t testing.TB, frames ...[]byte) {
	t.Helper()
	for _, b := range frames {
		f, err := record.ReadFrame(b, 1)
		if err != nil {
			t.Fatal(err)
		}
		o.index = f.Index
		for i := range o.engine.Config().Shards {
			if err := o.engine.Shard(i).ApplyCommitted(f); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// seal makes a frame of what fill puts into a batch and applies it.
func (o *otherNode) seal(t testing.TB, fill func(b *record.Batch)) []byte {
	t.Helper()
	b := record.NewBatch()
	b.TimeMs = uint64(time.Now().UnixMilli())
	fill(b)
	frame := bytes.Clone(b.Seal(record.Header{Index: o.index + 1, Term: o.term}, 1))
	for i := range o.engine.Config().Shards {
		o.engine.Shard(i).Rollback()
	}
	o.adopt(t, frame)
	return frame
}

// create makes a topic.
func (o *otherNode) create(t *testing.T, name string, partitions uint32) []byte {
	t.Helper()
	return o.seal(t, func(b *record.Batch) {
		_, err := o.engine.Shard(engine.CatalogueShard).Catalogue().CreateTopic(b,
			engine.TopicSpec{Name: name, Partitions: partitions})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// produce makes one frame with a message for every partition of a topic.
func (o *otherNode) produce(t testing.TB, topic, value, idem string) []byte {
	t.Helper()
	top := o.engine.Topic([]byte(topic))
	return o.seal(t, func(b *record.Batch) {
		for i := range top.Partitions() {
			p := top.Partition(i)
			r := &record.Record{Value: []byte(value), HasIdem: idem != "", Idem: []byte(idem)}
			if _, err := o.engine.Shard(p.Shard()).Produce(b, p, r, engine.ProduceOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// lose fails all proposals. That ends the term on their loops, and nowhere else.
func (f *clusterFixture) lose() {
	for _, p := range f.rep.take(-1) {
		p.fail(raftlog.ErrLeadershipLost)
		runOn(p.loop(), func() {})
	}
}
