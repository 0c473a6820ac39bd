package api

import (
	"errors"
	"fmt"
	"math"

	"ayder/api/page"
	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/budget"
)

// patternSubscriber streams the topics that match a pattern to one client (docs/decisions/0050-patterns.md). The
// partitions that have news take turns, with a chunk each.
type patternSubscriber struct {
	streamRead
	loop    *loop
	pattern *engine.Pattern

	// Where it begins in the partitions that exist at its start. With neither, that is the floor.
	atEnd bool
	after *broker.Fork

	topics     map[uint32][]*tailedPartition
	partitions int
	memory     *budget.Holding
	lastTopic  uint32 // the newest that it has compared with the pattern
	catalogue  broker.Subscription
	due        []*tailedPartition // that may have messages, in the order of their turns
	evicted    evictedTurns
	byKey      *keywatch.Pattern // if it filters by key

	idTimer broker.Timer
	idBegun bool   // the next id is on its way
	moved   bool   // something was sent that this id may not cover
	skipped bool   // the same for messages of other keys, which can wait for a heartbeat
	nextID  []byte // is sent once no partition owes messages
	owing   int
}

// tailedPartition is where a patternSubscriber is in a partition.
type tailedPartition struct {
	*engine.Partition
	topic        string
	subscription broker.Subscription // unless it has keys
	keys         *keywatch.Watch     // of its topic
	next, end    uint64              // only a stream with until=end has an end
	owed         uint64              // the next id needs the messages below this; 0: none
	isDue        bool
	fromFloor    bool // the client has no position here yet, so it loses nothing if the floor rises
	searches     bool // next has yet to be found by the id that the stream resumes after
}

var errNoStreamMemory = problem.Overloaded.With("the token's share of the memory for streams of patterns is used up")

// checkSize refuses for good a stream that would be too large even on an idle server.
func (sub *patternSubscriber) checkSize(topics, partitions int) error {
	most := min(engine.PatternPartitionsMax, sub.loop.server.plain.StreamMemory.OwnerBytes()/tailedBytes)
	if topics <= engine.PatternTopicsMax && partitions <= most {
		return nil
	}
	return problem.LimitReached.With("with this server's memory, a stream reads at most %d topics and %d partitions, "+
		"but the pattern matches %d and %d", engine.PatternTopicsMax, most, topics, partitions)
}

// admit reserves the memory for all that matches at once, so that no lack of it hides a limit.
func (sub *patternSubscriber) admit(token string) error {
	topics, partitions := 0, 0
	for t := range sub.loop.engine.AllTopics() {
		if sub.pattern.Matches(t.Name()) {
			topics++
			partitions += int(t.Partitions())
		}
	}
	if err := sub.checkSize(topics, partitions); err != nil {
		return err
	}
	if sub.memory = sub.loop.server.plain.StreamMemory.Admit(token, partitions*tailedBytes); sub.memory == nil {
		return errNoStreamMemory
	}
	return nil
}

func (sub *patternSubscriber) start(x *exchange) (reply, error) {
	l := sub.loop
	if err := sub.admit(x.TokenIdentity()); err != nil {
		return reply{}, err
	}
	sub.topics = map[uint32][]*tailedPartition{}
	if keys := keysOf(sub.Filter); keys != nil && !sub.untilEnd {
		sub.byKey = l.keyWatches.WatchPattern(sub.pattern.Glob, keys)
	}
	if err := sub.findTopics(); err != nil {
		sub.gone(l)
		return reply{}, err
	}
	l.broker.Subscribe(&sub.catalogue, broker.Catalogue, func() {
		sub.failOn(sub.findTopics())
		sub.stream.notify()
	})
	head := reply{contentType: wire.LinesType}
	if sub.Form == page.Events {
		head.contentType = wire.EventsType
	}
	if len(sub.topics) == 0 {
		head.header = "Ayder-Warning: " + plain.UnmatchedHint(sub.pattern.Glob) + "\r\n"
	}
	return l.beginStreamWith(x, head, sub), nil
}

func (sub *patternSubscriber) failOn(err error) {
	if err != nil {
		sub.stream.fail(err)
	}
}

