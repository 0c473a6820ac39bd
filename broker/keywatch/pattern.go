package keywatch

import (
	"ayder/broker"
	"ayder/internal/record"
)

// Pattern has the keys of a reader of many topics, once for all their watches.
type Pattern struct {
	index   *index
	keys    []Key
	watches map[uint32]*Watch // by topic
}

// WatchPattern returns a Pattern without topics.
func (set *Set) WatchPattern(glob string, keys []Key) *Pattern {
	p := &Pattern{keys: keys, watches: map[uint32]*Watch{}}
	p.index = set.join(subject{glob: glob}, p, keys)
	return p
}

// Watch is Set.Watch for all partitions of a topic.
func (p *Pattern) Watch(topic uint32, notify func()) *Watch {
	w := &Watch{index: p.index, pattern: p, first: record.Stream{Topic: topic}, notify: notify}
	p.watches[topic] = w
	p.index.set.loop.Subscribe(&w.topicChanges, broker.ChangesOf(topic), notify)
	return w
}

func (p *Pattern) offer(s record.Stream, found span) {
	if w := p.watches[s.Topic]; w != nil {
		w.offer(s, found)
	}
}

// Stop follows that of its watches. It does nothing if p is nil.
func (p *Pattern) Stop() {
	if p != nil {
		p.index.leave(p, p.keys)
	}
}
