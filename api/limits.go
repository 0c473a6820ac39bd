package api

import (
	"time"

	"ayder/broker"
	"ayder/internal/budget"
)

// Fixed limits of connections and loops. A full queue produces an error response; it never grows.
const (
	pendingPerConnMax = 256         // pipelined responses that may be pending on one connection
	bodyRateMin       = 8 << 10     // bytes a second: a body that comes slower is given up
	closeIdleEvery    = time.Second // while draining
	dateEvery         = int64(250 * time.Millisecond)
	headBytesTypical  = 384       // capacity for an answer's head; a longer one grows the buffer
	lendBytesMin      = 128 << 10 // of an answer that is sent from where it was rendered
	answerBytesKept   = 1 << 20   // scratch memory a loop keeps
	acksKept          = 64 << 10  // for reuse, per loop
)

// Limits of forwarding between loops (forward_loop.go, affinity.go).
const (
	forwardedBytesMax    = 64 << 20        // of all loops' pipelined writes in flight, and as much for reuse
	forwardPoolIdleAfter = 5 * time.Second // without forwarding, after which the pool is freed
	moveAfterWrites      = 8               // in a row for one other loop, after which a connection moves there,
	moveBodyBytesMax     = 16 << 10        // unless they are larger
	movedConnsMax        = 8               // or so many have moved there already
)

// callsMax is how many plain calls may be under way per loop. Those of one token that wait cannot shut out the others.
const callsMax = broker.SeatsPerToken + 16<<10

// Limits of held requests (wait_leader.go), for all loops together.
const (
	heldBytesMax      = 16 << 20 // unless one request by itself is larger
	heldOverheadBytes = 2 << 10  // counted for each besides its head and body, which also bounds their number
)

// ElectionRounds, times Options.ElectionNs, is how long a request is held for want of a leader. Raft stretches each of
// its timeouts by up to as much again, and a split vote needs a second round.
const ElectionRounds = 3

// Limits of a follower's age (behind.go).
const (
	behindAfterMin   = 5 * time.Second // at which it lets nobody wait,
	behindElections  = 2               // unless so many elections take longer
	behindCheckEvery = time.Second     // at most, while anybody waits
	maxAgeMsMax      = 30 * 24 * 3600 * 1000
)

// Limits of finding a request's cluster (forward_cluster.go).
const (
	inlineNamesBytes     = 4 << 10                 // a larger body is searched for names off the loop
	handoverWaitMax      = 1500 * time.Millisecond // for this cluster to take over a name
	handoverPollInterval = 100 * time.Millisecond
)

// Limits of writes.
const (
	inlineLinesBytes   = 32 << 10 // a larger NDJSON body is checked off the loop
	inlineInflateBytes = 64 << 10 // a gzip or Snappy body that is, or becomes, larger is inflated off the loop
	splitMessagesMax   = 100_000  // events in a batch, or lines with route=key
)

// Limits of reads.
const (
	consumeLimit    = 100      // messages in a page unless asked otherwise
	consumeLimitMax = 1000     // messages in a page at most
	binaryLimitMax  = 16 << 10 // and in a binary one
	consumeBytesMax = 16 << 20 // bytes of a page at most
	waitMsMax       = 30_000   // wait_ms and stream_ms
	lingerMsMax     = 1000     // linger_ms
	feedPage        = 1000     // events in a page of a feed unless asked otherwise
	feedPageMax     = 10_000   // events in a page of a feed at most
	cursorBytesMax  = 128      // a feed's token or cursor
	headerListMax   = 1 << 10  // bytes of names of the headers that a feed's client wants
	typeListMax     = 4 << 10  // bytes of the event types that it wants, or does not
	kvScanMax       = 20_000   // keys that a page of a list looks at
	kvFindTries     = 10       // how often a value is looked for that should be there
)

// Limits of the streams of patterns (pattern_subscriber.go).
const (
	tailedBytesMax = 128 << 20 // of one token
	tailedBytes    = 512       // counted for each partition of each, with its subscription

	patternIDEvery    = time.Second
	patternChunkSmall = 16 // messages that cost less than a trip to a worker
)

// Limits of the series of polls (poll_series.go).
const (
	seriesBytesMax       = 64 << 20 // of one token
	seriesPartitionBytes = 1 << 10  // counted for each series and each partition in it, with their subscriptions
	seriesScannedMax     = 128      // partitions that cost less to look at than another page does
	seriesCheckEvery     = 3 * time.Second
)

// sharedPartitionsMax bounds what a loop copies and keeps for a sharedPoll.
const sharedPartitionsMax = 256

// pagesUndeliveredMax bytes in its socket end a stream of pages. That is half of what netpoll lets the kernel keep for
// a slow peer.
const pagesUndeliveredMax = 128 << 10

// Limits of rendering (wait_memory.go).
const (
	memoryStepBytes = 64 << 10         // reserved ahead as a page grows
	memoryWaitMax   = 10 * time.Second // then a request gets 503
	renderPaceNs    = 25_000           // of a worker's rendering, between two offers of its core
	loopRenderBytes = 64 << 10         // a larger response is rendered off the loop
	turnRenderBytes = 256 << 10        // so is what follows that much in a turn; a take or a list of keys ends there
)

// Limits of streams.
const (
	streamChunkBytes = 64 << 10             // of a stream, rendered and written at once, unless one message is larger
	ownChunkBytesMax = 2 * streamChunkBytes // a message that needs more is shared (shared_render.go)
	streamBehindMin  = 512 << 10            // sent without catching up: further chunks are made off the loop
	streamQueuedMax  = budget.SmallBytes    // queued on a stream's connection before its source pauses
	heartbeatEvery   = 15 * time.Second     // of a stream that sends nothing else
	streamStallMin   = heartbeatEvery       // a client that takes nothing is given this long at least
	streamMsMax      = 1 << 40              // how long a stream of a feed may be asked to last: 35 years
	streamPartsMax   = 64                   // partitions merged into one chunk, each of which costs a read
	evictedPartsMax  = 32                   // where they take turns anyway; any cache holds a row group of each
	tailsKept        = 8                    // buffers of shared chunks that a loop keeps for reuse

	compressedPartBytes = 128 << 10 // of a stream, compressed at once
)

// FrameBytesMax returns the size of the largest frame that a request within these limits can produce. The first request
// in a batch may be this large; later ones only fill it up to broker.BatchBytes. Every line of an NDJSON body also
// costs a record header, so a body near the limit whose lines are shorter than a header is refused and must be split.
func FrameBytesMax(bodyMax int64, headMax int) int {
	return 2*int(bodyMax) + headMax + broker.BatchBytes
}
