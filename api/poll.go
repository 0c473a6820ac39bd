package api

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
)

// pollBytesMax bounds the body that a poll keeps while it waits. It has room for the offsets of several large topics.
// A member with a pattern gets wire.OffsetsBytesMax.
const pollBytesMax = 512 << 10

// memberPoll is the state that a member's poll keeps across reruns.
type memberPoll struct {
	known     uint64             // the generation that it acknowledges
	woken     bool               // it has waited for messages
	charged   bool               // to its token
	waitMaxMs int64              // a third of its session, which must not end while it waits
	group     *engine.Membership // that positions are of
	positions []position
	series    *pollSeries // that it continues; positions then has only the partitions with news

	from []broker.PartitionOffset // where the member continues, although it has not committed that
	body []byte                   // of a poll that waits, and may have to be passed on to the next leader
}

// position is one partition of a poll or a merge.
type position struct {
	topic     string
	stream    record.Stream
	first     uint64 // offset of the first message for the client
	exact     bool   // the client has named first, and must be told if that is gone
	end       uint64 // what is visible ends here
	assigned  uint64 // what is in flight ends here; other nodes may show it already
	committed uint64
	from      uint64 // a member has read up to here
	has       bool   // the group has committed something
	start     uint64 // where it would have begun, if it has committed only in other partitions
	hasStart  bool
	next      uint64
	count     int32            // of its messages in a poll's page
	added     bool             // to the member's series, and the member has not been told yet
	held      bool             // a poll's page has left out messages that are in the tier store
	inSeries  *seriesPartition // nil without a series
	floor     uint64           // as of first
	history   broker.History   // that covers end
}

// reached is where the group was. One that is new to the topic begins at the floor, and has lost nothing.
func (p *position) reached() uint64 {
	switch {
	case p.has || p.from != 0:
		return max(p.committed, p.from)
	case p.hasStart:
		return p.start
	}
	return p.floor
}

// poll is a heartbeat that also returns messages from the member's partitions. Uncommitted messages are delivered
// again, because the server tracks only the committed position, unless the body says how far the member has read,
// or the poll continues a series.
//
// A member that knows its partitions and finds nothing may wait until messages arrive or the group changes. It waits
// for at most a third of its session, because it sends no heartbeat in the meantime.
func poll(l *loop, x *exchange) (reply, error) {
	a := &x.args
	if x.poll == nil && !l.reservePollOffsets(x) {
		return reply{}, errUploads
	}
	if err := l.broker.Route(&x.Request, broker.Catalogue); err != nil {
		return reply{}, err
	}
	if x.poll == nil { // A poll that has waited may have an older JWT than the member's last request.
		if err := l.broker.Members().FollowRights(&x.Request, a.group, a.member); err != nil {
			return reply{}, err
		}
		x.poll = &memberPoll{known: a.generation}
		if !a.has(pGeneration) {
			x.poll.known = l.broker.Members().LastSentGeneration(&x.Request, a.group, a.member)
		}
		if r, err := l.readPollOffsets(x); r.later || err != nil {
			return r, err
		}
	}
	mine, from, err := l.admitPoll(x)
	if errors.Is(err, problem.UnknownMember) && a.has(pAfter) &&
		l.broker.Members().Holds(&x.Request, a.group, a.member) {
		err = problem.PageUnknown // Rights have changed while it waited. The next poll follows them, and needs no join.
	}
	if err != nil {
		return reply{}, err
	}
	generation := mine.Group.Generation()
	if x.poll.group == nil || x.poll.group.Generation() != generation {
		if later, err := l.locate(x, mine, from); later || err != nil {
			return reply{later: later}, err
		}
	}
	x.poll.waitMaxMs = int64(mine.Member.SessionMs) / 3
	a.waitMs = min(a.waitMs, x.poll.waitMaxMs)
	upToDate := x.poll.known == generation || x.poll.series != nil // A series can tell its changes with the next page.
	if some := x.poll.refresh(l.server.broker, a.group); !some && upToDate && l.longPolls.mayWait(x) {
		return l.awaitMessages(x)
	}
	return l.finishOnConnLoop(x, l.newPollPage(x, mine))
}

