package broker

import (
	"math"
	"slices"
	"time"

	"ayder/engine"
	"ayder/internal/record"
)

const (
	notifyPerTurn    = 64 // subscriptions, so that ten thousand of them hold up no producer
	watchTopicsEvery = time.Second
	watchedPerTurn   = 4096 // feeds
)

// Subscription is a request to be notified of a stream's new messages. It is embedded in the waiter, belongs to one
// loop, and must not be copied while it is active.
type Subscription struct {
	Group string // if set before Subscribe, this group does not expire until Unsubscribe

	feed   *feed // nil: not active
	slot   int   // in feed.subscriptions
	notify func()
}

// feed holds one loop's subscribers to one stream. It exists only while there are subscribers, so a produce that nobody
// waits for costs one lookup in an empty map.
type feed struct {
	stream        record.Stream
	slot          int // in notifier.list
	subscriptions []*Subscription
	remote        []int  // other loops that have a feed of this stream; only on the loop that owns it
	queued        bool   // in notifier.queue
	remoteDue     bool   // in notifier.forward
	next          int    // the subscription that was notified last
	unnotified    int    // how many after it are still due
	partitions    uint32 // of its topic, at the last look
}

// notifier holds a loop's feeds.
//
//	the stream's loop   apply ──> feed ──> subscriptions here
//	                                └──> one post per other loop and turn ──> its feed ──> subscriptions there
type notifier struct {
	loop    *Loop
	feeds   map[record.Stream]*feed
	list    []*feed           // the same, for watchTopics
	queue   []*feed           // with notifications due
	forward []*feed           // of whose change the other loops have yet to be told
	outbox  [][]record.Stream // for other loops, by index

	watch     Timer
	unwatched int // feeds at the front of list that watchTopics has yet to look at

	// watchTopics looks at no feed unless a topic has changed since it last began, or a feed is out of date.
	topicChanges uint64
	outdated     bool
}

// Subscribe calls notify at the end of any turn in which a stream, on any loop, may have changed, and within a second
// if its topic is deleted or grows. A notification only means "look again": it may be coalesced, late or spurious.
// notify may subscribe and unsubscribe, but must not resubscribe without making progress.
// A new topic is a change of Catalogue, and a commit of offsets is no change.
func (l *Loop) Subscribe(sub *Subscription, s record.Stream, notify func()) {
	n := &l.notifier
	f := n.feedOf(s)
	*sub = Subscription{Group: sub.Group, feed: f, slot: len(f.subscriptions), notify: notify}
	f.subscriptions = append(f.subscriptions, sub)
	if f.unnotified > 0 {
		f.unnotified++ // it may stand among those that are due
	}
	if n.watch.slot == 0 {
		l.broker.noteReader()
		l.SetTimer(&n.watch, l.net.Now()+int64(watchTopicsEvery), n.watchTopics)
	}
}

// ChangesOf returns a stream that never has a message. So its subscribers hear only that the topic is deleted or grows.
func ChangesOf(topic uint32) record.Stream {
	return record.Stream{Topic: topic, Partition: math.MaxUint32}
}

// Unsubscribe does nothing if sub is not active.
func (l *Loop) Unsubscribe(sub *Subscription) {
	f := sub.feed
	if f == nil {
		return
	}
	last := len(f.subscriptions) - 1
	moved := f.subscriptions[last]
	f.subscriptions[sub.slot], moved.slot = moved, sub.slot
	f.subscriptions = slices.Delete(f.subscriptions, last, last+1)
	if f.unnotified > 0 {
		f.unnotified = last // the one that moved may be due: once more around
	}
	*sub = Subscription{}
	l.notifier.dropIfUnused(f)
}

// Notifying reports whether subscribers of s on this loop are still due to be notified.
func (l *Loop) Notifying(s record.Stream) bool {
	f := l.notifier.feeds[s]
	return f != nil && f.queued
}

// NotifyingSeveral reports whether this turn has changes of more than one stream to tell subscribers of.
func (l *Loop) NotifyingSeveral() bool { return len(l.notifier.queue) > 1 }

// owner is the loop that owns a stream.
func (b *Broker) owner(s record.Stream) *Loop { return b.loops[b.options.Engine.ShardOf(s)] }

func (n *notifier) feedOf(s record.Stream) *feed {
	if f := n.feeds[s]; f != nil {
		return f
	}
	f := &feed{stream: s, slot: len(n.list), partitions: n.partitionsOf(s)}
	n.feeds[s], n.list = f, append(n.list, f)
	n.outdated = n.outdated || (s.Topic != 0 && f.partitions == 0)
	if owner := n.loop.broker.owner(s); owner != n.loop {
		owner.net.Post(func() { owner.notifier.addRemote(s, n.loop.index) })
	}
	return f
}

