package uring

import "time"

const (
	// entriesDefault is the size of the submission queue, in entries of 64 bytes, when Config does not say.
	entriesDefault = 4096
	// EntriesMin is the smallest submission queue worth trying: below it a ring takes as many pages.
	EntriesMin = 32
	// entriesMax is the kernel's limit for the submission queue; its limit for completions is twice that.
	entriesMax = 1 << 15
	// CQEntriesPerEntry sizes the completion queue (entries of 16 bytes) from the submission queue when Config does
	// not say. Multishot requests complete many times per submission, so the kernel's own factor of 2 is too small.
	CQEntriesPerEntry = 4
	// kindsMax is how many completion handlers one ring can have; kind 0 stays free for "nobody wants to know".
	kindsMax = 255
	// payloadBits of the user data are the handler's own.
	payloadBits = 56
	// bufRingEntriesMax is the kernel's limit for one ring of provided buffers, in buffers.
	bufRingEntriesMax = 1 << 15
	// refusedPause bounds the sleep after the kernel refused entries for want of memory or of completion space.
	refusedPause = time.Millisecond
	// cancelTimeout bounds how long Close waits for the kernel to let go of requests that are still running.
	cancelTimeout = 2 * time.Second
)
