package raftlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/aof"
)

// The transport carries raft's messages between nodes, and enforces three of the cluster's guarantees:
//
//	R1  the server answers an AppendEntries with success only when this node's disk holds its last entry. Raft has
//	    placed the entries by then; its answer waits here, and the answers after it too, in order (transport_serve.go)
//	R2  the client side lowers the commit index that it sends to what is safe (match.go)
//	lease  begins when a request was sent that a majority agreed to (match.go)
//
// A call takes a connection from a small pool, or dials one, and uses it exclusively for one request and one response.
// Replication uses a pipeline (pipeline.go): a connection with several requests in flight. On the receiving side every
// connection has two goroutines. One reads requests and hands them to raft; the other waits for raft's responses and
// for the disk, and sends them. So a follower receives the next entries while the previous ones are being synced.
//
// Routine heartbeats wait neither for the disk nor for a leader's entries: they use their own connections, and may
// overtake the request that raft is in (transport_forward.go). Their deadline is short. A missed deadline closes those
// pipelines to the peer that have received nothing in the meantime, because TCP's backoff would keep them stalled long
// after the network is back.
//
// For a large message the deadline applies to progress, not to the whole transfer: as long as bytes reach the peer's
// machine, the link is merely slow. An abandoned message would only be resent from its first byte, over the same link.
//
// This replaces hashicorp's NetworkTransport, whose pipeline can deadlock (pipeline.go), which responds before the disk
// has synced, and which allocates for every field.

// transportOptions of a transport. All functions are called on goroutines of the transport or of raft.
type transportOptions struct {
	Listener net.Listener // plain, or crypto/tls's
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	// Self is what this node says of itself now. Its NodeID never changes.
	Self func() hello
	// Accept refuses a peer; nil accepts all. Concurrent calls happen. May block for a while (a handshake's deadline).
	Accept func(peer hello) error
	// Recheck refuses a request of a peer that Accept took: this node may have joined another cluster since. entries:
	// it brings some. Must not block. Nil: never.
	Recheck func(peer *hello, entries bool) error
	// LocalDurable is the index up to which this node's disk holds the log. Must not block.
	LocalDurable func() uint64
	// WaitDurable waits until this node's disk holds index; false: it never will. It must end when the log is closed.
	WaitDurable  func(index uint64) bool
	ParallelSync bool // R2
	// Voters of the latest configuration, this node included if it is one. Called often: cheap, and must not block. It
	// is not called before a peer has answered this node's first AppendEntries, except by everywhere, holders and
	// agreedSince.
	Voters func() []raft.ServerID
	// MayElect refuses a vote for a candidate whose log ends there, MayCampaign this node's own candidacy. Must not
	// block. Nil: raft alone decides.
	MayElect    func(candidate string, end logEnd) error
	MayCampaign func() error
	// MayTakeOver refuses an order to stand for election that a node has given. Must not block. Nil: like MayCampaign.
	MayTakeOver func(id string) error
	// Lease is for how long a lease may count on what a voter, this node included, agreed to. Must not block. Nil: not
	// at all.
	Lease func(id raft.ServerID) time.Duration
	// Member tells whether the latest configuration has a node at an address, with a vote or without. Must not block.
	// Nil: what cannot be sent to a node is not sent again.
	Member func(id raft.ServerID, addr raft.ServerAddress) bool
	// Addresses are where a node may be besides the address that the configuration has for it, host:port, likeliest
	// first; empty ones are passed over. Must not block. Nil: nobody knows better.
	Addresses func(id raft.ServerID) []string
	// MayOvertake tells whether a heartbeat may be handled while raft's goroutine is inside a leader's request. Must
	// not block. Nil: the handler takes all heartbeats, whatever that goroutine does.
	MayOvertake func(from raft.ServerID, term uint64) bool
	// Leader is told at every heartbeat what the node that leads has said of itself. Must not block. May be nil.
	Leader func(h *hello)
	// Clock is told what a peer's clock shows, in Unix milliseconds. Must not block. May be nil.
	Clock func(id raft.ServerID, ms uint64)
	// Shortage goes with answers to heartbeats, to the leader's OnShortage; OfferBytes with heartbeats, to the
	// followers' OnOfferBytes. An older version says nothing, which counts as 0. None may block; each may be nil.
	Shortage     func() aof.Shortage
	OnShortage   func(id raft.ServerID, level aof.Shortage)
	OfferBytes   func() int64
	OnOfferBytes func(commit uint64, bytes int64)
	// Committed is the commit index that others may be told. Must not block. Nil: heartbeats do not tell it.
	Committed func() uint64
	// Entry reads an entry of this node's log, as raft.LogStore does, if it has all that follow. Nil: a peer that raft
	// offers a snapshot is always sent it.
	Entry func(index uint64, l *raft.Log) error
	// Have tells that this node has applied index: a snapshot up to there is agreed to and not installed. Nil: never.
	Have func(index uint64) bool
	// OnPeerGone is told, once per connection, that one broke on which a node had sent AppendEntries. It may block
	// until the node is stopped. closed: the peer's machine said so, as it does when a process ends; no firewall does.
	// May be nil.
	OnPeerGone func(id raft.ServerID, closed bool)
	// OnProgress: safe or everywhere may have grown. Must not block. May be nil.
	OnProgress func()
	// Bulk opens what another node pulls, at an offset; size is that of the whole. Nil: nothing is served.
	Bulk     func(peer hello, name string, offset int64) (r io.ReadCloser, size int64, err error)
	Timeout  time.Duration // of a call and of a message of a stream; 0: rpcTimeoutDefault
	InFlight int           // requests of a pipeline under way; 0: inFlightDefault, 1: no pipelines
	Logger   *slog.Logger  // nil: silent
}

