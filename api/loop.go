package api

import (
	"sync/atomic"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/engine"
	"ayder/httpparse"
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
	counters *metrics.Counters
	scratch

	conns      map[*conn]struct{}
	calls      int // plain ones under way
	gate       gate
	responder  responder
	acks       acks
	forwarder  loopForwarder
	movedConns atomic.Int32 // connections that have moved here; their loops count them, so the limit is not exact
	rendered   int          // bytes of large responses in this turn
	longPolls  longPolls
	keyWatches *keywatch.Set
	series     allSeries
	lastPoll   sharedPoll
	held       heldRequests
	tails      tails
	events     eventWriter
	kv         keyValues

	ageTimer   broker.Timer // see watchAge
	watchesAge bool

	draining bool
	drainAt  int64
	lastCall int64 // until when idle connections stay open while draining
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
	body      []byte // its response
	used      bool   // a request has run since spoil
}

// spoil overwrites the memory of the last request in builds with invariants, so that a late read fails every time.
func (l *loop) spoil() {
	if !invariant.Enabled || !l.used {
		return
	}
	for _, b := range [...][]byte{l.unescaped, l.headers, l.inflated, l.body, l.events.key, l.kv.fullKey} {
		invariant.Spoil(b)
	}
	l.message, l.used = record.Record{}, false
}

func newLoop(s *Server, index int) *loop {
	l := &loop{
		server: s, engine: s.broker.Engine(), index: index, counters: metrics.NewCounters(len(routeNames)),
		conns: map[*conn]struct{}{}, tails: tails{active: map[tailKey]*page.Page{}},
	}
	l.gate.loop = l
	l.acks.loop = l
	l.events.loop = l
	l.kv = keyValues{loop: l, value: newKVValue(l)}
	share := s.broker.Options().Memory.Share(forwardedBytesMax) / s.broker.Loops()
	l.forwarder = loopForwarder{loop: l, bytesMax: share}
	l.held = heldRequests{loop: l, waiting: map[*heldRequest]struct{}{}}
	l.responder = responder{loop: l, recorder: timing.NewRecorder(len(routeNames))}
	l.longPolls = longPolls{
		loop: l, waiting: map[*longPoll]struct{}{}, keyWatches: map[*longPoll]*keywatch.Watch{},
	}
	l.series = newAllSeries(l)
	return l
}

// now is the monotonic clock in nanoseconds that every stamp is taken from.
func now() int64 { return netpoll.Now() }

func (l *loop) endTurn() {
	l.gate.checkTokens() // first, so that no later message goes to a client whose token is gone
	l.gate.checkRoutes()
	if l.draining != l.net.Draining() || (l.draining && l.net.Now() >= l.drainAt) {
		l.drain()
	}
	if l.draining {
		l.net.WakeAt(l.drainAt)
	}
	l.broker.EndTurn()
	l.tails.release(l.broker)
	l.lastPoll.clear()
	l.spoil() // The broker may have run requests again.
	l.rendered = 0
	if cap(l.body) > answerBytesKept {
		l.body = nil
	}
}

// TermEnded implements broker.Frontend.
func (l *loop) TermEnded() {
	l.endStreams((*eventStream).lostLeader)
	l.series.endAll()
	l.longPolls.wakeAll(false)
}

// Removed implements broker.Frontend.
func (l *loop) Removed() {
	l.endStreams(everyStream)
	l.longPolls.wakeAll(false)
}

// drain closes idle connections, but not immediately, since a request may be in transit. For a while each connection
// may send one more, whose response announces the close (RFC 9112 section 9.6).
func (l *loop) drain() {
	at := l.net.Now()
	for c := range l.conns {
		if c.call != nil && c.call.profiles {
			c.call.cancel() // it answers with what it has
		}
	}
	if !l.draining {
		l.draining, l.lastCall = true, at+l.server.options.LastCallNs
		l.endStreams(everyStream)
		l.longPolls.wakeAll(true)
	}
	if at < l.lastCall {
		l.drainAt = l.lastCall
		return
	}
	l.drainAt = at + int64(closeIdleEvery)
	l.held.endAll()
	for c := range l.conns {
		if c.idle() {
			c.net.CloseWhenSent()
		}
	}
}

// health is served on the loop, so it costs nothing and shows that the loop turns.
func health(l *loop, _ *exchange) (reply, error) {
	l.body = append(l.body[:0], `{"ok":true}`...)
	return reply{status: 200, body: l.body}, nil
}
