package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/backoff"
	"ayder/internal/codec"
)

// inbound is a connection that another node opened. It has two goroutines:
//
//	read     receives requests and hands them to raft           ─┐ pending, in order, at most answersMax
//	respond  waits for raft's answer, then for the disk, sends  ◄┘
//
// If the peer sends little, waking respond and the log's thread would be much of the work. Then read makes the write
// and sends the answer itself.
//
// Gate R1 is in answer: an AppendEntries that raft accepted is acknowledged once its last entry is on disk. If that
// can never happen, the connection closes without a response, and the leader continues without this node.
//
// A malformed request closes its own connection only, since the bytes after it cannot be trusted. It is logged once.
type inbound struct {
	t      *Transport
	wire   *wire
	peer   Hello
	record *peerRecord
	gone   chan struct{} // closed by end
	once   sync.Once
	left   atomic.Bool

	// read's own
	name          []byte                // the peer's id
	leads         bool                  // AppendEntries came
	leasePromise  time.Duration         // that each of them gets
	lastRequestAt time.Duration         // when the last request came, since the peer table's epoch
	deadline      *time.Timer           // of the request that waits for raft
	response      chan raft.RPCResponse // of call
	fields        codec.Reader
	request       raft.AppendEntriesRequest // the last one; raft keeps only its entries' data
	idleSince     time.Duration             // when it was dealt with, like lastRequestAt

	pending chan pending
	unsent  atomic.Int32 // answers that respond has been given and not sent
	out     []byte       // respond's, and read's while none is unsent
}

// pending is an answer to come.
type pending struct {
	kind     kind                  // of the answer
	response chan raft.RPCResponse // nil: raft has answered
	said     raft.RPCResponse
	last     uint64 // index that must be on the disk before success is answered; 0: none
	busy     bool   // may take longer than a call's deadline
	name     string // kindPulled: what of, and from where
	offset   int64
	request  []byte // kindRelayed
}

func newInbound(t *Transport, w *wire) *inbound {
	return &inbound{
		t: t, wire: w, gone: make(chan struct{}), deadline: time.NewTimer(t.o.Timeout),
		response: make(chan raft.RPCResponse), pending: make(chan pending, answersMax),
	}
}

func (t *Transport) accept() {
	pauses := backoff.Exponential{Min: acceptRetryMin, Max: acceptRetryMax}
	for {
		conn, err := t.o.Listener.Accept()
		if err == nil {
			pauses.Reset()
			t.startServing(conn)
			continue
		}
		if t.ctx.Err() != nil {
			return
		}
		t.o.Logger.Warn("cannot accept connections", "error", err)
		if !pauses.Wait(t.ctx) {
			return
		}
	}
}

// startServing starts a connection's life.
func (t *Transport) startServing(conn net.Conn) {
	if !t.register(conn, true) {
		if t.ctx.Err() == nil {
			t.noteRefusal(conn.RemoteAddr().String(),
				fmt.Errorf("%w: %d connections are open", ErrRefused, inboundMax))
		}
		return
	}
	if !t.start(func() { t.serve(conn) }) {
		t.release(conn, true)
	}
}

