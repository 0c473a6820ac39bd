package eval

import "time"

// Limits of queries and joins.
const (
	queryProgressEvery = time.Second            // between two lines of progress
	queryTurn          = 20 * time.Millisecond  // each for this long at a time
	queryOutputMax     = 16 << 20               // bytes of rows, and of aggregates, in an answer that is not streamed
	queryRowBytesMax   = 16 << 20               // of one row of a SELECT
	queryRowSlackBytes = 64 << 10               // by which a row may be longer than the longest message
	paceEvery          = 500 * time.Microsecond // of work, after which an evaluation rests if producers are at work
	queryPauseFactor   = 12                     // times as long as it has worked,
	pipePauseFactor    = 3                      // or a pipeline, which has to keep up with them,
	pacePauseMax       = 50 * time.Millisecond  // at most
)

// The memory of queries.
const (
	queryMemoryDefault = 4 << 30  // of all together, if the machine's is not known
	queryMemorySmall   = 1 << 20  // a query up to this size may use the last of the budget
	queryMemoryStep    = 64 << 10 // that is reserved at a time
)

// Limits of a streamed result.
const (
	streamChunkBytes = 256 << 10            // that are sent at a time
	streamBytes      = 4 * streamChunkBytes // of memory for its chunks and its worker
	streamWaitMax    = 10 * time.Minute     // for its client, in all
)

// Limits of scans.
const (
	scanPageMessages   = 1024      // messages that a scan copies at a time
	scanTurnMessages   = 256       // the same where several partitions are read in turns
	scanTurns          = 8         // turns that each of them has at least, of the messages that are asked for
	scanPageBytes      = 512 << 10 // after which it copies no further one
	scanBatchBytes     = 2 << 20   // of a compressed section that it takes whole, past the cache
	scanBatchMessages  = 16 << 10  // of the same
	scanPauseSections  = 64        // that it reads before it may pause
	scanKeptBytes      = 4 << 20   // memory that a page keeps
	mergeAheadMessages = 16        // messages whose times place a partition's next one among the others'
	mergePageMessages  = 64        // messages that a merge copies at a time, at least
	mergePagesBytes    = 4 << 20   // bytes of messages after which a merge copies no more, over all partitions
)

// mergeDecodedBytesMin is the smallest page whose partition may take as much again for the values of its next messages.
const mergeDecodedBytesMin = pipePageBytes

// Limits of reading ahead, on idle cores.
const (
	aheadAfterBytes = 4 << 20                // that a scan reads first, so that a short one pays nothing
	aheadHelpersMax = 3                      // of one query; more would wait for its own worker, which does a quarter
	aheadPagesEach  = 6                      // in the queue, for each of them
	aheadCalm       = 100 * time.Millisecond // without a producer, until they come back
)

// Limits of tables.
const (
	tableIdleTime     = 10 * time.Minute // after which an index that nobody uses is dropped
	tableCheckEvery   = time.Second      // for those
	tableAnswersBytes = 2 << 20          // that a pipeline's lookup keeps from one step to the next
	tableSkipMessages = 1024             // replaced ones, which a scan passes over before it seeks instead
)

// Limits of time ranges.
const (
	seekEndRun      = 16              // messages in a row past a range and its lateness, which end it
	seekEndMessages = 16 << 10        // that are looked through for the end, ahead of the scan
	seekOvertime    = 5 * time.Second // after its time is up, until an evaluation that still seeks fails
)

// Memory for each partition of a pattern.
const (
	patternBytesMax = 64 << 20 // of all of them

	patternExtentBytes = 160 // its extent, and its offsets in the request and the result
	patternSearchBytes = 128 // its cursor in a search, without hits
	patternMergeBytes  = 448 // its cursor and its offsets in a join, without a page

	patternPageBytesMin = 3 * 2 * (pageMessageBytes + 8) // its page in a join: for two messages, see newPager
	patternPageBytesMax = 16 << 10
)

// Limits of searches.
const (
	searchChunkMessages = 4096    // messages of a partition that are searched at a time,
	searchChunkBytes    = 2 << 20 // or as many as have this size on average
	searchPatternChunk  = 32      // messages that a filter searches at first in each partition of a pattern
	searchReasonBytes   = 512     // of why a value does not decode: the text may quote it
)

