package broker

import (
	"time"

	"ayder/engine"
)

// Limits that front ends need to know.
const (
	BatchBytes   = 1 << 20          // an open batch takes no further request beyond this, unless it is empty
	QueryTimeout = 30 * time.Second // unless the client asks for another
)

// expandedBatchBytes is BatchBytes before compression, on a large machine. Compaction and erasing may store a frame's
// messages uncompressed, and then everything that walks the segment holds that frame in memory, up to three times.
const expandedBatchBytes = 8 << 20

// Limits of a loop. A full queue produces an error response; it never grows.
const (
	batchBytesKept    = 4 << 20                  // memory that a large batch keeps between uses
	largeBatchesMax   = 4                        // that keep so much
	smallBatchBytes   = 64 << 10                 // up to which a batch is not large
	batchOverheadMax  = 64 << 10                 // what a frame holds besides one request's body
	commandBytes      = engine.NameBytesMax + 64 // a command with a name and a few numbers
	waitersMax        = 16 << 10                 // of one batch
	retriesMax        = 4096                     // requests that wait for a batch, and as many for a barrier
	unappliedBytesMax = 32 << 20                 // of other nodes' frames that are posted and not yet applied
	walkSteps         = 2048                     // partitions and groups that a Call visits in one turn
	timersPerTurn     = 128                      // that fire
	captureSteps      = 8192                     // of a checkpoint in one turn: see engine.Capture
)

// Limits of queue groups.
const (
	queueStepChanges   = 128       // leases that end, or changes of a take besides its leases, in one step
	queueReadBytes     = 256 << 10 // of messages that a group reads ahead, and one more message
	queueReadRanges    = 4         // blocks of delayed messages in such a read
	queueLoadRanges    = 256       // likewise, from the disk
	queueBufferBytes   = 1 << 10   // of a buffer for that, which is kept however little is read
	queueValueBytesMax = 256 << 10 // a larger message is read ahead without its value
	queueKeptBytesMax  = 256 << 20 // that all groups together keep of what they have read ahead
	queueTurnBytes     = 1 << 20   // read ahead and handed out, after which further takes wait for more steps
	queueListBytes     = 16 << 20  // of messages that one page of jobs searches
	queueSeekStep      = 256       // messages between the positions that a group remembers in a large section
	queueColdSweeps    = 300       // without a take, for which a group keeps what it has read from the disk
	deadLettersMax     = 1000      // dead letters that are written at once
	queueTurnSteps     = 1024      // of all groups of a loop together: see queues.stepsLeft
	queueWakeSteps     = 16        // of those, what it costs to run a request or to maintain a group

	queuesVisitedPerTurn = 256             // for a list of them
	queueCountWait       = 3 * time.Second // for the messages that the figures of one answer need
	tallyMessagesMax     = 4096            // that are read for one tally
	tallyBytesMax        = 1 << 20         // likewise
	tallySoonMax         = 255             // times that it keeps
	tallyLeadSlackMs     = 1000            // by which those may be off because the clock was set
)

// Limits of all pipelines together, besides their states.
const (
	pipelineBuffersBytesMax = 256 << 20 // that they keep from one turn to the next
	unwrittenStepsBytesMax  = 64 << 20  // that wait for a batch, beyond which no further step is made
)

// Limits of the workers.
const (
	readersMin         = 4 // goroutines that read from the disk, unless memory is small
	readQueueMax       = 256
	queriesPerWorker   = 4                        // that share a processor
	smallWorkersMax    = 32                       // queries that have begun, of which a small budget has its share
	queriesQueuedMax   = 32                       // of one token
	keyQueriesMax      = queriesQueuedMax / 4     // of one token that run, or are in that queue; others wait for those
	pipelinesQueuedMax = engine.PipelinesMax + 64 // steps, and requests for new pipelines
)
