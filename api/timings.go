package api

import (
	"cmp"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/budget"
	"ayder/internal/slow"
	"ayder/internal/timing"
)

// appendTimings records how long each stage took and appends the Server-Timing field, so that the two agree.
func (w *responder) appendTimings(dst []byte, m *meta, durable, at int64, bodyBytes int) []byte {
	route := int(m.route)
	unread := m.first - m.arrived
	recv := m.complete - m.first
	queue := m.started - m.complete
	server := at - m.started
	commit := timing.Skip
	total := at - m.first
	if unread >= timing.UnreadNsMin {
		total += unread
		w.recorder.Record(route, timing.Unread, unread)
	} else {
		unread = timing.Skip
	}
	if durable != 0 && m.appended != 0 {
		commit = durable - m.appended
		server -= commit
		w.recorder.Record(route, timing.Commit, commit)
	}
	w.recorder.Record(route, timing.RecvParse, recv)
	w.recorder.Record(route, timing.Queue, queue)
	w.recorder.Record(route, timing.Server, server)
	w.recorder.Record(route, timing.Total, total)
	if !m.isWebPage() {
		slowLog := w.loop.broker.Slow()
		slowLog.Count(m.kind(), at, total)
		if slowLog.IsSlow(at-m.arrived) && bodyBytes < budget.SmallBytes { // see awaitingSend for the others
			r := w.slowRequest(m, durable, at, bodyBytes)
			slowLog.Record(&r)
		}
	}
	if !w.loop.server.options.ServerTiming {
		return dst
	}
	dst = timing.AppendServerTiming(dst, recv, queue, commit, server, unread)
	return append(dst, '\r', '\n')
}

// isWebPage is true for the files of the console and the manual, which the slow log leaves out. Their first load
// renders and compresses them, which says nothing about the latency of messages.
func (m *meta) isWebPage() bool { return int(m.route) != routeOther && routes[m.route].is(webPage) }

// kind is how the history counts the request.
func (m *meta) kind() slow.Kind {
	switch {
	case m.appended != 0:
		return slow.Write
	case int(m.route) == routeOther || routes[m.route].access == broker.Anywhere:
		return slow.Other
	case routes[m.route].access == broker.LeaderOnly:
		return slow.Write
	}
	return slow.Read
}

// noteRefusal counts the calls about data that the server had no room for. The limit of connections is a problem of its
// own, and a call whose client has left is cancelled with the same code.
func (w *responder) noteRefusal(c *conn, m *meta, err error, code, message string) {
	if code == problem.Overloaded.Code && err != errConnLimit && m.kind() != slow.Other && !c.closed.Load() {
		w.loop.broker.Slow().Refused(now(), message)
	}
}

// clientLeft counts a request that gets no response, because its connection has ended. Those are often the slowest.
func (w *responder) clientLeft(m *meta, durable int64) {
	w.loop.endAudit(m.audit, errClientLeft)
	if m.isWebPage() {
		return
	}
	at, slowLog := now(), w.loop.broker.Slow()
	slowLog.Count(m.kind(), at, at-m.arrived)
	if slowLog.IsSlow(at - m.arrived) {
		r := w.slowRequest(m, durable, at, 0)
		slowLog.Record(&r)
	}
}

// leftWaiting is clientLeft for a request that is dropped while it waits to be served.
func (w *responder) leftWaiting(m meta) {
	m.started = now()
	w.clientLeft(&m, 0)
}

// rendered goes with a response to its connection's loop.
type rendered struct {
	meta
	durable int64
	bytes   int // of its body
}

// sentBytes is the size of the body that the client gets.
func (m *meta) sentBytes(r *reply) int {
	if m.flags&isHead != 0 {
		return 0
	}
	return len(r.body)
}

// awaitingSend returns the request of a large response that is being queued, which the slow log gets only when that is
// sent. It is valid until the next call, and nil for a small response, which the kernel takes at once.
func (w *responder) awaitingSend(m *meta, durable int64, bodyBytes int) *slow.Request {
	if bodyBytes < budget.SmallBytes || m.isWebPage() {
		return nil
	}
	w.sending = w.slowRequest(m, durable, now(), bodyBytes)
	return &w.sending
}

// unsent takes what awaitingSend has returned, if the response is not queued after all.
func (w *responder) unsent(r *slow.Request) {
	if r != nil {
		w.loop.broker.Slow().Sent(r, r.Done)
	}
}

// noteTopic keeps the topic that x was routed to, before its meta is used apart from it.
func (x *exchange) noteTopic() { x.topicID = cmp.Or(x.Stream.Topic, x.topicID) }

func (w *responder) slowRequest(m *meta, durable, at int64, bodyBytes int) slow.Request {
	r := slow.Request{
		Route: routeNames[m.route], Kind: m.kind(), Queued: m.queued, Forwarded: m.flags&relayed != 0,
		Topic: w.loop.server.broker.TopicName(m.topicID), Token: m.token.Name(),
		Bytes: int(m.bodySize), ResponseBytes: bodyBytes,
		Arrived: m.arrived, Read: m.first, Complete: m.complete, Started: m.started, Done: at,
	}
	if m.appended != 0 { // a commit that has failed was waited for too
		r.Appended, r.Committed = m.appended, cmp.Or(durable, at)
	}
	return r
}

// leaveOutWait keeps a wait that the client has asked for, and that ends at a time, out of the timings. For the slow
// log the request begins anew, because what came before the wait has not delayed the response.
func (m *meta) leaveOutWait(at int64) {
	waited := at - m.started
	m.arrived = at
	m.first += waited
	m.complete += waited
	m.started = at
}
