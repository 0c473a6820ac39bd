package aof

import (
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
)

// BlockBytes is the unit of durable writes and of segment sizes.
const BlockBytes = disk.BlockBytes

// Defaults and bounds of Options.
const (
	SegmentBytesDefault = 64 << 20
	SegmentBytesMax     = format.SegmentBytesMax
	TailBytesDefault    = 256 << 20
	frameBytesDefault   = 4 << 20
	writersMaxDefault   = 16
	WritersMaxLimit     = 64 // one bit each in a word
	inFlightMaxDefault  = 8
	inFlightMaxLimit    = 1024
)

// largeCommitBytes is the size from which the zeros under a commit cost more than they save.
const largeCommitBytes = 128 << 10

// Limits of compression.
const (
	coldBytesMin        = 8 * BlockBytes // of a segment; a smaller one would gain less than its tables take
	compressRetryMs     = 60 * 60 * 1000 // until a segment that was left plain is looked at again
	compressFreeDivisor = 4              // with less than 1/n of the disk free, it must keep up with the log:
	compressQuota       = 2              // it reads each byte, and writes and reads back what is left of it
	stripesKept         = 2              // of the usual size, in a stripeCache: one for each of two followers
	stripeKept          = time.Second
)

// Limits of background work.
const (
	zeroChunkBytes     = pacing.PieceBytesMin // one write of zeros into a spare
	spareChunkBytes    = 1 << 20              // while the spare is being made, and the most on an idle log
	unindexedMin       = 2                    // full segments without a sidecar that may hold up the next spare
	zerosFreeDivisor   = 16                   // zeros leave 1/n of a segment free
	zerosDonePercent   = 80                   // of the active segment, by which the spare is to have all its zeros
	indexLateDivisor   = 4                    // indexing no longer rests once 1/n of the next segment is full
	dropsAtOnce        = pacing.FilesMax / 4  // segments that are removed before their space is awaited
	shortSegments      = 4                    // space is short when so many no longer fit
	scarceSegments     = 2                    // and then small gains are worth a rewrite
	sweepStepBytes     = 256 << 10            // that a sweep reads between two pauses
	sweepWholeDivisor  = 4                    // it reads all of a file if 1/n of it is wanted
	prefaultFrameBytes = 32 << 10             // from which a frame has pages made ready for the next ones
	prefaultAheadBytes = 1 << 20              // of the log's end
	prefaultStepBytes  = 256 << 10            // that get their pages at once
	reclaimLogEvery    = time.Minute          // while one unfinished pass follows another
	unmapStepBytes     = 2 << 20              // that lose them at once: a huge page
)

// ShortReadCost is the most that Log.ReadCost gives for a read that is soon over: 32 ms of a cloud's ordinary disk.
const ShortReadCost = 4 << 20

// Limits of reading a stream from files. Costs are in bytes, and a read counts for at least pacing.ReadCostBytes.
const (
	entriesPerScan = 128       // index entries that a scan copies out of a sidecar at once
	joinedBytesMax = 256 << 10 // of one system call for several sections, which stay in the CPU's cache
	joinedGapMax   = 4 << 10   // bytes between them that cost less to copy than another call
	frameRestBytes = 1 << 10   // that a frame is taken to have after a section without a sum
	sidecarDivisor = 32        // a sidecar is taken to be 1/n of its segment

	planCostMin        = 64 << 10
	planCostLong       = 1 << 20 // from which a scan is taken to go on for a while
	planCostMax        = 6 << 20 // a scan has two plans ahead, which is more than a fetch of many partitions covers
	planGapMax         = 512 << 10
	plansCostMax       = 128 << 20
	plansCostLowMemory = 8 << 20

	scansMax = 4096
	scanKept = 3 * time.Second // at least, after its last use
)

// Limits of the check of the directory.
const (
	dirCheckEvery = time.Second            // while there are commits
	dirCheckAgain = 50 * time.Millisecond  // until a second look confirms that a file has gone
	dirCheckWait  = 250 * time.Millisecond // of CheckDirectory
)

// Inner limits.
const (
	summarySegments = format.SummarySegmentsMax

	admitFramesMin         = 2               // largest frames for which Admit keeps capacity, for all writers together
	writerInFlightMin      = 2               // the least window of a single node: a batch fills while one is written
	threadInFlightMin      = 1               // under Raft, where a follower's disk may take only one write at a time
	threadOpenMax          = 8               // default of ThreadOptions.OpenMax
	raftReservedFrames     = 1               // capacity, in largest frames, that CanAppend keeps for Raft's own entries
	commitBytesMax         = 1 << 20         // of frames that are merged into one write, for each writer
	hintSlots              = 64              // hints kept for readers by index
	allocatorRetry         = time.Second     // between attempts to make a spare while the disk is full
	readAheadMin           = 64 << 10        // first read of frames by index, bytes
	readAheadMax           = 1 << 20         // its reads while it goes on in sequence
	entriesPerLock         = 32              // index entries a reader copies out at once
	summaryRunsMin         = 1024            // that a summary must replace
	summarySegmentsMin     = 4               // that a summary has, however many runs that is
	runBytes               = 112             // of heap for a run, with its places in lists
	summarizeEvery         = 16              // segments that a start attaches between two looks for summaries to make
	sidecarsMax            = 1024            // open at a time
	imagesKept             = 1               // images kept mapped for the next spare
	closeWait              = 5 * time.Second // Close waits that long for writes in flight
	poolQueueLength        = inFlightMaxLimit
	excerptBytes           = 1 << 20 // of frames, at which an excerpt ends
	refillWaitAttempts     = 4       // attempts for which a refill waits for frames as they were written
	quarantineFreeSegments = 2       // segments that must fit beside a copy in the quarantine
)
