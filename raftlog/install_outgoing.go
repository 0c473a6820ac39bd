package raftlog

import (
	"io"
	"math"
	"strings"
	"sync"
	"time"

	"ayder/aof"
	"ayder/raftlog/internal/transport"
)

// outgoing is the leader's side of catching up. It serves the files of an install (install.go), and knows which entries
// the followers still need.
type outgoing struct {
	o     *Options
	space *space

	mu        sync.Mutex
	followers map[string]followerProgress
}

// followerProgress is how a follower is getting on.
type followerProgress struct {
	match    uint64
	answered bool
	moved    time.Time // when it last advanced, was level, or came back
	pulled   time.Time // when it last began to fetch a file
}

// heartbeatOffer tells followers with a full disk what discarding their log would get them (discard.go): the space that
// an empty node needs for this node's files and one more segment, and the index up to which they reach. bytes is 0
// while such a node would be sent entries instead, which take as much space as they did before, and while this
// node may still need the follower's log to refill its own. That is for as long as it lacks a whole file, even if the
// last refill has failed. saved is what compression takes off bytes here.
func (n *Node) heartbeatOffer() (bytes, saved int64, index uint64) {
	log := n.o.Log
	if log.FirstIndex() > 1 && (log.DamagedUpTo() == 0 || (n.refilling.stuck.Load() && !log.Incomplete())) {
		bytes, saved = log.CopyBytes()
	}
	return bytes, saved, n.Applied()
}

// serveFile serves a pull: a file of the log.
func (out *outgoing) serveFile(peer transport.Hello, request string, offset int64) (io.ReadCloser, int64, error) {
	name, id, _ := strings.Cut(request, "@")
	f, err := out.o.Log.OpenFile(name, id)
	if err != nil {
		return nil, 0, err
	}
	out.mu.Lock()
	if p, known := out.followers[peer.NodeID]; known || len(out.followers) < transport.PeersKept {
		p.pulled = time.Now()
		out.followers[peer.NodeID] = p
	}
	out.mu.Unlock()
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, max(f.Size()-offset, 0)), f}, f.Size(), nil
}

// Needed is the oldest index that a follower which is catching up still needs from this node, or math.MaxUint64. The
// program should not reclaim from there on, as far as its disk allows, or the follower would have to fetch files again.
//
// A follower counts while it answers and advances. One that has been fetching files also counts while it is silent,
// because it restarts to use them. One with a full disk does not: it may be waiting for this log to shrink.
func (n *Node) Needed() uint64 {
	s := n.Status()
	if s.Role != RoleLeader {
		s.Members = nil
	}
	return n.outgoing.needed(s.Members, time.Now())
}

func (out *outgoing) needed(members []MemberStatus, now time.Time) uint64 {
	out.mu.Lock()
	defer out.mu.Unlock()
	oldest, followers := uint64(math.MaxUint64), make(map[string]followerProgress, len(members))
	for _, m := range members {
		p, answers := out.followers[m.ID], m.Connected && now.Sub(m.LastContact) < rpcTimeout
		if m.Match != p.match || m.Lag == 0 || !p.answered {
			p.match, p.moved = m.Match, now
		}
		p.answered = answers
		if answers && m.Lag < transferLagMax && m.Match >= out.o.Log.FirstIndex() {
			p.pulled = time.Time{} // its install is over
		}
		followers[m.ID] = p
		advances := (answers && now.Sub(p.moved) < fetchTimeout) || now.Sub(p.pulled) < fetchTimeout
		if m.ID != out.o.NodeID && advances && out.space.shortageOf(m.ID) == aof.NoShortage {
			oldest = min(oldest, max(m.Match, 1)) // 0: it has acknowledged nothing in this term, and may need anything
		}
	}
	out.followers = followers
	return oldest
}
