package engine

import (
	"cmp"
	"sync/atomic"

	"ayder/engine/internal/dedupe"
	"ayder/internal/record"
)

// CatalogueShard is the shard that accepts commands about topics.
const CatalogueShard = 0

// internalTopic is the topic id of the streams in which features keep records of their own. Real topics start at 1.
const internalTopic = 0

// IsInternal reports whether a stream holds the records of a feature, such as keys, and not a topic's messages.
func IsInternal(s record.Stream) bool { return s.Topic == internalTopic }

// Config configures an engine; a zero field means its default.
//
// IdemWindowMs, IdemKeysMax and IdemBytesMax decide which keys are remembered, so replicas should agree on them. The
// other fields only bound what is accepted.
type Config struct {
	Shards        int    // parts that one loop each owns, 1 if zero, at most ShardsMax
	IdemWindowMs  uint64 // how long an idempotency key is remembered
	IdemKeysMax   int    // idempotency keys remembered per partition, the newest ones
	IdemBytesMax  int64  // memory of all idempotency keys together, beyond which the largest window loses its oldest
	TopicsMax     int    // topics
	PartitionsMax int    // partitions of all topics together

	// memory of all rocket topics together, beyond which they keep one chunk per partition; 4 GiB if zero
	RocketBytesMax int64
	Memory         Memory // where that comes from; the Go heap if nil

	// memory for the jobs of all queue groups, of which small groups may take a quarter more; 2 GiB if zero
	JobBytesMax int64

	// memory for clients' sessions, beyond which the oldest are forgotten; SessionBytesDefault if zero
	SessionBytesMax int64

	// MemoryFull reports whether jobs and members must stop piling up. It affects only what a leader decides.
	// It may be nil.
	MemoryFull func() bool
}

// DefaultConfig returns the values that a zero Config stands for.
func DefaultConfig() (c Config) {
	c.setDefaults()
	return c
}

func (c *Config) setDefaults() {
	c.IdemWindowMs = cmp.Or(c.IdemWindowMs, idemWindowDefaultMs)
	c.Shards = min(cmp.Or(max(c.Shards, 0), 1), ShardsMax)
	c.IdemKeysMax = min(cmp.Or(max(c.IdemKeysMax, 0), idemKeysDefault), idemKeysTotalMax)
	c.IdemBytesMax = cmp.Or(max(c.IdemBytesMax, 0), idemBytesDefault)
	c.TopicsMax = min(cmp.Or(max(c.TopicsMax, 0), topicsDefault), topicsTotalMax)
	c.RocketBytesMax = cmp.Or(max(c.RocketBytesMax, 0), rocketTotalDefault)
	c.JobBytesMax = cmp.Or(max(c.JobBytesMax, 0), jobBytesDefault)
	c.SessionBytesMax = cmp.Or(max(c.SessionBytesMax, 0), SessionBytesDefault)
	if c.Memory == nil {
		c.Memory = heap{}
	}
	c.PartitionsMax = min(cmp.Or(max(c.PartitionsMax, 0), partitionsDefault), partitionsTotalMax)
}

// Engine is the whole state of a node. Its catalogue may be read from any goroutine; everything
// else is reached through a Shard and belongs to that shard's loop.
//
// Its counters only notify callers of changes; no state depends on them.
type Engine struct {
	config      Config
	catalogue   Catalogue
	shards      []*Shard
	memory      memory      // of rocket topics
	replayed    uint64      // index of the last frame given to ApplyReplay
	memberships Memberships // coordinated groups; the catalogue's shard's
	kafkaGroups KafkaGroups
	schemas     Schemas
	subjects    Subjects
	definitions definitions
	tiers       tiers
	requestKeys RequestKeys
	keyBudget   *dedupe.Budget
	sessions    dedupe.Sessions
	pipelines   Pipelines
	deadTopics  deadTopics
	conflicts   conflicts
	holds       holds
	pins        pins
	rowPins     rowPins
	gaps        gapTable

	deletions atomic.Uint64 // topics deleted since the start; the shards see that they have something to give up
	freed     atomic.Uint64 // bytes of messages that ceased to be kept since the start
	cuts      atomic.Uint64 // see FloorMoves
	queues    atomic.Int64  // queue groups
	jobBytes  atomic.Int64  // see JobBytes

	trails, trailStepBytes atomic.Int64 // see TrailBytes

	kv      [KVBuckets]kvBucket
	streams Streams

	indexMemory, offsetMemory, producerMemory, writerMemory topicTally
	indexCount                                              topicTally // of sparse indexes, not of bytes

	compressedUsed atomic.Bool // see CompressedInUse
}

// New returns an empty engine.
func New(c Config) *Engine {
	c.setDefaults()
	e := &Engine{config: c, deadTopics: deadTopics{users: map[string][]deadTopicUser{}}}
	e.conflicts.queues, e.conflicts.compacting = map[*Queue]queueTopics{}, map[uint32]string{}
	e.holds.byTopic = map[uint32]map[holder]*hold{}
	e.catalogue.engine = e
	e.memberships.engine = e
	e.pipelines.engine = e
	e.requestKeys.engine = e
	e.keyBudget = newKeyBudget(&c)
	e.sessions.BytesMax, e.sessions.ResultsMax = c.SessionBytesMax, TopicPartitionsMax
	e.memory.from, e.memory.most = c.Memory, c.RocketBytesMax
	for i := range c.Shards {
		e.shards = append(e.shards, newShard(e, i))
	}
	for i := range e.kv {
		k := &e.kv[i]
		k.stream = KVStream(uint32(i))
		k.owner = &e.shards[e.ShardOf(k.stream)].kv
		k.owner.buckets = append(k.owner.buckets, k)
	}
	e.streams.owner, e.streams.pending = e.shards[e.ShardOf(StreamLog)], map[string]pendingStream{}
	return e
}

// Config returns the settings in force, defaults filled in.
func (e *Engine) Config() Config { return e.config }

// Shard returns part i, 0 <= i < Config.Shards.
func (e *Engine) Shard(i int) *Shard { return e.shards[i] }

// EmptyShard returns a shard that owns nothing, for a loop beyond Config.Shards. No frame is applied to it.
func (e *Engine) EmptyShard() *Shard { return newShard(e, len(e.shards)) }

// ShardOf returns the number of the shard that owns a partition. Neighbouring partitions, and
// the first partitions of neighbouring topics, fall on different shards.
func (e *Engine) ShardOf(s record.Stream) int {
	if hasCountedRecords(s) {
		s.Topic = 0 // see Pipeline.Journal and ManifestStream
	}
	return int((uint64(s.Topic) + uint64(s.Partition)) % uint64(len(e.shards)))
}
