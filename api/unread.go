package api

import (
	"sync/atomic"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/budget"
)

const (
	unreadPageBytes = 256 << 10        // a response from this size on counts as unread until the kernel has taken it
	unreadBytesMax  = 256 << 20        // large responses that one loop keeps for slow readers and in the making
	unreadStallMax  = 30 * time.Second // after which a client that takes nothing may be cut off
)

// unreadResponses bounds the memory that a loop's large responses hold until their clients have read them.
type unreadResponses struct {
	loop   *loop
	memory budget.Budget
	conns  map[*conn]unreadConn
	making int         // bytes of large responses that are being made off the loop
	full   atomic.Bool // what hasRoom last found; other loops read it
}

// unreadConn is a connection with a large response that its client may not have read.
type unreadConn struct {
	queued int   // bytes that were left when this was last looked at,
	since  int64 // and since when there are that many
}

// note remembers a connection that was given a large response.
func (u *unreadResponses) note(c *conn, size int) {
	if size >= unreadPageBytes {
		u.conns[c] = unreadConn{c.net.Queued(), u.loop.net.Now()}
		u.hasRoom() // other loops must learn if that was the last room
	}
}

// mayMake reports whether there is room for another large response.
//
// Reading slowly costs a client nothing, so a loop bounds the total that it buffers for all clients. When that is used
// up, pages shrink, only messages that are large on their own are refused, and connections that have read nothing for a
// while are closed.
func (u *unreadResponses) mayMake() bool {
	if u.hasRoom() {
		return true
	}
	for c, was := range u.conns {
		if u.loop.net.Now()-was.since >= int64(unreadStallMax) {
			c.net.Abort()
		}
	}
	return false
}

// hasRoom adds up the large responses that the loop keeps, and publishes the result in u.full.
func (u *unreadResponses) hasRoom() bool {
	total := u.making
	for c, was := range u.conns {
		n := c.net.Queued()
		if n < unreadPageBytes {
			delete(u.conns, c)
			continue
		}
		if n != was.queued {
			u.conns[c] = unreadConn{n, u.loop.net.Now()}
		}
		total += n
	}
	full := total >= u.memory.Share(unreadBytesMax)
	if full != u.full.Load() {
		u.full.Store(full)
	}
	return !full
}

// mayKeep reports whether there is room to buffer size bytes of a response.
func (u *unreadResponses) mayKeep(size int) bool { return size < unreadPageBytes || u.mayMake() }

// mayMakeFor is mayMake for a response to c, which is made on this loop and then kept by c's.
func (u *unreadResponses) mayMakeFor(c *conn) bool { return u.mayMake() && !c.loop.unread.full.Load() }

// pageBytes is the allowed size of a page for c, whose client asked for up to most bytes.
func (u *unreadResponses) pageBytes(c *conn, most int) int {
	if most < unreadPageBytes || u.mayMakeFor(c) {
		return min(most, max(u.memory.Share(consumeBytesMax), wire.PageBytes))
	}
	return unreadPageBytes - 1
}

var errUnread = problem.Overloaded.With("too many large responses are waiting for slow readers")

// offload is broker.Loop.Offload for a job that makes a response of about size bytes.
func (u *unreadResponses) offload(size int, job func(broker.Reader) error, done func(error)) error {
	err := u.loop.broker.Offload(job, func(err error) {
		u.making -= size
		done(err)
	})
	if err == nil {
		u.making += size
	}
	return err
}
