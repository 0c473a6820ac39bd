package transport

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
	"ayder/internal/warn"
)

// ErrStopped means that the transport was closed.
var ErrStopped = errors.New("the node is stopping")

// Transport implements raft.Transport, raft.WithPreVote and raft.WithClose.
type Transport struct {
	o                Options
	match            *Matches
	leasePromises    leasePromises
	peerTable        peerTable
	refusals         warn.Refusals
	consume          chan raft.RPC
	inLeaderRequest  chan struct{}                  // a token, while raft handles a leader's request (dispatch.go)
	heartbeatHandler atomic.Pointer[func(raft.RPC)] // set by raft when it starts
	pullSlots        chan struct{}                  // one element per pull being served
	ctx              context.Context                // ends with Close
	cancel           context.CancelFunc

	encoded atomic.Pointer[[]byte]             // the last result of EncodePeer
	decoded atomic.Pointer[raft.ServerAddress] // and of DecodePeer

	stored       atomic.Uint64 // the last index that this process has placed in the log
	leaderCommit atomic.Uint64 // the highest commit index that a leader has told
	commitKnown  atomic.Bool   // since this start a heartbeat has told it

	spare atomic.Pointer[[]byte] // the memory of the last large single call, for the next

	tooOld sync.Map // by raft.ServerID; see TooOld

	mu           sync.Mutex // never held while anything waits
	closed       bool
	running      sync.WaitGroup // started under mu while not closed
	open         map[net.Conn]struct{}
	inbound      int // of them
	idle         map[raft.ServerAddress][]*outbound
	pipes        map[*pipeline]struct{}
	dialFailures map[raft.ServerID]int         // how often a node was not found: which of its addresses is next
	accepted     map[raft.ServerID]singleCalls // see needsPipeline
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New returns a transport, which accepts connections at once.
func New(o Options) *Transport {
	o.complete()
	t := &Transport{
		o: o, consume: make(chan raft.RPC), inLeaderRequest: make(chan struct{}),
		pullSlots: make(chan struct{}, pullsMax),
		open:      make(map[net.Conn]struct{}), idle: make(map[raft.ServerAddress][]*outbound),
		pipes: make(map[*pipeline]struct{}), dialFailures: make(map[raft.ServerID]int),
		accepted: make(map[raft.ServerID]singleCalls),
	}
	t.peerTable.epoch = time.Now()
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.match = newMatches(&t.o, t.ctx.Done())
	t.start(t.accept)
	return t
}

// start runs f on a goroutine that Close waits for; false: too late.
func (t *Transport) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.running.Go(f)
	return true
}

// Close ends every connection, call and goroutine, and waits for the goroutines. One that waits for the disk in
// Write or WaitDurable ends with that wait; if this takes long, Close returns an error and leaves it behind.
func (t *Transport) Close() error {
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
func (t *Transport) observeCommit(commit uint64) {
	for {
		old := t.leaderCommit.Load()
		if commit <= old || t.leaderCommit.CompareAndSwap(old, commit) {
			return
		}
	}
}

// LeaderCommit returns the highest commit index that a leader has reported. known is false until a heartbeat has come
// since this start: until then the leader may be further ahead.
func (t *Transport) LeaderCommit() (index uint64, known bool) {
	known = t.commitKnown.Load() // first: a heartbeat sets it after the index
	return t.leaderCommit.Load(), known
}

// Matches returns what this node knows of the voters' disks and promises.
func (t *Transport) Matches() *Matches { return t.match }

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consume }

// LocalAddr implements raft.Transport: the address by which the configuration names this node.
func (t *Transport) LocalAddr() raft.ServerAddress {
	if addr := t.o.Self().RaftAddr; addr != "" {
		return raft.ServerAddress(addr)
	}
	return raft.ServerAddress(t.o.Listener.Addr().String())
}

// EncodePeer implements raft.Transport. Raft asks for its own address twice in each message, and never changes the
// result.
func (t *Transport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	last := t.encoded.Load()
	if last == nil || string(*last) != string(addr) {
		last = new([]byte(addr))
		t.encoded.Store(last)
	}
	return slices.Clip(*last)
}

// DecodePeer implements raft.Transport. Raft asks for the leader's address in each message.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress {
	last := t.decoded.Load()
	if last == nil || string(*last) != string(b) {
		last = new(raft.ServerAddress(b))
		t.decoded.Store(last)
	}
	return *last
}

// SetHeartbeatHandler implements raft.Transport. Before it is called, heartbeats go raft's usual way.
func (t *Transport) SetHeartbeatHandler(f func(raft.RPC)) { t.heartbeatHandler.Store(&f) }

