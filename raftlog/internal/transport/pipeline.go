package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// A pipeline is a connection on which several AppendEntries are under way: raft's replication goroutine sends, a
// goroutine of the pipeline receives the answers, in order, and gives them to raft's decoder.
//
//	AppendEntries ──► sent (a window) ──► receive ──► done (InFlight places) ──► raft's decoder
//
// In hashicorp's own pipeline (raft issue 612) raft's decoder leaves after the first refusal, the receiving goroutine
// blocks on done, which nobody reads any more, and the sender blocks on sent: the peer is never replicated to again.
// Here the receiver breaks the pipeline before it hands over an answer that will make raft's decoder leave. From then
// on AppendEntries fails instead of waiting, and raft falls back to single calls. The decoder is quick, so the
// receiver hardly ever waits for it; if it does, Close ends the wait.
type pipeline struct {
	t      *Transport
	id     raft.ServerID
	c      *outbound
	window *window // counts each call that is in sent or with the receiver
	sent   chan appendCall
	done   chan raft.AppendFuture
	broken chan struct{} // closed when there will be no more answers
	closed chan struct{} // closed when nobody wants any
	breaks sync.Once
	closes sync.Once

	announcer announcer

	// The receiver's own.
	fields      codec.Reader
	withheld    appendCall   // the newest answer that raft has not been given; no request: there is none
	futures     []appendCall // a ring: those in done, the one that the decoder has, and the next
	deliveries  int
	deliveredAt time.Time // when the request of the last delivered answer was sent
}

// appendCall is a request that was sent. Once it is answered, it implements raft.AppendFuture.
type appendCall struct {
	start    time.Time
	sent     time.Time // after its wait for the window
	bytes    int       // that it has in the window
	large    bool      // it takes more than one piece to send
	term     uint64
	request  *raft.AppendEntriesRequest // nil for an announcement that raft has not asked for
	response *raft.AppendEntriesResponse
	err      error
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.o.InFlight < 2 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	c := t.takeIdle(id, addr)
	if c == nil {
		var err error
		if c, err = t.dial(t.ctx, id, addr, time.Now().Add(t.o.Timeout)); err != nil {
			return nil, err
		}
	}
	p := &pipeline{
		t: t, id: id, c: c, window: newWindow(t.o.InFlight), sent: make(chan appendCall, windowRequestsMax),
		done: make(chan raft.AppendFuture, t.o.InFlight), futures: make([]appendCall, t.o.InFlight+2),
		broken: make(chan struct{}), closed: make(chan struct{}),
	}
	p.announcer = announcer{p: p, wake: make(chan struct{}, 1), timer: time.NewTimer(announceEvery)}
	p.announcer.timer.Stop()
	if !t.registerPipeline(p) || !t.start(p.receive) {
		_ = p.Close()
		return nil, ErrStopped
	}
	return p, nil
}

// registerPipeline registers a pipeline, so that pipelinesTo finds it.
func (t *Transport) registerPipeline(p *pipeline) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.pipes[p] = struct{}{}
	return true
}

