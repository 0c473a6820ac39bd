package api

import (
	"errors"
	"slices"
	"strconv"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/jsonscan"
)

// pollPage is the pageRead of a member's partitions.
type pollPage struct {
	request      meta
	memory       *responseMemory
	assignment   broker.Assignment
	page         page.Page
	list         []position // in the order in which they are read
	limit, bytes int
	inSeries     *seriesPage // nil: the poll has asked for none, or there is no memory for it
	onlyNews     bool        // the member has the rest from an earlier page
	known        uint64      // the generation that the poll has named
}

// newPollPage runs on the Catalogue's loop.
func (l *loop) newPollPage(x *exchange, mine broker.Assignment) *pollPage {
	a, series := &x.args, x.poll.series
	var pp *pollPage
	style, list := page.Style{Base64: a.b64}, x.poll.positions
	if x.flags&midStream != 0 { // Its partitions need not take turns, because a full page ends a stream.
		pp = x.wait.stream.poll
		style = pp.page.Style
	} else {
		pp, list = new(pollPage), takeTurns(list, mine, l.broker.Members().Polled(mine, !a.has(pGeneration)))
		if x.wantsBinary() {
			style.Form, style.Decodes = page.Binary, page.DecodesOf(x.req.Accept)
		}
	}
	*pp = pollPage{
		request: x.meta, memory: &x.conn.memory, assignment: mine, list: list, onlyNews: series != nil,
		limit: a.limitOf(style.Form), bytes: l.pageBytes(a.maxBytes), known: x.poll.known,
	}
	pp.page.Style, pp.page.Bytes = style, pp.bytes
	if mine.Member.Pattern != nil { // A deleted topic would seem to have gone back to offset 0.
		pp.list = slices.DeleteFunc(pp.list, func(p position) bool { return l.engine.Partition(p.stream) == nil })
	}
	if series == nil && a.has(pAfter) {
		series = l.series.begin(x.TokenIdentity(), mine, pp.list)
	}
	if series != nil {
		if !pp.onlyNews {
			series.followsTopics = x.wantsChanges(mine)
		}
		pp.inSeries = series.nextPage(pp.list)
	}
	if !x.route.is(safe) { // The body of a POST would have to be kept and searched for its cluster with every page.
		x.allowStream(min(a.streamMs, x.poll.waitMaxMs))
	}
	return pp
}

// takeTurns returns a copy of list that begins with another partition for each of a member's polls, because the first
// may take more than its share.
func takeTurns(list []position, mine broker.Assignment, polls uint32) []position {
	at := polls % uint32(max(len(list), 1))
	if mine.Member.Pattern != nil { // Among thousands of partitions, steps of one would starve most.
		const goldenRatio = 0x9e3779b9
		at = uint32(uint64(polls*goldenRatio) * uint64(len(list)) >> 32)
	}
	return slices.Concat(list[at:], list[:at])
}

func (pp *pollPage) target() *page.Page { return &pp.page }

func (pp *pollPage) read(r broker.Reader, block bool) error {
	l := pp.memory.loop // nil on a worker
	if l != nil && l.lastPoll.copyTo(pp) {
		l.counters.PagesShared.Add(1)
		return nil
	}
	if block && pp.hasEvicted() {
		return pp.readWithEvicted(r)
	}
	err := pp.readPartitions(r, block)
	if l != nil && err == nil {
		l.lastPoll.keep(pp)
	}
	return err
}

// readPartitions divides the page among the partitions that have messages.
func (pp *pollPage) readPartitions(r broker.Reader, block bool) error {
	pg, left := &pp.page, 0
	pg.Reset(pg.Out)
	defer pg.EndMessages()
	pg.WholeLimit, pg.WholeBytes = pp.limit, pp.bytes
	for _, p := range pp.list {
		if p.first < p.end && !p.held {
			left++
		}
	}
	for i := range pp.list {
		p := &pp.list[i]
		p.next, p.count = p.first, 0
		if p.first >= p.end || p.held || pg.Count >= pp.limit {
			continue
		}
		pg.Stream = p.stream
		pg.Topic = p.topic
		pg.Next = p.first
		pg.End = p.end
		pg.Limit = pg.Count + (pp.limit-pg.Count+left-1)/left
		pg.Bytes = pg.Size() + (pp.bytes-pg.Size()+left-1)/left
		left--
		before := pg.Count
		err := pg.Read(r, block)
		pg.Bytes = pp.bytes // After ErrCold too, because the worker sizes its buffer by it.
		if p.held = err == broker.ErrFetching; err != nil && !p.held {
			return err
		}
		p.next, p.count = pg.Next, int32(pg.Count-before)
	}
	if !block && pp.memory.need == 0 && slices.ContainsFunc(pp.list, pp.stuck) {
		return broker.ErrCold // only a read that may block can tell that a message is missing
	}
	return nil
}

