package api

import (
	"cmp"

	"ayder/broker"
	"ayder/internal/slow"
	"ayder/internal/timing"
)

// appendTimings records how long each stage took and appends the Server-Timing field, so that the two agree.
func (w *responder) appendTimings(dst []byte, m *meta, durable, at int64) []byte {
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
	slowLog := w.loop.broker.Slow()
	slowLog.Count(m.kind(), at, total)
	if slowLog.IsSlow(at - m.arrived) {
		r := m.slowRequest(durable, at)
		slowLog.Record(&r)
	}
	if !w.loop.server.options.ServerTiming {
		return dst
	}
	dst = timing.AppendServerTiming(dst, recv, queue, commit, server, unread)
	return append(dst, '\r', '\n')
}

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

func (m *meta) slowRequest(durable, at int64) slow.Request {
	r := slow.Request{
		Route: routeNames[m.route], Kind: m.kind(), Queued: m.queued, Forwarded: m.flags&relayed != 0,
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
