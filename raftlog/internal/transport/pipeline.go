package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// A pipeline is a connection on which several AppendEntries are under way: raft's replication goroutine sends, a
// goroutine of the pipeline receives the answers, in order, and gives them to raft's decoder.
//
//	AppendEntries ──► sent (InFlight-1 places) ──► receive ──► done (InFlight places) ──► raft's decoder
//
// In hashicorp's own pipeline (raft issue 612) raft's decoder leaves after the first refusal, the receiving goroutine
// blocks on done, which nobody reads any more, and the sender blocks on sent: the peer is never replicated to again.
// Here the receiver breaks the pipeline before it hands over an answer that will make raft's decoder leave. From then
// on AppendEntries fails instead of waiting, and raft falls back to single calls. done has a place for everything under
// way, so that the receiver hardly ever waits for the decoder; if it does, Close ends the wait.
//
// Raft announces the commit index every few milliseconds, changed or not, which was most of what the nodes of an idle
// cluster did. What a follower knows already is not sent, and brings no answer; raft misses none, because it does not
// count them, and heartbeats keep the contact. When a follower knows everything, raft's goroutine is held until there
// is a new entry, so that its timer rests, too.
//
// That timer would keep a follower's readers waiting, unless the next entry brings the commit index first. So entries
// that come after a pause are followed by an announcement as soon as they are committed. Among entries in quick
// succession it would only be in the way, and waiting for it would hold back the commit of an earlier entry.
type pipeline struct {
	t      *Transport
	id     raft.ServerID
	c      *outbound
	sent   chan *appendFuture
	done   chan raft.AppendFuture
	wake   chan struct{} // an entry was stored, or committed while awaitsCommit is set
	broken chan struct{} // closed when there will be no more answers
	closed chan struct{} // closed when nobody wants any
	breaks sync.Once
	closes sync.Once

	awaitsCommit atomic.Bool

	// The sender's own.
	announced   announcement
	announcedAt time.Time
	entriesAt   time.Time // when entries were last sent
}

// announcement is what a request without entries says.
type announcement struct{ term, previous, commit uint64 }

// appendFuture implements raft.AppendFuture.
type appendFuture struct {
	p        *pipeline
	start    time.Time
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse
	err      error // valid when answered is closed
	answered chan struct{}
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
		t: t, id: id, c: c, sent: make(chan *appendFuture, t.o.InFlight-1),
		done: make(chan raft.AppendFuture, t.o.InFlight),
		wake: make(chan struct{}, 1), broken: make(chan struct{}), closed: make(chan struct{}),
	}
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

// AppendEntries sends a request. It waits while InFlight are under way; that is raft's back-pressure. It may shorten
// args.Entries.
func (p *pipeline) AppendEntries(
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	entries, err := trimEntries(args.Entries)
	if err != nil {
		return nil, err
	}
	args.Entries = entries
	p.t.match.observe(args.Term)
	f := &appendFuture{p: p, start: time.Now(), request: args, response: resp, answered: make(chan struct{})}
	select {
	case <-p.broken:
		return nil, raft.ErrPipelineShutdown
	default:
	}
	commit := p.t.commitToSend(args)
	says := announcement{args.Term, args.PrevLogEntry, commit}
	if len(entries) == 0 && says == p.announced && f.start.Sub(p.announcedAt) < announceEvery {
		p.sleep(commit)
		return f, nil
	}
	p.announced, p.announcedAt = says, f.start
	select {
	case p.sent <- f:
	case <-p.broken:
		return nil, raft.ErrPipelineShutdown
	}
	p.c.out = encodeAppend(p.c.out, args, commit)
	err = p.c.wire.sendInSteps(p.c.out, p.t.o.Timeout)
	p.c.out = reusable(p.c.out)
	if err != nil {
		p.fail()
		return nil, err
	}
	if len(entries) > 0 {
		quiet := f.start.Sub(p.entriesAt) >= quietPause && commit == args.PrevLogEntry
		p.entriesAt = f.start
		if quiet {
			p.announceCommit(args)
		}
	}
	return f, nil
}

