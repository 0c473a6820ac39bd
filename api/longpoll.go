package api

import (
	"bytes"

	"ayder/engine"
	"ayder/internal/record"
)

// Long-polls: a request for messages that are not there yet, and that wait_ms allows to wait.
//
// The request sleeps on the loop of its partition, with an ear at its feed and an alarm at its end, as a copy of its head
// and some numbers: a few hundred bytes. What wakes it executes it again from the beginning, as if it had just come,
// but from where it stood: so a node that was deposed meanwhile answers by what it is now, a topic that was deleted
// is unknown, and the messages come the way of every page.
//
// Its connection, perhaps another loop's, is told who sleeps for it (conn.asleep) and that the answer takes its time
// (conn.drowse): a client that goes, or ends its sending side, ends the wait.

// cursor is where a reader stands, as a feed's is. Whoever waits keeps the two together: meanwhile another topic may have got the name, in which
// the offset means something else.
type cursor struct {
	stream record.Stream // names the topic by its number, which no other topic ever has
	offset uint64
}

// sleeper is one request that waits for messages. It belongs to the loop that it sleeps on, perhaps not its connection's.
type sleeper struct {
	meta  meta
	loop  *loop
	conn  *conn
	head  []byte
	began int64      // when it fell asleep
	at    cursor     // whose message it waits for
	alarm alarm      // when it is answered anyhow; set for as long as it sleeps
	ear   ear        // at the feed of its partition
	group *groupWait // of a member's poll, instead of at and ear
}

// waited is what a request remembers of having slept.
type waited struct {
	at       cursor // where it stood
	until    int64  // when it is answered anyhow; 0: it has not slept yet
	finished bool   // it must not sleep again
	group    *groupWait
}

// mayWait tells whether x may wait for messages, at most until then.
func (l *loop) mayWait(x *exchange) (until int64, may bool) {
	until = x.waited.until
	if until == 0 && x.args.waitMs > 0 {
		until = x.complete + x.args.waitMs*1e6
	}
	return until, !x.waited.finished && !l.draining && until > now()
}

// resumeAt is where the request goes on in p: where it stood when it fell asleep. If it slept at a topic that was deleted, and p is
// of one that was made since, it begins like a new request, at first; or with all that p has if it asked for the latest alone.
func (w *waited) resumeAt(p *engine.Partition, first uint64, latest bool) uint64 {
	switch {
	case w.until == 0:
		return first
	case w.at.stream == p.Stream():
		return w.at.offset
	case latest:
		return p.Floor()
	}
	return first
}

// sleep parks x until the partition of at, which is this loop's, has a message there or behind it.
func (l *loop) sleep(x *exchange, at cursor, until int64) reply {
	l.exclude(x.conn)
	head := x.head
	if !x.owned {
		head = bytes.Clone(head)
	}
	s := &sleeper{meta: x.meta, loop: l, conn: x.conn, head: head, began: now(), at: at, group: x.waited.group}
	s.alarm.who = s
	if s.group != nil {
		s.group.listen(l, s)
	} else {
		l.listen(&s.ear, at.stream, s)
	}
	l.alarms.set(&s.alarm, until)
	l.net.WakeAt(until)
	l.counters.Waiting.Add(1)
	if home := x.conn.loop; home == l {
		s.conn.sleeps(s)
	} else {
		home.net.Post(func() { s.conn.sleeps(s) })
	}
	return reply{later: true}
}

// sleepAgain goes on waiting after a search in vain, for something that is younger than what was looked at; false: the
// time is up.
func (l *loop) sleepAgain(x kept, pg *page) bool {
	until, may := l.mayWait(x.exchange)
	if !may {
		return false
	}
	x.waited = waited{at: cursor{pg.stream, pg.next}, until: until}
	if p := l.server.lookup(pg.stream); p == nil || p.Next() > pg.next {
		l.resume(x)
	} else {
		l.sleep(x.exchange, x.waited.at, until)
	}
	return true
}

// heard wakes s if there is something for it.
func (s *sleeper) heard(l *loop, f *feed) {
	if s.group != nil {
		if s.group.over(l) {
			l.wake(s, false)
		}
		return
	}
	if p := l.server.lookup(f.stream); p == nil || p.Next() > s.at.offset || p.Floor() > s.at.offset {
		l.wake(s, false)
	}
}

// due wakes s: it has waited for as long as it may.
func (s *sleeper) due(l *loop, _ int64) { l.wake(s, true) }

// rise takes s out of everything that could wake it.
func (l *loop) rise(s *sleeper) {
	l.alarms.cancel(&s.alarm)
	l.unlisten(&s.ear)
	if s.group != nil {
		s.group.unlisten(l)
	}
	l.counters.Waiting.Add(-1)
}

// wake executes the request again, with stamps as if it had come that much later: the wait is not what its stages are
// measured for. finished: it must be answered now.
func (l *loop) wake(s *sleeper, finished bool) {
	x := kept{&exchange{meta: s.meta, conn: s.conn, head: s.head, owned: true, confirmed: true}}
	x.waited = waited{at: s.at, until: s.alarm.at, finished: finished}
	if s.group != nil {
		x.implied = &s.group.generation // a poll sleeps only in a generation that it knows
	}
	l.rise(s)
	slept := now() - s.began
	x.first, x.complete = x.first+slept, x.complete+slept
	if l.draining {
		x.flags |= wantsClose
	}
	l.resume(x)
}

// wakeSleepers wakes all that sleep on this loop.
func (l *loop) wakeSleepers(finished bool) {
	l.eachAlarmed(func(who alarmed) {
		if s, ok := who.(*sleeper); ok && s.alarm.slot > 0 {
			l.wake(s, finished)
		}
	})
}

// forsake ends the wait of s, whose client has gone, if it still sleeps. Its connection's loop calls it, which may know of it late.
func (s *sleeper) forsake() {
	s.loop.net.Post(func() {
		if s.alarm.slot > 0 {
			s.loop.rise(s)
		}
	})
}