// findTopics follows those that match among the new ones.
func (sub *patternSubscriber) findTopics() error {
	for t := range sub.loop.engine.TopicsAfter(sub.lastTopic) {
		sub.lastTopic = t.ID()
		if sub.pattern.Matches(t.Name()) {
			if err := sub.follow(t); err != nil {
				return err
			}
		}
	}
	return nil
}

// follow adds the partitions of t that the stream lacks.
func (sub *patternSubscriber) follow(t *engine.Topic) error {
	begun := sub.stream != nil
	have := len(sub.topics[t.ID()])
	added := int(t.Partitions()) - have
	if added <= 0 || (sub.untilEnd && begun) {
		return nil
	}
	if err := sub.grow(have == 0, added); err != nil {
		return err
	}
	for _, p := range broker.PartitionsOf(t)[have:] {
		at := &tailedPartition{Partition: p, topic: t.Name(), end: math.MaxUint64}
		if !begun {
			sub.place(at, t)
		}
		sub.topics[t.ID()] = append(sub.topics[t.ID()], at)
		sub.subscribe(at)
		sub.markDue(at)
	}
	return nil
}

func (sub *patternSubscriber) subscribe(at *tailedPartition) {
	s := at.Stream()
	if sub.byKey == nil {
		sub.loop.broker.Subscribe(&at.subscription, s, func() {
			sub.markDue(at)
			sub.stream.notify()
		})
		return
	}
	if s.Partition == 0 {
		at.keys = sub.byKey.Watch(s.Topic, func() { sub.notifyOfKeys(sub.topics[s.Topic]) })
	} else {
		at.keys = sub.topics[s.Topic][0].keys
	}
	at.keys.AddPartition(at.next)
}

// notifyOfKeys gives the first partition a turn in any case, which shows whether the topic has grown or is deleted.
func (sub *patternSubscriber) notifyOfKeys(topic []*tailedPartition) {
	for n, at := range topic {
		if first, end := at.keys.Unread(uint32(n), at.next); first < end || n == 0 {
			sub.markDue(at)
		}
	}
	sub.stream.notify()
}

// skip passes the messages of other keys, and reports whether none of the stream's own is known to follow. No chunk of
// at may be in the making.
func (sub *patternSubscriber) skip(at *tailedPartition) (done bool) {
	if at.keys == nil || at.searches {
		return false
	}
	first, end := at.keys.Unread(at.Stream().Partition, at.next)
	sub.skipped = sub.skipped || first > at.next
	at.fromFloor, at.next = at.fromFloor && first == at.next, first
	return first >= end
}

// skippedTo implements filteringSource. The id comes later, because it takes a watermark.
func (sub *patternSubscriber) skippedTo(*loop) []byte {
	if sub.byKey == nil || !sub.stream.ready() {
		return nil
	}
	for _, topic := range sub.topics {
		for _, at := range topic {
			sub.skip(at)
		}
	}
	if sub.skipped {
		sub.noteMove()
	}
	return nil
}

// grow makes room for more partitions. A stream never outgrows the size with which it could be resumed.
func (sub *patternSubscriber) grow(newTopic bool, added int) error {
	topics, partitions := len(sub.topics), sub.partitions+added
	if newTopic {
		topics++
	}
	if err := sub.checkSize(topics, partitions); err != nil {
		return err
	}
	if !sub.memory.Resize(max(sub.memory.Bytes(), partitions*tailedBytes)) { // admit has reserved ahead
		return errNoStreamMemory
	}
	sub.countPartitions(added)
	return nil
}

func (sub *patternSubscriber) countPartitions(added int) {
	sub.partitions += added
	sub.loop.counters.Tailed.Add(int64(added))
}

// place sets where the stream begins and ends in a partition that it has from its start.
func (sub *patternSubscriber) place(at *tailedPartition, t *engine.Topic) {
	end := at.Next()
	if sub.untilEnd {
		at.end = end
	}
	switch {
	case sub.atEnd:
		at.next = end
	case sub.untilEnd && !at.Rocket():
		at.next = sub.pins.add(sub.loop.engine, at.Partition, at.Floor(), end, false)
	case sub.after == nil:
		at.fromFloor = true
	case at.Rocket(), t.Created() > sub.after.Index: // All that it has may be new.
	case at.ChangedAt() <= sub.after.Index:
		at.next = end
	default:
		at.searches = end > 0
	}
}

