package engine

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"ayder/internal/record"
)

var topicKind = stateKind{
	name: "topics",
	sections: []handler{
		inCatalogue(record.SectionTopicCreate, (*Engine).applyCreate, (*Salvager).prepareCreate),
		inCatalogue(record.SectionTopicDelete, (*Engine).applyDelete, (*Salvager).preparePartition),
		inCatalogue(record.SectionTopicGrow, (*Engine).applyGrow, (*Salvager).preparePartition),
	},
	rollback:    onlyOnCatalogueShard((*Engine).rollbackTopics),
	dropDeleted: nothingToDrop,
	checkpoint:  inMainPart,
	liveness:    needsNoRecords,
	repair:      repair{reserve: nothingToReserve, giveUp: (*Salvager).giveUpTopicNames},
}

// Mode is a topic's durability guarantee.
type Mode uint8

// The modes, by their numbers in the log.
const (
	Sealed Mode = 0 // messages are in the log before they are acknowledged
	Rocket Mode = 1 // messages are in memory only
)

// String returns the mode's name in the HTTP interface.
func (m Mode) String() string {
	switch m {
	case Sealed:
		return "sealed"
	case Rocket:
		return "rocket"
	}
	return "unknown"
}

// ModeOf is the mode of that name.
func ModeOf(name string) (m Mode, ok bool) {
	for m := Sealed; m <= Rocket; m++ {
		if m.String() == name {
			return m, true
		}
	}
	return 0, false
}

// TopicSpec is what a topic is created with.
type TopicSpec struct {
	Name       string // ValidName
	Partitions uint32 // 1 … TopicPartitionsMax
	Mode       Mode
	TTLMs      uint64 // age at which messages may go, 0: never
	MaxBytes   uint64 // size per partition beyond which the oldest may go, 0: none
	Compaction Compaction
	Configs    Configs

	OnlyUnfinished bool // messages go as soon as all its queue groups have finished them
	Tagged         bool // asks CreateTopic for a Topic.Tag; Topic.Spec never has it set
}

func (t *TopicSpec) validate() error {
	switch {
	case !ValidName(t.Name):
		return ErrTopicName
	case t.Partitions < 1 || t.Partitions > TopicPartitionsMax:
		return ErrPartitions
	case t.Mode != Sealed && t.Mode != Rocket:
		return errMode
	}
	return cmp.Or(t.Compaction.Validate(t.Mode), t.checkUnfinished(t.Compaction.On))
}

// ValidName reports whether a topic or a queue group may be called so.
func ValidName[T string | []byte](name T) bool {
	if len(name) < 1 || len(name) > NameBytesMax || string(name) == "." || string(name) == ".." {
		return false
	}
	for i := range len(name) {
		if !nameByte[name[i]] {
			return false
		}
	}
	return true
}

var nameByte = func() (t [256]bool) {
	for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-") {
		t[c] = true
	}
	return t
}()

// Topic is a named set of partitions. It is immutable and may be used from any goroutine. Adding partitions or changing
// settings creates a new Topic that shares the same *Partition values.
type Topic struct {
	id         uint32
	spec       TopicSpec
	created    uint64 // index of the frame that created it
	tag        uint64
	partitions []*Partition
	own        map[uint32]Policy // of single partitions, what is set; never changes
	former     []formerSize      // oldest first; never changes
	owner      string            // see Engine.Owner
	readers    *topicReaders     // shared by all copies of the topic
	tier       *TierRule         // its own, or nil; never changes

	compactionAt uint64 // index of the frame that last changed spec.Compaction, 0: none has
}

// ID is the number that the log knows the topic by; the first one is 1.
func (t *Topic) ID() uint32 { return t.id }

// Name is the topic's name.
func (t *Topic) Name() string { return t.spec.Name }

// Created is the index of the frame that created it.
func (t *Topic) Created() uint64 { return t.created }

// Spec is the topic's settings: what it was created with, and what was changed since.
func (t *Topic) Spec() TopicSpec { return t.spec }

// Mode is what it promises about its messages.
func (t *Topic) Mode() Mode { return t.spec.Mode }

// Partitions is how many there are.
func (t *Topic) Partitions() uint32 { return uint32(len(t.partitions)) }

// Partition returns partition i, nil if there is none.
func (t *Topic) Partition(i uint32) *Partition {
	if i >= uint32(len(t.partitions)) {
		return nil
	}
	return t.partitions[i]
}

