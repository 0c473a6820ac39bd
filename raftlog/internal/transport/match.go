package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Matches tracks the leader's knowledge of the other nodes' disks. For each peer it holds the highest acknowledged
// index (which gate R1 guarantees is on that disk), and the send time of the last request that the peer answered. The
// table belongs to one term: an older acknowledgement may refer to entries that have since been replaced, so seeing a
// newer term anywhere clears it.
//
// The table yields three values. Safe is the larger of the local durable index and the index that a majority of the
// voters' disks hold. Raft commits an entry on a majority that may include this node's unsynced copy; if the entry is
// also at or below Safe, it is on a majority of disks. Everywhere is the index that every voter's disk holds. The lease
// starts at the latest time such that a majority accepted requests sent at or after it. It uses send times because a
// follower's promise starts when the request arrives, which is never earlier. The end of the lease is computed the same
// way from the ends of the promises, which may differ in length.
//
// Within a term Safe never decreases, even if a membership change lowers the median: the old and the new majority
// overlap, so what was safe stays safe.
type Matches struct {
	self     raft.ServerID
	voters   func() []raft.ServerID
	local    func() uint64 // durable index of this node
	lease    func(id raft.ServerID) time.Duration
	progress func()
	onAck    func(id string, tookNs int64)
	stop     <-chan struct{}
	wake     chan struct{} // has a token after any progress

	majority atomic.Uint64 // written under mu, so that it belongs to term
	seen     atomic.Uint64 // = term

	mu           sync.Mutex
	term         uint64
	peers        map[raft.ServerID]peerMatch
	leaseRevoked bool // no lease in this term any more
}

type peerMatch struct {
	match uint64
	sent  time.Time
}

func newMatches(o *Options, stop <-chan struct{}) *Matches {
	return &Matches{
		self: raft.ServerID(o.Self().NodeID), voters: o.Voters,
		local: o.LocalDurable, lease: o.Lease, progress: o.OnProgress, onAck: o.OnAck, stop: stop,
		peers: make(map[raft.ServerID]peerMatch), wake: make(chan struct{}, 1),
	}
}

// observe notes that a term exists.
func (m *Matches) observe(term uint64) {
	if term <= m.seen.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if term > m.term {
		m.begin(term)
	}
}

// Term returns the highest term that was seen in any message, even one that raft has not taken yet.
func (m *Matches) Term() uint64 { return m.seen.Load() }

// begin empties the table. Under mu.
func (m *Matches) begin(term uint64) {
	m.term, m.leaseRevoked = term, false
	clear(m.peers)
	m.majority.Store(0)
	m.seen.Store(term)
}

// answered notes that a peer agreed to a request of a term, sent at an instant, and that its disk holds index (0: the
// answer says nothing of its disk).
func (m *Matches) answered(id raft.ServerID, term uint64, sent time.Time, index uint64) {
	m.observe(term)
	if !m.note(id, term, sent, index) {
		return
	}
	if m.onAck != nil && !sent.IsZero() && slices.Contains(m.voters(), id) {
		m.onAck(string(id), int64(time.Since(sent)))
	}
	m.recompute()
}

// note reports whether the peer's match index grew.
func (m *Matches) note(id raft.ServerID, term uint64, sent time.Time, index uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if term != m.term {
		return false
	}
	p := m.peers[id]
	grew := index > p.match
	p.match = max(p.match, index)
	if sent.After(p.sent) {
		p.sent = sent
	}
	m.peers[id] = p
	return grew
}

// NoteLocal notes that the local durable index grew.
func (m *Matches) NoteLocal() { m.recompute() }

// recompute raises the majority's index and wakes who waits. The voters are asked outside the lock: whoever knows them
// may be calling.
func (m *Matches) recompute() {
	if m.hasAcks() {
		voters := m.voters()
		m.mu.Lock()
		if index := m.median(voters); index > m.majority.Load() {
			m.majority.Store(index)
		}
		m.mu.Unlock()
	}
	select {
	case m.wake <- struct{}{}:
	default:
	}
	if m.progress != nil {
		m.progress()
	}
}

