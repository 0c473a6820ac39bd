package api

import (
	"time"

	"ayder/broker"
	"ayder/broker/problem"
)

const (
	unreadPageBytes = 256 << 10        // an answer from this size on counts as unread until the kernel has taken it
	unreadBytesMax  = 256 << 20        // large answers that one loop keeps for slow readers and in the making
	unreadStallMax  = 30 * time.Second // after which a client that takes nothing may be cut off
)

// unread is a connection with a large response that its client may not have read.
type unread struct {
	queued int   // bytes that were left when this was last looked at,
	since  int64 // and since when there are so many
}

// noteUnread remembers a connection that was given a large answer.
func (l *loop) noteUnread(c *conn, size int) {
	if size >= unreadPageBytes {
		l.unread[c] = unread{c.net.Queued(), l.net.Now()}
		l.hasRoom() // other loops must learn if that was the last room
	}
}

// mayMake reports whether there is room for another large response.
//
// Reading slowly costs a client nothing, so a loop bounds the total that it buffers for all clients. When that is used
// up, pages shrink, only messages that are large on their own are refused, and connections that have read nothing for a
// while are closed.
func (l *loop) mayMake() bool {
	if l.hasRoom() {
		return true
	}
	for c, u := range l.unread {
		if l.net.Now()-u.since >= int64(unreadStallMax) {
			c.net.Abort()
		}
	}
	return false
}

// hasRoom adds up the large answers that the loop keeps, and publishes the result in l.full.
func (l *loop) hasRoom() bool {
	total := l.making
	for c, u := range l.unread {
		n := c.net.Queued()
		if n < unreadPageBytes {
			delete(l.unread, c)
			continue
		}
		if n != u.queued {
			l.unread[c] = unread{n, l.net.Now()}
		}
		total += n
	}
	full := total >= unreadBytesMax
	if full != l.full.Load() {
		l.full.Store(full)
	}
	return !full
}

// mayKeep reports whether there is room to buffer size bytes of a response.
func (l *loop) mayKeep(size int) bool { return size < unreadPageBytes || l.mayMake() }

// mayAnswer is mayMake for a response to c, which is made on this loop and then kept by c's.
func (l *loop) mayAnswer(c *conn) bool { return l.mayMake() && !c.loop.full.Load() }

// pageBytes is the allowed size of a page for c, whose client asked for up to most bytes.
func (l *loop) pageBytes(c *conn, most int) int {
	if most < unreadPageBytes || l.mayAnswer(c) {
		return most
	}
	return unreadPageBytes - 1
}

var errUnread = problem.Overloaded.With("too many large responses are waiting for slow readers")

// offload is broker.Loop.Offload for a job that makes an answer of about size bytes.
func (l *loop) offload(size int, job func(broker.Reader) error, done func(error)) error {
	err := l.broker.Offload(job, func(err error) {
		l.making -= size
		done(err)
	})
	if err == nil {
		l.making += size
	}
	return err
}