// Catalogue is the topics and their policies. The catalogue's shard, or recovery, changes it, and any goroutine may
// read it through the Engine.
type Catalogue struct {
	changes atomic.Uint64 // see Engine.TopicChanges

	engine *Engine
	names  nameTable
	list   atomic.Pointer[topicList] // safe: a list never changes up to its last id
	every  atomic.Pointer[Policy]    // the policy of all topics, or nil; shared like list

	byPattern atomic.Pointer[globTable[PatternPolicy]] // shared like list

	pending    pendingTopics // the writer's own
	partitions int           // of all topics; the writer's own
	memory     atomic.Int64  // see Engine.TopicBytes
	removed    atomic.Uint64 // partitions of the topics that were deleted since the start; read by all shards
	retaining  atomic.Int64  // topics that have a policy of their own; read by all shards
}

// Catalogue returns the topics, in order to change them. It must be called on the catalogue's shard.
func (s *Shard) Catalogue() *Catalogue {
	s.mustBeCatalogue()
	return &s.engine.catalogue
}

// topicList maps ids to topics.
//
// Ids are dense, assigned in log order and never reused. A change copies only the 2 KiB block that holds the id, and
// the list of blocks. A deleted topic's id stays, without a topic, so that later mentions in the log are recognized and
// skipped; 256 deleted neighbours shrink to one nil.
type topicList struct {
	chunks []*[topicsPerChunk]*Topic // id 1 in the first; nil: none of these exists any more
	last   uint32                    // the highest id that was given
	count  int                       // topics that exist
}

const topicsPerChunk = 256

// get returns the topic with that id, nil if it was never created or is deleted.
func (l *topicList) get(id uint32) *Topic {
	if id == 0 || id > l.last {
		return nil
	}
	if c := l.chunks[(id-1)/topicsPerChunk]; c != nil {
		return c[(id-1)%topicsPerChunk]
	}
	return nil
}

// all walks the topics in the order of their ids.
func (l *topicList) all(yield func(*Topic) bool) { l.between(1, l.last)(yield) }

// between is all with ids from first to last.
func (l *topicList) between(first, last uint32) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for id := first; id <= min(last, l.last); {
			if l.chunks[(id-1)/topicsPerChunk] == nil {
				id += topicsPerChunk - (id-1)%topicsPerChunk
				continue
			}
			if t := l.get(id); t != nil && !yield(t) {
				return
			}
			id++
		}
	}
}

// with is the list with t as the topic of id, or with none there. The ids between its last and id are given, to nobody.
func (l *topicList) with(id uint32, t *Topic) *topicList {
	at := int(id-1) / topicsPerChunk
	n := &topicList{
		last: max(l.last, id), count: l.count, chunks: make([]*[topicsPerChunk]*Topic, max(len(l.chunks), at+1)),
	}
	copy(n.chunks, l.chunks)
	chunk := new([topicsPerChunk]*Topic)
	if old := n.chunks[at]; old != nil {
		*chunk = *old
	}
	if chunk[(id-1)%topicsPerChunk] != nil {
		n.count--
	}
	chunk[(id-1)%topicsPerChunk] = t
	n.chunks[at] = chunk
	switch {
	case t != nil:
		n.count++
	case *chunk == [topicsPerChunk]*Topic{}:
		n.chunks[at] = nil
	}
	return n
}

// append adds the topic of the next id to the newest list. Nobody reads beyond the last id of a list, so the chunk
// need not be copied.
func (l *topicList) append(t *Topic) *topicList {
	at := int(l.last / topicsPerChunk)
	if at == len(l.chunks) || l.chunks[at] == nil {
		return l.with(t.id, t)
	}
	l.chunks[at][l.last%topicsPerChunk] = t
	return &topicList{chunks: l.chunks, last: t.id, count: l.count + 1}
}

// topics returns the list as it is.
func (c *Catalogue) topics() *topicList {
	if l := c.list.Load(); l != nil {
		return l
	}
	return &topicList{}
}

func (c *Catalogue) get(id uint32) *Topic { return c.topics().get(id) }

// deleted reports whether there once was a topic with that id.
func (c *Catalogue) deleted(id uint32) bool { return c.topics().deleted(id) }

func (l *topicList) deleted(id uint32) bool { return id != 0 && id <= l.last && l.get(id) == nil }

