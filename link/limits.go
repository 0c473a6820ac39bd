package link

import (
	"time"

	"ayder/engine"
)

const (
	nameBytesMax = 128 // of a link, so that the name of its writers is valid
	hopsMax      = 8   // links that one message may cross

	// Sizes of the records in a page, before compression.
	pageBytesFirst = 32 << 10
	pageBytesMax   = 2 << 20   // so that the destination reuses the memory of its batch
	pagesBytesMax  = 32 << 20  // for all links of a large machine together
	pageBytesNear  = 256 << 10 // on a near line, where larger ones gain little and hold up producers at both ends
	frameBytes     = 64 << 10  // compressed at once, between two offers of the core
	scanBytesMax   = 64 << 20  // that one page reads, including what its filter leaves out

	headBytesMax  = 1 << 20
	headValuesMax = 16 * engine.TopicPartitionsMax

	pageTime     = 2 * time.Second       // pages grow while they take less, and shrink when they take twice as long
	pageTimeNear = 10 * time.Millisecond // a page that takes less shows a near line
	gatherTime   = 20 * time.Millisecond // between pages that are not full, so that a busy topic sends few requests
	idleCheck    = time.Minute           // after which a push looks whether its destination was restored
	pollMax      = 30 * time.Second      // that a remote lets a read wait
	idleStep     = 2 * time.Second       // long waits end at a multiple of this
	timeoutMin   = 20 * time.Second      // of a request; that for a page doubles whenever it runs out
	timeoutMax   = time.Hour
	retryMin     = 100 * time.Millisecond
	retryMax     = 30 * time.Second
	retryBlock   = 5 * time.Minute // each try may send a large message
	retryAskMax  = time.Hour       // of a remote's Retry-After
)
