package kafka

import (
	"errors"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/slow"
)

// The leader redirects a consumer that names a rack to a follower in it (KIP-392). A follower has a committed prefix of
// the log, so its records are right, but its refusals may be outdated. It therefore makes none of its own: whatever it
// cannot serve, it sends back to the leader.

// anyRack is the rack that every follower is in, besides its own.
const anyRack = "any"

// inRack reports whether a node serves the consumers of a rack. A version that serves none announces no rack.
func inRack(own, asked string) bool { return own != "" && (asked == own || asked == anyRack) }

// errRedirected ends a read on the leader. The client gets no error for it, but a preferred replica.
var errRedirected = errors.New("a follower serves this partition")

// replicas is a recent view of the nodes. Only fetches with a rack renew it, so it costs nothing without them.
type replicas struct {
	*broker.Status
	ids    []int32 // of the members
	change *broker.ChangeSignal
	at     int64

	// Lag is measured in time: on a quiet cluster, a node that is stuck lacks only a few entries.
	requiredIndex  uint64 // was committed at least followerLagMax ago
	nextRequired   uint64 // was committed at nextRequiredAt, and is owed next
	nextRequiredAt int64
}

func (l *loop) currentReplicas() *replicas {
	s, now := l.server, l.net.Now()
	old, change := s.replicas.Load(), s.broker.NextLeaderChange()
	if change == old.change && now-old.at < int64(replicasKept) {
		return old
	}
	v := *old
	v.Status = s.broker.Status()
	v.change = change
	v.at = now
	v.ids = nodeIDs(v.Status)
	if v.nextRequired == 0 || now-v.nextRequiredAt >= int64(followerLagMax) {
		v.requiredIndex = v.nextRequired
		v.nextRequired = v.LeaderCommit
		v.nextRequiredAt = now
	}
	s.replicas.CompareAndSwap(old, &v)
	return &v
}

// eligible reports whether a member may be sent consumers. Java takes only a node that Metadata lists as a replica.
func (v *replicas) eligible(member int) bool {
	m := &v.Members[member]
	return m.ID != v.NodeID && m.Voter && m.Connected && time.Since(m.LastContact) < followerLagMax &&
		m.Match >= v.requiredIndex
}

// otherLeader returns the leader's id, unless that is unknown or this node's.
func (v *replicas) otherLeader() int32 {
	for i := range v.Members {
		if v.Members[i].ID == v.Leader && v.Leader != v.NodeID {
			return v.ids[i]
		}
	}
	return noNode
}

// expiringSet is a set of partitions that is emptied expiringSetTTL after it got its first.
type expiringSet struct {
	set   map[requestedPartition]bool
	until int64
}

func (s *expiringSet) has(p requestedPartition, now int64) bool { return now < s.until && s.set[p] }

func (s *expiringSet) add(p requestedPartition, now int64) {
	if now >= s.until {
		s.set, s.until = map[requestedPartition]bool{}, now+int64(expiringSetTTL)
	}
	s.set[p] = true
}

// pickFollower returns the member that should serve the connection, or -1. Connections take turns, and each has all
// its partitions on one node, so that it still needs only one fetch for them.
func (c *conn) pickFollower(v *replicas, rack string) int {
	s := c.loop.server
	var fit []int
	for i := range v.Members {
		m := &v.Members[i]
		if inRack(m.KafkaRack, rack) && v.eligible(i) && c.listener.addrAt(&s.options, v.Status, i) != "" {
			fit = append(fit, i)
		}
	}
	if len(fit) == 0 {
		return -1
	}
	if c.followerPick == 0 {
		c.followerPick = s.followerPicks.Add(1)
	}
	return fit[c.followerPick%uint64(len(fit))]
}

// redirect has the leader pass on the partitions that it could serve. One that comes back stays for a while: the client
// may be unable to reach the follower, or that to read its disk, and the leader would know of neither.
func (f *fetch) redirect() {
	c, l := f.conn, f.conn.loop
	v, now := l.currentReplicas(), l.net.Now()
	to := c.pickFollower(v, f.rack)
	if to < 0 {
		return
	}
	f.preferred = v.ids[to]
	for i := range f.reads {
		r := &f.reads[i]
		if r.err != nil || r.partition.Rocket() || c.redirected.has(r.requestedPartition, now) {
			continue
		}
		if t := f.request.Engine.Topic([]byte(r.name)); t != nil && t.Created() <= v.Members[to].Match {
			r.err = errRedirected
		}
	}
}

// noteRedirects follows the answer, because a fetch may run several times before it.
func (f *fetch) noteRedirects() {
	c := f.conn
	for i := range f.reads {
		switch r := &f.reads[i]; {
		case r.err == errRedirected:
			c.redirected.add(r.requestedPartition, c.loop.net.Now())
			c.loop.stats.Redirects.Add(1)
		case r.err != nil:
			delete(c.followed.set, r.requestedPartition)
		case f.request.Follower:
			c.followed.add(r.requestedPartition, c.loop.net.Now())
		}
	}
}

// follow is Try on a follower.
func (f *fetch) follow() error {
	l := f.conn.loop
	v, now := l.currentReplicas(), l.net.Now()
	f.noteLeader()
	if f.noLeader || !v.CaughtUp || v.AppliedIndex < v.requiredIndex || !inRack(l.server.options.Rack, f.rack) {
		return broker.ErrNotLeader
	}
	current := f.knowsTopics()
	behind := !current
	for i := range f.reads {
		r := &f.reads[i]
		r.err = broker.ErrNotLeader
		if current {
			r.err = f.open(r)
		}
		behind = behind || r.err == problem.OffsetOutOfRange
	}
	// A consumer that comes from the leader is often a few milliseconds ahead.
	if behind && !l.draining && now-f.header.began < int64(followerLagMax) {
		f.memory.Release()
		f.wait(0, now+int64(followerPollEvery))
		f.timings.Queued = slow.ForCatchUp
	} else {
		f.read()
	}
	return nil
}

// noteLeader notes where a follower sends the consumer if it refuses.
func (f *fetch) noteLeader() {
	l := f.conn.loop
	v, election := l.currentReplicas(), min(l.server.options.Election, electionWaitMax)
	f.preferred = v.otherLeader()
	f.noLeader = v.Leader == "" && time.Duration(l.net.Now()-v.change.Began) >= election
}

// knowsTopics reports whether the names mean the same here as they did on the leader, and not topics that were deleted
// before. The leader has seen to it that their creation is in this node's log. So before a connection's first read of a
// partition, the node applies what its log holds.
func (f *fetch) knowsTopics() bool {
	c, b := f.conn, f.conn.loop.server.broker
	for i := 0; i < len(f.reads) && f.logged == 0; i++ {
		if r := &f.reads[i]; r.partition == nil && !c.followed.has(r.requestedPartition, f.header.began) {
			f.logged = b.Status().LastIndex
		}
	}
	reached, _ := b.HasApplied(f.logged)
	return reached
}

// verdict returns a partition's preferred replica and error. A follower sends consumers back with both: Java goes
// by the error, while franz-go moves only if it is told where to.
func (f *fetch) verdict(err error) (preferred int32, _ error) {
	switch {
	case err == errRedirected:
		return f.preferred, nil
	case err != nil && f.request.Follower:
		return f.preferred, broker.ErrNotLeader
	}
	return noNode, err
}
