package engine

import (
	"ayder/engine/internal/btree"
	"ayder/internal/record"
)

// Limits of topics, partitions and what belongs to them.
//
// Limits on a request are checked before anything is logged. Every later version applies what was logged, even if a
// limit has been lowered since.
const (
	NameBytesMax        = 249       // a topic's or a group's name
	TopicPartitionsMax  = 1024      // partitions of one topic
	idemKeyBytesMax     = 1020      // an idempotency key; with its prefix it fills what a record may hold
	GroupsPerPartition  = 10_000    // groups with a committed offset in one partition
	ShardsMax           = 256       // loops
	retainStepsMax      = 8192      // topics and partitions that one call of Retain looks at
	topicIDMax          = 1 << 26   // topics that a log may ever have had
	topicsTotalMax      = 1_000_000 // what Config.TopicsMax may at most allow
	partitionsTotalMax  = 4_000_000 // what Config.PartitionsMax may at most allow
	idemKeysTotalMax    = 1 << 28   // what Config.IdemKeysMax may at most allow
	topicsDefault       = 100_000   // topics
	partitionsDefault   = 1_000_000 // partitions of all topics together: 128 MiB of heap when all are empty
	idemKeysDefault     = 1_000_000 // idempotency keys remembered per partition
	idemBytesDefault    = 2 << 30   // memory of all idempotency keys: 26 million
	idemWindowDefaultMs = 3_600_000 // how long a key is remembered: one hour
	idemPrefixBytes     = 4         // the count before an idempotency key in a record
	sweepKeysMax        = 256       // keys that are too old or too many, dropped per applied frame
	sweepsMax           = 64        // such sweeps in one call of ExpireIdempotencyKeys
	SessionBytesDefault = 128 << 20 // of all clients' sessions together: about 800,000
	rocketBytesDefault  = 256 << 20 // what a partition of a rocket topic without max_bytes holds
	rocketTotalDefault  = 4 << 30   // bytes of all rocket topics together
	chunkBytesMin       = 4 << 10   // a rocket partition's first block of memory
	chunkBytesMax       = 256 << 10 // and the largest, but for a message that is larger
	indexMarksMax       = 512       // marks of one partition: 12 KiB
	indexMarksLeast     = 10        // a partition's share, however many there are
	indexParts          = 64        // what lies between two marks is about this part of all that is kept
	indexBytesMin       = 4096      // bytes between two marks, at least
	indexTimeMinMs      = 1000      // or milliseconds, at least
	rememberKeys        = 16        // keys whose slots are fetched from memory together
)

// Limits of counting what groups lose.
const (
	partialReadersMax = 64 // groups of a topic that are followed in the partitions where they have no commit
	lossesNotedMax    = 16 // that a shard keeps for TakeLosses
	expiringDivisor   = 5  // a message is about to expire in this last part of what a policy allows
)

// Limits of coordinated groups.
const (
	groupMembersMax      = 256       // members of one group
	GroupTopicsMax       = 64        // topics that the members of a group list by name
	PatternTopicsMax     = 20_000    // topics of a group or a stream with patterns
	PatternPartitionsMax = 50_000    // their partitions, beyond which no topic is added
	groupPatternsMax     = 32        // of one group; the same glob with other rights is another
	matchedPerCommand    = 2048      // topics: half a megabyte with the longest names
	SessionMsMin         = 1000      // how long a member may stay silent
	SessionMsMax         = 300_000   // the same, at most
	coordinatedGroupsMax = 10_000    // groups with members
	membersTotalMax      = 100_000   // members of all groups
	membersFew           = 1024      // the same, while memory is full
	sharesTotalMax       = 1_000_000 // partitions that groups handle together, when somebody joins: 24 MB
	sharesFew            = 50_000    // the same, as far as patterns may add to them while memory is full
)

// Limits of the schema registry.
const (
	schemaBytesMax       = 256 << 10 // a schema's text and descriptors
	schemaNameBytesMax   = 1024      // the name of the message that it is about
	schemasMax           = 10_000    // schemas
	schemasTotalBytes    = 64 << 20  // of all schemas together
	subjectsMax          = 10_000
	subjectVersionsMax   = 1000    // of one subject
	subjectVersionsTotal = 100_000 // of all subjects together
	schemaListInitial    = 16      // places in the list to begin with
	schemaPendingInitial = 4       // the same for those in flight
)

