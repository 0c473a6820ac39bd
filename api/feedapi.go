package api

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

const (
	firstCursor   = "_first"
	lastCursor    = "_last"
	feedV1Type    = "application/zeh-v1"
	streamEndless = -1 // of args.streamMs
)

// feedAPI serves a topic to FeedAPI clients (vippsas/feedapi-spec), which track their own position and need no group.
// Without parameters it describes the feed. The specification has this one path; its Go client adds /events.
//
// Tokens and cursors derive from the log, so they are the same on every node and across restarts. A token changes when
// the topic grows or is recreated. A page has one cursor, at its end: one per event would add a third to its size.
func feedAPI(l *loop, x *exchange) (reply, error) {
	a := &x.args
	if a.set.with(pConsistency, pMaxAge) == accepts(pConsistency, pMaxAge) {
		return l.discover(x)
	}
	return feedEvents(l, x)
}

// discover describes the feed.
func (l *loop) discover(x *exchange) (reply, error) {
	t, err := l.server.broker.Topic(x.args.topic)
	if err != nil {
		return reply{}, err
	}
	b := append(l.body[:0], `{"token":"`...)
	b = append(appendToken(b, t), `","partitions":[`...)
	for n := range t.Partitions() {
		if n > 0 {
			b = append(b, ',')
		}
		b = append(b, `{"id":"`...)
		b = append(strconv.AppendUint(b, uint64(n), 10), '"', '}')
	}
	b = append(b, `],"stream":true,"exactlyOnce":`...)
	b = strconv.AppendBool(b, t.Mode() != engine.Rocket) // whose messages may be gone before anybody read them
	l.body = append(b, '}')
	return reply{status: 200, body: l.body}, nil
}

// appendToken appends the token of a topic as it is now.
func appendToken(b []byte, t *engine.Topic) []byte {
	b = append(strconv.AppendUint(b, uint64(t.ID()), 10), '-')
	return strconv.AppendUint(b, uint64(t.Partitions()), 10)
}

// feedEvents answers a page of a partition's events, or begins a stream of them.
func feedEvents(l *loop, x *exchange) (reply, error) {
	a := &x.args
	if err := a.checkFeed(); err != nil {
		return reply{}, err
	}
	t, err := l.server.broker.Topic(a.topic)
	if err != nil {
		return reply{}, err
	}
	if err := checkFeedOf(a, t); err != nil {
		return reply{}, &problem.Absent{Err: err, Shard: engine.CatalogueShard}
	}
	if len(a.cursors) > 1 {
		return l.feedOfSeveral(x, t)
	}
	p, err := l.broker.OpenPartition(&x.Request, a.topic, a.partition)
	if err != nil {
		return reply{}, err
	}
	pg := newFeedPage(a)
	first, seen, err := feedOffset(a.cursor, p)
	if err != nil {
		return reply{}, err
	}
	pg.Stream = p.Stream()
	pg.First = first
	pg.End = p.Next()
	pg.History = l.server.broker.HistoryOf(p)
	pg.FromFloor = string(a.cursor) == firstCursor && x.wait.read.at == cursor{}
	reset, err := l.judge(x, p, pg, seen)
	pg.First = x.wait.read.resumeAt(p, first, string(a.cursor) == lastCursor)
	toFloor := func(reason string) problem.Reset {
		return l.server.broker.NewReset(pg.Stream, reason, pg.First, p.Floor())
	}
	switch {
	case err != nil:
		return reply{}, err
	case reset != nil:
		return reply{}, l.feedCursorGone(p, *reset)
	case pg.First < p.Floor():
		return reply{}, l.feedCursorGone(p, toFloor(problem.ReasonDeleted))
	case pg.First > pg.End && !x.Follower: // which may just be behind
		return reply{}, &problem.Absent{Err: l.feedCursorGone(p, toFloor(problem.ReasonRestored)), Shard: l.index}
	case a.has(pStream):
		// A feed's stream cannot say why it ends, so the request that follows must.
		if _, err := l.server.broker.Prefetch(pg.Stream, pg.First, nil); err != nil {
			return reply{}, broker.ReadProblem(err)
		}
		return l.follow(x, pg, nil), nil
	default:
		return l.answerPage(x, pg)
	}
}

// feedOfSeveral answers a request of version 1 that has cursors for several partitions.
func (l *loop) feedOfSeveral(x *exchange, t *engine.Topic) (reply, error) {
	if !x.wait.read.merge.isOf(t) {
		m := &merge{topic: t.ID(), partitions: x.args.count}
		if err := m.beginAtFeedCursors(l, x, t); err != nil {
			return reply{}, err
		}
		x.wait.read.merge = m
		if l.askOwners(x, nil, m.positions) {
			return reply{later: true}, nil
		}
	}
	m := x.wait.read.merge
	if err := m.refresh(l, x, t); err != nil {
		return reply{}, err
	}
	if m.resets != nil {
		return reply{}, l.feedCursorGone(t.Partition(m.resets[0].Partition), m.resets[0])
	}
	return m.answer(l, x, newFeedPage(&x.args))
}

