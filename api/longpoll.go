package api

import (
	"bytes"
	"maps"
	"slices"

	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/internal/slow"
)

// cursor is a reader's position. It identifies the topic by id, because another topic may take over the name while the
// reader waits, and the offset would mean something else there.
type cursor struct {
	stream record.Stream
	offset uint64
}

// longPoll is a request that waits for messages; it takes a few hundred bytes. It belongs to the loop that it waits on,
// which may not be its connection's.
//
// On wake-up the request is run again from the start at its saved offset, so lost leadership and deleted topics are
// handled as for a new request.
type longPoll struct {
	meta          meta
	loop          *loop
	conn          *conn
	head          []byte
	wait          waitState
	poll          *memberPoll // of a member of a group, which waits for several partitions
	timer         broker.Timer
	subscriptions []broker.Subscription
	taker         broker.Taker // instead of those, of a take
}

// longPolls are those that wait on one loop.
type longPolls struct {
	loop       *loop
	waiting    map[*longPoll]struct{}
	keyWatches map[*longPoll]*keywatch.Watch // so that other long polls need no field for one
}

// waitState is what a request keeps while it waits for messages, for memory or for the leader, and is run again.
type waitState struct {
	since int64 // when it came to the first node
	until int64 // when it is answered anyhow; 0: it has not asked to wait
	read  readState
	ack   *lingeringAck // of a take

	stream *pageStream // of a read whose response may go on after its first page

	// These hold only booleans. Side by side they take one word, in every exchange and every longPoll.
	take           takeState
	routing        routingState
	finished       bool // it must not wait for messages again
	memoryTimedOut bool // it must not wait for memory again
}

// readState is the position of a read. The next run goes on from there, and not from what the request has named.
type readState struct {
	at      cursor       // in one partition; zero: it has not waited yet
	merge   *merge       // in several partitions
	durable *durableWait // in a durable stream
}

// takeState is what the earlier runs of a take have done, or have left to do.
type takeState struct {
	acked        bool // it has written its acknowledgement, and runs again only once that is committed
	createdGroup bool // its response must say so, whichever run makes it
	unconfirmed  bool // this node has yet to prove that it leads
}

// routingState decides which node may answer a request, above all when the leader changes while it waits.
type routingState struct {
	leaderOnly    bool // a follower has passed it on, or was too far behind for it
	fromEnd       bool // it asks for whatever comes next, so another node would start it at another position
	answerLocally bool // it is answered here, although this node does not lead any more: see beganAtEnd
}

// mayWait reports whether x has time left to wait for messages.
func (ps *longPolls) mayWait(x *exchange) bool {
	if x.wait.until == 0 && x.args.waitMs > 0 {
		x.wait.until = x.wait.since + x.args.waitMs*1e6
	}
	return x.wait.until != 0 && !x.wait.finished && !ps.loop.draining && x.wait.until > now()
}

// beganAtEnd reports that x has waited here for whatever comes next. The next leader would start at its own end and
// skip the messages in between, so the client must be told its position instead.
func (x *exchange) beganAtEnd() bool {
	return x.wait.routing.fromEnd && (x.wait.read.at != cursor{} || x.wait.read.merge != nil)
}

// startsAtEnd reports that a read asks for whatever comes next, in any of its partitions.
func (a *args) startsAtEnd() bool {
	last := a.start == startLatest || a.read.Now || string(a.cursor) == lastCursor
	for _, cursor := range a.cursors {
		last = last || string(cursor) == lastCursor
	}
	return last
}

// resumeAt returns the offset in p at which a request continues. If the topic was deleted and recreated while it
// waited, it starts like a new request, at first; or with everything in p, if it asked for the latest.
func (r *readState) resumeAt(p *engine.Partition, first uint64, latest bool) uint64 {
	switch {
	case r.at == cursor{}:
		return first
	case r.at.stream == p.Stream():
		return r.at.offset
	case latest:
		return p.Floor()
	}
	return first
}

// add reruns x when its time is up, unless something wakes it before. With idle, a half-close ends the wait.
func (ps *longPolls) add(x *exchange, at cursor, idle bool) *longPoll {
	l := ps.loop
	l.exclude(x.conn)
	x.conn.memory.release()
	x.noteTopic()
	lp := &longPoll{meta: x.meta, loop: l, conn: x.conn, head: x.own(x.head), wait: x.wait, poll: x.poll}
	if x.poll != nil && x.route.is(safe) {
		x.poll.body = x.own(x.body)
	}
	lp.meta.queued = slow.ForTurn
	lp.wait.read.at = at
	lp.wait.take.unconfirmed = x.Access == broker.LeaderOnly && !x.Confirmed
	if x.wait.until != 0 {
		l.broker.SetTimer(&lp.timer, l.gate.waitEnd(x), func(int64) { lp.wake(true) })
	}
	ps.waiting[lp] = struct{}{}
	l.counters.Waiting.Add(1)
	l.at(x.conn.loop, func() { lp.attach(idle) })
	return lp
}