func (sub *patternSubscriber) markDue(at *tailedPartition) {
	switch {
	case at.isDue:
	case sub.isEvicted(at):
		sub.queueEvicted(at)
	default:
		sub.due = append(sub.due, at)
	}
	at.isDue = true
}

// more implements streamSource.
func (sub *patternSubscriber) more(l *loop, s *eventStream) {
	if sub.stream == nil {
		sub.begin(s)
		sub.noteMove()
	}
	for s.ready() {
		if sub.nextID != nil && sub.owing == 0 {
			sub.sendID()
		} else if at := sub.takeDue(); at != nil {
			sub.serve(at)
		} else {
			sub.caughtUp()
			return
		}
	}
}

// serve gives a partition its turn.
func (sub *patternSubscriber) serve(at *tailedPartition) {
	l, stream := sub.loop, at.Stream()
	t := l.engine.TopicByID(stream.Topic)
	if t == nil {
		sub.dropDeleted(stream.Topic)
		return
	}
	if at.fromFloor { // first, because only skip tells the watch how far the stream has come
		at.next = at.Floor()
	}
	sleeps := sub.skip(at) && at.owed <= at.next
	switch err := sub.follow(t); {
	case err != nil:
		sub.stream.fail(err)
	case at.searches:
		sub.search(at)
	case sleeps || at.next >= min(at.Next(), at.end):
		at.fromFloor = false
		sub.settle(at, at.next)
	case at.next >= at.Floor():
		sub.render(at)
	case sub.stream.sse:
		floor := at.Floor()
		sub.stream.announceGaps(l.server.broker.AppendSkipped(nil, stream, at.next, floor, floor))
		sub.moveTo(at, floor)
	default:
		sub.stream.fail(l.server.broker.WhyMissing(stream, at.next))
	}
}

// search finds the first message after the id that the stream resumes from. If that is the oldest, retention may have
// taken others before it. The partition then stays at 0, so that a loss is reported.
func (sub *patternSubscriber) search(at *tailedPartition) {
	b := sub.loop.server.broker
	var found uint64
	var unused []byte
	find := func(r broker.Reader, _ bool) (err error) {
		found, err = b.SearchFork(r, at.Partition, *sub.after)
		return err
	}
	sub.stream.conn.memory.beginChunk()
	sub.stream.offload(renderJob{&unused, 0, broker.ShortRead, find}, func(err error) {
		b.Buffers().Put(unused)
		if err != nil {
			sub.stream.fail(err)
			return
		}
		at.searches = false
		if found > at.Floor() {
			at.next = found
		}
		sub.markDue(at)
	})
}

func (sub *patternSubscriber) newChunk(at *tailedPartition, buf []byte) *page.Page {
	pg := &page.Page{
		Source: sub.Source, First: at.next, End: min(at.Next(), at.end), Bytes: streamChunkBytes,
		Limit: sub.limit(streamChunkBytes), NoIDs: true,
	}
	pg.Stream, pg.Topic = at.Stream(), at.topic
	pg.Reset(buf)
	return pg
}

// render makes a chunk and sends it: at once if it is in memory and the client keeps up, or else off the loop.
func (sub *patternSubscriber) render(at *tailedPartition) {
	l, s := sub.loop, sub.stream
	pg := sub.newChunk(at, l.body)
	warm := sub.behind >= streamBehindMin && pg.End-pg.First > patternChunkSmall
	r := &partitionRead{Page: pg, memory: s.conn.memory.beginChunk()}
	pg.Limiter = r.memory
	if !warm {
		err := r.read(l.broker.Reader(), false)
		l.body = pg.Out
		if err == nil {
			sub.send(at, pg, nil, s.write)
			return
		}
	}
	sub.offload(r, warm, func(err error) { sub.send(at, pg, err, s.writePooled) })
}