// partition returns the partition a stream names, nil if there is none.
func (c *Catalogue) partition(s record.Stream) *Partition {
	t := c.get(s.Topic)
	if t == nil {
		return nil
	}
	return t.Partition(s.Partition)
}

// add publishes a topic whose id is the next one. The number comes first: whoever found the name may
// be writing to the topic already, and applies what it wrote by number.
func (c *Catalogue) add(t *Topic) {
	l := c.topics()
	if t.id != l.last+1 {
		panic("bug: topic id is not the next one")
	}
	c.list.Store(l.append(t))
	c.names.set(t.spec.Name, t)
	c.changes.Add(1)
	c.partitions += len(t.partitions)
	c.retaining.Add(t.retaining())
	c.memory.Add(t.memoryBytes())
}

// replace publishes another state of a topic that exists.
func (c *Catalogue) replace(t *Topic) {
	l := c.topics()
	old := l.get(t.id)
	c.list.Store(l.with(t.id, t))
	c.names.set(t.spec.Name, t)
	c.changes.Add(1)
	c.partitions += len(t.partitions) - len(old.partitions)
	c.retaining.Add(t.retaining() - old.retaining())
	c.memory.Add(t.memoryBytes() - old.memoryBytes())
}

// remove takes a topic out: its name is free, its id is not.
func (c *Catalogue) remove(t *Topic) {
	c.names.set(t.spec.Name, nil)
	c.list.Store(c.topics().with(t.id, nil))
	c.changes.Add(1)
	c.partitions -= len(t.partitions)
	c.removed.Add(uint64(len(t.partitions)))
	c.retaining.Add(-t.retaining())
	c.memory.Add(-t.memoryBytes())
}

// skipTo notes that ids up to id were given to topics that do not exist any more.
func (c *Catalogue) skipTo(id uint32) { c.list.Store(c.topics().with(id, nil)) }

// newTopic makes a topic with empty partitions, not yet in the catalogue.
func (e *Engine) newTopic(id uint32, spec TopicSpec, created uint64) *Topic {
	t := &Topic{id: id, spec: spec, created: created, readers: new(topicReaders)}
	t.partitions = e.appendPartitions(nil, t, spec.Partitions)
	return t
}

// appendPartitions is list, of t's partitions, with empty ones added until there are count.
func (e *Engine) appendPartitions(list []*Partition, t *Topic, count uint32) []*Partition {
	from := uint32(len(list))
	all := make([]*Partition, count)
	copy(all, list)
	made := make([]Partition, count-from)
	for i := range made {
		p := &made[i]
		p.stream = record.Stream{Topic: t.id, Partition: from + uint32(i)}
		p.owner = e.shards[e.ShardOf(p.stream)]
		p.asOf.Store(t.created)
		p.skipTo = t.created
		if t.spec.Mode == Rocket {
			p.rocket = newRocket(e, t.Policy())
		}
		all[p.stream.Partition] = p
	}
	return all
}

// Topic returns the topic of that name, nil if there is none. Any goroutine may ask; it does not allocate.
func (e *Engine) Topic(name []byte) *Topic { return e.catalogue.names.get(name) }

// TopicChanges grows after a topic has been created, changed or deleted. Nodes count differently.
func (e *Engine) TopicChanges() uint64 { return e.catalogue.changes.Load() }

// TopicByID returns the topic with that number, nil if there is none. Any goroutine may ask.
func (e *Engine) TopicByID(id uint32) *Topic { return e.catalogue.get(id) }

// Partition finds a partition by its stream, or returns nil if its topic was deleted. Any goroutine may call it.
func (e *Engine) Partition(s record.Stream) *Partition { return e.catalogue.partition(s) }

// AllTopics yields the topics that exist now, oldest first. Any goroutine may ask.
func (e *Engine) AllTopics() iter.Seq[*Topic] { return e.catalogue.topics().all }

// TopicsAfter is AllTopics for those that were created after the one with an id.
func (e *Engine) TopicsAfter(id uint32) iter.Seq[*Topic] {
	return e.catalogue.topics().between(id+1, topicIDMax)
}

// Topics returns all topics sorted by name, in a list of the caller's own. Any goroutine may ask.
func (e *Engine) Topics() []*Topic {
	all := slices.Collect(e.AllTopics())
	slices.SortFunc(all, func(a, b *Topic) int { return strings.Compare(a.spec.Name, b.spec.Name) })
	return all
}
