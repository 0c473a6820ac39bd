package api

import (
	"cmp"
	"slices"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// merge is the state that a request for several partitions of a topic keeps across reruns. It runs on its connection's
// loop.
type merge struct {
	topic      uint32
	partitions uint32 // of the topic, at the last run
	positions  []position
	resets     []problem.Reset // why they are not what the client has named
	history    broker.History  // that covers them, and their ends
	searches   bool            // it begins at a time
}

// consumeTopic answers with a page of all partitions' messages, and one cursor to go on with, or streams them.
func consumeTopic(l *loop, x *exchange) (reply, error) {
	source, err := x.nativeSource()
	if err != nil {
		return reply{}, err
	}
	a, streams := &x.args, source.Form.Streams()
	if streams && a.hasAny(pWait, pMaxBytes) {
		return reply{}, errPagesOnly
	}
	if a.synced && source.Form != page.Events {
		return reply{}, wire.ErrBadParameter.With("synced is only for %s", wire.EventsType)
	}
	resumes := streams && len(x.req.LastEventID) > 0
	if resumes {
		a.set.add(pCursor)
		a.cursor = x.req.LastEventID
	}
	resets := resumes && source.Form == page.Events // instead of refusing: see resume
	t, err := l.server.broker.Topic(a.topic)
	if err != nil {
		return reply{}, err
	}
	if a.has(pUntil) && l.exportsAtLeader(x, broker.PartitionsOf(t)...) {
		return reply{}, broker.ErrNotLeader
	}
	l.server.broker.UseGroup(a.group)
	if !x.wait.read.merge.isOf(t) {
		m := &merge{topic: t.ID(), searches: a.has(pSince) && !a.has(pCursor)}
		if a.has(pCursor) {
			err = m.beginAtCursor(l, x, t, resets)
		} else {
			err = m.begin(x, t)
		}
		group := a.group
		if a.hasAny(pCursor, pOffset, pSince) {
			group = nil
		} else {
			err = cmp.Or(err, broker.CheckArrived(t))
		}
		if err != nil {
			return reply{}, err
		}
		x.wait.read.merge = m
		if l.askOwners(x, group, m.positions) {
			return reply{later: true}, nil
		}
	}
	m := x.wait.read.merge
	m.partitions = t.Partitions()
	for n := uint32(len(m.positions)); n < m.partitions; n++ { // the topic has grown
		m.positions = append(m.positions, position{stream: t.Partition(n).Stream(), exact: a.has(pCursor)})
	}
	if err := m.refresh(l, x, t); err != nil {
		return reply{}, err
	}
	if m.resets != nil && !resets {
		return reply{}, m.cursorGone()
	}
	for n := range m.partitions {
		l.server.broker.NoteRead(a.group, t.Partition(n))
	}
	pg := page.Page{Source: source, Limit: a.limit, Bytes: a.maxBytes, Follower: x.Follower}
	if !a.has(pCursor) {
		pg.Since = a.sinceMs
	}
	if streams {
		return l.followTopic(x, m, &pg), nil
	}
	return m.answer(l, x, &pg)
}

// begin sets the positions of a request without a cursor.
func (m *merge) begin(x *exchange, t *engine.Topic) error {
	a := &x.args
	if a.start == startOffset && a.offset != 0 {
		return wire.ErrBadParameter.With(
			"an offset belongs to one partition; for a whole topic use earliest, latest, from_ts_ms or a cursor")
	}
	for n := range t.Partitions() {
		p := position{stream: t.Partition(n).Stream()}
		if a.start == startLatest && x.wait.read.merge == nil { // else the topic was made anew, and all of it is new
			p.first = t.Partition(n).Next()
			p.from = p.first
		}
		m.positions = append(m.positions, p)
	}
	return nil
}

// beginAtCursor sets the positions to the request's cursor. If that is of another topic, an EventSource begins at the
// floors, and any other client is refused.
func (m *merge) beginAtCursor(l *loop, x *exchange, t *engine.Topic, isEventSource bool) error {
	c, ok := page.ParseTopicCursor(x.args.cursor)
	if !ok {
		return wire.ErrBadCursor.With("the cursor is truncated or did not come from this call")
	}
	foreign := c.Topic != t.ID() || len(c.Offsets) > int(t.Partitions())
	for n := 0; n < len(c.Offsets) && !foreign; n++ {
		if err := m.add(l, x, t.Partition(uint32(n)), c.Offsets[n], c.History); err != nil {
			return err
		}
		foreign = m.resets != nil && m.resets[0].Reason == problem.ReasonRecreated
	}
	switch {
	case !foreign:
		return nil
	case x.Follower && c.Topic >= t.ID(): // this node may be behind
		return broker.ErrNotLeader
	}
	m.startOver(l, t, c)
	refusal := wire.ErrCursorGone.With(
		"the cursor belongs to another topic, possibly one with the same name; start again without it")
	refusal.Fields = string(wire.AppendResets(nil, m.resets))
	if !isEventSource {
		return diverged(refusal)
	}
	if wait := l.catchUp(x, diverged(refusal)); wait != nil {
		return wait
	}
	return nil
}

// add appends a position that the client has named, or the one to which it must go back.
func (m *merge) add(l *loop, x *exchange, p *engine.Partition, offset uint64, seen broker.History) error {
	reset, err := l.server.broker.Judge(&x.Request, p, offset, seen)
	if reset != nil {
		offset, m.resets = reset.To, append(m.resets, *reset)
	} else if x.Follower { // The client may be ahead of this node.
		m.history = m.history.OrLater(seen)
	}
	m.positions = append(m.positions, position{stream: p.Stream(), first: offset, from: offset, exact: true})
	return err
}

// startOver begins at the floors, for a cursor that does not fit t.
func (m *merge) startOver(l *loop, t *engine.Topic, c page.TopicCursor) {
	*m = merge{topic: t.ID()}
	reason := problem.ReasonRecreated
	if c.History.IsZero() || (len(c.Offsets) > int(t.Partitions()) && c.Topic == t.ID()) {
		reason = problem.ReasonRestored
	}
	for n, p := range broker.Partitions(t) {
		m.positions = append(m.positions, position{stream: p.Stream()})
		// A client without a history is not told of a topic that was made anew, as it has seen nothing of that.
		if n < len(c.Offsets) && (!c.History.IsZero() || c.Topic >= t.ID()) {
			m.resets = append(m.resets, l.server.broker.NewReset(p.Stream(), reason, c.Offsets[n], p.Floor()))
		}
	}
}

func (m *merge) isOf(t *engine.Topic) bool { return m != nil && m.topic == t.ID() }

// refresh updates the partitions' bounds. A position given by the client that is no longer in the log is reset to the
// floor.
func (m *merge) refresh(l *loop, x *exchange, t *engine.Topic) error {
	b := l.server.broker
	for i := range m.positions {
		p := &m.positions[i]
		_, err := l.broker.OpenPartition(&x.Request, x.args.topic, p.stream.Partition)
		if _, elsewhere := err.(broker.WrongLoop); err != nil && !elsewhere { // any loop can read it
			return err
		}
		at := t.Partition(p.stream.Partition)
		st := at.Stats()
		if p.exact && (p.first < st.Floor || (p.first > max(st.Next, p.assigned) && !x.Follower)) {
			reason := problem.ReasonDeleted
			if p.first > st.Floor {
				reason = problem.ReasonRestored
			}
			m.resets = append(m.resets, b.NewReset(p.stream, reason, p.first, st.Floor))
			p.first, p.from = st.Floor, st.Floor
		}
		p.floor = st.Floor
		p.first, p.end = l.engine.SkipGaps(p.stream, max(p.first, p.committed, st.Floor)), st.Next
		m.history = m.history.OrLater(b.HistoryOf(at))
	}
	return nil
}

func (m *merge) cursor() page.TopicCursor {
	c := page.TopicCursor{Topic: m.topic, History: m.history}
	for _, p := range m.positions {
		c.Offsets = append(c.Offsets, p.first)
	}
	return c
}

// cursorGone gives the client a cursor that keeps its position in the partitions where that still exists.
func (m *merge) cursorGone() error {
	e := wire.ErrCursorGone.With("partition %d no longer has the data at the cursor; continue from earliest_cursor",
		m.resets[0].Partition)
	c := m.cursor()
	for i, p := range m.positions { // It stays before a gap, so that the next page tells of that.
		c.Offsets[i] = min(p.first, max(p.from, p.floor))
	}
	e.Fields = `,"earliest_cursor":"` + c.String() + `"` + string(wire.AppendResets(nil, m.resets))
	return e
}

// ready reports whether there is something for a request that waits.
func (m *merge) ready(e *engine.Engine) bool {
	t := e.TopicByID(m.topic)
	return t == nil || t.Partitions() != m.partitions || hasMessages(e, m.positions)
}

// answer waits for messages if x may, and has a page like pg made.
func (m *merge) answer(l *loop, x *exchange, pg *page.Page) (reply, error) {
	some := slices.ContainsFunc(m.positions, func(p position) bool { return p.first < p.end })
	if !some && l.longPolls.mayWait(x) {
		return l.longPolls.begin(x, cursor{stream: broker.Catalogue}), nil
	}
	r := &topicRead{Merge: page.Merge{Page: *pg, Broker: l.server.broker}, of: m}
	r.AsStored = l.engine.Compacted(record.Stream{Topic: m.topic})
	r.Parts = make([]page.Part, 0, len(m.positions))
	for _, p := range m.positions {
		r.Parts = append(r.Parts, page.Part{Stream: p.stream, First: p.first, End: p.end})
	}
	return l.finishRead(x, r)
}

// skipped returns what the reader will not get below an offset in each of the positions.
func (m *merge) skipped(l *loop, below func(i int) uint64) (resets []problem.Reset) {
	for i := 0; i < len(m.positions) && !m.searches; i++ {
		p := &m.positions[i]
		from := p.reached()
		if !p.has && !p.hasStart { // It is refused or reset if its own position is gone.
			from = max(from, p.floor)
		}
		resets = l.server.broker.AppendSkipped(resets, p.stream, from, p.floor, below(i))
	}
	return resets
}

// pass is passPage for each of the positions.
func (m *merge) pass(l *loop, next func(i int) uint64) {
	missed := len(m.skipped(l, next)) > 0
	for i := range m.positions {
		p := &m.positions[i]
		p.first = next(i)
		if !missed {
			p.from = p.first
		}
	}
}

// topicRead is the pageRead of several partitions of a topic.
type topicRead struct {
	page.Merge
	of *merge // nil in a stream
}

func (mp *topicRead) target() *page.Page { return &mp.Page }

func (mp *topicRead) read(r broker.Reader, block bool) error {
	return mp.Read(mp.Broker.Buffers(), r, block)
}

func (mp *topicRead) whyMissing(b *broker.Broker) error {
	if mp.Lost == nil {
		return nil
	}
	return b.WhyMissing(mp.Lost.Stream, mp.Lost.First)
}

func (mp *topicRead) pass(x *exchange) bool {
	mp.of.pass(x.conn.loop, func(i int) uint64 { return mp.Parts[i].Next })
	return true
}

func (mp *topicRead) reply(l *loop) reply {
	m := mp.of
	mp.Page.History = m.history
	mp.Page.Resets = m.skipped(l, func(i int) uint64 { return mp.Parts[i].Next })
	for i := 0; i < len(mp.Parts) && m.searches; i++ {
		p := &mp.Parts[i]
		mp.Page.Resets = l.server.broker.AppendSkipped(mp.Page.Resets, p.Stream, p.Found, 0, p.Next)
	}
	l.consumed(mp.Page.Count, mp.Page.Payload)
	r := reply{status: 200, body: mp.Finish()}
	if mp.Page.Dialect == page.FeedV1 {
		r.contentType = feedV1Type
	}
	return r
}
