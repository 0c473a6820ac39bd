package problem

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