func (t *Transport) serve(conn net.Conn) {
	defer t.release(conn, true)
	c := newInbound(t, newWire(conn))
	defer c.deadline.Stop()
	if err := c.handshake(); err != nil {
		t.noteRefusal(conn.RemoteAddr().String(), err)
		return
	}
	c.record = t.peerTable.connected(c.peer)
	defer t.peerTable.disconnected(c.record, &c.left)
	if !t.start(c.respond) {
		return
	}
	err := c.read()
	c.end()
	t.release(conn, true)
	t.noteRefusal(conn.RemoteAddr().String(), err)
	c.onDisconnect(errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
}

// handshake opens the conversation.
func (c *inbound) handshake() error {
	ctx, cancel := context.WithTimeout(c.t.ctx, min(c.t.o.Timeout, helloTimeoutMax))
	defer cancel()
	if err := tlsHandshake(ctx, c.wire.conn); err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	var err error
	c.peer, err = c.t.serverHello(c.wire, deadline)
	c.name, c.leasePromise = []byte(c.peer.NodeID), leasePromiseTo(c.peer.Times, c.t.o.Self().Times.HeartbeatTimeout)
	return err
}

// end ends the connection; both goroutines see it.
func (c *inbound) end() {
	c.once.Do(func() {
		close(c.gone)
		closeNow(c.wire.conn)
	})
}

// onDisconnect tells who asked that a leader's connection broke. Idle connections to the same node are most likely dead
// too.
func (c *inbound) onDisconnect(closed bool) {
	if c.t.ctx.Err() != nil {
		return
	}
	c.t.peerTable.disconnected(c.record, &c.left)
	c.t.disconnectIdle(raft.ServerAddress(c.peer.RaftAddr), time.Now())
	if c.leads && c.t.o.OnPeerGone != nil {
		c.t.o.OnPeerGone(raft.ServerID(c.peer.NodeID), closed)
	}
}

func (c *inbound) read() error {
	for {
		k, body, err := c.wire.receive(anyBody)
		if err != nil {
			return err
		}
		c.lastRequestAt = c.record.touch()
		c.fields = codec.NewReader(body)
		if err := c.handle(k, &c.fields); err != nil {
			return err
		}
	}
}

func (c *inbound) handle(k kind, f *codec.Reader) error {
	switch k {
	case kindAppend, kindAnnounce, kindHeartbeat:
		return c.appendEntries(k, f)
	case kindVote:
		r := new(raft.RequestVoteRequest)
		decodeVote(f, r)
		return c.dispatch(k, f, &r.RPCHeader, r)
	case kindPreVote:
		r := new(raft.RequestPreVoteRequest)
		decodePreVote(f, r)
		return c.dispatch(k, f, &r.RPCHeader, r)
	case kindTimeoutNow:
		r := new(raft.TimeoutNowRequest)
		decodeTimeoutNow(f, r)
		c.t.leasePromises.released.Store(readOptional(f))
		return c.dispatch(k, f, &r.RPCHeader, r)
	case kindInstall:
		r := new(raft.InstallSnapshotRequest)
		decodeInstall(f, r)
		return c.install(f, r)
	case kindPull:
		return c.pull(f)
	case kindRelay:
		return c.enqueue(pending{kind: kindRelayed, request: bytes.Clone(f.Bytes(uint64(f.Len())))})
	}
	return fmt.Errorf("%w: kind %d is not a request", errMalformed, k)
}

// appendEntries hands the request to raft, and sees to the answer.
func (c *inbound) appendEntries(k kind, f *codec.Reader) error {
	a := &c.request
	decodeAppend(f, a)
	if err := c.check(k, f, &a.RPCHeader); err != nil {
		return err
	}
	if (k == kindAppend) != (len(a.Entries) > 0) || (k == kindHeartbeat && !isHeartbeat(a)) {
		return fmt.Errorf("%w: kind %d with %d entries", errMalformed, k, len(a.Entries))
	}
	c.leads = true
	// This comes before raft agrees, so that no later vote can miss it.
	raiseTo(&c.t.leasePromises.own, c.lastRequestAt+c.leasePromise)
	c.t.match.observe(a.Term)
	c.t.observeCommit(a.LeaderCommitIndex)
	if k == kindHeartbeat {
		return c.takeHeartbeat(*a, f)
	}
	if c.t.o.HasEntry != nil && c.t.o.HasEntry(a.PrevLogEntry, a.PrevLogTerm) {
		a.PrevLogEntry, a.PrevLogTerm = 0, 0 // the logs match there, so raft need not look
	}
	said, err := c.call(raft.RPC{Command: a})
	if err != nil {
		return err
	}
	p := pending{kind: kindAppended, said: said, last: lastIndex(a.Entries)}
	for _, l := range a.Entries { // they would keep a large message
		*l = raft.Log{}
	}
	c.fields = codec.Reader{}
	return c.acknowledge(p)
}

// acknowledge has the entries of a request written, and answers it.
func (c *inbound) acknowledge(p pending) error {
	defer func() { c.idleSince = c.t.peerTable.now() }()
	alone := c.unsent.Load() == 0
	if p.last > 0 && c.t.o.Write != nil {
		// When much comes, the next entries are received during a write, and share the one after it.
		c.t.o.Write(alone && c.lastRequestAt-c.idleSince > inlineWriteGap && c.wire.r.Buffered() == 0)
	}
	if !alone || p.last > c.t.o.LocalDurable() {
		return c.enqueue(p)
	}
	if c.answer(p) != nil {
		return net.ErrClosed // as when respond fails: the peer has done nothing wrong
	}
	return nil
}

// takeHeartbeat reads what follows a heartbeat, and hands that to raft, which may answer after the next request.
func (c *inbound) takeHeartbeat(a raft.AppendEntriesRequest, rest *codec.Reader) error {
	commit := readOptional(rest)
	c.t.observeCommit(commit)
	if c.t.o.OnOffer != nil {
		bytes := readOptional(rest)
		index := readOptional(rest)
		saved := readOptional(rest)
		c.t.o.OnOffer(int64(bytes), int64(saved), max(commit, index))
		if c.t.o.OnLeaderKeyBytes != nil {
			c.t.o.OnLeaderKeyBytes(readOptional(rest))
		}
	}
	c.t.commitKnown.Store(true)
	if c.t.o.OnLeaderHeartbeat != nil {
		c.t.o.OnLeaderHeartbeat(&c.peer)
	}
	p := pending{kind: kindAppended, response: make(chan raft.RPCResponse, 1)}
	if err := c.heartbeat(&a, p.response); err != nil {
		return err
	}
	return c.enqueue(p)
}

// check refuses what does not decode and what claims to come from another node than the hello said. Raft tells leaders
// and candidates apart by their addresses, but two nodes behind proxies may say the same one: here a node's address is
// its id.
func (c *inbound) check(k kind, f *codec.Reader, h *raft.RPCHeader) error {
	if err := bodyError(f, k); err != nil {
		return err
	}
	if string(h.ID) != c.peer.NodeID {
		return fmt.Errorf("%w: node %q sent a request of %q", errMalformed, c.peer.NodeID, h.ID)
	}
	h.ID, h.Addr = c.name, c.name // not the message's memory, which the next one overwrites
	return c.t.recheck(&c.peer, k == kindAppend || k == kindInstall)
}

// dispatch hands a decoded request to raft.
func (c *inbound) dispatch(k kind, f *codec.Reader, h *raft.RPCHeader, request any) error {
	if err := c.check(k, f, h); err != nil {
		return err
	}
	p := pending{kind: k + kindAppended - kindAppend, response: make(chan raft.RPCResponse, 1)}
	defer c.startDeadline().Stop()
	if err := c.t.refuse(h, request); err != nil {
		return c.enqueue(pending{kind: p.kind, said: raft.RPCResponse{Error: err}})
	}
	c.t.treatAsVoter(h, request)
	if _, err := c.sendToRaft(raft.RPC{Command: request, RespChan: p.response}, nil); err != nil {
		return err
	}
	return c.enqueue(p)
}

// treatAsVoter lets a candidate be judged by its log alone, as Raft's paper has it. hashicorp/raft refuses one that is
// no voter in its own configuration, although this node may have missed the promotion and that candidate may be the
// only one who can win. It uses the id for nothing else: the vote goes to the address.
func (t *Transport) treatAsVoter(candidate *raft.RPCHeader, request any) {
	voters := t.o.Voters()
	if len(voters) == 0 || slices.Contains(voters, raft.ServerID(candidate.ID)) {
		return
	}
	candidate.ID = []byte(voters[0])
	if r, ok := request.(*raft.RequestVoteRequest); ok {
		r.LeadershipTransfer = false // it may as well have been removed, and must not depose a leader
	}
}

// refuse responds to a vote or a TimeoutNow in raft's place, which cannot know what this node's log once had.
func (t *Transport) refuse(from *raft.RPCHeader, request any) error {
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		return t.mayElect(string(from.ID), r.LastLogIndex, r.LastLogTerm)
	case *raft.RequestPreVoteRequest:
		return t.mayElect(string(from.ID), r.LastLogIndex, r.LastLogTerm)
	}
	if t.o.MayTakeOver == nil {
		return t.mayCampaign()
	}
	return t.o.MayTakeOver(string(from.ID))
}

