package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// PeerStatus is this node's view of a peer.
type PeerStatus struct {
	ID          raft.ServerID
	Match       uint64    // index that it acknowledged in the current term; means something on a leader
	LastContact time.Time // when a message of it arrived; zero: never
	Connected   bool      // there is a connection, opened by either
	Hello       Hello     // what it said last
	DialedAddr  string    // where this node has dialed it last, host:port; empty: never
}

// peerTable holds the transport's records of its peers. Its size is limited, because anybody can say hello under a new
// name. Each connection holds its peer's record and touches it without a lock.
type peerTable struct {
	epoch time.Time
	mu    sync.Mutex
	peers map[string]*peerRecord
}

type peerRecord struct {
	table      *peerTable
	hello      Hello        // under mu
	open       int          // connections, under mu
	dialedAddr string       // where it was dialed last, under mu
	contact    atomic.Int64 // nanoseconds after epoch, on the monotonic clock; any connection's goroutine
}

// connected notes a new connection with a peer. disconnected must follow.
func (b *peerTable) connected(h Hello) *peerRecord {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.peers[h.NodeID]
	if r == nil {
		r = &peerRecord{table: b}
		b.add(h.NodeID, r)
	}
	r.hello = h
	r.open++
	r.touch()
	return r
}

// ConnectedFromOtherAddress reports whether a node of that id is connected from another address and was heard from
// lately.
func (t *Transport) ConnectedFromOtherAddress(h *Hello, lately time.Duration) bool {
	b := &t.peerTable
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.peers[h.NodeID]
	return r != nil && r.open > 0 && r.hello.RaftAddr != h.RaftAddr &&
		b.now()-time.Duration(r.contact.Load()) < lately
}

// add adds a record, in place of one that is not connected if there are too many. Under mu.
func (b *peerTable) add(id string, r *peerRecord) {
	if b.peers == nil {
		b.peers = make(map[string]*peerRecord)
	}
	if len(b.peers) >= PeersKept {
		for other, old := range b.peers {
			if old.open == 0 {
				delete(b.peers, other)
				break
			}
		}
	}
	b.peers[id] = r
}

// dialed notes where a node was dialed.
func (b *peerTable) dialed(r *peerRecord, target string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r.dialedAddr = target
}

// disconnected notes that a connection ended. gone makes that happen once per connection.
func (b *peerTable) disconnected(r *peerRecord, gone *atomic.Bool) {
	if r == nil || gone.Swap(true) {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r.open--
}

// now is the time since the epoch.
func (b *peerTable) now() time.Duration { return time.Since(b.epoch) }

// touch notes that the peer was heard of now, and returns that time.
func (r *peerRecord) touch() time.Duration {
	now := r.table.now()
	r.contact.Store(int64(now))
	return now
}

// Peers lists the nodes that this one has met, by id.
func (t *Transport) Peers() []PeerStatus {
	b := &t.peerTable
	b.mu.Lock()
	list := make([]PeerStatus, 0, len(b.peers))
	for id, r := range b.peers {
		list = append(list, PeerStatus{
			ID: raft.ServerID(id), LastContact: b.epoch.Add(time.Duration(r.contact.Load())),
			Connected: r.open > 0, Hello: r.hello, DialedAddr: r.dialedAddr,
		})
	}
	b.mu.Unlock()
	for i := range list {
		list[i].Match = t.match.MatchIndex(list[i].ID)
	}
	slices.SortFunc(list, func(x, y PeerStatus) int { return strings.Compare(string(x.ID), string(y.ID)) })
	return list
}

// noteRefusal logs err, unless it is an ordinary end of a connection.
func (t *Transport) noteRefusal(addr string, err error) {
	if isOrdinaryEnd(err) {
		return
	}
	why := refusalText(err)
	kind := why
	if errors.Is(err, errMalformed) {
		kind = errMalformed.Error() // garbage is never the same twice
	}
	t.refusals.Log(t.o.Logger, "connection between nodes refused", addr, kind, why)
}

// isOrdinaryEnd reports whether a connection failed as connections do when nodes or networks stop.
func isOrdinaryEnd(err error) bool {
	for _, ordinary := range []error{
		io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed, context.Canceled, context.DeadlineExceeded,
		syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, ErrStopped,
	} {
		if errors.Is(err, ordinary) {
			return true
		}
	}
	return false
}
