package client

import "time"

const (
	retryDefault   = 30 * time.Second
	timeoutDefault = 10 * time.Second // twice the server's default wait for a commit
	lastTimeout    = 30 * time.Second // added for a last attempt: what a query or a change of the cluster may take
	healthShare    = 5                // a health check gets this fraction of the timeout
	uploadRateMin  = 256 << 10        // bytes a second; a large request gets that much more time
	pauseMin       = 50 * time.Millisecond
	pauseMax       = 2 * time.Second
	quickWait      = 10 * time.Millisecond // for which a produce may not notice the end of its context
	warnEvery      = time.Minute           // at most, a task says that one of its requests is not getting through
	keyLifetime    = 30 * time.Minute      // half of the server's default --idempotency-window

	tokenEvery = time.Minute            // a client in use asks the program for its token
	tokenGrace = 100 * time.Millisecond // for which requests then wait, before they go on with the last one

	suspectAfter  = 250 * time.Millisecond // of silence, the other servers are asked whether they lead
	probeGrace    = 100 * time.Millisecond // by which a live server's answer to that may trail the leader's
	probeTimeout  = time.Second
	probeLifetime = 4 * probeTimeout
	leaderEvery   = 10 * time.Second // a client that writes checks that its server leads
	routesEvery   = 5 * time.Second  // at most, routes are fetched, and a cluster in use is checked

	redirectsMax     = 5
	idleConnsMax     = 256                    // per server
	idleConnTime     = 60 * time.Second       // half of the server's default --idle-timeout
	spareConnTime    = 5 * time.Second        // the idle time of all but the last one used
	justUsed         = 100 * time.Microsecond // a connection that was idle for less is taken unchecked
	errorBytesMax    = 1 << 20                // read of a refusal
	routesBytesMax   = 16 << 20
	trustedLengthMax = 64 << 20 // the memory for a longer body is taken only as that arrives
	errorTextMax     = 4 << 10  // quoted of one that is not JSON
	directBytesMax   = 16 << 10 // fits a socket's buffer, so an early refusal cannot block the write
	urlKeyMax        = 1 << 10  // a longer message key goes into the body
	reasonMax        = 256      // of a failed job; the server keeps no more

	sessionNameChars = 13 // of base32, so 65 random bits
	keyRandomChars   = 8
	idleSessionsMax  = 4096

	batchBytesDefault  = 512 << 10
	batchMessagesMax   = 100_000 // the server's limit for a batch that is routed by key
	pageMessages       = 1000
	binaryPageMessages = 16384
	pageBytesFirst     = 32 << 10 // before the speed of the line is known
	pageBytesMin       = 8 << 10
	pageBytesMax       = 4 << 20 // With less, requests and garbage collections are most of the work.
	fastLineRate       = 100e6   // bytes a second; on a faster line, compressing a page takes longer than it saves
	takeBytesMax       = 1 << 20
	pageGrowth         = 4                      // from one response to the next, at most
	pageShare          = 4                      // a page is to arrive within this fraction of a session or lease,
	pageTimeMax        = time.Second            // and within this time
	othersEvery        = 250 * time.Millisecond // a member that is at its end asks whether the others are
	pollWait           = 3 * time.Second        // a failover can go unnoticed for this long
	commitDelay        = 100 * time.Millisecond // from a handled record until its background commit is sent
	commitLinger       = 100 * time.Millisecond // for which the server may hold that, to share another's write
	upgradeEvery       = time.Minute            // a refused format, or overlapping batches, are tried again
	paceTime           = 500 * time.Millisecond // a response has what the program handles in this time
	staleAfter         = 2 * time.Second        // from its arrival, the rest of a member's page is dropped
	streamTimeFirst    = 100 * time.Millisecond // for which a response goes on, until that is known to arrive in time
	bufferedFor        = 10 * time.Minute       // a feed polls after a proxy has held a stream back
	handOverDefault    = 30 * time.Second
	unfinishedDefault  = 1000
	readerGroup        = "ayder-client" // in the path of a read without a group
	sessionDefault     = 10 * time.Second
	leaseDefault       = 30 * time.Second
	renewals           = 3                      // per session or lease
	cleanupTimeout     = 5 * time.Second        // for the last commit or verdict, after the context has ended
	takeGrace          = 250 * time.Millisecond // for jobs that are on their way when a worker stops
	streamHeartbeat    = 15 * time.Second       // of the server's event streams
)
