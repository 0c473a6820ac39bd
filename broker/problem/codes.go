package problem

func define(code, message string) *Error { return &Error{Code: code, Message: message} }

func fromState(code, message string) *Error {
	return &Error{Code: code, Message: message, FromState: true}
}

// Refusals that need no proof that this node still leads.
var (
	BadJSON        = define("bad_json", "Invalid JSON body for this call")
	UnknownField   = define("unknown_field", "The request body has an unknown field")
	MissingTopic   = define("missing_topic", "Topic name is required")
	BadTopic       = define("bad_topic", "A topic name is 1 to 249 of A-Z a-z 0-9 . _ -")
	BadPartitions  = define("bad_partitions", "A topic has 1 to 1024 partitions")
	BadGroup       = define("bad_group", "A group name is 1 to 249 of A-Z a-z 0-9 . _ -")
	BadSchema      = define("bad_schema", "Invalid schema")
	UnknownSchema  = define("unknown_schema", "There is no schema with that id")
	SchemaLimit    = define("schema_limit", "No more schemas can be registered")
	PipelineLimit  = define("pipeline_limit", "No more pipelines can be created")
	LimitReached   = define("limit_reached", "A limit is reached; trying again helps only after something is deleted")
	BadQuery       = define("bad_query", "Invalid query or join")
	OutputTooLarge = define("output_too_large", "A single row exceeds the size limit of an answer")
	NeedsSealed    = define("needs_sealed", "A rocket topic keeps its messages in memory only and cannot promise that")
	Forbidden      = define("forbidden", "The token does not allow this")
	UnknownKey     = define("unknown_key", "The key does not exist")
	UnknownNode    = define("unknown_node", "The cluster has no such node")
	NotClustered   = define("not_clustered", "This node is not part of a cluster")
	NodeConflict   = define("node_conflict", "The cluster's present state does not allow that change")
	TooLarge       = define("body_too_large", "The request body is too large")
)

// Refusals of writes that depend on what is stored.
var (
	UnknownPipeline  = fromState("unknown_pipeline", "There is no pipeline of that name")
	PipelineExists   = fromState("pipeline_exists", "The pipeline exists and does something else")
	UnknownTopic     = fromState("unknown_topic", "The topic does not exist")
	UnknownPartition = fromState("unknown_partition", "The topic has no such partition")
	UnknownGroup     = fromState("unknown_group", "The group has committed nothing and has no members")
	UnknownQueue     = fromState("unknown_queue", "The topic has no such queue group")
	TopicExists      = fromState("topic_exists", "The topic exists with other settings")
	CASMismatch      = fromState("cas_mismatch", "The key has another cas than the request names")
	UnknownMember    = fromState("unknown_member",
		"The group has no such member (any more): stop handling its partitions and join again")
	Fenced           = fromState("fenced", "The partition is not this member's in that generation")
	GroupActive      = fromState("group_active", "The group has live members")
	FewerPartitions  = fromState("fewer_partitions", "A topic cannot have fewer partitions than it has")
	OffsetGone       = fromState("offset_gone", "The offset is below the partition's floor")
	UnexpectedOffset = fromState("unexpected_offset", "expected_offset is not the partition's next offset")
	OffsetOutOfRange = fromState("offset_out_of_range", "The offset is above the partition's end")
)

// Failures of the server.
var (
	StorageFailed = define("storage_failed",
		"The log stopped after a failed write or sync; reads go on, writes need a restart")
	Damaged     = define("storage_damaged", "Stored messages failed their checksum; run ayder check")
	Internal    = define("internal", "A bug in the server")
	Overloaded  = define("overloaded", "The server is overloaded; try again")
	Starting    = define("starting", "The server is not ready yet")
	NoLeader    = define("no_leader", "This node knows of no leader; try again")
	NodeRemoved = define("node_removed",
		"This node was removed from the cluster and hears of nothing new: ask another one")
	LeadershipLost = define("leadership_lost",
		"This node stopped leading before the commit was known: the write may or may not have been committed; retry "+
			"with the same idempotency_key")
	NotUpgraded = define("not_upgraded",
		"A node of the cluster runs an older version, or has not been heard from since the start; try again later")
	ChangeFailed  = define("change_failed", "The cluster could not be changed; try again")
	CommitTimeout = define("commit_timeout", "The commit did not finish in time; it may still take effect")
	DiskFull      = define("disk_full", "The disk is full; writes resume when data is deleted or space is added")
)

// Refusals about durable streams.
var (
	BadStream = define("bad_stream",
		`A stream's path is up to 1024 bytes of text, in segments between slashes that are not empty, "." or ".."`)

	UnknownStream   = fromState("unknown_stream", "The stream does not exist")
	StreamGone      = fromState("stream_gone", "The stream was deleted, and its data is kept only for its forks")
	StreamConflict  = fromState("stream_conflict", "The request contradicts the stream's settings or sequence")
	StreamClosed    = fromState("stream_closed", "The stream is closed and takes no more appends")
	BadStreamOffset = fromState("bad_stream_offset", "The offset is not one of this stream")
	StaleEpoch      = fromState("stale_epoch", "The producer has been replaced by one with a higher epoch")
	BadEpoch        = fromState("bad_epoch", "A producer's new epoch must start at sequence 0")
	SequenceGap     = fromState("sequence_gap", "Earlier appends of this producer are missing: send them first")
)
