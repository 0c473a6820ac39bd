package kafka

import "time"

// Limits of connections.
const (
	produceBytesMax   = 100 << 20 // a Produce request, and its batches once decompressed; Kafka's default
	requestBytesMax   = 1 << 20   // any other request
	anonymousBytesMax = 4 << 10   // a request before authentication,
	loginBytesMax     = 32 << 10  // unless it may have a JWT
	unlistedBytesMax  = 16 << 10  // a larger request that is not served is not read either
	smallRequestBytes = 64 << 10  // a larger request takes its memory from broker.Uploads
	decodedPerByte    = 64        // memory that a byte of a request can become when it is decoded
	bodyRateMin       = 16 << 10  // bytes a second: a request that comes slower is given up
	pendingMax        = 64        // Produce requests of one connection that wait for their commits
	overdraftBytesMax = 256 << 10 // an answer that cannot wait is sent even without memory, up to this size

	idleTimeout      = 10 * time.Minute // Kafka's, which clients know
	firstRequestWait = time.Second      // for which a server that stops keeps a new connection open
)

// Limits of Produce.
const (
	inlineBytes        = 64 << 10 // more records than this are decompressed and checked off the loop
	producesKept       = 1024     // for reuse, per loop
	produceEntriesMax  = 16 << 10 // topics and partitions in a request
	producePartsKept   = 16       // a request with more partitions is not reused
	smallCheckersMax   = 64       // requests checked off the loops at once; a small budget has its share
	produceInlineReuse = 4 << 10  // a request keeps a buffer up to this size to itself
)

// Limits of Fetch.
const (
	fetchBytesMax      = 8 << 20   // of records in an answer, unless the first is larger; at most 1/64 of the memory
	fetchBytesInline   = 128 << 10 // an answer that may be larger is made off the loop
	fetchBytesShort    = 12 << 10  // of records when there is no memory: with a few partitions, that needs none
	fetchEntryBytes    = 64        // of an answer about a partition, besides its topic and its records
	fetchWaitMax       = time.Minute
	fetchMemoryWaitMin = time.Second // or a client that asks not to wait would spin, and never get to the queue's front

	fetchStoreWait = 500 * time.Millisecond // for the tier store, however little the client would wait; Kafka's default
	prefetchTTL    = 500 * time.Millisecond // for a client that is decoding the answer before it
)

// Limits of fetch sessions.
const (
	sessionsBytesMax      = 128 << 20       // of all; one may take half
	sessionPartitionBytes = 768             // with its subscription, and besides its topic's name
	sessionCheckEvery     = 5 * time.Second // a fetch looks at all partitions, also at those without news
)

// Limits of fetches from followers.
const (
	followerLagMax    = time.Second            // a follower that is further behind, or silent, loses its consumers
	followerPollEvery = 5 * time.Millisecond   // while a fetch is ahead of its follower
	replicasKept      = 100 * time.Millisecond // the cluster's status is too costly to take for every fetch
	expiringSetTTL    = time.Minute            // librdkafka complains if it is redirected more often
)

// Limits of groups. The times are Kafka's defaults.
const (
	groupsMax       = 10_000
	groupMembersMax = 1000
	groupBytesMax   = 256 << 20 // what the members of all groups have said, and been assigned
	memberBytes     = 512       // what a member counts for besides
	textBytes       = 24        // a string, besides its text
	partitionBytes  = 192       // and a consumer's partition
	patternSizeMax  = 16 << 10  // bytes of a pattern, also with its counted repeats written out
	headBytesMax    = 8 << 10   // of a command in the log, besides member.loggedBytes
	protocolNameMax = 1 << 10   // bytes of the name of a protocol, or of its type
	clientIDMax     = 255       // bytes of a client's id in a member's

	sessionMin       = 6 * time.Second
	sessionMax       = 30 * time.Minute
	groupsCheckEvery = 100 * time.Millisecond
	groupsCheckLate  = time.Second // by which a check is late only if the node was paused
)

// Limits of the members that find no commit after a restore.
const (
	rejoinsAfterRestore = 15 * time.Minute // a group that is new within this time also begins at the restore
	offsetResetTakes    = 10 * time.Second // from a member's OffsetFetch to its ListOffsets
	offsetResetsMax     = 1 << 16
)

// What is remembered of consumers after a restore, in about 15 MB at most.
const (
	readerStartsMax = 1 << 16 // pairs of a client and a partition, plus their connections
	givenOffsetsMax = 4       // for each pair; some clients ask for both ends and a commit before they begin
)

// The pace of consumers. A change reaches a member with its next heartbeat, which costs no write.
const (
	heartbeatInterval     = time.Second
	fastHeartbeatInterval = 50 * time.Millisecond // for one that waits for a partition, or is to revoke one
	fastHeartbeatsFor     = 3 * time.Second       // after the last step of any reconciliation in its group

	patternPausePerThousand = 10 * time.Millisecond // of topics, before a pattern is matched again
)

// Limits of the other requests.
const (
	entriesMax      = 10_000  // resources that a request may have described
	epochRangesMax  = 1 << 16 // that OffsetFetch remembers, in about 5 MB
	configBytesMax  = 1024    // the value of a topic config
	forwardsMax     = 8       // requests on their way to the leader, each on a connection to its Raft port
	forwardTimeout  = 15 * time.Second
	disconnectDelay = 100 * time.Millisecond // from the last response to a client that must leave
	electionWaitMax = 5 * time.Second        // well within the clients' timeouts for a request
)