func (t *Transport) mayElect(candidate string, lastIndex, lastTerm uint64) error {
	if t.o.MayElect == nil {
		return nil
	}
	return t.o.MayElect(candidate, lastIndex, lastTerm)
}

func (c *inbound) enqueue(p pending) error {
	c.unsent.Add(1)
	select {
	case c.pending <- p:
		return nil
	case <-c.gone:
		return net.ErrClosed
	case <-c.t.ctx.Done():
		return ErrStopped
	}
}

// install hands raft a snapshot to read. Raft reads it from this connection, so nothing else is read until raft
// has answered; what it left unread is skipped.
func (c *inbound) install(f *codec.Reader, r *raft.InstallSnapshotRequest) error {
	if err := c.check(kindInstall, f, &r.RPCHeader); err != nil {
		return err
	}
	c.leads = true
	c.t.match.observe(r.Term)
	data := &bulkTransfer{w: c.wire, left: r.Size, timeout: c.t.o.Timeout}
	if c.t.o.IsApplied != nil && c.t.o.IsApplied(r.LastLogIndex) {
		return c.skipSnapshot(r, data)
	}
	p := pending{kind: kindInstalled, response: make(chan raft.RPCResponse, 1), busy: true}
	if err := c.enqueue(p); err != nil {
		return err
	}
	said, err := c.call(raft.RPC{Command: r, Reader: data})
	if err != nil {
		return err
	}
	if err := data.drain(); err != nil {
		return err
	}
	p.response <- said
	return nil
}