// admitPoll checks a poll, takes it as a heartbeat, and finds its member, its offsets and its series.
func (l *loop) admitPoll(x *exchange) (mine broker.Assignment, from map[record.Stream]uint64, err error) {
	if s := x.poll.series; s != nil && x.flags&midStream != 0 && s.stillAdmits(x) {
		return s.member, nil, nil
	}
	a := &x.args
	x.poll.series = nil
	if !a.has(pMember) {
		return mine, nil, wire.ErrBadParameter.With("member is required")
	}
	if err := x.checkPollStream(); err != nil {
		return mine, nil, err
	}
	continues := a.has(pAfter) && string(a.after) != seriesStart
	if continues && (len(a.after) == 0 || len(x.poll.from) > 0) {
		return mine, nil, wire.ErrBadParameter.With("after must be start, or the last response's page without offsets")
	}
	from, err = l.checkPollOffsets(x) // first, so that a refusal is no heartbeat
	if err != nil {
		return mine, nil, err
	}
	mine, err = l.broker.Members().Heartbeat(&x.Request, a.group, a.member, x.poll.known, !x.poll.woken)
	if err == nil && !x.poll.charged { // Its route is keepsAlive, but reading counts against the token's limits.
		x.poll.charged, err = true, l.gate.refuseFor(x.Scope.Limit().Take(x.started, 0))
	}
	if err == nil && continues {
		x.poll.series, err = l.series.resume(mine, x.poll.known, a.after)
	}
	return mine, from, err
}

// wantsChanges reports that a member with a pattern has asked to be told only how its partitions change. That is a
// header, because older servers refuse a parameter that they do not know.
func (x *exchange) wantsChanges(mine broker.Assignment) bool {
	return mine.Member.Pattern != nil && string(x.req.Lookup("ayder-assignment")) == "changes"
}

func (x *exchange) checkPollStream() error {
	if x.args.streamMs == 0 {
		return nil
	}
	if accepted := wire.Preferred(x.req.Accept); accepted != wire.PageType && accepted != wire.LinesType {
		return wire.ErrBadParameter.With("stream_ms needs %s or %s in Accept", wire.LinesType, wire.PageType)
	}
	if !x.args.has(pAfter) {
		return wire.ErrBadParameter.With("stream_ms needs a series of polls, which after=start begins")
	}
	return nil
}

// awaitMessages makes a poll wait that has found nothing in its positions.
func (l *loop) awaitMessages(x *exchange) (reply, error) {
	if s := x.poll.series; s != nil {
		s.noteEmpty(x.poll.positions)
		s.await(x)
		return reply{later: true}, nil
	}
	return l.longPolls.begin(x, cursor{stream: broker.Catalogue}), nil
}

// reservePollOffsets gets memory for a large body and for what is decoded from it, since a poll keeps both while it
// waits. Only the connection's loop can do that, so it comes before the decoding.
func (l *loop) reservePollOffsets(x *exchange) bool {
	if len(x.body) <= pollBytesMax {
		return true
	}
	const offsetBytesMin = len(`{"topic":"t","partition":0,"offset":0}`)
	offsets := min(bytes.Count(x.body, []byte("{")), len(x.body)/offsetBytesMin)
	return l.reserveUpload(x, x.bodyBytesWith(offsets))
}

// readPollOffsets sets x.poll.from. If it returns reply.later, that happens off the loop and x is rerun.
func (l *loop) readPollOffsets(x *exchange) (reply, error) {
	read := func(x *exchange) (err error) {
		var body struct {
			Offsets plain.Offsets `json:"offsets"`
		}
		if err = wire.DecodeOffsets(x.body, &body); err == nil {
			x.poll.from, err = body.Offsets.Check()
		}
		return err
	}
	most := pollBytesMax
	if len(x.body) > most {
		if m := l.broker.Members().Find(&x.Request, x.args.group, x.args.member).Member; m == nil {
			return reply{}, problem.UnknownMember
		} else if m.Pattern != nil {
			most = wire.OffsetsBytesMax
		}
	}
	switch {
	case !x.route.is(safe): // a GET
		return reply{}, nil
	case len(x.body) > most:
		return reply{}, problem.TooLarge.With("the body of a poll is limited to %d bytes", most)
	case len(x.body) > inlineLinesBytes:
		return l.prepare(x, func(k detachedRequest) error { return read(k.exchange) })
	}
	return reply{}, read(x)
}

