package api

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/record"
)

// seriesStart is the value of after that begins a series.
const seriesStart = "start"

// pollSeries lets each poll of a member go on after the last page, so that neither the request, the response nor the
// work between them concerns a partition without news (docs/decisions/0037-commits-leave-the-path-of-a-message.md).
//
// It is only a cache of what the member knows, and lives on the Catalogue's loop, until a rebalance and for one term.
// So its offsets need no history.
type pollSeries struct {
	all        *allSeries
	key        seriesKey
	member     broker.Assignment // that partitions are of
	partitions []*broker.Watched[seriesPartition]
	watch      broker.Watch[seriesPartition]
	catalogue  broker.Subscription // for the next generation
	memory     *budget.Holding

	began         uint64        // in this generation
	followsTopics bool          // it outlasts the generations in which topics only come, go or grow
	removed       []seriesPlace // since the page that after names

	after   string      // the token of the page that partitions are after; empty before the second poll
	latest  *seriesPage // which the member may or may not have got; may be nil
	spare   []position  // memory for the next list
	waiting []*longPoll // oldest first; all but one have been given up, but the server cannot tell which

	ended           bool
	usedAt, idleMax int64
	timer           broker.Timer
}

// seriesKey has the keys of membership and member.
type seriesKey struct{ group, member string }

type seriesPlace struct {
	topic  string
	stream record.Stream
}

type seriesPartition struct {
	seriesPlace
	from    uint64 // the member has read up to here
	emptyTo uint64 // no message for the member is below this, which the group's offset or a gap may put beyond from
	added   bool   // every page lists it, until the member has got one of them
}

// seriesPage is where a page ends. Another goroutine fills in list, and then sets sent.
type seriesPage struct {
	series  *pollSeries
	token   string
	list    []position
	removed []seriesPlace
	sent    atomic.Bool
}

// allSeries are those of one loop.
type allSeries struct {
	loop     *loop
	byMember map[seriesKey]*pollSeries
	tokens   uint64 // the last one
}

func newAllSeries(l *loop) allSeries {
	// A token of another node, or from before a restart, must not pass for one of these.
	return allSeries{loop: l, byMember: map[seriesKey]*pollSeries{}, tokens: rand.Uint64()}
}

func seriesKeyOf(mine broker.Assignment) seriesKey {
	return seriesKey{mine.Group.Key(), mine.Member.ID}
}

// begin replaces a member's series by one over these positions. It returns nil if there is no memory for that.
func (all *allSeries) begin(token string, mine broker.Assignment, list []position) *pollSeries {
	l, key := all.loop, seriesKeyOf(mine)
	if old := all.byMember[key]; old != nil {
		old.end()
	}
	memory := l.server.plain.SeriesMemory.Admit(token, (1+len(list))*seriesPartitionBytes)
	if memory == nil {
		l.counters.SeriesRefused.Add(1)
		return nil
	}
	s := &pollSeries{
		all: all, key: key, member: mine, memory: memory, began: mine.Group.Generation(), usedAt: l.net.Now(),
		idleMax:    int64(mine.Member.SessionMs) * 1e6,
		partitions: make([]*broker.Watched[seriesPartition], 0, len(list)),
	}
	s.watch = broker.Watch[seriesPartition]{Loop: l.broker, Notify: s.notify}
	for i := range list {
		p := &list[i]
		p.inSeries = s.add(seriesPartition{seriesPlace: seriesPlace{p.topic, p.stream}, from: p.from})
	}
	s.catalogue.Group = mine.Group.Name()
	l.broker.Subscribe(&s.catalogue, broker.Catalogue, s.follow)
	all.byMember[key] = s
	l.counters.Series.Add(1)
	s.check(s.usedAt)
	return s
}

func (s *pollSeries) add(p seriesPartition) *seriesPartition {
	w := &broker.Watched[seriesPartition]{Value: p}
	s.partitions = append(s.partitions, w)
	s.watch.Add(w, p.stream)
	return &w.Value
}

// resume returns a member's series, moved to the end of the page with that token. The token before the latest is valid
// too, because a response may have been lost.
func (all *allSeries) resume(mine broker.Assignment, known uint64, token []byte) (*pollSeries, error) {
	s := all.byMember[seriesKeyOf(mine)]
	if s != nil {
		s.follow() // Its subscription may be a few turns late.
	}
	switch {
	case s == nil || s.ended || known < s.began:
		return nil, problem.PageUnknown
	case s.latest != nil && s.latest.token == string(token) && s.latest.sent.Load():
		s.advance()
	case s.after != string(token):
		return nil, problem.PageUnknown
	}
	s.member, s.usedAt = mine, all.loop.net.Now()
	return s, nil
}

// stillAdmits reports whether a stream may have its next page without admitPoll's work, because nothing has changed.
func (s *pollSeries) stillAdmits(x *exchange) bool {
	return !s.ended && s.after == string(x.args.after) && s.group() == s.member.Group && x.CanSpeakFor(s.member.Member)
}

// group is the current state of the member's group, or nil.
func (s *pollSeries) group() *engine.Membership {
	return s.all.loop.broker.Shard().Memberships().Get([]byte(s.key.group))
}

// advance moves the series to the end of its latest page.
func (s *pollSeries) advance() {
	for i := range s.latest.list {
		p := &s.latest.list[i]
		p.inSeries.from, p.inSeries.added = max(p.inSeries.from, p.next), false
	}
	s.removed = s.removed[len(s.latest.removed):]
	s.after, s.latest = s.latest.token, nil
}

// await reruns a poll once the series has messages, or has ended. Either may have happened while other loops had x.
func (s *pollSeries) await(x *exchange) {
	l := s.all.loop
	x.poll.series = s
	lp := l.longPolls.add(x, cursor{}, true)
	s.waiting = append(s.waiting, lp)
	if s.ended || l.draining || s.hasMessages() {
		lp.wake(false)
	}
}