func (n *notifier) dropIfUnused(f *feed) {
	if len(f.subscriptions) > 0 || len(f.remote) > 0 {
		return
	}
	delete(n.feeds, f.stream)
	last := len(n.list) - 1
	n.list[f.slot], n.list[last].slot = n.list[last], f.slot
	n.list = slices.Delete(n.list, last, last+1)
	if owner := n.loop.broker.owner(f.stream); owner != n.loop {
		owner.net.Post(func() { owner.notifier.removeRemote(f.stream, n.loop.index) })
	}
}

func (n *notifier) addRemote(s record.Stream, loop int) {
	f := n.feedOf(s)
	f.remote = append(f.remote, loop)
	n.changed(s) // what was applied meanwhile is new to that loop
}

func (n *notifier) removeRemote(s record.Stream, loop int) {
	f := n.feeds[s]
	f.remote = slices.DeleteFunc(f.remote, func(i int) bool { return i == loop })
	n.dropIfUnused(f)
}

func (n *notifier) applied(f *record.Frame) {
	if len(n.feeds) == 0 {
		return
	}
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type == record.SectionGroupCommit { // Otherwise each group's commit would notify all groups.
			continue
		}
		n.changed(sec.Stream)
		if sec.Stream == engine.StreamLog {
			n.streamsChanged(&sec)
		} else if sec.Type == record.SectionTopicCreate {
			n.changed(Catalogue)
		}
	}
}

// changed schedules notifications for the subscribers of s, in this turn and the following ones.
func (n *notifier) changed(s record.Stream) {
	f := n.feeds[s]
	if f == nil {
		return
	}
	if !f.remoteDue && len(f.remote) > 0 {
		f.remoteDue, n.forward = true, append(n.forward, f)
	}
	if f.unnotified = len(f.subscriptions); f.unnotified > 0 && !f.queued {
		f.queued, n.queue = true, append(n.queue, f)
	}
}

// flush notifies one turn's share of the subscribers. The rest get anything produced in the meantime along with what
// they have not seen yet, so more subscribers mean larger pieces. A feed that is not done goes to the back, because a
// busy one is never done.
func (n *notifier) flush() {
	if len(n.queue)+len(n.forward) == 0 {
		return
	}
	n.flushOutbox()
	if len(n.queue) > 0 {
		n.loop.net.Flush() // so that no producer's response waits while readers' pages are made
	}
	done, budget := 0, notifyPerTurn
	for ; done < len(n.queue) && budget > 0; done++ { // subscribers may make it longer
		f := n.queue[done]
		for ; f.unnotified > 0 && budget > 0; budget-- {
			f.unnotified--
			f.next = (f.next + 1) % len(f.subscriptions)
			f.subscriptions[f.next].notify()
		}
		if f.queued = f.unnotified > 0; f.queued {
			n.queue = append(n.queue, f)
		}
	}
	n.queue = slices.Delete(n.queue, 0, done)
	if len(n.queue)+len(n.forward) > 0 {
		n.loop.net.WakeAt(n.loop.net.Now())
	}
}

// flushOutbox uses Send, as the responses of forwarded writes do, so that no notification overtakes those.
func (n *notifier) flushOutbox() {
	for _, f := range n.forward {
		f.remoteDue = false
		for _, loop := range f.remote {
			n.outbox[loop] = append(n.outbox[loop], f.stream)
		}
	}
	n.forward = slices.Delete(n.forward, 0, len(n.forward))
	for i, streams := range n.outbox {
		if len(streams) == 0 {
			continue
		}
		there := n.loop.broker.loops[i]
		n.loop.net.Send(there.net, func() {
			for _, s := range streams {
				there.notifier.changed(s)
			}
		})
		n.outbox[i] = nil
	}
}

// watchTopics finds topics that were deleted or have grown: no frame tells this loop of that. It goes through the list
// from its end, so it misses no feed when others are dropped between its turns.
func (n *notifier) watchTopics(now int64) {
	n.loop.broker.noteReader()
	if changes := n.loop.engine.TopicChanges(); n.unwatched == 0 && (n.outdated || changes != n.topicChanges) {
		n.unwatched = len(n.list)
		n.topicChanges, n.outdated = changes, false
	}
	end := min(n.unwatched, len(n.list))
	n.unwatched = max(end-watchedPerTurn, 0)
	for _, f := range n.list[n.unwatched:end] {
		count := n.partitionsOf(f.stream)
		if f.stream.Topic == 0 || (count != 0 && count == f.partitions) {
			continue
		}
		n.outdated = true
		if len(f.subscriptions) > 0 {
			f.partitions = count
			n.changed(f.stream)
		}
	}
	if n.unwatched > 0 {
		n.loop.SetTimer(&n.watch, now+nextTurn, n.watchTopics)
	} else if len(n.list) > 0 {
		n.loop.SetTimer(&n.watch, now+int64(watchTopicsEvery), n.watchTopics)
	}
}

// partitionsOf is how many partitions the topic of a stream has, 0 if it is gone.
func (n *notifier) partitionsOf(s record.Stream) uint32 {
	if t := n.loop.engine.TopicByID(s.Topic); t != nil {
		return t.Partitions()
	}
	return 0
}