// skipSnapshot agrees to a snapshot of what this node has applied already, without raft, which would replace its log:
// the leader does not know that an earlier one was installed, because that ended with this program starting over.
func (c *inbound) skipSnapshot(r *raft.InstallSnapshotRequest, data *bulkTransfer) error {
	if err := data.drain(); err != nil {
		return err
	}
	success := &raft.InstallSnapshotResponse{RPCHeader: r.RPCHeader, Term: r.Term, Success: true}
	return c.enqueue(pending{kind: kindInstalled, said: raft.RPCResponse{Response: success}})
}

// pull queues a bulk pull: respond serves it, in its turn.
func (c *inbound) pull(f *codec.Reader) error {
	offset, name := int64(f.Uint64()), string(readText(f))
	f.Require(offset >= 0)
	if err := bodyError(f, kindPull); err != nil {
		return err
	}
	return c.enqueue(pending{kind: kindPulled, name: name, offset: offset})
}

func (c *inbound) respond() {
	defer c.end()
	for {
		select {
		case p := <-c.pending:
			if err := c.answer(p); err != nil {
				return
			}
			c.unsent.Add(-1)
		case <-c.gone:
			return
		case <-c.t.ctx.Done():
			return
		}
	}
}

func (c *inbound) answer(p pending) error {
	if p.kind == kindPulled {
		return c.servePull(p.name, p.offset)
	}
	if p.kind == kindRelayed {
		return c.serveRelay(p.request)
	}
	said, err := c.await(p)
	if err != nil {
		return err
	}
	r, appended := said.Response.(*raft.AppendEntriesResponse)
	if appended && r.Success && p.last > 0 {
		if !c.t.o.WaitDurable(p.last) {
			return errors.New("raftlog: the received entries will not reach the disk")
		}
	}
	c.out = encodeAnswer(c.out, p.kind, said)
	if appended && c.t.o.ReadersWait != nil && !c.t.o.ReadersWait() {
		markNoReaders(c.out)
	}
	if _, voted := said.Response.(*raft.RequestVoteResponse); voted {
		c.out = binary.LittleEndian.AppendUint64(c.out, uint64(c.t.timeUntil(&c.t.leasePromises.own)))
	}
	if appended && p.last == 0 {
		c.out = binary.LittleEndian.AppendUint64(c.out, c.t.nowMs())
		if c.t.o.Shortage != nil {
			c.out = binary.LittleEndian.AppendUint64(c.out, c.t.o.Shortage())
			c.out = binary.LittleEndian.AppendUint64(c.out, c.t.o.KeyBytes)
		}
	}
	return c.wire.send(c.out, time.Now().Add(c.t.o.Timeout))
}

// await waits for raft's answer, and tells the peer from time to time that it is still to come, if that may take long.
func (c *inbound) await(p pending) (raft.RPCResponse, error) {
	if p.response == nil {
		return p.said, nil
	}
	var tick <-chan time.Time
	if p.busy {
		ticker := time.NewTicker(c.t.o.Timeout / 4)
		defer ticker.Stop()
		tick = ticker.C
	}
	for {
		select {
		case said := <-p.response:
			return said, nil
		case <-tick:
			c.out = begin(c.out, kindBusy)
			if err := c.wire.send(c.out, time.Now().Add(c.t.o.Timeout)); err != nil {
				return raft.RPCResponse{}, err
			}
		case <-c.gone:
			return raft.RPCResponse{}, net.ErrClosed
		case <-c.t.ctx.Done():
			return raft.RPCResponse{}, ErrStopped
		}
	}
}

func (t *Transport) nowMs() uint64 {
	if t.o.NowMs == nil {
		return uint64(time.Now().UnixMilli())
	}
	return t.o.NowMs()
}