// pipelinesTo lists the pipelines to a peer, with how much has arrived there by each.
func (t *Transport) pipelinesTo(id raft.ServerID) map[*pipeline]int64 {
	found := make(map[*pipeline]int64, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.pipes {
		if p.id == id {
			found[p] = p.c.wire.deliveredBytes()
		}
	}
	return found
}

// closeStalled closes those pipelines by which nothing has arrived since. What moves is slow, not dead: its message
// would have to begin anew.
func closeStalled(since map[*pipeline]int64) {
	for p, before := range since {
		if p.c.wire.deliveredBytes() <= before {
			p.fail()
		}
	}
}

// AppendEntries sends a request. It waits while the window is full; that is raft's back-pressure. It may shorten
// args.Entries. It returns no future: raft takes them from Consumer only.
func (p *pipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if err := p.t.recheck(&p.c.peer, false); err != nil {
		return nil, err
	}
	p.t.match.observe(args.Term)
	select {
	case <-p.broken:
		return nil, raft.ErrPipelineShutdown
	default:
	}
	call := appendCall{start: time.Now(), term: args.Term, request: args, response: resp}
	if len(args.Entries) == 0 {
		return nil, p.announcer.announce(call, args)
	}
	return nil, p.announcer.sendEntries(call)
}

// encode makes the next message. It is all that this node holds of the entries that are under way to the follower.
func (p *pipeline) encode(args *raft.AppendEntriesRequest) (err error) {
	p.c.out, err = encodeAppend(p.c.out, args, p.t.o.AppendData)
	return err
}

// send sends what encode has made, with that commit index, and leaves call to the receiver.
func (p *pipeline) send(call appendCall, commit uint64) error {
	setCommit(p.c.out, commit)
	call.bytes, call.large = windowBytes(p.c.out, len(call.entries())), len(p.c.out) > sendStepBytes
	if !p.window.enter(call.bytes, p.broken) {
		return raft.ErrPipelineShutdown
	}
	call.sent = time.Now()
	p.sent <- call
	err := p.c.wire.sendInSteps(p.c.out, p.t.o.Timeout)
	p.c.out = reusable(p.c.out)
	if err != nil {
		p.fail()
	}
	return err
}

// Consumer implements raft.AppendPipeline. A future is valid until the next one is taken.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close ends the pipeline and its connection. It may be called from any goroutine, also twice.
func (p *pipeline) Close() error {
	p.fail()
	p.closes.Do(func() { close(p.closed) })
	return nil
}

// fail ends the conversation. The answer that is being waited for, if any, still reaches raft's decoder, as an error.
func (p *pipeline) fail() {
	p.breaks.Do(func() {
		close(p.broken)
		p.t.disconnect(p.c)
		p.t.mu.Lock()
		delete(p.t.pipes, p)
		p.t.mu.Unlock()
	})
}

// receive hands answers to raft's decoder until one that makes it leave.
func (p *pipeline) receive() {
	defer p.fail()
	var discarded raft.AppendEntriesResponse
	for {
		call, deadline, ok := p.oldestCall()
		if !ok {
			return
		}
		if call.request == nil {
			call.response = &discarded
		}
		if !p.finish(&call, deadline) {
			p.fail() // before the decoder can leave
			p.deliver(call)
			return
		}
		if !p.deliverOrWithhold(call) {
			return
		}
		p.window.leave(call.bytes, time.Since(call.sent))
	}
}

// oldestCall returns the next call to be answered, and by when; false: the connection has ended. While there is none it
// waits for the connection and not for the sender, who would have to wake it for each request.
func (p *pipeline) oldestCall() (call appendCall, deadline time.Time, ok bool) {
	deadline = time.Now().Add(p.t.o.Timeout)
	if len(p.sent) > 0 {
		return <-p.sent, deadline, true
	}
	for {
		err := p.c.wire.await(deadline)
		if len(p.sent) > 0 {
			call = <-p.sent
			if err == nil { // the process may have been paused since
				return call, time.Now().Add(p.t.o.Timeout), true
			}
			return call, call.start.Add(p.t.o.Timeout), true
		}
		if !isTimeout(err) {
			return call, deadline, false
		}
		deadline = time.Now().Add(p.t.o.Timeout)
	}
}

// finish receives the answer to a call; false: raft will not go on with this pipeline.
func (p *pipeline) finish(call *appendCall, deadline time.Time) bool {
	entries := call.entries()
	k, body, err := p.c.wire.receiveAnswer(call.large, deadline, p.t.o.Timeout)
	if err == nil {
		p.c.record.touch()
		err = decodeAnswerWith(&p.fields, k, kindAppended, body, func(f *codec.Reader) {
			p.announcer.noReaders.Store(decodeAppended(f, call.response))
		})
	}
	call.err = err
	if err != nil {
		call.response.Success = false // raft looks at nothing else
	}
	p.t.acknowledged(p.id, call.term, entries, call.response, call.start)
	return call.response.Success
}

// deliverOrWithhold gives raft's decoder a successful answer, unless that would wake it for nothing: for entries that
// are committed already, the next answer will do as well. But if the pipeline breaks, raft goes on from the last answer
// that it has, so it gets one now and then, and the last before a pause. false: nobody wants any more.
func (p *pipeline) deliverOrWithhold(call appendCall) bool {
	entries := call.entries()
	if len(entries) == 0 {
		return p.deliver(p.withheld) && p.deliver(call)
	}
	if call.start.Sub(p.deliveredAt) < withholdMax && lastIndex(entries) <= p.t.committed() {
		p.withheld = call
		return true
	}
	return p.deliver(call)
}

// deliver hands an answer to raft's decoder, if raft has made its request.
func (p *pipeline) deliver(call appendCall) bool {
	if call.request == nil {
		return true
	}
	future := &p.futures[p.deliveries%len(p.futures)]
	*future = call
	p.deliveries++
	p.deliveredAt, p.withheld = call.start, appendCall{}
	select {
	case p.done <- future:
		return true
	case <-p.closed:
	case <-p.t.ctx.Done():
	}
	return false
}

func (c *appendCall) entries() []*raft.Log {
	if c.request == nil {
		return nil
	}
	return c.request.Entries
}

// Error is why no answer came.
func (c *appendCall) Error() error { return c.err }

// Start is when the request was sent.
func (c *appendCall) Start() time.Time { return c.start }

// Request implements raft.AppendFuture.
func (c *appendCall) Request() *raft.AppendEntriesRequest { return c.request }

// Response is valid if Error is nil.
func (c *appendCall) Response() *raft.AppendEntriesResponse { return c.response }