// AppendEntries implements raft.Transport. It may shorten args.Entries; raft goes by what is left. What does not reach
// a member is sent again: after an error raft would pause, for up to ten seconds, and a member that comes back would
// wait as long for what it has missed.
func (t *Transport) AppendEntries(
	id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	if len(args.Entries) > 0 && t.o.InFlight > 1 && t.needsPipeline(id, args) {
		return ErrUsePipeline
	}
	for {
		err := t.appendEntries(id, addr, args, resp)
		var remote remoteError
		if err == nil || errors.As(err, &remote) || errors.Is(err, errUnsent) || isHeartbeat(args) ||
			!t.shouldRetry(id, addr, args.Term) {
			return err
		}
	}
}

// shouldRetry tells, after a pause, whether there is a reason to go on with a node that cannot be reached.
func (t *Transport) shouldRetry(id raft.ServerID, addr raft.ServerAddress, term uint64) bool {
	if t.o.Member == nil || !t.o.Member(id, addr) || t.match.Term() > term {
		return false
	}
	select {
	case <-time.After(retryPause):
		return true
	case <-t.ctx.Done():
		return false
	}
}

func (t *Transport) appendEntries(
	id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	timeout, beat := t.o.Timeout, isHeartbeat(args)
	var pipelines map[*pipeline]int64
	if beat {
		timeout, pipelines = t.shortCallTimeout(), t.pipelinesTo(id)
	} else if t.o.NeedsFiles != nil {
		if needs, err := t.o.NeedsFiles(id, args.PrevLogEntry); needs || err != nil {
			*resp = raft.AppendEntriesResponse{Term: args.Term, NoRetryBackoff: true}
			return err
		}
	}
	t.match.observe(args.Term)
	var sent time.Time
	var message []byte
	err := t.call(id, addr, timeout, exchange{
		request: func(b []byte) (_ []byte, err error) {
			if len(args.Entries) > 0 {
				if spare := t.spare.Swap(nil); spare != nil {
					b = *spare
				}
			}
			if b, err = encodeAppend(b, args, t.o.AppendData); err != nil {
				return nil, err
			}
			sent = time.Now()
			setCommit(b, t.commitToSend(args))
			if beat && t.o.Committed != nil {
				b = binary.LittleEndian.AppendUint64(b, t.o.Committed())
				if t.o.Offer != nil {
					bytes, saved, index := t.o.Offer()
					b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, uint64(bytes)), index)
					b = binary.LittleEndian.AppendUint64(b, uint64(saved))
					if t.o.LeaderKeyBytes != nil {
						b = binary.LittleEndian.AppendUint64(b, t.o.LeaderKeyBytes())
					}
				}
			}
			message = b
			return b, nil
		},
		answer: kindAppended,
		decode: func(f *codec.Reader) {
			decodeAppended(f, resp)
			if beat && f.Len() >= 8 && t.o.OnPeerClock != nil {
				t.o.OnPeerClock(id, f.Uint64(), sent)
				if t.o.OnShortage != nil {
					t.o.OnShortage(id, readOptional(f))
					if t.o.OnPeerKeyBytes != nil {
						t.o.OnPeerKeyBytes(id, readOptional(f))
					}
				}
			}
		},
	})
	if cap(message) > sendStepBytes {
		t.spare.Store(new(reusable(message)))
	}
	if beat && isTimeout(err) {
		closeStalled(pipelines)
	}
	if err == nil {
		t.acknowledged(id, args.Term, args.Entries, resp, sent)
		if resp.Success && len(args.Entries) > 0 {
			t.noteAccepted(id, args, time.Since(sent))
		}
	}
	return err
}

// commitToSend is gate R2. After what the request brings its receiver may hold other entries, which raft there would
// apply.
func (t *Transport) commitToSend(a *raft.AppendEntriesRequest) uint64 {
	commit := min(a.LeaderCommitIndex, cmp.Or(lastIndex(a.Entries), a.PrevLogEntry))
	if !t.o.ParallelSync {
		return commit
	}
	return min(commit, t.match.Safe())
}

// acknowledged notes what an answer says about its sender. A refusal says nothing: a follower that refused has not
// promised to stay.
func (t *Transport) acknowledged(
	id raft.ServerID, term uint64, entries []*raft.Log, r *raft.AppendEntriesResponse, sent time.Time,
) {
	if r.Success && r.Term == term {
		t.match.answered(id, term, sent, lastIndex(entries))
	}
}