// hasAcks reports whether somebody acknowledged something in this term; on other nodes the table says nothing.
func (m *Matches) hasAcks() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.peers) > 0
}

// median is the highest index that a majority of the voters' disks hold. Under mu.
func (m *Matches) median(voters []raft.ServerID) uint64 {
	if len(voters) == 0 {
		return 0
	}
	var space [16]uint64
	held := space[:0]
	for _, id := range voters {
		held = append(held, m.durableIndexOf(id))
	}
	slices.Sort(held)
	return held[(len(held)-1)/2]
}

// durableIndexOf is the index up to which a voter's disk holds the log, as far as is known. Under mu.
func (m *Matches) durableIndexOf(id raft.ServerID) uint64 {
	if id == m.self {
		return m.local()
	}
	return m.peers[id].match
}

// Safe bounds what may be committed, applied and shown (gates R2 and R3). It never blocks.
func (m *Matches) Safe() uint64 { return max(m.local(), m.majority.Load()) }

// WaitSafe waits until index is at most Safe. It returns false if the transport is closed first. It is for one
// goroutine, the state machine's.
func (m *Matches) WaitSafe(index uint64) bool {
	for m.Safe() < index {
		select {
		case <-m.wake:
		case <-m.stop:
			return false
		}
	}
	return true
}

// IndexOnAllVoters is the highest index that every voter's disk holds.
func (m *Matches) IndexOnAllVoters() uint64 {
	voters := m.voters()
	if len(voters) == 0 {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	least := m.durableIndexOf(voters[0])
	for _, id := range voters[1:] {
		least = min(least, m.durableIndexOf(id))
	}
	return least
}

// ReplicaCount is how many voters' disks hold index.
func (m *Matches) ReplicaCount(index uint64) int {
	voters := m.voters()
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for _, id := range voters {
		if m.durableIndexOf(id) >= index {
			n++
		}
	}
	return n
}

// MatchIndex is the match index of one peer in this term.
func (m *Matches) MatchIndex(id raft.ServerID) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peers[id].match
}

// Reset forgets a peer, which may come back with another disk.
func (m *Matches) Reset(id raft.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.peers, id)
}

// AgreedSince is the latest instant such that a majority agreed to requests of this term that were sent at or after it:
// nobody else had been elected by then. Zero: there is none. A voter without others is its own majority at any time.
func (m *Matches) AgreedSince() time.Time {
	voters := m.voters()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(voters) == 0 {
		return time.Time{}
	}
	var space [16]time.Time
	asked := space[:0]
	for _, id := range voters {
		if id == m.self {
			asked = append(asked, time.Now())
		} else {
			asked = append(asked, m.peers[id].sent)
		}
	}
	slices.SortFunc(asked, time.Time.Compare)
	return asked[(len(asked)-1)/2]
}

// LeaseEnd is the latest instant at which the promises of a majority still hold, as far as each may be counted on.
// Zero: never. A promise of no length is none.
func (m *Matches) LeaseEnd() time.Time {
	voters := m.voters()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leaseRevoked || len(voters) == 0 || m.lease == nil {
		return time.Time{}
	}
	var space [16]time.Time
	ends := space[:0]
	for _, id := range voters {
		length, sent := m.lease(id), m.peers[id].sent
		switch {
		case id == m.self:
			ends = append(ends, time.Now().Add(length))
		case length <= 0 || sent.IsZero():
			ends = append(ends, time.Time{})
		default:
			ends = append(ends, sent.Add(length))
		}
	}
	slices.SortFunc(ends, time.Time.Compare)
	return ends[(len(ends)-1)/2]
}

// revokeLease ends the lease for the rest of the term. The next answer must not bring it back: once somebody was told
// to stand for election, the others may elect it at any later time, whatever they agreed to.
func (m *Matches) revokeLease() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaseRevoked = true
}
