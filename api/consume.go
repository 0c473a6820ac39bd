package api

import (
	"bytes"
	"fmt"
	"slices"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
)

// consume responds with a page of a partition's messages for a group, or starts streaming them.
func consume(l *loop, x *exchange) (reply, error) {
	source, err := x.nativeSource()
	if err != nil {
		return reply{}, err
	}
	if x.wantsBinary() {
		source.Form, source.Decodes = page.Binary, page.DecodesOf(x.req.Accept)
	}
	return l.consume(x, source)
}

func (x *exchange) wantsBinary() bool { return wire.Preferred(x.req.Accept) == wire.PageType }

// limitOf is how many messages a page may have. A binary one costs so little for each that a thousand would leave its
// reader waiting for round trips.
func (a *args) limitOf(form page.Form) int {
	if form == page.Binary {
		return max(a.limit, min(a.streamLimit, binaryLimitMax))
	}
	return a.limit
}

var errPagesOnly = wire.ErrBadParameter.With(
	"wait_ms and max_bytes do not apply when Accept or until requests a stream")

// nativeSource is the style and the filter that a consumer has asked for.
func (x *exchange) nativeSource() (page.Source, error) {
	style := page.Style{Base64: x.args.b64}
	switch wire.Preferred(x.req.Accept) {
	case wire.EventsType:
		style.Form = page.Events
	case wire.LinesType:
		style.Form = page.Lines
	}
	if x.args.has(pUntil) { // It needs no Accept, because many programs take only a URL.
		if style.Form == page.Events || x.wantsBinary() {
			return page.Source{}, wire.ErrBadParameter.With("until=end is only for %s", wire.LinesType)
		}
		style.Form = page.Lines
	}
	return page.Source{Style: style, Filter: x.args.filter()}, nil
}

// filter copies its conditions, because it may outlive the request.
func (a *args) filter() *page.Filter {
	if !a.hasAny(pKey, pAnyKey, pKeyPrefix, pHeader) {
		return nil
	}
	f := &page.Filter{HasKey: a.has(pKey), Key: bytes.Clone(a.key), KeyPrefix: bytes.Clone(a.prefix)}
	f.Header, f.HeaderValue, _ = bytes.Cut(bytes.Clone(a.headers), []byte(":"))
	for _, key := range a.anyKey {
		f.AnyKey = append(f.AnyKey, bytes.Clone(key))
	}
	slices.SortFunc(f.AnyKey, bytes.Compare)
	return f
}

// anyKeysMax bounds the memory and the time that one reader's keys take.
const anyKeysMax = 100

// asAnyKey refuses an empty key, which is a variable left unset.
func asAnyKey() paramForm {
	want := fmt.Sprintf("%s, at most %d times", wantText(1, wire.KeyBytesMax), anyKeysMax)
	return as(want, func(a *args, key []byte) bool {
		a.anyKey = append(a.anyKey, key)
		return len(key) > 0 && len(key) <= wire.KeyBytesMax && len(a.anyKey) <= anyKeysMax
	})
}

// consumeCloudEvents is consume for CloudEvents. Every message is rendered as an event, however it was produced.
func consumeCloudEvents(l *loop, x *exchange) (reply, error) {
	style := page.Style{Dialect: page.CloudEvents}
	if wire.Preferred(x.req.Accept) == wire.EventsType {
		style.Form = page.Events
	}
	return l.consume(x, page.Source{Style: style, Topic: string(x.args.topic)})
}

