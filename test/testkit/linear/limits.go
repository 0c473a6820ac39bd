package linear

import (
	"math"
	"time"
)

// Limits of the load.
const (
	group         = "hist"
	partitionsAll = 1024 // of the topic
	partitionOps  = 300  // operations on a partition before the next takes its place, unless the run is long
	activeMax     = 4    // partitions, and keys, that are worked on at the same time
	oldReadEvery  = 16   // one read in so many goes to a partition whose time may be over
	percentAsync  = 4    // of the plain appends have concern=async,
	percentAll    = 4    // and so many concern=sync-all

	valueBytesMin = 24
	valueBytesMax = 400
	pageLimit     = 50 // messages of one read; the final read takes whole pages
	readBackMax   = 12 // a read begins less than this before what is known to be there
	redirectsMax  = 4  // of one request

	kvKeysAll = 4096
	kvKeyOps  = 150 // operations on a key before the next takes its place
	kvStream  = 2000

	// openWeight is how many operations an unanswered commit or change of a key counts for. Nothing decides it later,
	// so each can double the time of a search.
	openWeight = 40

	clientStream = 1000 // random streams of the clients begin here
	finalStream  = 999

	forever = math.MaxInt64 // return time of an operation whose outcome nobody was told
)

// Waits. None decides whether a run passes, but those that a cluster which works does not come near.
const (
	requestWait   = 2 * time.Second        // for one answer; after it the outcome is unknown
	operationWait = 6 * time.Second        // for tries with one idempotency key
	pauseRefused  = 20 * time.Millisecond  // before the next try after a refusal, half to one and a half
	shunFor       = 500 * time.Millisecond // a node that did not answer
	recoveryWait  = 120 * time.Second      // for the cluster to be whole again at the end
	searchWait    = 60 * time.Second       // for porcupine, per history; a search cut off is no pass
)