func (m *merge) beginAtFeedCursors(l *loop, x *exchange, t *engine.Topic) error {
	for _, n := range slices.Sorted(maps.Keys(x.args.cursors)) {
		if n >= t.Partitions() {
			return problem.UnknownPartition.With("the feed has no partition %d", n)
		}
		text, p := x.args.cursors[n], t.Partition(n)
		if string(text) == lastCursor && x.wait.read.merge != nil { // the topic was made anew, and all of it is new
			text = []byte(firstCursor)
		}
		first, seen, err := feedOffset(text, p)
		if err == nil {
			err = m.add(l, x, p, first, seen)
		}
		if err != nil {
			return err
		}
		m.positions[len(m.positions)-1].exact = string(text) != firstCursor
	}
	return nil
}

// checkFeed checks that the parameters form a valid request of either version.
func (a *args) checkFeed() error {
	switch v1 := a.hasAny(pCount, pCursorOf); {
	case a.has(pTypes) && a.has(pSkipTypes):
		return wire.ErrBadParameter.With("give event-types or skip-event-types, not both")
	case v1 && a.hasAny(pToken, pPartition, pCursor, pStream):
		return wire.ErrBadParameter.With(
			"cannot mix protocol version 1 parameters (n, cursorN) with version 2 parameters (token, partition, " +
				"cursor, stream)")
	case v1 && !a.has(pCount):
		return wire.ErrBadParameter.With("n, the number of partitions, is required")
	case v1 && !a.has(pCursorOf):
		return wire.ErrBadParameter.With("cursorN is required, where N is a partition number")
	case v1:
		return nil
	case !a.has(pToken):
		return wire.ErrBadParameter.With(
			"token is required; get it by requesting this path without parameters")
	case !a.has(pPartition):
		return wire.ErrBadParameter.With("partition is required")
	case !a.has(pCursor):
		return wire.ErrBadParameter.With("cursor is required: %s, %s or a cursor from a response",
			firstCursor, lastCursor)
	case a.has(pStream) && a.hasAny(pPageSize, pWait):
		return wire.ErrBadParameter.With(
			"pageSizeHint and wait_ms do not apply to a stream")
	}
	return nil
}

// checkFeedOf checks that the request matches the topic's current state.
func checkFeedOf(a *args, t *engine.Topic) error {
	switch v1 := a.has(pCount); {
	case v1 && a.count != t.Partitions():
		return wire.ErrBadParameter.With("the feed has %d partitions, not n=%d", t.Partitions(), a.count)
	case !v1 && !isTokenOf(a.token, t):
		return wire.ErrStaleToken
	}
	return nil
}

func isTokenOf(token []byte, t *engine.Topic) bool {
	var space [32]byte
	return t != nil && bytes.Equal(token, appendToken(space[:0], t))
}

// newFeedPage is an empty page in the request's style.
func newFeedPage(a *args) *page.Page {
	pg := &page.Page{Bytes: wire.PageBytes, Limit: min(cmp.Or(a.pageSize, feedPage), feedPageMax)}
	pg.Form, pg.Dialect = page.Lines, page.Feed
	if a.has(pCount) {
		pg.Dialect = page.FeedV1
	}
	if a.has(pHeaders) {
		pg.Headers = bytes.Split(bytes.Clone(a.headers), []byte(","))
	}
	if len(a.types) > 0 {
		pg.Filter = &page.Filter{Types: bytes.Split(bytes.Clone(a.types), []byte(";")), Skip: a.has(pSkipTypes)}
	}
	return pg
}

// feedOffset returns the offset in p and the history for a cursor, or for a keyword given instead of one.
func feedOffset(text []byte, p *engine.Partition) (offset uint64, seen broker.History, err error) {
	at, seen, ok := parseCursor(text)
	switch s := p.Stream(); {
	case string(text) == firstCursor:
		at.offset = p.Floor()
	case string(text) == lastCursor:
		at.offset = p.Next()
	case !ok:
		err = wire.ErrBadCursor.With("%q is not a cursor: use %s, %s or a cursor from a response",
			text, firstCursor, lastCursor)
	case at.stream.Topic != s.Topic:
		err = wire.ErrCursorGone.With(
			"the cursor %q belongs to another topic, possibly a deleted one with the same name", text)
	case at.stream.Partition != s.Partition:
		err = wire.ErrBadCursor.With("the cursor %q belongs to partition %d, not %d",
			text, at.stream.Partition, s.Partition)
	}
	return at.offset, seen, err
}

// feedCursorGone reports that a cursor's events no longer exist, and where the client goes on.
func (l *loop) feedCursorGone(p *engine.Partition, reset problem.Reset) *wire.Error {
	st := p.Stats()
	e := wire.ErrCursorGone.With("%v, which is earliest_cursor", reset).WithOffsets(st.Floor, st.Next)
	fields := page.AppendCursor([]byte(`,"earliest_cursor":"`), p.Stream(), reset.To, l.server.broker.HistoryOf(p))
	e.Fields += string(wire.AppendResets(append(fields, '"'), []problem.Reset{reset}))
	return e
}

// parseCursor is the reverse of page.AppendCursor.
func parseCursor(text []byte) (cursor, broker.History, bool) {
	text, history, ok := broker.CutHistory(text)
	topic, rest, _ := bytes.Cut(text, []byte("-"))
	partition, last, _ := bytes.Cut(rest, []byte("-"))
	t, ok1 := parseUint(topic, 1<<32-1)
	n, ok2 := parseUint(partition, 1<<32-1)
	offset, ok3 := parseUint(last, 1<<63-1)
	return cursor{record.Stream{Topic: uint32(t), Partition: uint32(n)}, offset}, history, ok && ok1 && ok2 && ok3
}
