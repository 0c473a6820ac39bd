package engine

import "sync"

// The estimates here say what holds a server's memory. They come from counts that change with the state, so any
// goroutine may ask at any time, and nothing is walked. No decision depends on them.

// What one of each takes besides its names, with its place in maps and lists.
const (
	topicBytes        = 230
	partitionBytes    = 150
	indexBytes        = 112
	markBytes         = 30
	offsetBytes       = 190
	producerHeldBytes = 120
	streamBytes       = 150
	appendBytes       = 9
	membershipBytes   = 300
	memberBytes       = 250 // with its session on the leader
	assignedBytes     = 24
	sharedTopicBytes  = 90
	kafkaGroupBytes   = 300
	kafkaMemberBytes  = 300
	schemaBytes       = 200
	definitionBytes   = 150
	tierRuleBytes     = 48
	manifestBytes     = 256
	localFloorBytes   = 16
	tierFileBytes     = 80
	tierEndBytes      = 24
	tierPartBytes     = 40
	tierNoteBytes     = 32
)

// TopicBytes is for topics and their partitions, with the sparse indexes but without the log's own, and for their tier
// rules and manifests.
func (e *Engine) TopicBytes() int64 {
	size := e.catalogue.memory.Load() + e.indexMemory.sum()
	if l := e.tiers.manifests.Load(); l != nil {
		size += l.bytes
	}
	return size
}

func (m *Manifest) memoryBytes() int64 {
	if m == nil {
		return 0
	}
	size := manifestBytes + len(m.Name) + len(m.Folder) + len(m.Branch) + len(m.Ends)*tierEndBytes +
		8*(len(m.Gone)+len(m.Erased)) + len(m.Local)*localFloorBytes
	for _, note := range m.Notes {
		size += tierNoteBytes + 8*len(note.Floors)
	}
	if f := m.Pending; f != nil {
		size += tierFileBytes + len(f.Name) + len(f.Parts)*tierPartBytes
	}
	return int64(size)
}

// countIndex is called when the partition's sparse index may have changed.
func (p *Partition) countIndex() {
	if l, size := p.index, indexBytes+len(p.index.marks)*markBytes; size != l.counted {
		p.owner.engine.indexMemory.add(p, size-l.counted)
		l.counted = size
	}
}

func (t *Topic) memoryBytes() int64 {
	size := topicBytes + len(t.spec.Name) + len(t.partitions)*partitionBytes
	if t.tier != nil {
		size += tierRuleBytes
	}
	return int64(size)
}

// KVBytes is for the keys of the key-value store, with the deleted ones that it remembers.
func (e *Engine) KVBytes() (size int64) {
	for i := range e.kv {
		size += e.kv[i].memory.Load()
	}
	return size
}

func (k *kvBucket) noteMemory() { k.memory.Store(int64(k.tree.Bytes())) }

// StreamBytes is for durable streams and the index of their appends.
func (e *Engine) StreamBytes() int64 { return e.streams.memory.Load() }

func (st *Streams) noteMemory() {
	t := &st.table
	st.memory.Store(int64(t.paths.Bytes()+t.count*streamBytes) + int64(t.appends)*appendBytes)
}

// GroupBytes is for the offsets and the members of consumer groups, of either protocol.
func (e *Engine) GroupBytes() int64 {
	return e.offsetMemory.sum() + e.memberships.memory.Load() + e.kafkaGroups.memory.Load()
}

func (m *Membership) memoryBytes() int64 {
	return int64(membershipBytes + len(m.name) + len(m.members)*memberBytes + m.size()*assignedBytes +
		len(m.topics)*sharedTopicBytes)
}

func kafkaGroupsBytes(groups []*KafkaGroup) int64 {
	size := 0
	for _, g := range groups {
		size += kafkaGroupBytes + len(g.Name)
		for _, m := range g.Members {
			size += kafkaMemberBytes + len(m.ID) + len(m.ClientID) + len(m.Assignment)
			for _, p := range m.Protocols {
				size += len(p.Metadata)
			}
		}
	}
	return int64(size)
}

// ProducerBytes is for what partitions remember of Kafka's idempotent producers.
func (e *Engine) ProducerBytes() int64 { return e.producerMemory.sum() }

func (p *Partition) countProducers(more int) {
	p.owner.engine.producerMemory.add(p, more*producerHeldBytes)
}

// SchemaBytes is for the registered schemas, without their compiled forms.
func (e *Engine) SchemaBytes() int64 { return e.schemas.memory.Load() }

// PipelineStateBytes is for the definitions of pipelines, their positions, and states from before journals.
func (e *Engine) PipelineStateBytes() int64 {
	return int64(e.pipelines.now().bytes) + e.pipelines.states.Load() + e.pipelines.positionBytes.Load()
}

// topicTally adds up the bytes of one kind of state in partitions. It keeps them by topic, because the loop that
// deletes a topic may not look into the partitions of other loops.
type topicTally struct {
	mu      sync.Mutex
	total   int64
	byTopic map[uint32]int64
}

func (y *topicTally) add(p *Partition, bytes int) {
	if bytes == 0 {
		return
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	if p.DeletedAt() != 0 {
		return
	}
	if y.byTopic == nil {
		y.byTopic = map[uint32]int64{}
	}
	y.byTopic[p.stream.Topic] += int64(bytes)
	y.total += int64(bytes)
}

// dropTallies must follow the marking of the topic's partitions as deleted, so that no loop adds to it again.
func (e *Engine) dropTallies(t *Topic) {
	e.indexMemory.drop(t)
	e.offsetMemory.drop(t)
	e.producerMemory.drop(t)
}

func (y *topicTally) drop(t *Topic) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.total -= y.byTopic[t.id]
	delete(y.byTopic, t.id)
}

func (y *topicTally) sum() int64 {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.total
}
