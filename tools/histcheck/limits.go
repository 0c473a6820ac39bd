package main

import "time"

const (
	nodesMax = 9
	rateMax  = 10_000 // operations a second

	// Clients beside those that the flags ask for.
	writers = 2
	tellers = 3

	logTailBytes = 3000 // of a node's log, in a message
)

// Of the plan.
const (
	warmUp   = 1 * time.Second // without faults at the beginning
	quietMin = 300 * time.Millisecond
	quietMax = 2500 * time.Millisecond
	holdMin  = 400 * time.Millisecond
	holdMax  = 4 * time.Second
)

// Of the ballast, a topic whose retention makes the nodes reclaim their logs.
const (
	ballast         = "ballast"
	ballastKept     = 1 << 20          // bytes, its max_bytes
	ballastBytes    = 512 << 10        // of a message
	ballastMessages = 56               // at a time: seven segments of serverArgs, of which a node keeps two to four
	ballastWait     = 10 * time.Second // for them to be written; then the plan goes on
	reclaimWait     = 3 * time.Second  // in which retention and reclaiming usually come round
)

// Waits. None decides whether a run passes, but those that a cluster which works does not come near.
const (
	leaderWait    = 500 * time.Millisecond // for a node to answer whether it leads
	commitTimeout = "1000"                 // RF_COMMIT_TIMEOUT_MS of the servers, so that 504 is met
	recoveryWait  = 120 * time.Second      // for the cluster to be whole again at the end
	stopWait      = 60 * time.Second       // for a node that was asked to stop
	restartGap    = 200 * time.Millisecond // between killing all nodes and starting them again
)
