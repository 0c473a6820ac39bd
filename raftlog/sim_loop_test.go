package raftlog

import (
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"ayder/aof"
	"ayder/internal/record"
)

// simLoop is a node's event loop: one goroutine that owns the Proposers and the assigned offsets, fills batches from
// what clients ask for and answers them from the batches' Done, as the product's loops do.
type simLoop struct {
	life *simLife

	mu     sync.Mutex
	posted *sync.Cond
	queue  []func()
	closed bool

	shards   [simShards]simShard
	assigned map[uint32]uint64 // next offset, by topic
}

// simShard makes the batches of some topics. There are several, so that batches are joined.
type simShard struct {
	proposer *Proposer
	waiting  []*simRequest
	inFlight int
	spare    []*record.Batch // committed ones, which it uses again as the broker does
}

// batch returns an empty batch.
func (s *simShard) batch() *record.Batch {
	if len(s.spare) == 0 {
		return record.NewBatch()
	}
	b := s.spare[len(s.spare)-1]
	s.spare = s.spare[:len(s.spare)-1]
	b.Reset(math.MaxInt)
	return b
}

// simRequest is one client's wish. answer can hold its one answer.
type simRequest struct {
	value  string
	stream record.Stream
	answer chan simAnswer
}

// simAnswer: index 0 and err nil do not occur together.
type simAnswer struct {
	index uint64
	err   error // ErrNotLeader: not proposed; else the outcome is unknown
}

const (
	simShards       = 2
	simInFlightMax  = 4 // batches of a shard
	simBatchRecords = 8
)

func newSimLoop(l *simLife) *simLoop {
	p := &simLoop{life: l, assigned: map[uint32]uint64{}}
	p.posted = sync.NewCond(&p.mu)
	l.m.s.running.Go(p.run)
	return p
}

func (p *simLoop) run() {
	for {
		p.mu.Lock()
		for len(p.queue) == 0 && !p.closed {
			p.posted.Wait()
		}
		fns, closed := p.queue, p.closed
		p.queue = nil
		p.mu.Unlock()
		if closed {
			return
		}
		for _, fn := range fns {
			p.life.awaitResume()
			fn()
		}
		for i := 0; i < simShards && !p.life.over(); i++ {
			p.propose(&p.shards[i])
		}
	}
}

// post has the loop run fn. It never blocks.
func (p *simLoop) post(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = append(p.queue, fn)
	p.posted.Signal()
}

// call has the loop run fn and waits for it, or for the process's end.
func (p *simLoop) call(fn func()) {
	done := make(chan struct{})
	p.post(func() { fn(); close(done) })
	select {
	case <-done:
	case <-p.life.dead:
	}
}

func (p *simLoop) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.posted.Signal()
}

// connect gives each shard its Proposer.
func (p *simLoop) connect(n *Node) {
	for i := range p.shards {
		s := &p.shards[i]
		s.proposer = n.NewProposer(func() { p.post(func() { s.proposer.Deliver() }) })
	}
}

// ask is a client's request.
func (p *simLoop) ask(r *simRequest) {
	s := &p.shards[r.stream.Topic%simShards]
	p.post(func() { s.waiting = append(s.waiting, r) })
}

// propose turns what waits for a shard into batches.
func (p *simLoop) propose(s *simShard) {
	for len(s.waiting) > 0 && s.inFlight < simInFlightMax {
		err := error(ErrNotLeader)
		if s.proposer != nil {
			err = s.proposer.Admit()
		}
		switch {
		case errors.Is(err, aof.ErrBusy):
			return // wake follows
		case err != nil:
			s.refuse(err)
			return
		}
		n := min(len(s.waiting), simBatchRecords)
		p.append(s, s.waiting[:n:n])
		s.waiting = s.waiting[n:]
	}
}

func (s *simShard) refuse(err error) {
	for _, r := range s.waiting {
		r.answer <- simAnswer{err: err}
	}
	s.waiting = nil
}

func (p *simLoop) append(s *simShard, rs []*simRequest) {
	b := s.batch()
	b.TimeMs = uint64(time.Now().UnixMilli()) + p.life.skewMs
	for _, r := range rs {
		offset := p.assigned[r.stream.Topic]
		p.assigned[r.stream.Topic] = offset + 1
		b.AppendRecord(r.stream, offset, &record.Record{Value: []byte(r.value)})
	}
	b.Done = func(b *record.Batch, err error) {
		s.inFlight--
		p.done(b, rs, err)
		if err == nil {
			s.spare = append(s.spare, b)
		}
	}
	s.inFlight++
	s.proposer.Append(b)
}

func (p *simLoop) done(b *record.Batch, rs []*simRequest, err error) {
	if p.life.over() {
		return
	}
	for _, r := range rs {
		if err == nil {
			p.life.m.s.ledger.acknowledge(p.life.m.name, r.value, b.Index)
			r.answer <- simAnswer{index: b.Index}
		} else {
			r.answer <- simAnswer{err: err}
		}
	}
}

// simClient proposes unique values, one after the other, to whoever seems to lead, until it is told to stop.
type simClient struct {
	s    *sim
	name string
	rng  *rand.Rand
	next int
}

const (
	simAnswerWait = 2 * time.Second
	simThinkMax   = 15 * time.Millisecond
)

func (c *simClient) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		default:
		}
		if l := c.leader(); l != nil {
			c.next++
			c.propose(l, c.s.value(c.name, c.next))
		}
		time.Sleep(time.Duration(c.rng.Int64N(int64(simThinkMax))))
	}
}

// leader picks one of the nodes that believe to lead.
func (c *simClient) leader() (leader *simLife) {
	for _, i := range c.rng.Perm(len(c.s.machines)) {
		if l := c.s.machines[i].current(); l != nil {
			if n := l.node.Load(); n != nil && n.Leading() {
				return l
			}
		}
	}
	return nil
}

func (c *simClient) propose(l *simLife, value string) {
	r := &simRequest{
		value: value, stream: record.Stream{Topic: uint32(1 + c.rng.IntN(3))}, answer: make(chan simAnswer, 1),
	}
	l.loop.ask(r)
	select {
	case a := <-r.answer:
		c.s.count(a.err)
	case <-time.After(simAnswerWait):
		c.s.count(errSimSilence)
	}
}

var errSimSilence = errors.New("no answer")
