package wire

import "ayder/broker/problem"

// statuses maps each of the broker's problems to its HTTP status.
var statuses = map[int][]*problem.Error{
	400: {
		problem.BadJSON, problem.UnknownField, problem.MissingTopic, problem.BadTopic,
		problem.BadPartitions, problem.BadGroup, problem.BadSchema, problem.BadQuery,
		problem.BadStream, problem.BadStreamOffset, problem.BadEpoch, problem.BadDefinition,
		problem.NeedsSealed, problem.BadCompaction, problem.KeyRequired, problem.BadPage, problem.LinkCycle,
		problem.TooManyOps, problem.NamedTwice, problem.TwoClusters,
	},
	403: {problem.Forbidden, problem.StaleEpoch},
	404: {
		problem.UnknownSchedule, problem.UnknownLink,
		problem.UnknownSchema, problem.UnknownPipeline, problem.UnknownTopic, problem.UnknownPartition,
		problem.UnknownKey, problem.UnknownGroup, problem.UnknownNode, problem.UnknownStream,
		problem.UnknownQueue, problem.UnknownPush, problem.UnknownJob,
	},
	409: {
		problem.SchemaLimit, problem.PipelineExists, problem.PipelineLimit, problem.TopicExists,
		problem.StreamConflict, problem.StreamClosed, problem.SequenceGap,
		problem.CASMismatch, problem.UnknownMember, problem.Fenced, problem.Diverged, problem.GroupActive,
		problem.PageUnknown, problem.NotAnInteger, problem.Overflow,
		problem.FewerPartitions, problem.NotClustered, problem.NodeConflict, problem.LimitReached,
		problem.CompactionConflict, problem.LinkConflict, problem.PositionMismatch, problem.StaleReceipt,
		problem.ScheduleBusy, problem.Uncertain, problem.PipelineConflict, problem.TierConflict,
		problem.TopicClosed, problem.MoveConflict,
	},
	410: {problem.OffsetGone, problem.StreamGone},
	412: {problem.UnexpectedOffset, ErrPrecondition},
	413: {problem.TooLarge},
	416: {problem.OffsetOutOfRange},
	422: {problem.OutputTooLarge, problem.Truncated},
	500: {problem.StorageFailed, problem.Damaged, problem.Internal},
	503: {
		problem.Overloaded, problem.Starting, problem.NoLeader, problem.NodeRemoved,
		problem.LeadershipLost, problem.ChangeFailed, problem.NotUpgraded, problem.EraseUnfinished,
		problem.RoutesDiffer, problem.ClusterUnreachable, problem.OutOfOrder, problem.TierUnavailable,
	},
	504: {problem.CommitTimeout},
	507: {problem.DiskFull, problem.MemoryFull},
}

// ErrPrecondition is a problem.Error because it depends on what is stored, which the broker has to know.
var ErrPrecondition = &problem.Error{
	Code: "precondition_failed", Message: "The If-Match or If-None-Match condition failed for the key", FromState: true,
}

// The errors that only HTTP has.
var (
	ErrRedirect      = define(307, "redirect_to_leader", "Writes go to the leader; repeat the request at Location")
	ErrBadParameter  = define(400, "bad_parameter", "A query parameter has an invalid value")
	ErrUnknownParam  = define(400, "unknown_parameter", "Unknown query parameter")
	ErrRepeatedParam = define(400, "repeated_parameter", "A query parameter occurs twice")
	ErrBadPath       = define(400, "bad_path", "The path has an invalid percent escape")
	ErrBadNDJSON     = define(400, "bad_ndjson", "A line is not a single JSON value; nothing was appended")
	ErrEmptyNDJSON   = define(400, "empty_ndjson", "The body has no lines")
	ErrBadKey        = define(400, "bad_key", "The key is too long")
	ErrBadNamespace  = define(400, "bad_namespace", "A namespace must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	ErrBadHeader     = define(400, "bad_message_header", "A message header is too long or there are too many")
	ErrBadMember     = define(400, "bad_member", "The node's id or address is missing or invalid")
	ErrBadPipeline   = define(400, "bad_pipeline", "A pipeline name must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	ErrBadGzip       = define(400, "bad_gzip", "The request body does not match its Content-Encoding")
	ErrBadMemberID   = define(400, "bad_member_id", "A member id must be 1 to 249 characters of A-Z a-z 0-9 . _ -")
	ErrBadEvent      = define(400, "bad_cloudevent", "An event is not a valid CloudEvent; nothing was appended")
	ErrBadCursor     = define(400, "bad_cursor", "The cursor does not belong to this partition of this feed")
	ErrStreamHeader  = define(400, "bad_stream_header", "A Durable Streams header is missing or invalid")
	ErrStreamBody    = define(400, "bad_stream_body", "The body cannot be appended to the stream")
	ErrBadReceipt    = define(400, "bad_receipt", "The receipt is missing or invalid")
	ErrUnauthorized  = define(401, "unauthorized", "A valid token is required")
	ErrNotFound      = define(404, "not_found", "There is nothing at this path")
	ErrMethod        = define(405, "method_not_allowed", "The path does not support this method")
	ErrHeadTimeout   = define(408, "request_timeout", "The request took too long to arrive")
	ErrAbandoned     = define(408, "request_abandoned",
		"The server stalled for seconds, and the client hung up meanwhile, so the request was not carried out")
	ErrStaleToken = define(409, "stale_token",
		"The feed's partitions no longer match the token; request the path without parameters to get the current ones")
	ErrNotRegistered = define(404, "not_registered", "The registry has no such subject, version, schema or setting")
	ErrIncompatible  = define(409, "incompatible_schema", "The schema is incompatible with a version of the subject")
	ErrUnprocessable = define(422, "registry_refusal", "The schema registry cannot accept the request")

	ErrOtherCluster   = define(307, "redirect_to_cluster", "The name is in another cluster; ask again at Location")
	ErrUnknownCluster = define(400, "unknown_cluster", "The routes have no cluster of that name")

	ErrCursorGone = define(410, "cursor_gone", "The data at the cursor has been deleted")
	ErrPieceGone  = define(410, "file_gone", "The file has been replaced; fetch the list again")
	ErrMedia      = define(415, "unsupported_media_type",
		"This call does not support the request's Content-Type")
	ErrEncoding = define(415, "unsupported_encoding",
		"This call does not support the request's Content-Encoding")
	ErrUnknownBatch = define(416, "unknown_batch", "The log does not reach the batch in Ayder-Min-Batch-Id")
	ErrRateLimited  = define(429, "rate_limited", "The token has exceeded its limit; try again after Retry-After")
	ErrStreamEnded  = define(503, "stream_ended", "The server ended the stream; reconnect")
	ErrNeedsTLS     = define(400, "needs_tls", "This port speaks TLS; use https://")
	ErrNoHTTPS      = define(503, "leader_without_tls",
		"The request came over TLS and the leader's HTTPS port is not known")
)
