package raftlog

import (
	"time"

	"ayder/internal/record"
	"ayder/raftlog/internal/transport"
)

// Limits and defaults of a node. Every queue and every wait has one.
const (
	backlogEntriesMax     = 4096      // entries placed and not yet on this disk
	backlogAdmitMax       = 256       // at which no more are proposed here
	backlogBytesMax       = 256 << 20 // likewise
	cacheEntries          = 8192      // newest entries kept in memory as raft uses them
	cacheBytes            = 32 << 20  // and their bytes
	termRunsMax           = 64        // stretches of commands whose term is remembered
	unreadableMax         = 32        // entries that are remembered to be unreadable; each follower may lack another
	applyBytesMax         = 1 << 20   // of frames, at which a call of Apply takes no further one
	heldBytesMax          = 8 << 20   // of frames that a start keeps until they are known to be committed
	loadedBytesKept       = 512 << 10 // memory of a batch that held another node's frame
	coalescedBytesMax     = 256 << 10 // of an entry with the batches of several loops
	loadedBytesMax        = 64 << 10  // a larger frame is sealed where it was received
	announcementsInFlight = 2         // AppendEntries without entries that a near peer may not have answered yet
	entriesInFlightMin    = 2         // the least window: a loop fills a batch while another is replicated
	configurationsKept    = 64        // committed configurations in raft.state
	stateBytesMin         = 32 << 10  // of each copy of raft.state: space to grow on a full disk

	heartbeatDefault     = 300 * time.Millisecond
	electionDefault      = 300 * time.Millisecond
	leaseDefault         = 200 * time.Millisecond
	commitTimeoutDefault = 5 * time.Millisecond
	priorityHoldDefault  = 10 * time.Second
	rankDivisor          = 4 // the next in rank waits a fourth of the election timeout longer

	stallMin    = 50 * time.Millisecond // a timer that is less late is no stall
	stallFactor = 3                     // times the longest recent stall is added to raft's timeouts
	stallPeriod = 5 * time.Minute       // a stall counts for one to two of these
	slackMax    = transport.VoteSyncMax // added for stalls and a slow disk together

	rpcTimeout          = 2 * time.Second
	clockTolerance      = time.Second           // by which clocks may differ: more than a message takes
	probeTimeout        = time.Second           // for an answer to the question whether there is a cluster already
	barrierPause        = 10 * time.Millisecond // between attempts
	barrierTimeout      = 5 * time.Second
	changeTimeout       = 5 * time.Second // a membership change waits as long for its turn
	transferTimeout     = 3 * time.Second
	transferPoll        = time.Millisecond       // between looks at who leads
	transferDrain       = time.Second            // proposals under way are waited for
	transferLagMax      = 1000                   // entries that a successor may lack
	candidacyStagger    = 60 * time.Millisecond  // between candidates when a leader's process died
	fetchTries          = 20                     // faults that fetching one file survives
	fetchPause          = time.Second            // after one
	fetchTimeout        = 10 * time.Minute       // of one file; a follower stalled for so long is not waited for
	logRepeat           = 10 * time.Second       // the same line about the same node is not repeated within
	logLinesMax         = 1000                   // lines that are remembered for that
	refillPauseMin      = 250 * time.Millisecond // after a damaged segment could not be refilled; it doubles
	refillPauseMax      = time.Minute
	excerptBytesMax     = 2 * record.FrameBytesMax // of one answer with frames for a damaged segment
	appliedPoll         = 20 * time.Millisecond
	monitorEvery        = heartbeatDefault * 3 / 10 // with the heartbeats, so that an idle process wakes once for both
	priorityTicks       = 6                         // looks at priorities every half second
	handBackDelay       = 5 * time.Minute           // for which a node that gave leadership away is not given it back
	transferRetryFactor = 6                         // times PriorityHold, before a failed transfer is tried again
	fullDiskRetry       = 30 * time.Second          // between attempts to give it away for want of space
	diskHangsTransfer   = 2 * time.Second           // leadership is given away
	diskHangsExit       = 10 * time.Second          // the process ends
)