// announceCommit waits until the entries of a request are committed, and tells the follower. It gives way to a new
// entry. If it fails, raft learns of that by its next request.
func (p *pipeline) announceCommit(sent *raft.AppendEntriesRequest) {
	t, last := p.t, sent.Entries[len(sent.Entries)-1]
	if last.Type != raft.LogCommand || t.o.Committed == nil { // NoteCommitted does not hear of raft's own entries
		return
	}
	p.awaitsCommit.Store(true)
	defer p.awaitsCommit.Store(false)
	for t.o.Committed() < last.Index {
		if last.Index != t.stored.Load() || !p.wait() {
			return
		}
	}
	// Once there is a later term, what is committed at that index may be another entry.
	if t.match.Term() == sent.Term && last.Index == t.stored.Load() {
		_, _ = p.AppendEntries(&raft.AppendEntriesRequest{
			RPCHeader: sent.RPCHeader, Term: sent.Term,
			PrevLogEntry: last.Index, PrevLogTerm: last.Term, LeaderCommitIndex: last.Index,
		}, new(raft.AppendEntriesResponse))
	}
}

// sleep waits for the next entry if the log ends at commit.
func (p *pipeline) sleep(commit uint64) {
	if commit != 0 && commit == p.t.stored.Load() {
		p.wait()
	}
}

// wait reports whether the sender was woken before the pipeline broke, and before an announcement was due anyway.
func (p *pipeline) wait() bool {
	select {
	case <-p.wake:
		return true
	case <-p.broken:
	case <-time.After(time.Until(p.announcedAt.Add(announceEvery))):
	}
	return false
}

// NoteStored notes that the log ends at last now. It must be called before raft hears of the entries.
func (t *Transport) NoteStored(last uint64) {
	t.stored.Store(last)
	t.wakePipelines(true)
}

// NoteCommitted notes that Options.Committed has grown.
func (t *Transport) NoteCommitted() { t.wakePipelines(false) }

func (t *Transport) wakePipelines(all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p := range t.pipes {
		if !all && !p.awaitsCommit.Load() {
			continue
		}
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
}

// Consumer implements raft.AppendPipeline.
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
	for {
		var f *appendFuture
		select {
		case f = <-p.sent:
		case <-p.broken:
			return
		case <-p.t.ctx.Done():
			return
		}
		good := p.finish(f)
		if !good {
			p.fail() // before the decoder can leave
		}
		select {
		case p.done <- f:
		case <-p.closed:
			return
		case <-p.t.ctx.Done():
			return
		}
		if !good {
			return
		}
	}
}

// finish receives the answer to f; false: raft will not go on with this pipeline.
func (p *pipeline) finish(f *appendFuture) bool {
	k, body, err := p.c.wire.receiveAnswer(isLarge(f.request.Entries), time.Now().Add(p.t.o.Timeout), p.t.o.Timeout)
	if err == nil {
		p.c.record.touch()
		err = decodeAnswer(k, kindAppended, body, func(fs *codec.Reader) { decodeAppended(fs, f.response) })
	}
	if err != nil {
		f.response.Success = false // raft looks at nothing else
	}
	f.err = err
	close(f.answered)
	if err != nil || !f.response.Success {
		return false
	}
	p.t.acknowledged(p.id, f.request, f.response, f.start)
	return true
}

// Error waits for the answer.
func (f *appendFuture) Error() error {
	select {
	case <-f.answered:
		return f.err
	case <-f.p.broken:
	}
	select {
	case <-f.answered:
		return f.err
	default:
		return raft.ErrPipelineShutdown
	}
}

// Start is when the request was sent.
func (f *appendFuture) Start() time.Time { return f.start }

// Request implements raft.AppendFuture.
func (f *appendFuture) Request() *raft.AppendEntriesRequest { return f.request }

// Response is valid after Error returned nil.
func (f *appendFuture) Response() *raft.AppendEntriesResponse { return f.response }
