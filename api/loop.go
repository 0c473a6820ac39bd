package api

import (
	"sync/atomic"
	"time"

	"ayder/api/page"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
	"ayder/internal/cloudevent"
	"ayder/internal/invariant"
	"ayder/internal/metrics"
	"ayder/internal/record"
	"ayder/internal/timing"
	"ayder/netpoll"
)

// loop is the HTTP side of one event loop. Only that loop's thread touches it.
type loop struct {
	server   *Server
	engine   *engine.Engine
	broker   *broker.Loop
	net      *netpoll.Loop
	index    int
	recorder *timing.Recorder
	counters *metrics.Counters
	scratch

	conns     map[*conn]struct{}
	longPolls map[*longPoll]struct{}
	tokens    *auth.Tokens // that long polls and streams were last checked against
	calls     int          // plain ones under way
	acks      []*ack       // for reuse
	tails     tails
	unread    map[*conn]unread // connections with a large answer that the client may not have read
	making    int              // bytes of large answers that are being made off the loop
	full      atomic.Bool      // what hasRoom last found; other loops read it

	draining bool
	drainAt  int64
	lastCall int64 // until when idle connections stay open while draining

	date   []byte // "Date: …\r\n"
	dateAt int64
}

// scratch is the working memory of the current request. The next request reuses it.
type scratch struct {
	parser    httpparse.Parser
	x         exchange
	unescaped []byte // decoded parts of its path and query
	inflater  *inflater
	inflated  []byte // its body, if that came compressed
	headers   []byte // of its messages
	message   record.Record
	events    *cloudevent.Reader
	eventKey  []byte // idempotency key of the event being appended
	kvFull    []byte // its namespace and key
	kvValue   kvValue
	body      []byte // its answer
}

// spoil overwrites the memory in builds with invariants, so that a late read fails every time.
func (s *scratch) spoil() {
	if !invariant.Enabled {
		return
	}
	for _, b := range [...][]byte{s.unescaped, s.headers, s.inflated, s.eventKey, s.kvFull, s.body} {
		invariant.Spoil(b)
	}
	s.message = record.Record{}
}

func newLoop(s *Server, index int) *loop {
	return &loop{
		server: s, engine: s.broker.Engine(), index: index,
		recorder: timing.NewRecorder(len(routeNames)), counters: metrics.NewCounters(len(routeNames)),
		conns: map[*conn]struct{}{}, longPolls: map[*longPoll]struct{}{}, unread: map[*conn]unread{},
		tails: tails{active: map[tailKey]*page.Page{}},
	}
}

// now is the monotonic clock in nanoseconds that every stamp is taken from.
func now() int64 { return netpoll.Now() }

func (l *loop) endTurn() {
	l.checkTokens() // first, so that no later message goes to a client whose token is gone
	if l.draining != l.net.Draining() || l.draining && l.net.Now() >= l.drainAt {
		l.drain()
	}
	if l.draining {
		l.net.WakeAt(l.drainAt)
	}
	l.broker.EndTurn()
	l.tails.release(l.broker)
	l.spoil()   // The broker may have run requests again.
	l.mayMake() // keeps l.full current
	if cap(l.body) > answerBytesKept {
		l.body = nil
	}
}

// TermEnded implements broker.Face.
func (l *loop) TermEnded() {
	l.endStreams((*stream).lostLeader)
	l.wakeLongPolls(false)
}

// Removed implements broker.Face.
func (l *loop) Removed() {
	l.endStreams(everyStream)
	l.wakeLongPolls(false)
}

// drain closes idle connections, but not immediately, since a request may be in transit. For a while each connection
// may send one more, whose response announces the close (RFC 9112 section 9.6).
func (l *loop) drain() {
	at := l.net.Now()
	if !l.draining {
		l.draining, l.lastCall = true, at+l.server.options.LastCallNs
		l.endStreams(everyStream)
		l.wakeLongPolls(true)
	}
	if at < l.lastCall {
		l.drainAt = l.lastCall
		return
	}
	l.drainAt = at + int64(closeIdleEvery)
	for c := range l.conns {
		if c.idle() {
			c.net.CloseWhenSent()
		}
	}
}

// refreshDate renews the Date field when it may have gone stale.
func (l *loop) refreshDate() {
	t := l.net.Now()
	if t-l.dateAt < dateEvery && len(l.date) > 0 {
		return
	}
	l.dateAt = t
	l.date = append(l.date[:0], "Date: "...)
	l.date = time.Now().UTC().AppendFormat(l.date, "Mon, 02 Jan 2006 15:04:05 GMT\r\n")
}

// health is served on the loop, so it costs nothing and shows that the loop turns.
func health(l *loop, _ *exchange) (reply, error) {
	l.body = append(l.body[:0], `{"ok":true}`...)
	return reply{status: 200, body: l.body}, nil
}
