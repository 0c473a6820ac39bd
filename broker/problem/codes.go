package problem

func define(code, message string) *Error { return &Error{Code: code, Message: message} }

func fromState(code, message string) *Error {
	return &Error{Code: code, Message: message, FromState: true}
}

// Refusals that need no proof of this node's leadership.
var (
	BadJSON       = define("bad_json", "Invalid JSON body for this call")
	UnknownField  = define("unknown_field", "The request body has an unknown field")
	MissingTopic  = define("missing_topic", "Topic name is required")
	BadTopic      = define("bad_topic", "A topic name must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	BadPartitions = define("bad_partitions", "A topic must have 1 to 1024 partitions")
	BadGroup      = define("bad_group",
		"A group name must be 1 to 249 bytes of UTF-8 without control characters, and not one or two dots")
	BadCompaction  = define("bad_compaction", "Invalid compaction settings")
	BadDefinition  = define("bad_definition", "The definition cannot work; the message names the field")
	BadPage        = define("bad_page", "What a link has sent is malformed")
	LinkCycle      = define("link_cycle", "A message has crossed too many links")
	BadSchema      = define("bad_schema", "Invalid schema")
	UnknownSchema  = define("unknown_schema", "There is no schema with that id")
	SchemaLimit    = define("schema_limit", "No more schemas can be registered")
	PipelineLimit  = define("pipeline_limit", "No more pipelines can be created")
	LimitReached   = define("limit_reached", "A limit has been reached; delete something before retrying")
	BadQuery       = define("bad_query", "Invalid query or join")
	Truncated      = define("truncated_result", "A limit has cut the result")
	OutputTooLarge = define("output_too_large", "A single row exceeds the response size limit")
	NeedsSealed    = define("needs_sealed", "A rocket topic keeps its messages in memory only and cannot give that "+
		"guarantee")
	Forbidden    = define("forbidden", "The token does not allow this")
	UnknownKey   = define("unknown_key", "The key does not exist")
	UnknownNode  = define("unknown_node", "The cluster has no such node")
	NotClustered = define("not_clustered", "This node is not part of a cluster")
	NodeConflict = define("node_conflict", "The cluster's current state does not allow that change")
	TooManyOps   = define("too_many_operations", "An atomic request has at most 1000 operations")
	NamedTwice   = define("named_twice", "An atomic request names a key, a receipt or a writer twice")
	TooLarge     = define("body_too_large", "The request body is too large")
)

// Refusals of writes that depend on what is stored.
var (
	UnknownPipeline  = fromState("unknown_pipeline", "The pipeline does not exist")
	UnknownSchedule  = fromState("unknown_schedule", "The schedule does not exist")
	ScheduleBusy     = fromState("schedule_busy", "The schedule's group has not finished its last message")
	UnknownLink      = fromState("unknown_link", "The link does not exist")
	LinkConflict     = fromState("link_conflict", "The link cannot be changed like that now; the message says why")
	PipelineExists   = fromState("pipeline_exists", "The pipeline exists with a different definition")
	PipelineConflict = fromState("pipeline_conflict", "The pipeline cannot be changed like that; the message says why")
	UnknownTopic     = fromState("unknown_topic", "The topic does not exist")
	UnknownPartition = fromState("unknown_partition", "The topic has no such partition")
	UnknownGroup     = fromState("unknown_group", "The group has no committed offsets and no members")
	UnknownQueue     = fromState("unknown_queue", "The topic has no such queue group")
	UnknownPush      = fromState("unknown_push", "The queue group has no push endpoint")
	UnknownJob       = fromState("unknown_job", "The queue group has no such unfinished job or dead letter")
	TopicExists      = fromState("topic_exists", "The topic exists with different settings")
	CASMismatch      = fromState("cas_mismatch", "The key's cas does not match the request")
	NotAnInteger     = fromState("not_an_integer",
		"The key's value is no decimal integer of 64 bits, so it was not changed; put a number, or delete the key")
	Overflow      = fromState("overflow", "The sum does not fit 64 signed bits, so the key was not changed")
	UnknownMember = fromState("unknown_member",
		"The member is not in the group: stop processing its partitions and join again")
	StaleReceipt = fromState("stale_receipt",
		"The job has had a verdict already, or has since been handed out again, given up or cancelled")
	Fenced           = fromState("fenced", "The partition is not assigned to this member in that generation")
	PageUnknown      = fromState("page_unknown", "The series of polls has ended; begin another with after=start")
	Diverged         = fromState("diverged", "The position is from before a restore, or of another topic; see resets")
	GroupActive      = fromState("group_active", "The group has live members")
	FewerPartitions  = fromState("fewer_partitions", "A topic's partition count cannot be reduced")
	OffsetGone       = fromState("offset_gone", "The offset is below the partition's floor")
	UnexpectedOffset = fromState("unexpected_offset", "expected_offset is not the partition's next offset")
	PositionMismatch = fromState("position_mismatch", "The writer is not at from; continue from its position")
	OffsetOutOfRange = fromState("offset_out_of_range", "The offset is past the end of the partition")

	Uncertain = fromState("uncertain", "The server no longer knows whether an earlier attempt was stored")

	TopicClosed  = fromState("topic_closed", "The topic has moved, or is still being moved here")
	MoveConflict = fromState("move_conflict", "The topic is not at that step of that move")

	KeyRequired        = fromState("key_required", "Every message of a compacted topic needs a key")
	CompactionConflict = fromState("compaction_conflict", "That cannot be combined with compaction")
	TierConflict       = fromState("tier_conflict", "That cannot be combined with tiering")
)

// Failures of the server.
var (
	StorageFailed = define("storage_failed",
		"The log has stopped, and GET /ready says why; reads still work, writes need a restart")
	Damaged     = define("storage_damaged", "Stored messages failed their checksum; run ayder check")
	Internal    = define("internal", "Internal server error")
	Overloaded  = define("overloaded", "The server is overloaded; try again")
	Starting    = define("starting", "The server is not ready yet")
	NoLeader    = define("no_leader", "No leader is known; try again")
	NodeRemoved = define("node_removed",
		"This node was removed from the cluster and gets no updates; use another node")
	LeadershipLost = define("leadership_lost",
		"This node lost leadership before the commit was confirmed: the write may or may not have been committed; "+
			"retry with the same idempotency_key")
	NotUpgraded = define("not_upgraded",
		"This needs every node of the cluster upgraded: upgrade and start the others, or remove them")
	OutOfOrder = define("out_of_order",
		"The call in after is not stored, so this batch is not stored either; send it again once that call is")
	EraseUnfinished = define("erase_unfinished", "Deleted data may still be in this node's files; try again")
	TierUnavailable = define("tier_unavailable", "The tier store cannot be reached, or refuses the request")
	ChangeFailed    = define("change_failed", "The cluster could not be changed; try again")
	CommitTimeout   = define("commit_timeout", "The commit did not finish in time; it may still take effect")
	DiskFull        = define("disk_full", "The disk is full; writes resume when data is deleted or space is added")
	MemoryFull      = define("memory_full",
		"Memory is full; delete keys, streams or topics, or give the server more (see --memory-limit)")
)

// Refusals about durable streams.
var (
	BadStream = define("bad_stream",
		`A stream's path must be at most 1024 bytes of text, and no segment may be empty, "." or ".."`)

	UnknownStream   = fromState("unknown_stream", "The stream does not exist")
	StreamGone      = fromState("stream_gone", "The stream was deleted, and its data is kept only for its forks")
	StreamConflict  = fromState("stream_conflict", "The request conflicts with the stream's settings or sequence")
	StreamClosed    = fromState("stream_closed", "The stream is closed and accepts no more appends")
	BadStreamOffset = fromState("bad_stream_offset", "The offset does not belong to this stream")
	StaleEpoch      = fromState("stale_epoch", "The producer has been replaced by one with a higher epoch")
	BadEpoch        = fromState("bad_epoch", "A producer's new epoch must start at sequence 0")
	SequenceGap     = fromState("sequence_gap", "Earlier appends of this producer are missing: send them first")
)

// TurnsAway reports whether a code refuses a client for its rights or for a limit, which the operator should hear of.
func TurnsAway(code string) bool {
	switch code {
	case Forbidden.Code, TooLarge.Code, LimitReached.Code, SchemaLimit.Code, PipelineLimit.Code, Overloaded.Code,
		MemoryFull.Code:
		return true
	}
	return false
}

// The problems of several clusters that divide names among them.
var (
	TwoClusters        = define("two_clusters", "The request names things that belong to different clusters")
	RoutesDiffer       = define("routes_differ", "The nodes do not agree on the routes yet; nothing was done")
	ClusterUnreachable = define("cluster_unreachable", "The name's cluster is down or has no leader; nothing was done")
)
