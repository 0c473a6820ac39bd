package link

import (
	"time"

	"ayder/engine"
)

const (
	nameBytesMax = 128 // of a link, so that the name of its writers is valid
	hopsMax      = 8   // links that one message may cross

	formerMax = 8 // bodies that a link keeps of those that it has left

	lineageBytesMax = 64 - digestBytes // enough for about five epochs; released destinations refuse more
	digestBytes     = 6                // see Position.digest

	// Sizes of the records in a page, before compression.
	pageBytesFirst      = 32 << 10
	pageBytesMax        = 2 << 20   // so that the destination reuses the memory of its batch
	pagesBytesMax       = 32 << 20  // for all links of a large machine together
	largeBytesMax       = 128 << 20 // likewise, of the pages that one large message takes beyond their share
	pageBytesLowLatency = 256 << 10 // with low latency, larger ones gain little and delay producers
	frameBytes          = 64 << 10  // compressed at once, before the goroutine yields
	scanBytesMax        = 64 << 20  // that one page reads, including what its filter leaves out

	headBytesMax  = 1 << 20
	headValuesMax = 16 * engine.TopicPartitionsMax

	pageTime           = 2 * time.Second       // pages grow while they take less, and shrink at twice this
	pageTimeLowLatency = 10 * time.Millisecond // a page that takes less shows low latency
	gatherTime         = 20 * time.Millisecond // between pages that are not full, to send few requests
	idleCheck          = time.Minute           // after which a push checks whether its destination was restored
	pollMax            = 30 * time.Second      // that a remote lets a read wait
	idleStep           = 2 * time.Second       // long waits end at a multiple of this
	describeTimeout    = 2 * time.Second       // that a new pull waits for its source, before it creates its topic
	timeoutMin         = 20 * time.Second      // of a request; that for a page doubles whenever it runs out
	timeoutMax         = time.Hour
	retryMin           = 100 * time.Millisecond
	retryMax           = 30 * time.Second
	retryBlockedMax    = 5 * time.Minute // each try may send a large message
	retryAfterMax      = time.Hour       // of a remote's Retry-After
)