// checkPollOffsets returns x.poll.from by stream. Like those of a commit, the offsets may be of a partition that
// another member has had since, or of a deleted topic.
func (l *loop) checkPollOffsets(x *exchange) (map[record.Stream]uint64, error) {
	if len(x.poll.from) == 0 {
		return nil, nil
	}
	mine := l.broker.Members().Find(&x.Request, x.args.group, x.args.member)
	if mine.Member == nil {
		return nil, problem.UnknownMember
	}
	from, member := map[record.Stream]uint64{}, []byte(mine.Member.ID)
	for _, at := range x.poll.from {
		if l.server.broker.InDeletedTopic(mine.Member, x.poll.known, at) {
			continue
		}
		p, err := l.server.broker.Partition([]byte(at.Topic), at.Partition)
		if err != nil || mine.Group.Fence(member, x.poll.known, p.Stream()) != nil {
			return nil, problem.Fenced
		}
		progress := broker.Progress{
			Group: x.args.group, Partition: p, Offset: at.Offset, History: at.History, Generation: &x.poll.known,
		}
		if err := l.server.broker.CheckProgress(&x.Request, progress); err != nil {
			return nil, err
		}
		if at.Offset > p.Next() {
			return nil, problem.OffsetOutOfRange.WithOffsets(p.Floor(), p.Next())
		}
		from[p.Stream()] = at.Offset
	}
	return from, nil
}

// locate finds the partitions that a poll reads, and the group's committed offsets in them. It returns true if x will
// be rerun for that.
func (l *loop) locate(x *exchange, mine broker.Assignment, from map[record.Stream]uint64) (later bool, err error) {
	var list []position
	if s := x.poll.series; s != nil {
		list = s.news(x.args.waitMs > 0)
	} else {
		err = l.checkPatternHome(mine.Member.Pattern)
		mine.Group.Assigned(mine.Index, func(topic string, s record.Stream, kept bool) {
			err = cmp.Or(err, broker.CheckArrived(l.engine.TopicByID(s.Topic)))
			if kept {
				list = append(list, position{topic: topic, stream: s, from: from[s]})
			}
		})
	}
	if err != nil {
		return false, err
	}
	x.poll.group, x.poll.positions = mine.Group, list
	return len(list) > 0 && l.askOwners(x, x.args.group, list), nil
}

// askOwners fills in what only a partition's own loop may read. It returns true if x will be rerun once the other loops
// have replied.
func (l *loop) askOwners(x *exchange, group []byte, list []position) (later bool) {
	shares := map[*loop][]int{}
	for i := range list {
		if owner := l.server.loops[l.engine.ShardOf(list[i].stream)]; owner == l {
			list[i].ask(l.engine, group)
		} else {
			shares[owner] = append(shares[owner], i)
		}
	}
	if len(shares) == 0 {
		return false
	}
	name := slices.Clone(group)
	k, left := l.detach(x), len(shares)
	for there, share := range shares {
		there.net.Post(func() {
			for _, i := range share {
				list[i].ask(l.engine, name)
			}
			l.net.Post(func() {
				left--
				if left == 0 {
					l.rerun(k)
				}
			})
		})
	}
	return true
}

// ask runs on the partition's loop.
func (p *position) ask(e *engine.Engine, group []byte) {
	if at := e.Partition(p.stream); at != nil {
		if p.committed, p.has = at.Committed(group); !p.has {
			p.start, p.hasStart = at.Start(group)
		}
		p.assigned = at.Assigned()
	}
}

// refresh updates the partitions' bounds, and reports whether there are any messages. A deleted partition has none.
func (mp *memberPoll) refresh(b *broker.Broker, group []byte) (some bool) {
	e := b.Engine()
	for i := range mp.positions {
		p := &mp.positions[i]
		p.first, p.end = 0, 0
		if at := e.Partition(p.stream); at != nil {
			p.floor = at.Floor()
			p.first, p.end = e.SkipGaps(p.stream, max(p.floor, p.committed, p.from)), at.Next()
			p.history = b.HistoryOf(at)
			b.NoteRead(group, at)
		}
		some = some || p.first < p.end
	}
	return some
}

// ready reports whether there is something for a poll that waits.
func (mp *memberPoll) ready(l *loop) bool {
	m := l.broker.Shard().Memberships().Get([]byte(mp.group.Key()))
	return m == nil || m.Generation() != mp.known || hasMessages(l.engine, mp.positions)
}

func hasMessages(e *engine.Engine, list []position) bool {
	return slices.ContainsFunc(list, func(p position) bool { return reachesBeyond(e, p.stream, p.first) })
}
