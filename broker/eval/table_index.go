package eval

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"

	"ayder/engine"
	"ayder/query"
	"ayder/query/schema"
)

// tableIndex keeps a query.KeyIndex equal to a compacted topic, for all who read that as a table.
//
// It does no work by itself. Its users bring it up to date in rounds, each of which reads to the ends that the topic
// had at its start. A user waits for the first round that starts after it has asked, so a busy topic starves nobody.
// No lock is held during a read, because a worker that waited for it could keep the reader from running. So two users
// may read the same page, of which only the first counts.
type tableIndex struct {
	indexShare
	keyFormat *query.Decode // nil: each key says what it is

	mu                sync.Mutex
	keys              *query.KeyIndex // nil: it starts over
	topic             *engine.Topic
	extents           []extent // by partition
	started, finished uint64   // rounds
	complete          bool     // a round has finished since it started over
	aimedMs           uint64   // the log's time when the extents got their ends
	// Until this time, compaction removes no tombstone that it has yet to read, unless the topic's settings change.
	safeUntilMs uint64
	// The lowest id that a key has named, and that was not registered when the index began.
	unknownSchema atomic.Uint32
}

// nextRound is the number of the round that will have all that the topic has now.
func (x *tableIndex) nextRound() uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.started + 1
}

// load reads a page of messages. It returns the keys instead if that round has finished.
func (x *tableIndex) load(env *Env, round uint64, reader Reader, page *scanPage) (*query.KeyIndex, error) {
	page.reset()
	x.mu.Lock()
	keys, at, err := x.nextWork(env, round)
	s := scan{Input: &Input{topics: []*engine.Topic{x.topic}}, engine: env.Engine}
	x.mu.Unlock()
	if at == nil {
		return keys, err
	}
	from := at.next
	err = page.fill(reader, at, scanPageMessages, scanPageBytes, func() error { return s.skipDeleted(at) })
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.keys != keys || x.extents[at.stream.Partition].next != from {
		return nil, nil
	}
	return nil, x.put(env, page, at)
}

// nextWork returns a copy of the extent to read from, or nil if the round has finished.
func (x *tableIndex) nextWork(env *Env, round uint64) (*query.KeyIndex, *extent, error) {
	for x.finished < round || !x.complete {
		if x.started == x.finished || x.keys == nil {
			if err := x.aim(env); err != nil {
				return nil, nil, err
			}
			x.started = x.finished + 1
		}
		for _, at := range x.extents {
			if at.next < at.end {
				return x.keys, &at, nil
			}
		}
		x.keys.Settle()
		x.finished, x.complete = x.started, true
		x.safeUntilMs = x.aimedMs + x.topic.Compaction().TombstoneMs/2 // half, because the nodes' clocks may differ
	}
	return x.keys, nil, nil
}

// aim makes what the topic has now the goal of the round, and drops the rows that retention or a purge has removed.
func (x *tableIndex) aim(env *Env) error {
	topic := env.Engine.TopicByID(x.topic.ID())
	if topic == nil {
		return errTopicDeleted(x.topic.Name())
	}
	if x.keys == nil || x.isOvertaken(topic) || int(x.unknownSchema.Load()) <= len(env.Engine.Schemas()) {
		if err := x.startOver(env); err != nil {
			return err
		}
	}
	if x.topic != topic {
		x.topic, x.safeUntilMs = topic, 0
	}
	x.aimedMs = env.Now()
	for n := range topic.Partitions() {
		p := topic.Partition(n)
		if int(n) == len(x.extents) {
			x.extents = append(x.extents, extent{stream: p.Stream(), name: topic.Name()})
		}
		at, st := &x.extents[n], p.Stats()
		at.next, at.end = max(at.next, st.Floor), st.Next
		x.keys.DropBefore(n, st.Floor)
	}
	return nil
}

// isOvertaken reports whether retention or a purge has taken unread messages that may have deleted rows of other
// partitions.
func (x *tableIndex) isOvertaken(topic *engine.Topic) bool {
	for n := uint32(0); x.complete && topic.Partitions() > 1 && n < topic.Partitions(); n++ {
		floor := topic.Partition(n).Stats().Floor
		if floor > 0 && (int(n) >= len(x.extents) || floor > x.extents[n].next) {
			return true
		}
	}
	return false
}

// startOver makes empty keys. They decode with all schemas of this moment, whoever asks: a key must always have the
// same spelling. A lookup checks the key of each message with its own rights.
func (x *tableIndex) startOver(env *Env) error {
	known := uint32(len(env.Engine.Schemas()))
	x.unknownSchema.Store(math.MaxUint32)
	format, err := keyFormatOf(x.keyFormat, func(id uint32) (schema.Schema, bool) {
		if id > known {
			x.unknownSchema.Store(min(id, x.unknownSchema.Load()))
			return schema.Schema{}, false
		}
		return env.schemaByID(id)
	})
	if err == nil {
		x.keys, x.extents = query.NewKeyIndex(x.keyFormat, format), nil
		x.complete = false
	}
	return err
}

// put adds a page, after which its partition is read as far as read says.
func (x *tableIndex) put(env *Env, page *scanPage, read *extent) error {
	at := &x.extents[read.stream.Partition]
	whole := read.next-at.next == uint64(len(page.messages))
	overtaken := !whole && x.isOvertaken(x.topic)
	at.next, at.mark = read.next, read.mark
	var m query.Message
	at.label(&m)
	for i, stored := range page.messages {
		page.get(i, &m)
		m.StoredMs = cmp.Or(stored.frameMs, stored.timeMs)
		x.keys.Put(&m)
	}
	if whole {
		return nil
	}
	// Messages were removed. What has replaced them may lie beyond the goal, and if they were tombstones, the index
	// would keep their keys for ever. Like any consumer's first pass, its own must be shorter than tombstones stay.
	if x.complete && (overtaken || env.Engine.TopicByID(x.topic.ID()) != x.topic || env.Now() >= x.safeUntilMs) {
		x.keys, x.complete = nil, false
	}
	return x.aim(env)
}

// discard frees the keys. The next round starts over.
func (x *tableIndex) discard() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.keys, x.complete = nil, false
}

func (x *tableIndex) memoryBytes() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.keys == nil {
		return 0
	}
	return int64(x.keys.MemoryBytes())
}