// Limits of pipelines.
const (
	PipelinesMax      = 1000
	pipelineIDMax     = 1 << 30                // pipelines that a log may ever have had
	PipelineInputsMax = 8                      // the topics and patterns of a statement
	PipelineTextMax   = 1 << 20                // bytes of what one does
	pipelineTextsMax  = 64 << 20               // of all together
	PipelineStartsMax = 200_000                // start positions of one pattern: a command of a few megabytes
	PipelinePagesMax  = 2 * TopicPartitionsMax // that one step reads
)

// Limits of queue groups.
const (
	queuesMax         = 10_000           // queue groups
	queuesPerTopic    = 256              // of one topic
	QueueLeaseMsMax   = 12 * 3_600_000   // a lease, or one extension of it
	queueBackoffMsMax = 366 * 86_400_000 // a wait between attempts
	QueueReasonMax    = 256              // bytes of what a worker says about a failure
	QueueRunMax       = 256              // new messages in a row from one partition, while others have some
	queueInFlightMax  = 1_000_000        // what max_in_flight may be
	queueWaitingMax   = 2_000_000        // waiting jobs of one group, from which on it looks at no new message
	queueJobsFew      = 1024             // likewise, of all its jobs, while memory or Config.JobBytesMax is full
	queueJobsLeast    = 16               // likewise, when the reserve beyond Config.JobBytesMax is used up
	queueSalvagedMax  = 4_000_000        // waiting jobs of one group, beyond which a repair makes no more
	queueForeignMax   = 64               // spans of foreign messages that a group notes in a dead-letter topic: 1.5 KiB
	queuePassedMax    = 10_000           // messages that a group notes ahead of its cursors: see lane.passed
	queueOvertakeMax  = 64               // jobs behind a delayed one of their key that may go ahead of it
	queueChangeBytes  = 72               // one change, without a worker's reason
	queueLeadSlackMs  = 100              // by which a job may be late because the clock was set
	queueNodeSize     = 32               // jobs in a leaf of a jobTable, and kids of another node
	queueUnsharedMax  = 16 << 10         // jobs that a leader holds twice: see jobShare
	queueJobBytes     = 37               // of heap for a job, with its part of the tree
	queueKeyBytes     = 80               // and for its place in the line of its key
	queueReasonBytes  = 320              // and for why it was given up
	queueBacklogBytes = 112              // for the backlog of a key, which a leader holds twice
	queueTrailBytes   = 96               // for a trail without its steps

	deferredBlockSize     = 64       // offsets that share an entry; at worst, each is read once for each of the others
	queueTrailStepsMin    = 32       // bytes that each trail may have, however many there are
	queueTrailStepsMax    = 4 << 10  // and at most; a message takes from 2, and seldom more than 8
	queueWaitingKept      = 16 << 10 // waiting jobs of one group, from which on it defers messages
	queueDeferredBytesMax = 1 << 10  // a larger delayed message is deferred only if memory is short
	queueScanAheadMs      = 10       // within which a block must be due to be read ahead
	QueueLookChangesMax   = 33       // changes that a look at one message can make, or at a run of them
	QueuePassedPerStep    = 16       // messages that take as long to pass as one job takes to change
	jobBytesDefault       = 2 << 30  // of all jobs together
)

// The prefix and the longest key together are what the encoding allows, no more and no less.
const _ uint = record.IdemBytesMax - idemPrefixBytes - idemKeyBytesMax

// Limits of the key-value store.
const (
	KVKeyBytesMax     = 1 << 10                          // a key of the key-value store
	KVValueBytesMax   = 1 << 20                          // a value
	KVIntegerBytesMax = 32                               // a value that can be incremented
	kvFullKeyMax      = NameBytesMax + 1 + KVKeyBytesMax // a key with its namespace
	kvKeysMax         = 1 << 28                          // keys that live in one bucket
	kvDeadMax         = 1 << 14                          // tombstones per bucket: 64 MB in all 64, with short keys
	kvOrderMin        = 1024                             // changes that were applied before their list is shortened
	kvKeyBytesMin     = 5                                // a key in a checkpoint
)

// The longest key, and the longest path of a durable stream, fit a tree.
const _ uint = btree.KeyBytesMax - max(kvFullKeyMax, StreamPathBytesMax)