func (o *transportOptions) complete() {
	if o.Timeout == 0 {
		o.Timeout = rpcTimeoutDefault
	}
	if o.InFlight == 0 {
		o.InFlight = inFlightDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// transport implements raft.Transport, raft.WithPreVote and raft.WithClose.
type transport struct {
	o         transportOptions
	match     *matches
	peerTable peerTable
	refusals  refusalLog
	consume   chan raft.RPC
	inside    chan struct{}                  // a token, while raft handles a leader's request (transport_forward.go)
	beat      atomic.Pointer[func(raft.RPC)] // set by raft when it starts
	streams   chan struct{}                  // one element per pull being served
	ctx       context.Context                // ends with Close
	cancel    context.CancelFunc

	stored       atomic.Uint64 // the last index that this process has placed in the log
	leaderCommit atomic.Uint64 // the highest commit index that a leader has told
	commitKnown  atomic.Bool   // since this start a heartbeat has told it, or came from a leader whose version does not

	mu           sync.Mutex // never held while anything waits
	closed       bool
	running      sync.WaitGroup // started under mu while not closed
	open         map[net.Conn]struct{}
	inbound      int // of them
	idle         map[raft.ServerAddress][]*outbound
	pipes        map[*pipeline]struct{}
	dialFailures map[raft.ServerID]int // how often a node was not found: which of its places is next
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// newTransport accepts connections at once.
func newTransport(o transportOptions) *transport {
	o.complete()
	t := &transport{
		o: o, consume: make(chan raft.RPC), inside: make(chan struct{}),
		streams: make(chan struct{}, bulkStreamsMax),
		open:    make(map[net.Conn]struct{}), idle: make(map[raft.ServerAddress][]*outbound),
		pipes: make(map[*pipeline]struct{}), dialFailures: make(map[raft.ServerID]int),
	}
	t.peerTable.epoch = time.Now()
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.match = newMatches(&t.o, t.ctx.Done())
	t.start(t.accept)
	return t
}

// start runs f on a goroutine that Close waits for; false: too late.
func (t *transport) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.running.Go(f)
	return true
}

// Close ends every connection, call, stream and goroutine, and waits for the goroutines. One that waits for the disk in
// WaitDurable ends with that wait; if this takes long, Close returns an error and leaves it behind.
func (t *transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	for conn := range t.open {
		closeNow(conn)
	}
	t.mu.Unlock()
	t.cancel()
	err := t.o.Listener.Close()
	if errors.Is(err, net.ErrClosed) { // whoever made it was faster
		err = nil
	}
	ended := make(chan struct{})
	go func() {
		t.running.Wait()
		close(ended)
	}()
	late := time.NewTimer(closeWait)
	defer late.Stop()
	select {
	case <-ended:
		return err
	case <-late.C:
		return errors.Join(err, errors.New(
			"raftlog: the transport closed while a response was still waiting for the disk"))
	}
}

// observeCommit notes a leader's commit index.
func (t *transport) observeCommit(commit uint64) {
	for {
		old := t.leaderCommit.Load()
		if commit <= old || t.leaderCommit.CompareAndSwap(old, commit) {
			return
		}
	}
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.consume }

// LocalAddr implements raft.Transport: the address by which the configuration names this node.
func (t *transport) LocalAddr() raft.ServerAddress {
	if addr := t.o.Self().RaftAddr; addr != "" {
		return raft.ServerAddress(addr)
	}
	return raft.ServerAddress(t.o.Listener.Addr().String())
}

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte { return []byte(addr) }

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport. Before it is called, heartbeats go raft's usual way.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) { t.beat.Store(&f) }

// AppendEntries implements raft.Transport. It may shorten args.Entries; raft goes by what is left. What does not reach
// a member is sent again: after an error raft would pause, for up to ten seconds, and a member that comes back would
// wait as long for what it has missed.
func (t *transport) AppendEntries(
	id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	for {
		err := t.appendEntries(id, addr, args, resp)
		var remote remoteError
		if err == nil || errors.As(err, &remote) || isHeartbeat(args) || !t.shouldRetry(id, addr, args.Term) {
			return err
		}
	}
}

// shouldRetry tells, after a pause, whether there is a reason to go on with a node that cannot be reached.
func (t *transport) shouldRetry(id raft.ServerID, addr raft.ServerAddress, term uint64) bool {
	if t.o.Member == nil || !t.o.Member(id, addr) || t.match.seen.Load() > term {
		return false
	}
	select {
	case <-time.After(retryPause):
		return true
	case <-t.ctx.Done():
		return false
	}
}

func (t *transport) appendEntries(
	id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	entries, err := trimEntries(args.Entries)
	if err != nil {
		return err
	}
	args.Entries = entries
	timeout, beat := t.o.Timeout, isHeartbeat(args)
	var pipelines map[*pipeline]int64
	if beat {
		timeout, pipelines = t.beatTimeout(), t.pipelinesTo(id)
	}
	t.match.observe(args.Term)
	var sent time.Time
	err = t.call(id, addr, timeout, exchange{
		request: func(b []byte) []byte {
			sent = time.Now()
			b = encodeAppend(b, args, t.commitToSend(args))
			if beat && t.o.Committed != nil {
				b = binary.LittleEndian.AppendUint64(b, t.o.Committed())
				if t.o.OfferBytes != nil {
					b = binary.LittleEndian.AppendUint64(b, uint64(t.o.OfferBytes()))
				}
			}
			return b
		},
		answer: kindAppended,
		decode: func(f *fields) {
			decodeAppended(f, resp)
			if beat && len(f.b) >= 8 && t.o.Clock != nil {
				t.o.Clock(id, f.u64())
				if t.o.OnShortage != nil {
					t.o.OnShortage(id, aof.Shortage(f.optional()))
				}
			}
		},
	})
	if beat && isTimeout(err) {
		breakStuck(pipelines)
	}
	if err == nil {
		t.acknowledged(id, args, resp, sent)
	}
	return err
}

// commitToSend is gate R2. After what the request brings its receiver may hold other entries, which raft there would
// apply.
func (t *transport) commitToSend(a *raft.AppendEntriesRequest) uint64 {
	last := a.PrevLogEntry
	if n := len(a.Entries); n > 0 {
		last = a.Entries[n-1].Index
	}
	commit := min(a.LeaderCommitIndex, last)
	if !t.o.ParallelSync {
		return commit
	}
	return min(commit, t.match.safe())
}

// acknowledged notes what an answer says about its sender. A refusal says nothing: a follower that refused has not
// promised to stay.
func (t *transport) acknowledged(
	id raft.ServerID, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse, sent time.Time,
) {
	if !r.Success || r.Term != a.Term {
		return
	}
	index := uint64(0)
	if n := len(a.Entries); n > 0 {
		index = a.Entries[n-1].Index
	}
	t.match.answered(id, a.Term, sent, index)
}

func (t *transport) mayCampaign() error {
	if t.o.MayCampaign == nil {
		return nil
	}
	return t.o.MayCampaign()
}

func (t *transport) beatTimeout() time.Duration { return min(t.o.Timeout, beatTimeoutMax) }

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(
	id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if err := t.mayCampaign(); err != nil {
		return err
	}
	return t.call(id, addr, t.beatTimeout()+slackMax, exchange{ // the voter writes to its disk first
		request: func(b []byte) []byte { return encodeVote(b, args) },
		answer:  kindVoted,
		decode:  func(f *fields) { decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Granted) },
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(
	id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := t.mayCampaign(); err != nil {
		return err
	}
	return t.call(id, addr, t.beatTimeout(), exchange{
		request: func(b []byte) []byte { return encodePreVote(b, args) },
		answer:  kindPreVoted,
		decode:  func(f *fields) { decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Granted) },
	})
}

// TimeoutNow implements raft.Transport. The lease is over before the peer can hear of it.
func (t *transport) TimeoutNow(
	id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse,
) error {
	t.match.voidLease()
	return t.call(id, addr, t.beatTimeout(), exchange{
		request: func(b []byte) []byte { return encodeTimeoutNow(b, args) },
		answer:  kindTimedOut,
	})
}

// InstallSnapshot implements raft.Transport. There is no deadline for the whole: the data must flow, and while the peer
// works on it, it says so. The answer makes no lease: the peer may give it without asking its raft (skipSnapshot).
func (t *transport) InstallSnapshot(
	id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	t.match.observe(args.Term)
	if t.entriesSuffice(id, addr, args) {
		resp.Term, resp.Success = args.Term, true
		return nil
	}
	c, err := t.dial(t.ctx, id, addr, time.Now().Add(t.o.Timeout))
	if err != nil {
		return err
	}
	defer t.disconnect(c)
	if err := t.install(c, args, resp, data); err != nil {
		return fmt.Errorf("raftlog: install a snapshot on %s at %s: %w", id, addr, err)
	}
	if resp.Success && resp.Term == args.Term {
		t.match.answered(id, args.Term, time.Time{}, args.LastLogIndex)
	}
	return nil
}

// entriesSuffice reports whether a peer that raft wants to send a snapshot can do without it. The peer has restarted
// with the files of the previous snapshot, but raft does not know that, and would keep offering the newest one while
// writes continue. Entries are enough if the peer has or accepts the snapshot's last entry, or if its log ends within
// this node's. Raft then tries the entry after the snapshot, learns where the peer's log ends, and continues from
// there.
func (t *transport) entriesSuffice(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest) bool {
	var last, before, end raft.Log
	if t.o.Entry == nil || args.LastLogIndex < 2 || t.o.Entry(args.LastLogIndex, &last) != nil ||
		t.o.Entry(args.LastLogIndex-1, &before) != nil {
		return false
	}
	follows := func(previous *raft.Log, entries ...*raft.Log) (*raft.AppendEntriesResponse, bool) {
		r := new(raft.AppendEntriesResponse)
		err := t.appendEntries(id, addr, &raft.AppendEntriesRequest{
			RPCHeader: args.RPCHeader, Term: args.Term, PrevLogEntry: previous.Index,
			PrevLogTerm: previous.Term, Entries: entries,
		}, r)
		return r, err == nil && r.Term == args.Term && r.Success
	}
	at, ok := follows(&before, &last)
	if ok || at.Term != args.Term || t.o.Entry(at.LastLog, &end) != nil {
		return ok
	}
	_, ok = follows(&end)
	return ok
}

func (t *transport) install(
	c *outbound, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	c.out = encodeInstall(c.out, args)
	err := c.wire.send(c.out, time.Now().Add(t.o.Timeout))
	if err == nil {
		c.out, err = sendStream(c.wire, c.out, data, args.Size, t.o.Timeout)
	}
	if err != nil {
		return err
	}
	for {
		k, body, err := c.wire.receiveBy(time.Now().Add(t.o.Timeout), smallBodyMax)
		if err != nil {
			return err
		}
		c.record.touch()
		if k != kindBusy {
			return decodeAnswer(k, kindInstalled, body, func(f *fields) {
				decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Success)
			})
		}
	}
}

// sendTimeoutNow has a node stand for election at once, in agreement with this one, which leads.
func (t *transport) sendTimeoutNow(id raft.ServerID, addr raft.ServerAddress) error {
	return t.TimeoutNow(id, addr, &raft.TimeoutNowRequest{RPCHeader: t.header()}, nil)
}

// header is what raft itself puts before its messages.
func (t *transport) header() raft.RPCHeader {
	own := t.o.Self()
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(own.NodeID), Addr: []byte(own.RaftAddr)}
}

// injectTimeoutNow makes this node stand for election at once, as if the leader had handed over to it. It returns when
// raft has taken note, or the transport is closed.
func (t *transport) injectTimeoutNow() {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.consume <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: t.header()}, RespChan: answer}:
	case <-t.ctx.Done():
		return
	}
	select {
	case <-answer:
	case <-t.ctx.Done():
	}
}

// noteLocal: the local durable index grew.
func (t *transport) noteLocal() { t.match.noteLocal() }

// safe bounds what may be committed, applied and shown (R2, R3).
func (t *transport) safe() uint64 { return t.match.safe() }

// waitSafe returns when index <= safe; false: closed.
func (t *transport) waitSafe(index uint64) bool { return t.match.waitSafe(index) }

// everywhere is the highest index that every voter's disk is known to hold. It means something on a leader.
func (t *transport) everywhere() uint64 { return t.match.everywhere() }

// holders is how many voters' disks are known to hold index. It means something on a leader.
func (t *transport) holders(index uint64) int { return t.match.holders(index) }

// agreedSince is the latest instant such that a majority agreed to requests of the current term that were sent at or
// after it; zero: none. Whoever uses it knows that this node leads.
func (t *transport) agreedSince() time.Time { return t.match.agreedSince() }

// leaseEnd is the instant up to which a majority has promised to elect nobody else, as far as each
// promise may be counted on; zero: no majority has. Whoever uses it knows that this node leads.
func (t *transport) leaseEnd() time.Time { return t.match.leaseEnd() }
