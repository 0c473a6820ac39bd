package cli

import "time"

// Limits and defaults.
const (
	serverDefault  = "http://127.0.0.1:1109"
	tokenDefault   = "dev"
	requestTimeout = 30 * time.Second       // what a server may take for a query or a change of the cluster
	heartbeatEvery = 15 * time.Second       // of a server's stream of events
	firstLinesWait = 10 * time.Millisecond  // produce waits to see whether a pipe has more than a batch
	sampleWait     = 100 * time.Millisecond // and if it has, to see how much
	limitsWait     = 5 * time.Second        // for the server to name the token's limits
	limitsRetry    = time.Second            // and how long that is retried, which may find another server
	recountEvery   = time.Minute            // produce asks whether the topic has grown
	growthEvery    = 2 * time.Second        // and so does consume --follow
	topicEvery     = 500 * time.Millisecond // consume --follow asks whether the topic exists yet
	completeWait   = 2 * time.Second        // for names to complete
	retryDefault   = 30 * time.Second       // how long to go on trying
	retryPauseMin  = 50 * time.Millisecond  // before the second try
	retryPauseMax  = 2 * time.Second        // before any
	lineBytesMax   = 17 << 20               // a line of input, or of a stream: the envelope of a message of 8 MiB fits
	batchLines     = 1000                   // lines of one request, unless asked otherwise
	batchBytes     = 1 << 20                // bytes of one request's lines, unless one line is larger
	batchesAhead   = 4                      // batches read while one is being sent
	spreadBytesMax = 512 << 10              // of a batch that is spread; a Producer's default
	sampleBytes    = 8 << 20                // measured before they are spread; as much as a Producer holds
	spreadConnsMin = 16                     // such batches in flight; a Producer's default
	spreadConnsMax = 64                     // if they are small
	spreadConnIdle = 30 * time.Second       // until an idle connection of theirs is closed
	resumeLinesMax = 100_000                // of a batch of --resume
	heldLineBytes  = 64                     // that --resume takes for a line besides its text
	heldBytesMax   = 2 * lineBytesMax       // more than any batch, and so than an earlier run can have left out
	keyWorkers     = 16                     // messages with keys of their own that are under way
	pageMessages   = 1000                   // messages asked for at once
	pageBytes      = 4 << 20                // bytes asked for at once
	outputBytes    = 16 << 10               // consume gathers so much of a page for one write
	followPause    = 250 * time.Millisecond // before a stream that broke is opened again
	signalLag      = 25 * time.Millisecond  // by which a signal may trail the end of a pipe
	progressEvery  = time.Second
	listLimit      = 1000 // keys or groups asked for at once
	searchMatches  = 50   // that search prints, unless asked otherwise
	consumeGroup   = "ayder-cli"
	catchUpWait    = time.Hour // of a node that is to vote
	readyWait      = 5 * time.Minute
	waitingEvery   = 10 * time.Second // a command that waits for a node says so
)