// own returns the head or the body of x in memory that outlives its run.
func (x *exchange) own(part []byte) []byte {
	if x.owned {
		return part
	}
	return bytes.Clone(part)
}

// begin reruns x when there is a message at the cursor, or something new for its poll or merge.
func (ps *longPolls) begin(x *exchange, at cursor) reply {
	if ps.loop.sendOnIfBehind(x) {
		return reply{later: true}
	}
	lp := ps.add(x, at, true)
	if lp.watchKeys(x) {
		return reply{later: true}
	}
	var positions []position
	switch {
	case x.poll != nil:
		positions = x.poll.positions
	case x.wait.read.merge != nil:
		positions = x.wait.read.merge.positions
	}
	streams := []record.Stream{at.stream}
	for _, p := range positions {
		streams = append(streams, p.stream)
	}
	lp.subscriptions = make([]broker.Subscription, len(streams))
	lp.subscriptions[0].Group = string(x.args.group)
	notify := lp.notify
	for i, s := range streams {
		ps.loop.broker.Subscribe(&lp.subscriptions[i], s, notify)
	}
	return reply{later: true}
}

// awaitMemory reruns x when it has the memory that it lacked, or has waited too long for that. A read has not asked to
// wait, so it is answered after a half-close too. A take is not, because a client that has left would cost its jobs an
// attempt.
func (ps *longPolls) awaitMemory(x *exchange) {
	l := ps.loop
	lp := ps.add(x, x.wait.read.at, x.Access == broker.LeaderOnly)
	waitMax := int64(memoryWaitMax)
	if x.poll != nil {
		waitMax = min(waitMax, x.poll.waitMaxMs*1e6)
	}
	lp.meta.queued = slow.ForMemory
	wake := func() { lp.wake(lp.wait.finished) }
	l.broker.SetTimer(&lp.timer, now()+waitMax, func(int64) {
		lp.wait.memoryTimedOut = true
		wake()
	})
	x.conn.memory.await(l, wake)
}

// attach runs on the connection's loop, so that a disconnect ends the wait.
func (lp *longPoll) attach(idle bool) {
	lp.conn.longPoll = lp
	if lp.conn.gone() {
		lp.cancel()
	} else if idle {
		lp.conn.beginIdleWait()
	}
}

// cancel is called on the connection's loop when the client has gone.
func (lp *longPoll) cancel() {
	lp.loop.net.Post(func() {
		if lp.end() && lp.meta.queued == slow.ForMemory { // it has asked for any other wait
			lp.loop.responder.leftWaiting(lp.meta)
		}
	})
}

func (lp *longPoll) notify() {
	if lp.ready() {
		lp.wake(false)
	}
}

func (lp *longPoll) ready() bool {
	if lp.poll != nil {
		return lp.poll.ready(lp.loop)
	}
	if m := lp.wait.read.merge; m != nil {
		return m.ready(lp.loop.engine)
	}
	if w := lp.wait.read.durable; w != nil {
		return w.ready()
	}
	at := lp.wait.read.at
	p := lp.loop.engine.Partition(at.stream)
	return p == nil || p.Next() > at.offset || p.Floor() > at.offset
}

// end unregisters lp from everything that could wake it. It returns false if lp had already ended.
func (lp *longPoll) end() bool {
	l := lp.loop
	if _, waiting := l.longPolls.waiting[lp]; !waiting {
		return false
	}
	delete(l.longPolls.waiting, lp)
	if w := lp.wait.read.durable; w != nil {
		w.leave(l.broker)
	}
	if lp.poll != nil && lp.poll.series != nil {
		lp.poll.series.forget(lp)
	}
	l.broker.StopTimer(&lp.timer)
	lp.taker.Cancel()
	lp.stopWatchingKeys()
	for i := range lp.subscriptions {
		l.broker.Unsubscribe(&lp.subscriptions[i])
	}
	l.counters.Waiting.Add(-1)
	return true
}

// wake reruns the request. finished: it must be answered now.
func (lp *longPoll) wake(finished bool) {
	if !lp.end() {
		return
	}
	x := detachedRequest{lp.wait.stream.newExchange()}
	*x.exchange = exchange{meta: lp.meta, conn: lp.conn, head: lp.head, owned: true}
	x.Confirmed, x.wait = !lp.wait.take.unconfirmed, lp.wait
	x.wait.finished = finished
	if lp.poll != nil {
		x.poll, x.body = lp.poll, lp.poll.body
		x.poll.woken = true
		x.poll.group, x.poll.positions = nil, nil
	}
	if x.queued != slow.ForMemory { // which it has not asked for
		x.leaveOutWait(now())
	}
	if lp.loop.draining {
		x.flags |= wantsClose
	}
	lp.loop.rerun(x)
}

func (ps *longPolls) wakeAll(finished bool) {
	for _, lp := range slices.Collect(maps.Keys(ps.waiting)) { // those that wait again are not woken twice
		lp.wake(finished)
	}
}
