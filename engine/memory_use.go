package engine

import "sync"

// The estimates here say what holds a server's memory, and their sum decides when it is full. So they include every
// text whose length a client chooses. They come from counts that change with the state, so any goroutine may ask at any
// time, and nothing is walked. Applying a frame never depends on them.

// What one of each takes besides its names, with its place in maps and lists.
const (
	topicBytes        = 340
	partitionBytes    = 150
	indexBytes        = 112
	markBytes         = 30
	delaySpanBytes    = 40
	ownPolicyBytes    = 40
	writerBytes       = 70
	writerTableBytes  = 200
	textBytes         = 24 // in a list
	offsetBytes       = 190
	producerHeldBytes = 120
	streamBytes       = 140
	forkBytes         = 56
	streamWriterBytes = 48
	appendBytes       = 9
	membershipBytes   = 300
	memberBytes       = 250 // with its session on the leader
	assignedBytes     = 24
	sharedTopicBytes  = 90
	kafkaGroupBytes   = 300
	kafkaMemberBytes  = 300
	schemaBytes       = 200
	subjectBytes      = 90
	versionBytes      = 14
	definitionBytes   = 150
	tierRuleBytes     = 48
	manifestBytes     = 256
	localFloorBytes   = 16
	tierFileBytes     = 80
	tierEndBytes      = 24
	tierPartBytes     = 40
	tierNoteBytes     = 32
)

// partitionUseBytes is what a partition takes besides once it has messages: its rows in the log's index, and its copy
// during a checkpoint. That counts from the start, because produces go on while memory is full.
const partitionUseBytes = 650

// TopicBytes is for topics and their partitions, with their sparse indexes, tier rules and manifests.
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
	l := p.index
	if l.counted == 0 {
		p.owner.engine.indexCount.add(p, 1)
	}
	if size := indexBytes + len(l.marks)*markBytes + len(l.delays)*delaySpanBytes; size != l.counted {
		p.owner.engine.indexMemory.add(p, size-l.counted)
		l.counted = size
	}
}

func (t *Topic) memoryBytes() int64 {
	size := topicBytes + len(t.spec.Name) + len(t.partitions)*(partitionBytes+partitionUseBytes) +
		len(t.spec.Configs) + len(t.owner) + len(t.own)*ownPolicyBytes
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

func (st *Streams) noteMemory() { st.memory.Store(int64(st.table.paths.Bytes()) + st.table.bytes) }

// recount is called when a stream of the table may have changed its size.
func (t *streamTable) recount(s *DurableStream) {
	size := streamBytes + len(s.ContentType()) + int(s.appends.len())*appendBytes
	if s.fork != nil {
		size += forkBytes + len(s.fork.source)
	}
	if w := s.writers; w != nil {
		size += (1+len(w.producers))*streamWriterBytes + len(w.seq) + w.idBytes
	}
	t.bytes += int64(size - s.counted)
	s.counted = size
}

// GroupBytes is for the offsets and the members of consumer groups, of either protocol.
func (e *Engine) GroupBytes() int64 {
	return e.offsetMemory.sum() + e.memberships.memory.Load() + e.kafkaGroups.memory.Load()
}

// setMetadata replaces what a group has committed with its offset.
func (p *Partition) setMetadata(g *group, metadata string) {
	p.owner.engine.offsetMemory.add(p, len(metadata)-len(g.metadata))
	g.metadata = metadata
}

func (m *Membership) memoryBytes() int64 {
	size := membershipBytes + len(m.name) + m.size()*assignedBytes
	for i := range m.members {
		a := &m.members[i]
		size += memberBytes + len(a.ID) + len(a.Principal) + textsBytes(a.Topics)
		if a.Pattern != nil {
			size += len(a.Pattern.Glob) + textsBytes(a.Pattern.Within)
		}
	}
	for i := range m.topics {
		size += sharedTopicBytes + len(m.topics[i].name)
	}
	return int64(size)
}

func textsBytes(texts []string) (size int) {
	for _, text := range texts {
		size += textBytes + len(text)
	}
	return size
}

func kafkaGroupsBytes(groups []*KafkaGroup) int64 {
	size := 0
	for _, g := range groups {
		size += kafkaGroupBytes + len(g.Name)
		for _, m := range g.Members {
			size += kafkaMemberBytes + len(m.ID) + len(m.ClientID) + len(m.Assignment) + textsBytes(m.Topics)
			for _, p := range m.Protocols {
				size += len(p.Name) + len(p.Metadata)
			}
		}
	}
	return int64(size)
}

// WriterBytes is for the positions of writers, among which are links, edges and the losses of groups.
func (e *Engine) WriterBytes() int64 { return e.writerMemory.sum() }

func (w Writer) memoryBytes() int {
	if w.Position == "" {
		return 0
	}
	return writerBytes + len(w.Name) + len(w.Position)
}

// ProducerBytes is for what partitions remember of Kafka's idempotent producers.
func (e *Engine) ProducerBytes() int64 { return e.producerMemory.sum() }

func (p *Partition) countProducers(more int) {
	p.owner.engine.producerMemory.add(p, more*producerHeldBytes)
}

// SchemaBytes is for the registered schemas and their subjects, without the compiled forms.
func (e *Engine) SchemaBytes() int64 { return e.schemas.memory.Load() }

func (e *Engine) countSubject(s *Subject, sign int) {
	e.schemas.memory.Add(int64(sign * (subjectBytes + len(s.Name) + len(s.Versions)*versionBytes)))
}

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
	e.indexCount.drop(t)
	e.offsetMemory.drop(t)
	e.producerMemory.drop(t)
	e.writerMemory.drop(t)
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
