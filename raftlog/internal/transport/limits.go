package transport

import (
	"time"

	"ayder/internal/record"
)

// Limits that a node shares with its transport.
const (
	EntriesPerMessageMax = 64              // entries in one AppendEntries
	PeersKept            = 64              // nodes that are remembered; anybody can say hello under a new name
	VoteSyncMax          = 2 * time.Second // for a voter to write its vote to disk
)

// Limits that only the transport knows.
const (
	appendBytesFull     = 3 << 20                       // of an AppendEntries that takes no further entry
	appendBodyMax       = record.FrameBytesMax + 64<<10 // body of an AppendEntries
	smallBodyMax        = 16 << 10                      // body of a hello, a vote, an answer
	installBodyMax      = 1 << 20                       // body of an InstallSnapshot: it carries a configuration
	relayBodyMax        = 1<<20 + 4<<10                 // a relayed request
	relayedBytesMax     = 64 << 20                      // its response
	chunkBytes          = 256 << 10                     // of a bulk transfer, in one message, at most
	sendStepBytes       = 64 << 10                      // sent at a time: what a slow link must take within a timeout
	textBytesMax        = 1 << 10                       // a node's id, an address, a name, an error
	encodeBytesKept     = 2 * appendBytesFull           // an encode buffer that grew beyond it is not kept
	receiveBufferBytes  = 64 << 10                      // read ahead of one connection
	sharedBodyMax       = 1 << 10                       // of an AppendEntries that shares its memory with the next ones
	sharedBodiesBytes   = 16 << 10                      // that memory
	answersMax          = 128                           // requests of one connection that were taken and not answered
	inboundMax          = 256                           // connections that others opened
	idleProbeTimeout    = time.Millisecond              // for the end of an idle connection to be read
	idlePerPeer         = 3                             // connections to one address kept for the next call
	pullsMax            = 4                             // bulk pulls served at a time
	forwardTimeouts     = 2                             // call timeouts that a request waits for raft
	overtakePause       = 10 * time.Millisecond         // before a heartbeat asks again whether it may overtake
	announceEvery       = time.Second                   // what a follower knows already is said again after
	quietPause          = 2 * time.Millisecond          // between entries, after which a commit is announced at once
	withholdMax         = 20 * time.Millisecond         // between answers that raft gets although it needs none
	inlineWriteGap      = 100 * time.Microsecond        // between entries, above which their receiver writes them
	retryPause          = 100 * time.Millisecond        // between attempts to send entries to a node that is away
	shortCallTimeoutMax = time.Second                   // an answer to a heartbeat or a pre-vote: later it is of no use
	acceptRetryMin      = 5 * time.Millisecond          // after a failed accept; doubled each time
	acceptRetryMax      = time.Second                   //
	closeWait           = 5 * time.Second               // Close waits as long for answers that wait for the disk
	helloTimeoutMax     = 5 * time.Second               // handshakes of a connection, its TLS included
	windowBytesMax      = 16 << 20                      // of the entries under way to one follower
	windowRequestsMax   = 1024                          // under way to one follower
	entryOverheadBytes  = 128                           // of memory, besides an entry's data
	distantRoundTrip    = 10 * time.Millisecond         // from which on a follower's window grows
	rpcTimeoutDefault   = 10 * time.Second
	inFlightDefault     = 4
)
