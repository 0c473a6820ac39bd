package api

import (
	"errors"
	"math"
	"strconv"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/httpparse"
)

// A follower's age is how long ago it last had all that was committed. It answers a plain read at any age, and says
// which. But to a client that waits, silence means that there is no news. So a follower that is behind lets nobody
// wait: it sends them to the leader, or else refuses with no_leader, on which clients try another node.

var errBehind = problem.NoLeader.With("This node is behind, and may lack newer messages; use another node")

// readAge is the value of Ayder-Age-Ms, in the two bytes that a meta has left. Zero is for a response without it.
type readAge uint16

const (
	ageInMs      readAge = 1       // is added to milliseconds
	ageInSeconds readAge = 1 << 15 // is added to seconds, if milliseconds do not fit
	unknownAge   readAge = math.MaxUint16
)

// readAge is rounded up, since it is a bound.
func (s *Server) readAge() readAge {
	age, known := s.broker.Age()
	ms, seconds := (age+time.Millisecond-1)/time.Millisecond, (age+time.Second-1)/time.Second
	switch {
	case !known || seconds >= time.Duration(unknownAge-ageInSeconds):
		return unknownAge
	case ms < time.Duration(ageInSeconds-ageInMs):
		return ageInMs + readAge(ms)
	}
	return ageInSeconds + readAge(seconds)
}

func (a readAge) appendHeader(dst []byte) []byte {
	dst = append(dst, "Ayder-Age-Ms: "...)
	switch {
	case a == unknownAge:
		dst = append(dst, "unknown"...)
	case a >= ageInSeconds:
		dst = strconv.AppendUint(dst, 1000*uint64(a-ageInSeconds), 10)
	default:
		dst = strconv.AppendUint(dst, uint64(a-ageInMs), 10)
	}
	return append(dst, crlf...)
}

// tooOldFor reports that x has set a bound which this node cannot vouch for.
func (s *Server) tooOldFor(x *exchange) bool {
	if !x.args.has(pMaxAge) {
		return false
	}
	age, known := s.broker.Age()
	return !known || age > time.Duration(x.args.maxAgeMs)*time.Millisecond
}

// untilBehind is for how much longer this node may keep clients waiting, even if it hears nothing more.
func (s *Server) untilBehind() time.Duration {
	age, _ := s.broker.Age()
	return max(behindAfterMin, behindElections*ElectionRounds*time.Duration(s.options.ElectionNs)) - age
}

// behindFor reports that x must not wait here. With max_age_ms, a reader can stay at a node that is often behind.
func (l *loop) behindFor(x *exchange) bool {
	return !l.broker.Leads(x.Stream) && l.server.untilBehind() < 0 && (!x.args.has(pMaxAge) || l.server.tooOldFor(x))
}

// sendOnIfBehind is called when x is about to wait for messages. It returns true if it has dealt with x instead.
func (l *loop) sendOnIfBehind(x *exchange) bool {
	if !l.behindFor(x) {
		l.watchAge()
		return false
	}
	if x.owned {
		l.decode(x)
	}
	l.refuse(x, errBehind)
	return true
}

// watchAge has checkAge run when this node could first be behind.
func (l *loop) watchAge() {
	if l.watchesAge || l.server.broker.Options().Cluster == nil {
		return
	}
	l.watchesAge = true
	l.broker.SetTimer(&l.ageTimer, l.net.Now()+int64(max(l.server.untilBehind(), behindCheckEvery)), l.checkAge)
}

// checkAge tells those who wait, if this node is behind. It rests while nobody does.
func (l *loop) checkAge(int64) {
	l.watchesAge = false
	if l.server.untilBehind() < 0 {
		for c := range l.conns {
			if c.stream != nil {
				c.stream.endIfBehind()
			}
		}
		l.longPolls.wakeAll(false)
	}
	if l.counters.Streams.Load() > 0 || len(l.longPolls.waiting) > 0 {
		l.watchAge()
	}
}

// followsLog reports that a source waits for this node's log. A relay is fed by another node, and a query has an end.
func followsLog(source streamSource) bool {
	switch source.(type) {
	case *relay, *call:
		return false
	}
	return true
}

// endIfBehind decodes the stream's request again, which is rare enough to save every stream the fields.
func (s *eventStream) endIfBehind() {
	if !followsLog(s.source) {
		return
	}
	l := s.conn.loop
	x, err := s.conn.resolveAgain([]byte(s.head))
	x.Stream = s.of
	if err == nil {
		_ = l.decodeQuery(x) // it was valid before
	}
	switch {
	case !l.behindFor(x):
	case x.args.watch && x.optsOutOfCompat(): // "ayder kv watch" exits at an error event, but moves on after a 503
		s.end()
	default:
		s.fail(errBehind)
	}
}

// keepReconnecting is outlastElection for any node. It returns false if x is to be answered with err.
//
// An empty stream would keep a library at a node that is behind. Libraries ask for the true status of a refusal, with a
// header that an EventSource cannot send.
func (l *loop) keepReconnecting(x *exchange, err error) bool {
	switch {
	case errors.Is(err, problem.Starting):
		return !x.optsOutOfCompat() && l.outlastElection(x, problem.NoLeader)
	case !errors.Is(err, problem.NoLeader) || l.server.untilBehind() >= 0:
		return l.outlastElection(x, err)
	case x.optsOutOfCompat():
		return false
	case x.Access != broker.LocalOrConfirmed || x.Consistent || x.req.Method != httpparse.GET ||
		wire.Preferred(x.req.Accept) != wire.EventsType:
		return l.outlastElection(x, err)
	}
	// A follower would have given it a stream, so it keeps reconnecting even if it has no id yet.
	l.body = appendFailure(append(l.body[:0], retryField...), err, true)
	l.responder.finish(x.conn, &x.meta, 0, &reply{status: 200, contentType: wire.EventsType, body: l.body})
	return true
}