// awaitNext has a stream wait for what follows p, without a run that would only find nothing.
func (p *seriesPage) awaitNext(x *exchange) {
	if s := p.series; s.latest == p { // else another poll has overtaken the stream, whose next run is refused
		s.advance()
		s.spare = p.list[:0]
	}
	p.series.await(x)
}

func (all *allSeries) endAll() {
	for _, s := range all.byMember {
		s.end()
	}
}

// news returns the partitions that have grown beyond the last page. The watch may hear of a message a few turns after
// its producer has, which only a poll that waits can afford. Even that looks at all of a few partitions while others
// are yet to be notified, or a write to several partitions would take several pages.
func (s *pollSeries) news(waits bool) (list []position) {
	e := s.all.loop.engine
	list, s.spare = s.spare, nil
	scans := !waits || (len(s.partitions) <= seriesScannedMax && s.all.loop.broker.NotifyingSeveral())
	for i := 0; scans && i < len(s.partitions); i++ {
		if p := s.partitions[i]; reachesBeyond(e, p.Value.stream, p.Value.from) {
			s.watch.List(p)
		}
	}
	s.watch.Sift(func(p *seriesPartition) bool {
		isNews := p.added || reachesBeyond(e, p.stream, p.from)
		if isNews {
			list = append(list, position{topic: p.topic, stream: p.stream, from: p.from, added: p.added, inSeries: p})
		}
		return isNews
	})
	return list
}

// noteEmpty keeps partitions that have grown, but have nothing for the member, from ending its wait.
func (s *pollSeries) noteEmpty(list []position) {
	for i := range list {
		list[i].inSeries.emptyTo = list[i].first
	}
}

func (s *pollSeries) hasMessages() (some bool) {
	s.watch.Sift(func(p *seriesPartition) bool {
		some = some || s.hasMessagesIn(p)
		return true
	})
	return some
}

func (s *pollSeries) hasMessagesIn(p *seriesPartition) bool {
	return reachesBeyond(s.all.loop.engine, p.stream, max(p.from, p.emptyTo))
}

func (s *pollSeries) notify(p *seriesPartition) {
	for n := len(s.waiting); n > 0 && len(s.waiting) > 0 && s.hasMessagesIn(p); n-- { // A poll may wait again.
		s.waiting[0].wake(false)
	}
}

// forget is told of the end of a poll's wait. One for memory may be on another loop, and is not listed.
func (s *pollSeries) forget(lp *longPoll) {
	if lp.loop == s.all.loop {
		s.waiting = slices.DeleteFunc(s.waiting, func(other *longPoll) bool { return other == lp })
	}
}

// reachesBeyond reports whether a partition's end is above an offset. A deleted one has no end.
func reachesBeyond(e *engine.Engine, s record.Stream, offset uint64) bool {
	at := e.Partition(s)
	return at != nil && at.Next() > offset
}

// nextPage notes the page that is about to be made of list.
func (s *pollSeries) nextPage(list []position) *seriesPage {
	s.all.tokens++
	s.latest = &seriesPage{series: s, token: strconv.FormatUint(s.all.tokens, 16), list: list, removed: s.removed}
	return s.latest
}

// follow takes the series to its group's present generation, or ends it.
func (s *pollSeries) follow() {
	switch m := s.group(); {
	case m == s.member.Group:
	case m == nil || !s.followsTopics || m.Rebalanced() > s.began || !s.takeChanges(m):
		s.end()
	}
}

// takeChanges adds and removes the partitions in which m differs. It returns false if there is no memory for that.
func (s *pollSeries) takeChanges(m *engine.Membership) bool {
	var added []seriesPlace
	deleted := map[uint32]bool{}
	m.ChangesSince(s.member.Group, s.member.Index, func(topic string, stream record.Stream, gained bool) {
		if gained {
			added = append(added, seriesPlace{topic, stream})
		} else {
			deleted[stream.Topic], s.removed = true, append(s.removed, seriesPlace{topic, stream})
		}
	})
	s.member.Group, s.member.Member = m, &m.Members()[s.member.Index]
	if len(deleted) > 0 {
		s.partitions = slices.DeleteFunc(s.partitions, func(w *broker.Watched[seriesPartition]) bool {
			if deleted[w.Value.stream.Topic] {
				s.watch.Remove(w)
			}
			return deleted[w.Value.stream.Topic]
		})
	}
	if !s.memory.Resize((1 + len(s.partitions) + len(added)) * seriesPartitionBytes) {
		return false
	}
	for _, place := range added {
		p := s.add(seriesPartition{seriesPlace: place, added: true})
		s.all.loop.net.Post(func() { s.notify(p) }) // It may have messages, and another request may be running.
	}
	return true
}

// check ends a series that is not used.
func (s *pollSeries) check(at int64) {
	if at-s.usedAt > s.idleMax {
		s.end()
		return
	}
	s.all.loop.broker.SetTimer(&s.timer, at+int64(seriesCheckEvery), s.check)
}

// end frees the series. The polls that wait in it run again, and are refused. That is posted, because another request
// may be running.
func (s *pollSeries) end() {
	s.ended = true
	all := s.all
	delete(all.byMember, s.key)
	s.memory.Release()
	all.loop.counters.Series.Add(-1)
	all.loop.broker.StopTimer(&s.timer)
	all.loop.broker.Unsubscribe(&s.catalogue)
	for _, lp := range s.waiting {
		all.loop.net.Post(func() { lp.wake(false) })
	}
	for _, w := range s.partitions {
		s.watch.Remove(w)
	}
}
