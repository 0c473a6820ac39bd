// Package keywatch wakes a reader that filters by key only for messages with its keys, and tells it which offsets it
// may pass without reading them (docs/decisions/0048-waking-by-key.md). All of it belongs to one loop.
package keywatch

import (
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// NotifiedPerTurn bounds the watches of a turn, so that a message for ten thousand readers holds up no producer.
const NotifiedPerTurn = 64

// Key is a key, or with IsPrefix all keys that begin with it.
type Key struct {
	Text     string
	IsPrefix bool
}

// Set has watches of one loop. It reads each new message once for all that have the same topic or pattern.
type Set struct {
	broker  *broker.Broker
	loop    *broker.Loop
	indexes map[subject]*index
	woken   []*Watch // that have yet to be notified
	timer   broker.Timer
}

// NewSet returns a set without watches, which costs nothing.
func NewSet(b *broker.Broker, l *broker.Loop) *Set {
	return &Set{broker: b, loop: l, indexes: map[subject]*index{}}
}

// Empty reports that all watches have stopped.
func (set *Set) Empty() bool { return len(set.indexes) == 0 }

// Busy reports that messages have yet to be looked at, or watches to be notified.
func (set *Set) Busy() bool {
	for _, ix := range set.indexes {
		for _, s := range ix.scans {
			if s.next < s.end() {
				return true
			}
		}
	}
	return len(set.woken) > 0
}

// Watch takes the place of a reader's subscriptions to the partitions of one topic, or to a bucket of keys.
type Watch struct {
	index   *index   // nil once it has stopped
	pattern *Pattern // which then has the keys
	keys    []Key
	notify  func()
	queued  bool // in Set.woken

	// Of each partition from first on, what the reader has yet to read. Between the end of that and the position of the
	// partition's scan there is no message with its keys.
	first record.Stream
	spans []span

	topicChanges broker.Subscription
}

// span is the offsets from first up to but not including end.
type span struct{ first, end uint64 }

func (s span) isEmpty() bool { return s.first >= s.end }

// Watch returns a watch to which the partitions from first on can be added. Like a subscription, it keeps a group from
// expiring, and is also notified when its topic grows or is deleted.
func (set *Set) Watch(first record.Stream, keys []Key, group string, notify func()) *Watch {
	w := &Watch{first: first, keys: keys, notify: notify}
	w.index, w.topicChanges.Group = set.join(subject{topic: first.Topic}, w, keys), group
	if !engine.IsInternal(first) {
		set.loop.Subscribe(&w.topicChanges, broker.ChangesOf(first.Topic), notify)
	}
	return w
}

// SetKeys counts for the messages that have not been scanned yet. It is not for the watch of a Pattern.
func (w *Watch) SetKeys(keys []Key) {
	if w.index != nil {
		w.index.replace(w, w.keys, keys)
		w.keys = keys
	}
}

func (w *Watch) stream(i int) record.Stream {
	return record.Stream{Topic: w.first.Topic, Partition: w.first.Partition + uint32(i)}
}

// AddPartition watches the next partition, in which the reader is at an offset. What is there already, it has to read.
func (w *Watch) AddPartition(offset uint64) {
	scan := w.index.useScan(w.stream(len(w.spans)))
	unread := span{offset, max(scan.next, scan.end())}
	w.spans = append(w.spans, unread)
	if !unread.isEmpty() {
		w.wake()
	}
}

// Unread returns what a reader at an offset has to read in a partition. It may go on at first, even if that is nothing.
// Its offset must never go back.
func (w *Watch) Unread(partition uint32, offset uint64) (first, end uint64) {
	i := int(partition - w.first.Partition)
	s := &w.spans[i]
	s.first = max(s.first, offset)
	if s.isEmpty() {
		s.first = max(s.first, w.index.scans[w.stream(i)].next)
	}
	return s.first, s.end
}

func (w *Watch) offer(stream record.Stream, found span) {
	if stream.Partition < w.first.Partition || int(stream.Partition-w.first.Partition) >= len(w.spans) {
		return
	}
	s := &w.spans[stream.Partition-w.first.Partition]
	if s.isEmpty() {
		s.first = max(s.first, found.first)
	}
	s.end = max(s.end, found.end)
	if !s.isEmpty() {
		w.wake()
	}
}

func (w *Watch) wake() {
	if w.queued {
		return
	}
	set := w.index.set
	w.queued, set.woken = true, append(set.woken, w)
	if len(set.woken) == 1 {
		set.loop.SetTimer(&set.timer, set.loop.Net().Now(), set.notify)
	}
}

// notify tells one turn's share of the watches that are woken.
func (set *Set) notify(now int64) {
	for range min(len(set.woken), NotifiedPerTurn) {
		w := set.woken[0]
		set.woken[0], set.woken = nil, set.woken[1:]
		w.queued = false
		if w.index != nil {
			w.notify()
		}
	}
	if len(set.woken) > 0 {
		set.loop.SetTimer(&set.timer, now+1, set.notify) // At now it would fire again in this turn.
	}
}

// Stop does nothing if w is nil or has stopped.
func (w *Watch) Stop() {
	if w == nil || w.index == nil {
		return
	}
	for i := range w.spans {
		w.index.releaseScan(w.stream(i))
	}
	w.index.set.loop.Unsubscribe(&w.topicChanges)
	if w.pattern != nil {
		delete(w.pattern.watches, w.first.Topic)
	} else {
		w.index.leave(w, w.keys)
	}
	w.index = nil
}