// Limits of pipelines.
const (
	pipeStepMessages = 2048                 // messages that a step takes
	pipeStepBytes    = 1 << 20              // of messages after which it takes no further one
	pipeStepWork     = 16 << 20             // of expressions and of a join's pairs, likewise
	pipeRowsBytes    = 1 << 20              // of rows, likewise
	pipeStepRows     = 4 * pipeStepMessages // rows, likewise
	pipeMessageRows  = 8 << 20              // bytes of rows that may come of one message
	pipeTableBytes   = 2 * pipeStepBytes    // of a table or a preview, as pages, that are read in the time of a step
	pipeNotesBytes   = 2 << 10              // of a step's head and notes, about
	pipePageEncoded  = 32                   // bytes of a page in a step, at most

	pipeMemoryCheckBytes    = 16 << 10 // of messages and work, after which a large state's memory is checked
	pipeMemoryCheckMessages = 8        // likewise

	pipeArenaKept    = 4 << 20              // memory for rows that a pipeline at work keeps
	pipeIdleBytes    = 4 << 10              // of messages and rows, whose buffers an idle pipeline may keep
	pipeReleaseEvery = 5 * time.Second      // at most, because new decoders compile their schemas again
	pipeHeldBytes    = 32 << 20             // of messages at hand, shared among the partitions
	pipeHeldBytesMin = 2 << 20              // the same, however small the budget
	pipePageBytes    = 16 << 10             // of a partition that are read at a time, if their share allows it
	pipePageBytesMin = 256                  // the same, if it does not
	pipeCursorBytes  = 512                  // memory for a partition of a pattern, with its subscription
	pipeScanPause    = 5 * time.Microsecond // for each partition, between two scans of very many
	stateMemorySmall = 1 << 20              // a state up to this size may use the last of the budget
)

// Limits of saving a pipeline's state.
const (
	pipePieceBytesMax  = 1 << 20  // of the state, in one step
	pipeSaveHeadBytes  = 96       // what a save has besides the state and the definition, at most
	pipeJournalSteps   = 1 << 18  // after which a save is due however small they were, so that a replay stays short
	pipeStateSmall     = 4 << 10  // a state up to this size is saved whenever that helps
	pipeStateLarge     = 64 << 10 // beyond this size, it is not saved twice within pipeSavePause for its input alone
	pipeSavePause      = time.Second
	pipeStateForStrays = 64 << 10 // from this size on, a long run of strays is believed

	// Between saves because messages that a replay needs were deleted.
	pipeLostSavePause    = 16 * time.Microsecond // for each byte of state
	pipeLostSavePauseMax = 10 * time.Minute
)

// Limits of time in pipelines.
const (
	pipeVisiblePollInterval = 2 * time.Millisecond  // between checks of whether older batches have become visible
	pipeClockCheckMin       = 50 * time.Millisecond // between steps that only the clock causes
	pipeUpdateEvery         = 50 * time.Millisecond // between two writes of a live table's changes
	pipeBacklogUpdateEvery  = time.Second           // the same, while more than pipeBacklogMessages are unread
	pipeBacklogMessages     = 32 * pipeStepMessages
	pipeClockCheckMsMax     = 30e3 // between looks at the clock, which may be set

	pipeSilenceMs  = 2000 // that a partition is waited for, after its last message and after the one that waits
	pipeHoldMsMin  = 30e3 // that a partition which is behind is waited for, however short the idle timeout
	pipeAskAgainMs = 250  // between asking a pipeline for its frontier, if it is not known when that will suffice
	clockGraceMs   = 500  // by which windows close after the clock, in case a first message has its own time
	rewindSlackMs  = 60e3 // by which times may differ that are of the same clock
	pipeLeadMsMin  = 60e3 // by which a rebuild expects times to be ahead of their arrival, beyond what was seen

	pipeAheadTimesMax   = 32  // times ahead of the clock that a source remembers
	pipePreviewMessages = 256 // of which a preview keeps the earliest time
)
