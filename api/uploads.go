package api

import (
	"runtime/debug"
	"sync"
	"time"

	"ayder/broker/problem"
)

const (
	smallRequestBytes = 64 << 10         // a request up to this size is served whatever others hold
	burstBytes        = 32 << 20         // when uploads have held this much,
	freeAfterBurst    = 10 * time.Second // their memory goes back to the system this much later
)

var errUploads = problem.Overloaded.With("too many large request bodies are in transit; see --upload-bytes")

// uploads is the memory budget of large requests, charged from the arrival of the head until the body is stored. All
// loops share it.
type uploads struct {
	limit int64 // 0: none

	mu   sync.Mutex
	used int64
	free *time.Timer
}

// grow raises one request's share, if there is room. A request that is alone always has room.
func (u *uploads) grow(from, to int64, anonymous bool) bool {
	limit := u.limit
	if anonymous { // or anybody could shut out the producers
		limit /= 4
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	others := u.used - from
	if limit > 0 && others > 0 && others+to > limit {
		return false
	}
	u.used = others + to
	return true
}

// release returns a share. After a burst the collector must be triggered explicitly: in a server that allocates nothing
// it runs only every two minutes, and returns memory even more slowly.
func (u *uploads) release(share int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.used >= burstBytes {
		if u.free == nil {
			u.free = time.AfterFunc(freeAfterBurst, debug.FreeOSMemory)
		}
		u.free.Reset(freeAfterBurst)
	}
	u.used -= share
}

// reserve tells whether the request that is coming in may take size bytes.
func (c *conn) reserve(size int, anonymous bool) bool {
	if size <= max(smallRequestBytes, c.reserved) {
		return true
	}
	if !c.loop.server.uploads.grow(int64(c.reserved), int64(size), anonymous) {
		return false
	}
	c.reserved = size
	return true
}

// release gives back what the connection has reserved.
func (c *conn) release() {
	if c.reserved > 0 {
		c.loop.server.uploads.release(int64(c.reserved))
		c.reserved = 0
	}
}