// send writes a chunk whose read ended with err.
func (sub *patternSubscriber) send(at *tailedPartition, pg *page.Page, err error, write func([]byte)) {
	l, s := sub.loop, sub.stream
	if err = s.conn.memory.check(pg.Count, err); err == nil && pg.Next == at.next {
		if why := l.server.broker.WhyMissing(pg.Stream, at.next); errors.Is(why, problem.Damaged) {
			err = why // Its next turn reports a deletion.
		}
	}
	if err != nil && err != errNoMemory {
		s.fail(err)
		return
	}
	s.announceGaps(l.server.broker.AppendSkipped(nil, pg.Stream, at.next, 0, pg.Next))
	sub.moveTo(at, pg.Next)
	if err == nil {
		sub.behind += len(pg.Out) + pg.Skipped()
		write(pg.Out)
		sub.count(l, pg.Count, pg.Payload)
	} else if !s.awaitMemory() {
		one := sub.newChunk(at, nil)
		one.End = at.next + 1
		sub.sendLarge(one, fmt.Sprint("pattern", sub.Style), s.fail, func(payload int) {
			sub.moveTo(at, one.End)
			sub.count(l, 1, payload)
		})
	}
}

func (sub *patternSubscriber) moveTo(at *tailedPartition, next uint64) {
	at.fromFloor, at.next = at.fromFloor && next == at.next, next
	sub.pins.move(at.Stream(), next)
	sub.markDue(at)
	sub.settle(at, next)
	sub.noteMove()
}

// dropDeleted tells the client what it has not had of a topic that is gone.
func (sub *patternSubscriber) dropDeleted(topic uint32) {
	var lost []problem.Reset
	for n, at := range sub.topics[topic] {
		sub.skip(at)
		if end := min(at.Next(), at.end); at.next < end {
			lost = append(lost, problem.Reset{
				Topic: at.topic, Partition: uint32(n), Reason: problem.ReasonDeleted, From: at.next, To: end,
			})
		}
	}
	sub.drop(topic)
	sub.stream.announceGaps(lost)
	if len(lost) > 0 && !sub.stream.sse {
		sub.stream.fail(problem.UnknownTopic.With("topic %q was deleted before all of it was sent", lost[0].Topic))
	}
}

func (sub *patternSubscriber) drop(topic uint32) {
	for _, at := range sub.topics[topic] {
		sub.loop.broker.Unsubscribe(&at.subscription)
		at.keys.Stop()
		sub.settle(at, at.owed)
	}
	sub.countPartitions(-len(sub.topics[topic]))
	sub.memory.Resize(sub.partitions * tailedBytes)
	delete(sub.topics, topic)
}

// noteMove has an id follow what was just sent. Each costs a look at all partitions, so not every message gets one.
func (sub *patternSubscriber) noteMove() {
	sub.moved = true
	l := sub.loop
	if !sub.idBegun && sub.stream.sse && !sub.stream.over {
		sub.idBegun = true
		l.broker.SetTimer(&sub.idTimer, l.net.Now()+int64(patternIDEvery), func(int64) {
			sub.moved, sub.skipped = false, false
			l.broker.Watermark(sub.prepareID)
		})
	}
}

// prepareID notes what the client must have before an id may name a watermark. It cannot go by notifications, which may
// be late.
func (sub *patternSubscriber) prepareID(mark broker.Fork, err error) {
	if sub.stream.over || err != nil { // The client's next request finds out what is wrong with this node.
		sub.stream.end()
		return
	}
	sub.failOn(sub.findTopics())
	for id := range sub.topics {
		if t := sub.loop.engine.TopicByID(id); t != nil {
			sub.failOn(sub.follow(t))
		}
		for _, at := range sub.topics[id] {
			if end := at.Next(); at.next < end {
				at.owed = end
				sub.owing++
				sub.markDue(at)
			}
		}
	}
	sub.nextID = sub.idOf(mark)
	sub.stream.notify()
}

// settle notes that the client needs nothing more of a partition below an offset.
func (sub *patternSubscriber) settle(at *tailedPartition, below uint64) {
	if at.owed != 0 && below >= at.owed {
		at.owed = 0
		sub.owing--
	}
}

func (sub *patternSubscriber) sendID() {
	sub.stream.write(sub.nextID)
	sub.nextID, sub.idBegun = nil, false
	if sub.moved {
		sub.noteMove()
	}
}

// heartbeat implements lineSource.
func (sub *patternSubscriber) heartbeat(*loop) { sub.stream.pad() }

// gone implements streamSource.
func (sub *patternSubscriber) gone(l *loop) {
	l.broker.Unsubscribe(&sub.catalogue)
	l.broker.StopTimer(&sub.idTimer)
	sub.pins.release()
	for topic := range sub.topics {
		sub.drop(topic)
	}
	sub.byKey.Stop()
	sub.memory.Release()
}