func (l *loop) consume(x *exchange, source page.Source) (reply, error) {
	a, streams := &x.args, source.Form.Streams()
	if streams && a.hasAny(pWait, pMaxBytes) {
		return reply{}, errPagesOnly
	}
	if a.streamMs > 0 && source.Form != page.Binary {
		return reply{}, wire.ErrBadParameter.With("stream_ms needs %s in Accept; %s is a stream without it",
			wire.PageType, wire.LinesType)
	}
	if a.has(pHistory) && a.start != startOffset {
		return reply{}, wire.ErrBadParameter.With("history needs the offset that it belongs to")
	}
	p, err := l.broker.OpenPartition(&x.Request, a.topic, a.partition)
	if err != nil {
		return reply{}, err
	}
	if l.exportsAtLeader(x, p) {
		return reply{}, broker.ErrNotLeader
	}
	source.Stream = p.Stream()
	if a.start == startCommitted && !a.has(pSince) {
		if err := broker.CheckArrived(l.engine.TopicByID(source.Stream.Topic)); err != nil {
			return reply{}, err
		}
	}
	l.server.broker.UseGroup(a.group)
	committed, hasCommitted := p.Committed(a.group)
	pg := &page.Page{
		Source: source, First: p.Floor(), End: p.Next(), Since: a.sinceMs, Limit: a.limitOf(source.Form),
		Bytes: a.maxBytes, Committed: l.server.options.CommitIsLast.Out(committed), Follower: x.Follower,
		NoCommit: l.server.options.CommitIsLast.Null(committed), Restores: l.server.broker,
	}
	pg.History = l.server.broker.HistoryOf(p)
	fromCommit := a.start == startCommitted && !a.has(pSince)
	switch {
	case streams && len(x.req.LastEventID) > 0:
		return l.resume(x, p, pg)
	case a.start == startOffset:
		pg.First = a.offset
		if reset, err := l.judge(x, p, pg, a.history); err != nil {
			return reply{}, err
		} else if reset != nil {
			return reply{}, diverged(problem.Diverged.WithReset(*reset))
		}
	case a.start == startLatest:
		pg.First = pg.End
	case fromCommit:
		pg.First = max(pg.First, committed)
	}
	l.server.broker.NoteRead(a.group, p)
	pg.Reached = pg.First
	if fromCommit && hasCommitted {
		pg.Reached = committed
	} else if a.has(pSince) {
		pg.Reached = pg.End // It has not asked for what the search passes.
	} else if start, has := p.Start(a.group); has && fromCommit {
		pg.Reached = start
	}
	pg.First = x.wait.read.resumeAt(p, pg.First, a.start == startLatest)
	if x.flags&missedNothing != 0 && x.wait.read.at.stream == source.Stream {
		pg.Reached = max(pg.Reached, pg.First)
	}
	pg.FromFloor = (a.start == startCommitted || a.start == startEarliest) && x.wait.read.at == cursor{}

	switch mayCatchUp := x.Follower && ((streams && !a.has(pUntil)) || l.longPolls.mayWait(x)); {
	case pg.First < p.Floor():
		return reply{}, problem.OffsetGone.WithOffsets(p.Floor(), pg.End)
	case pg.First > pg.End && !mayCatchUp:
		return reply{}, problem.OffsetOutOfRange.WithOffsets(p.Floor(), pg.End)
	case streams:
		return l.follow(x, pg, nil), nil
	case pg.Dialect == page.CloudEvents:
		pg.Query = a.repeated()
	}
	x.allowStream(a.streamMs)
	return l.answerPage(x, pg)
}

// repeated returns the part of the query that also applies to the next page. It is built from the decoded values, so no
// credential ends up in a link.
func (a *args) repeated() (query []byte) {
	if a.has(pLimit) {
		query = fmt.Appendf(query, "&limit=%d", a.limit)
	}
	if a.has(pMaxBytes) {
		query = fmt.Appendf(query, "&max_bytes=%d", a.maxBytes)
	}
	if a.has(pWait) {
		query = fmt.Appendf(query, "&wait_ms=%d", a.waitMs)
	}
	if a.has(pMaxAge) {
		query = fmt.Appendf(query, "&max_age_ms=%d", a.maxAgeMs)
	}
	if a.has(pConsistency) {
		query = append(query, "&consistency=leader"...)
	}
	return query
}

// answerPage waits for messages if x may, and has the page made.
func (l *loop) answerPage(x *exchange, pg *page.Page) (reply, error) {
	if l.longPolls.mayWait(x) { // a gap is no reason to end a long poll
		if first := l.engine.SkipGaps(pg.Stream, pg.First); first >= pg.End {
			l.passPage(x, pg, first)
			return l.longPolls.begin(x, x.wait.read.at), nil
		}
	}
	r := &partitionRead{Page: pg, memory: &x.conn.memory}
	if x.flags&midStream == 0 {
		r.known = bytes.Clone(x.req.IfNoneMatch)
	}
	return l.finishOnConnLoop(x, r)
}