// stuck reports that the page is empty although p has messages. So damage does not hold up other partitions.
func (pp *pollPage) stuck(p position) bool { return pp.page.Count == 0 && p.next < p.end && !p.held }

// whyMissing returns only damage, at which the member would poll in vain for ever. Its next poll reports a deletion.
func (pp *pollPage) whyMissing(b *broker.Broker) error {
	for _, p := range pp.list {
		if !pp.stuck(p) {
			continue
		}
		if err := b.WhyMissing(p.stream, p.next); errors.Is(err, problem.Damaged) {
			return err
		}
	}
	return nil
}

// pass has nothing to do, because a poll has no filter.
func (pp *pollPage) pass(*exchange) bool { return false }

// continueIn leaves a rebalance to the member, since the poll that names its generation hands partitions over.
func (pp *pollPage) continueIn(s *pageStream) bool {
	if pp.inSeries == nil || (!pp.onlyNews && pp.known != pp.assignment.Group.Generation()) || pp.truncated() {
		return false
	}
	s.after = append(s.after[:0], pp.inSeries.token...)
	return true
}

func (pp *pollPage) awaitNext(l *loop, x *exchange) {
	x.wait.stream.poll, pp.page.Out = pp, nil // The connection or the loop has that buffer by now.
	k, sent := l.detach(x), pp.inSeries
	if owner := sent.series.all.loop; owner != l {
		l.net.Send(owner.net, func() { sent.awaitNext(k.exchange) })
	} else {
		sent.awaitNext(k.exchange)
	}
}

func (pp *pollPage) truncated() bool {
	return slices.ContainsFunc(pp.list, func(p position) bool { return p.next < p.end })
}

// reply ends the page with the member's position in each partition.
func (pp *pollPage) reply(l *loop) reply {
	pg := &pp.page
	l.consumed(pg.Count, pg.Payload)
	l.counters.PageBytesSaved.Add(uint64(pg.Saved()))
	b := append(pg.WithCount(), `,"partitions":[`...)
	empty := len(b)
	var resets []problem.Reset
	for i := range pp.list {
		p := &pp.list[i]
		if pp.onlyNews && p.next <= p.from && !p.added {
			continue
		}
		if len(b) > empty {
			b = append(b, ',')
		}
		b = pp.appendPosition(b, p, l.server.options.CommitIsLast)
		resets = l.server.broker.AppendSkipped(resets, p.stream, p.reached(), p.floor, p.next)
	}
	b = wire.AppendResets(strconv.AppendBool(append(b, `],"truncated":`...), pp.truncated()), resets)
	if pp.inSeries != nil {
		b = appendRemoved(b, pp.inSeries.removed)
		b = append(append(append(b, `,"page":"`...), pp.inSeries.token...), '"')
		pp.inSeries.sent.Store(true)
	}
	if pp.onlyNews {
		b = appendGeneration(b, pp.assignment)
	} else {
		b = appendAssignment(b, pp.assignment)
	}
	return reply{status: 200, contentType: pg.ContentType(), body: append(b, '}')}
}

func appendRemoved(b []byte, removed []seriesPlace) []byte {
	if len(removed) == 0 {
		return b
	}
	b = append(b, `,"removed":[`...)
	for _, p := range removed {
		b = append(appendPlace(append(b, '{'), p.topic, p.stream.Partition), "},"...)
	}
	return append(b[:len(b)-1], ']')
}

func (pp *pollPage) appendPosition(b []byte, p *position, commits wire.CommitIsLast) []byte {
	b = appendPlace(append(b, '{'), p.topic, p.stream.Partition)
	if pp.page.Form == page.Binary {
		b = jsonscan.AppendUintMember(b, "count", uint64(p.count))
	}
	if p.added {
		b = append(b, `,"added":true`...)
	}
	b = jsonscan.AppendUintMember(b, "next_offset", p.next)
	if p.has && !commits.Null(p.committed) {
		b = jsonscan.AppendUintMember(b, "committed_offset", commits.Out(p.committed))
	} else {
		b = append(b, `,"committed_offset":null`...)
	}
	return append(pp.request.given(p.history).AppendMember(b), '}')
}
