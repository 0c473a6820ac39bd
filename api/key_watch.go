package api

import (
	"ayder/api/page"
	"ayder/broker"
	"ayder/internal/record"
)

// keyWatchesPerTurn are notified, so that a message for ten thousand readers holds up no producer.
const keyWatchesPerTurn = 64

// keyWatch takes the place of subscriptions for a reader that filters by key (docs/decisions/0048-waking-by-key.md). It
// is notified only of messages with its keys, and knows which offsets its reader may pass without reading them.
type keyWatch struct {
	index  *keyIndex // nil once it has stopped
	keys   []wantedKey
	notify func()
	queued bool // in keyWatches.woken

	// Of each partition from first on, what the reader has yet to read. Between the end of that and the position of the
	// partition's keyScan there is no message with its keys.
	first uint32
	spans []span

	topicChanges broker.Subscription
}

// span is the offsets from first up to but not including end.
type span struct{ first, end uint64 }

func (s span) isEmpty() bool { return s.first >= s.end }

// wantedKey is a key, or with isPrefix all keys that begin with it.
type wantedKey struct {
	text     string
	isPrefix bool
}

// allKeys matches messages without a key too.
var allKeys = []wantedKey{{isPrefix: true}}

// keysOf returns keys of which a message needs one to pass f, or nil if f has no such condition.
func keysOf(f *page.Filter) (keys []wantedKey) {
	switch {
	case f == nil:
	case f.HasKey:
		keys = append(keys, wantedKey{text: string(f.Key)})
	case len(f.AnyKey) > 0:
		for _, key := range f.AnyKey {
			keys = append(keys, wantedKey{text: string(key)})
		}
	case len(f.KeyPrefix) > 0:
		keys = append(keys, wantedKey{string(f.KeyPrefix), true})
	}
	return keys
}

// keyWatches are those of one loop.
type keyWatches struct {
	byTopic map[uint32]*keyIndex
	byPoll  map[*longPoll]*keyWatch // so that other long polls need no field for one
	woken   []*keyWatch             // that have yet to be notified
	timer   broker.Timer
}

func newKeyWatches() keyWatches {
	return keyWatches{byTopic: map[uint32]*keyIndex{}, byPoll: map[*longPoll]*keyWatch{}}
}

// watchKeys returns a watch to which the partitions from first on can be added. Like a subscription, it keeps a group
// from expiring, and is also notified when its topic grows or is deleted.
func (l *loop) watchKeys(first record.Stream, keys []wantedKey, group string, notify func()) *keyWatch {
	w := &keyWatch{index: l.keyIndexOf(first.Topic), first: first.Partition, notify: notify}
	w.index.watches[w] = struct{}{}
	w.setKeys(keys)
	w.topicChanges.Group = group
	l.broker.Subscribe(&w.topicChanges, broker.ChangesOf(first.Topic), notify)
	return w
}

// setKeys counts for the messages that have not been scanned yet.
func (w *keyWatch) setKeys(keys []wantedKey) {
	if w.index == nil {
		return
	}
	for _, key := range w.keys {
		w.index.remove(key, w)
	}
	w.keys = keys
	for _, key := range w.keys {
		w.index.add(key, w)
	}
}

// addPartition watches the next partition, in which the reader is at an offset. What is there already, it has to read.
func (w *keyWatch) addPartition(offset uint64) {
	scan := w.index.useScan(w.first + uint32(len(w.spans)))
	unread := span{offset, max(scan.next, scan.end())}
	w.spans = append(w.spans, unread)
	if !unread.isEmpty() {
		w.wake()
	}
}

// unread returns what a reader at an offset has to read in a partition. It may go on at first, even if that is nothing.
// Its offset must never go back.
func (w *keyWatch) unread(partition uint32, offset uint64) (first, end uint64) {
	s := &w.spans[partition-w.first]
	s.first = max(s.first, offset)
	if s.isEmpty() {
		s.first = max(s.first, w.index.scans[partition].next)
	}
	return s.first, s.end
}

// offer tells w of offsets that its reader has to read. Those of one partition come in the order of their beginnings.
func (w *keyWatch) offer(partition uint32, found span) {
	if partition < w.first || int(partition-w.first) >= len(w.spans) {
		return
	}
	s := &w.spans[partition-w.first]
	if s.isEmpty() {
		s.first = max(s.first, found.first)
	}
	s.end = max(s.end, found.end)
	if !s.isEmpty() {
		w.wake()
	}
}

func (w *keyWatch) wake() {
	if w.queued {
		return
	}
	l := w.index.loop
	all := &l.keyWatches
	w.queued, all.woken = true, append(all.woken, w)
	if len(all.woken) == 1 {
		l.broker.SetTimer(&all.timer, l.net.Now(), l.notifyKeyWatches)
	}
}

// notifyKeyWatches notifies one turn's share of those that are woken.
func (l *loop) notifyKeyWatches(now int64) {
	all := &l.keyWatches
	for range min(len(all.woken), keyWatchesPerTurn) {
		w := all.woken[0]
		all.woken[0], all.woken = nil, all.woken[1:]
		w.queued = false
		if w.index != nil {
			w.notify()
		}
	}
	if len(all.woken) > 0 {
		l.broker.SetTimer(&all.timer, now+1, l.notifyKeyWatches) // At now it would fire again in this turn.
	}
}

// stop does nothing if w is nil.
func (w *keyWatch) stop() {
	if w == nil || w.index == nil {
		return
	}
	w.setKeys(nil)
	for i := range w.spans {
		w.index.releaseScan(w.first + uint32(i))
	}
	l := w.index.loop
	l.broker.Unsubscribe(&w.topicChanges)
	delete(w.index.watches, w)
	if len(w.index.watches) == 0 {
		delete(l.keyWatches.byTopic, w.index.topic)
	}
	w.index = nil
}

// watchKeys lets lp wait for the keys that x filters by. It returns false if there are none.
func (lp *longPoll) watchKeys(x *exchange) bool {
	keys, read := keysOf(x.args.filter()), &lp.wait.read
	if keys == nil {
		return false
	}
	positions := []position{{stream: read.at.stream, first: read.at.offset}}
	if read.merge != nil {
		positions = read.merge.positions
	}
	w := lp.loop.watchKeys(positions[0].stream, keys, string(x.args.group), lp.notify)
	for _, p := range positions {
		w.addPartition(p.first)
	}
	lp.loop.keyWatches.byPoll[lp] = w
	return true
}

// stopWatchingKeys makes the next run of lp begin behind the messages of other keys.
func (lp *longPoll) stopWatchingKeys() {
	w, read := lp.loop.keyWatches.byPoll[lp], &lp.wait.read
	switch {
	case w == nil:
		return
	case read.merge == nil:
		read.at.offset, _ = w.unread(read.at.stream.Partition, read.at.offset)
	default:
		read.merge.pass(lp.loop, func(i int) uint64 {
			p := &read.merge.positions[i]
			first, _ := w.unread(p.stream.Partition, p.first)
			return first
		})
	}
	w.stop()
	delete(lp.loop.keyWatches.byPoll, lp)
}