func (t *Transport) mayCampaign() error {
	if t.o.MayCampaign == nil {
		return nil
	}
	return t.o.MayCampaign()
}

func (t *Transport) shortCallTimeout() time.Duration { return min(t.o.Timeout, shortCallTimeoutMax) }

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(
	id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if err := t.mayCampaign(); err != nil {
		return err
	}
	if t.o.SyncTerm != nil {
		if err := t.o.SyncTerm(); err != nil {
			return err
		}
	}
	return t.call(id, addr, t.shortCallTimeout()+VoteSyncMax, exchange{ // the voter writes to its disk first
		request: func(b []byte) ([]byte, error) { return encodeVote(b, args), nil },
		answer:  kindVoted,
		decode: func(f *codec.Reader) {
			decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Granted)
			if resp.Granted {
				t.noteVote(f)
			}
		},
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(
	id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	if err := t.mayCampaign(); err != nil {
		return err
	}
	return t.call(id, addr, t.shortCallTimeout(), exchange{
		request: func(b []byte) ([]byte, error) { return encodePreVote(b, args), nil },
		answer:  kindPreVoted,
		decode:  func(f *codec.Reader) { decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Granted) },
	})
}

// WouldElect reports whether a majority of the voters among members would vote for this node, which is none of them,
// with a log that ends there. A pre-vote changes nothing, so it may name a term that no voter's exceeds.
func (t *Transport) WouldElect(members []raft.Server, lastIndex, lastTerm uint64) bool {
	request := &raft.RequestPreVoteRequest{
		RPCHeader: t.header(), Term: math.MaxUint64, LastLogIndex: lastIndex, LastLogTerm: lastTerm,
	}
	voters := 0
	granted := 0
	answers := make(chan bool, len(members))
	for _, m := range members {
		if m.Suffrage != raft.Voter {
			continue
		}
		voters++
		if !t.start(func() {
			var r raft.RequestPreVoteResponse
			answers <- t.RequestPreVote(m.ID, m.Address, request, &r) == nil && r.Granted
		}) {
			return false
		}
	}
	for left := voters; left > 0 && granted <= voters/2; left-- {
		if <-answers {
			granted++
		}
	}
	return granted > voters/2
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(
	id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse,
) error {
	return t.timeoutNow(id, addr, args, 0)
}

// timeoutNow ends the lease before the peer can hear of it.
func (t *Transport) timeoutNow(
	id raft.ServerID, addr raft.ServerAddress, r *raft.TimeoutNowRequest, term uint64,
) error {
	t.match.revokeLease()
	return t.call(id, addr, t.shortCallTimeout(), exchange{
		request: func(b []byte) ([]byte, error) {
			return binary.LittleEndian.AppendUint64(encodeTimeoutNow(b, r), term), nil
		},
		answer: kindTimedOut,
	})
}

// InstallSnapshot implements raft.Transport. There is no deadline for the whole: the data must flow, and while the peer
// works on it, it says so. The answer makes no lease: the peer may give it without asking its raft (skipSnapshot).
func (t *Transport) InstallSnapshot(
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
		if Declined(err) && t.o.OnInstallFailed != nil {
			t.o.OnInstallFailed()
		}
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
func (t *Transport) entriesSuffice(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest) bool {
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

func (t *Transport) install(
	c *outbound, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	c.out = encodeInstall(c.out, args)
	err := c.wire.send(c.out, time.Now().Add(t.o.Timeout))
	if err == nil {
		c.out, err = sendBulk(c.wire, c.out, data, args.Size, t.o.Timeout)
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
			return decodeAnswer(k, kindInstalled, body, func(f *codec.Reader) {
				decodeTermAnd(f, &resp.ProtocolVersion, &resp.Term, &resp.Success)
			})
		}
	}
}

// SendTimeoutNow has a node stand for election at once. This node must have served as the leader of term: whenever the
// message arrives, it says that no lease of that term or an earlier one is left.
func (t *Transport) SendTimeoutNow(id raft.ServerID, addr raft.ServerAddress, term uint64) error {
	return t.timeoutNow(id, addr, &raft.TimeoutNowRequest{RPCHeader: t.header()}, term)
}

// header is what raft itself puts before its messages.
func (t *Transport) header() raft.RPCHeader {
	own := t.o.Self()
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(own.NodeID), Addr: []byte(own.RaftAddr)}
}

// InjectTimeoutNow makes this node stand for election at once, although the leader has not given up its lease. It
// returns when raft has taken note, or the transport is closed.
func (t *Transport) InjectTimeoutNow() {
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
