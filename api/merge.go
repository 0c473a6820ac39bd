package api

import (
	"cmp"
	"errors"
	"slices"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// merge is the state that a request for several partitions of a topic keeps across reruns. It runs on its connection's
// loop.
type merge struct {
	topic      uint32
	partitions uint32 // of the topic, at the last run
	positions  []position
	reset      string // why they are not what the client has named
}

// consumeTopic answers with a page of all partitions' messages, and one cursor to go on with, or streams them.
func consumeTopic(l *loop, x *exchange) (reply, error) {
	a, source := &x.args, x.nativeSource()
	streams := source.Form != page.JSON
	if streams && a.hasAny(pWait, pMaxBytes) {
		return reply{}, errPagesOnly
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
	l.server.broker.UseGroup(a.group)
	if !x.wait.read.merge.isOf(t) {
		m := &merge{topic: t.ID()}
		m.positions, err = topicPositions(x, t)
		if _, foreign := err.(*problem.Absent); foreign && resets {
			err = m.startOver(l, x, t, err)
		}
		if err != nil {
			return reply{}, err
		}
		group := a.group
		if a.hasAny(pCursor, pOffset, pSince) {
			group = nil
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
	if lost, err := m.refresh(l, x, t); err != nil {
		return reply{}, err
	} else if lost != nil && !resets {
		return reply{}, m.cursorGone(lost)
	}
	pg := page.Page{Source: source, Limit: a.limit, Bytes: a.maxBytes, Follower: x.Follower}
	if !a.has(pCursor) {
		pg.Since = a.sinceMs
	}
	if streams {
		return l.followTopic(x, m, &pg), nil
	}
	return m.answer(l, x, &page.Merge{Page: pg})
}

// startOver begins at the floors, for an EventSource whose id does not fit t.
func (m *merge) startOver(l *loop, x *exchange, t *engine.Topic, refusal error) error {
	if c, _ := page.ParseTopicCursor(x.args.cursor); c.Topic >= t.ID() { // else the topic was made anew
		if wait := l.catchUp(x, refusal); wait != nil {
			return wait
		}
		m.reset = resetRestored
	}
	for n := range t.Partitions() {
		m.positions = append(m.positions, position{stream: t.Partition(n).Stream()})
	}
	return nil
}

// topicPositions is where the request asks to begin.
func topicPositions(x *exchange, t *engine.Topic) (list []position, err error) {
	a := &x.args
	if a.has(pCursor) {
		return cursorPositions(x, t)
	}
	if a.start == startOffset && a.offset != 0 {
		return nil, wire.ErrBadParameter.With(
			"an offset belongs to one partition; for a whole topic use earliest, latest, from_ts_ms or a cursor")
	}
	for n := range t.Partitions() {
		p := position{stream: t.Partition(n).Stream()}
		if a.start == startLatest && x.wait.read.merge == nil { // else the topic was made anew, and all of it is new
			p.first = t.Partition(n).Next()
		}
		list = append(list, p)
	}
	return list, nil
}

func cursorPositions(x *exchange, t *engine.Topic) (list []position, err error) {
	c, ok := page.ParseTopicCursor(x.args.cursor)
	switch foreign := c.Topic != t.ID() || len(c.Offsets) > int(t.Partitions()); {
	case !ok:
		return nil, wire.ErrBadCursor.With("the cursor is truncated or did not come from this call")
	case foreign && x.Follower && c.Topic >= t.ID(): // this node may be behind
		return nil, broker.ErrNotLeader
	case foreign:
		err := wire.ErrCursorGone.With(
			"the cursor belongs to another topic, possibly one with the same name; start again without it")
		return nil, &problem.Absent{Err: err, Shard: engine.CatalogueShard}
	}
	for n, offset := range c.Offsets {
		list = append(list, position{stream: t.Partition(uint32(n)).Stream(), first: offset, exact: true})
	}
	return list, nil
}

func (m *merge) isOf(t *engine.Topic) bool { return m != nil && m.topic == t.ID() }

// refresh updates the partitions' bounds. A position given by the client that is no longer in the log is moved to the
// floor, and lost is its partition.
func (m *merge) refresh(l *loop, x *exchange, t *engine.Topic) (lost *engine.Partition, err error) {
	for i := range m.positions {
		p := &m.positions[i]
		_, err := l.broker.OpenPartition(&x.Request, x.args.topic, p.stream.Partition)
		if _, elsewhere := err.(broker.WrongLoop); err != nil && !elsewhere { // any loop can read it
			return nil, err
		}
		at := t.Partition(p.stream.Partition)
		st := at.Stats()
		if p.exact && (p.first < st.Floor || (p.first > max(st.Next, p.assigned) && !x.Follower)) {
			m.reset = cmp.Or(m.reset, resetDeleted)
			if p.first > st.Floor {
				m.reset = resetRestored
			}
			p.first, lost = st.Floor, at
		}
		p.first, p.end = l.engine.SkipGaps(p.stream, max(p.first, p.committed, st.Floor)), st.Next
	}
	return lost, nil
}

func (m *merge) cursor() page.TopicCursor {
	c := page.TopicCursor{Topic: m.topic}
	for _, p := range m.positions {
		c.Offsets = append(c.Offsets, p.first)
	}
	return c
}

// cursorGone gives the client a cursor that keeps its position in the partitions where that still exists.
func (m *merge) cursorGone(lost *engine.Partition) error {
	e := wire.ErrCursorGone.With("partition %d no longer has the data at the cursor; continue from earliest_cursor",
		lost.Stream().Partition)
	e.Fields = `,"earliest_cursor":"` + m.cursor().String() + `"`
	return e
}

// ready reports whether there is something for a request that waits.
func (m *merge) ready(e *engine.Engine) bool {
	t := e.TopicByID(m.topic)
	return t == nil || t.Partitions() != m.partitions || hasMessages(e, m.positions)
}

// answer waits for messages if x may, and makes the page: on the loop if it is small and they are in memory.
func (m *merge) answer(l *loop, x *exchange, mp *page.Merge) (reply, error) {
	some := slices.ContainsFunc(m.positions, func(p position) bool { return p.first < p.end })
	mayWait := l.longPolls.mayWait(x)
	if !some && mayWait {
		return l.longPolls.begin(x, cursor{stream: broker.Catalogue}), nil
	}
	for _, p := range m.positions {
		mp.Parts = append(mp.Parts, page.Part{Stream: p.stream, First: p.first, End: p.end})
	}
	pg := &mp.Page
	memory := x.conn.memory.begin(l)
	pg.Limiter = memory
	pg.Bytes = l.pageBytes(pg.Bytes)
	pg.Out = l.body
	read := func(r broker.Reader, block bool) error { return mp.Read(l.server.broker.Buffers(), r, block) }
	err := read(l.broker.Reader(), false)
	l.body, err = pg.Out, memory.check(pg.Count, err)
	switch {
	case err == errNoMemory:
		return reply{}, err
	case err == nil && pg.Count == 0 && mayWait:
		m.advance(mp)
		return m.answer(l, x, &page.Merge{Page: *pg})
	case err == nil:
		return l.mergeReply(mp), nil
	}
	k := l.detach(x)
	return reply{later: true}, memory.offload(l, renderJob{&pg.Out, pg.Bytes, read}, func(err error) {
		if err = memory.check(pg.Count, err); err == nil && mp.Lost != nil {
			err = l.server.broker.WhyMissing(mp.Lost.Stream, mp.Lost.First)
		}
		switch overtaken := errors.Is(err, problem.OffsetGone); { // the next run, or request, deals with that
		case err != nil && !overtaken:
			l.refuseDetached(k, err)
		case pg.Count == 0 && (overtaken || mayWait):
			m.advance(mp)
			l.rerun(k)
		default:
			l.finishRendered(k, l.mergeReply(mp))
		}
	})
}

// advance moves past the offsets in which an empty page has found nothing to show.
func (m *merge) advance(mp *page.Merge) {
	for i, p := range mp.Parts {
		m.positions[i].first = p.Next
	}
}

func (l *loop) mergeReply(mp *page.Merge) reply {
	l.consumed(mp.Page.Count, mp.Page.Payload)
	r := reply{status: 200, body: mp.Finish()}
	if mp.Page.Dialect == page.FeedV1 {
		r.contentType = feedV1Type
	}
	return r
}