// passPage makes the next run of x begin at an offset. If pg has no loss to report before that, then neither has that
// run, even if retention has by then removed the messages that the filter has left out.
func (l *loop) passPage(x *exchange, pg *page.Page, next uint64) {
	x.wait.read.at = cursor{pg.Stream, next}
	x.flags &^= missedNothing
	if len(l.skipped(pg, next)) == 0 {
		x.flags |= missedNothing
	}
}

// partitionRead is the pageRead of one partition.
type partitionRead struct {
	*page.Page
	memory *responseMemory
	known  []byte // the tags of the pages that the client has
}

func (pg *partitionRead) target() *page.Page { return pg.Page }

// read leaves it to a read that may block to tell that a message is missing.
func (pg *partitionRead) read(r broker.Reader, block bool) error {
	l := pg.memory.conn.loop
	if b := l.server.broker; block && b.IsEvicted(pg.Stream, pg.First, pg.End) {
		r = b.WaitingOnlyIf(r, func() bool { return pg.Count == 0 })
	}
	for {
		pg.Reset(pg.Out)
		err := pg.Read(r, block)
		pg.EndMessages()
		if err == broker.ErrFetching { // The page ends with what it has.
			return nil
		}
		if err != nil || pg.memory.need > 0 || !pg.Missing() {
			return err
		}
		// Going back to the owner would not do: a full rocket topic may move its floor during every such trip.
		switch p := l.engine.Partition(pg.Stream); {
		case pg.FromFloor && p != nil && p.Floor() > pg.Next:
			pg.First, pg.End = p.Floor(), p.Next()
			pg.History = pg.History.OrLater(l.server.broker.HistoryOf(p))
		case block:
			return nil
		default:
			return broker.ErrCold
		}
	}
}

func (pg *partitionRead) whyMissing(b *broker.Broker) error {
	if !pg.Missing() {
		return nil
	}
	return b.WhyMissing(pg.Stream, pg.Next)
}

func (pg *partitionRead) pass(x *exchange) bool {
	x.conn.loop.passPage(x, pg.Page, pg.Next)
	return true
}

func (pg *partitionRead) continueIn(s *pageStream) bool {
	s.stream, s.offset = pg.Stream, pg.Next
	s.history = pg.History
	return pg.Next >= pg.End
}

func (pg *partitionRead) awaitNext(l *loop, x *exchange) { l.awaitPageSent(x) }

// reply returns the page, or 304 if the client has it. The tag is known only once the page is built, so a 304 saves
// only bandwidth.
func (pg *partitionRead) reply(l *loop) reply {
	pg.Resets = l.skipped(pg.Page, pg.Next)
	logged := pg.Count > 0 && pg.LastFrameMs != 0 // A rocket topic's messages are in no frame.
	if pg.Dialect == page.Feed && logged && pg.LastFrameMs <= l.server.broker.Upgrade().TimeMs {
		pg.History = broker.History{} // A page that could be read before the upgrade stays the same, byte for byte.
	}
	r := reply{status: 200, contentType: pg.ContentType(), body: pg.Finish()}
	switch {
	case pg.Dialect == page.Feed:
		r.contentType = wire.LinesType
	case pg.Dialect == page.FeedV1:
		r.contentType = feedV1Type
	case pg.Dialect == page.CloudEvents: // a batch holds events only, so the head says where to go on
		r.contentType = cloudBatchType
		if pg.Since != 0 { // the search is not over
			pg.Query = fmt.Appendf(pg.Query, "&from_ts_ms=%d", pg.Since)
		}
		if !pg.History.IsZero() {
			pg.Query = pg.History.AppendTo(append(pg.Query, "&history="...))
		}
		r.header = fmt.Sprintf(
			"Ayder-Next-Offset: %d\r\nLink: </cloudevents/%s?partition=%d&offset=%[1]d%[4]s>; rel=\"next\"\r\n",
			pg.Next, pg.Topic, pg.Stream.Partition, pg.Query)
	case pg.Count > 0:
		tag := pg.Tag()
		r.header = "ETag: " + tag + "\r\n"
		if wire.NotModified(pg.known, tag) {
			return reply{status: 304, header: r.header}
		}
	}
	l.consumed(pg.Count, pg.Payload)
	l.counters.PageBytesSaved.Add(uint64(pg.Saved()))
	return r
}
