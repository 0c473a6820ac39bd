package main

import "time"

const (
	answerWait     = 60 * time.Second        // beyond anything that works, also on a busy machine
	busyWait       = 5 * time.Minute         // the same for a server that is busy, or has no time for a query
	busyPause      = 20 * time.Millisecond   // after a 503
	patienceMax    = 20 * time.Millisecond   // before most clients hang up
	waitPatience   = 2500 * time.Millisecond // and those that wait for messages
	hangUpEvery    = 40                      // requests are begun and given up once in so many
	routedEvery    = 4                       // one in so many clients of each kind goes through the gateway
	faultsMax      = 10
	padMax         = 40
	logMessagesMax = 1000   // of a topic, which is then made anew
	largePad       = 50_000 // some hundred KiB: many buffers of a loop, and more than it inflates itself
)

const (
	serverArgs = "--tail-bytes 32MiB --commit-timeout 60s --stream-poll-timeout 60s --compress-after 1s " +
		"--backup-every 500ms --backup-keep 20s --restore-if-empty --shutdown-timeout 60s"
	gatewayArgs = "--segment-bytes 8MiB --body-bytes 2MiB --commit-timeout 60s --stream-poll-timeout 60s"
	deathWait   = 2 * time.Second // a server that ends breaks its connections first
	restWait    = 60 * time.Second
)

const (
	churnTopics       = 3
	waitTopics        = 3
	filterLinesMax    = 5000   // at once
	eventsMax         = 100    // of a topic
	eventLargePad     = 70_000 // more than a loop inflates itself
	defaultPartitions = 8
	pipeMessagesMax   = 2000
	expireAfter       = time.Second
	expireMessages    = 20
	auditSteps        = 20
	erasePause        = 20 * time.Second // a call seals the newest segment, and rewrites most others
)

const (
	compactKeys        = 30 // in use at a time
	compactLagMs       = 15_000
	compactTombstoneMs = 10_000 // a reader from the start must be quicker
)

const (
	queueJobsMax     = 100 // of a group, which is then made anew
	queueAttemptsMax = 3
	queueDelayMsMax  = 50 // of delays, and of leases that are abandoned
	longLeaseMs      = 12 * 3600 * 1000
	clockSlackMs     = 2 // two clocks are read for a lease, and each is rounded

	streamsMax        = 5 // of a client
	streamMessagesMax = 200
	forkDepthMax      = 8
)
