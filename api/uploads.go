package api

import (
	"time"
	"unsafe"

	"ayder/broker/problem"
	"ayder/httpparse"
	"ayder/internal/budget"
)

const (
	smallRequestBytes = 64 << 10         // a request up to this size is served whatever others hold
	decodedBytes      = 160              // that a decoded event or envelope takes besides its texts
	burstBytes        = 32 << 20         // when uploads have held this much,
	freeAfterBurst    = 10 * time.Second // their memory goes back to the system this much later
)

var errUploads = problem.Overloaded.With("too many large request bodies are in transit; see --upload-bytes")

// claimUpload returns an empty claim for the body of x. A ticket for a read is no right to write, whoever signed it.
func (l *loop) claimUpload(x *exchange) *budget.Claim {
	u := l.server.broker.Uploads()
	if x.Scope == nil || x.route.method == httpparse.GET {
		return u.Anonymous.Claim(nil)
	}
	return u.Claim(&x.Request)
}

// reserve reports whether x, which is coming in or being decoded, may take size bytes.
func (c *conn) reserve(x *exchange, size int) bool {
	if size <= smallRequestBytes {
		return true
	}
	if c.upload == nil {
		c.upload = c.loop.claimUpload(x)
	}
	return c.upload.Reserve(size, nil)
}

// reserveUpload is reserve on any loop. Only the connection's own can count, and only while the client is there.
func (l *loop) reserveUpload(x *exchange, size int) bool {
	return x.conn.loop != l || x.conn.gone() || x.conn.reserve(x, size)
}

// bodyBytes is the memory of the body, and of what was decoded from it.
func (x *exchange) bodyBytes() int {
	if x.atomic != nil {
		return 2*len(x.body) + len(x.atomic.Ops)*int(unsafe.Sizeof(x.atomic.Ops[0]))
	}
	if x.cloud != nil {
		return x.bodyBytesWith(len(x.cloud.events))
	}
	return x.bodyBytesWith(len(x.lines.Envelopes))
}

// bodyBytesWith is bodyBytes with n decoded events or envelopes.
func (x *exchange) bodyBytesWith(n int) int {
	size := len(x.body) + len(x.lines.Converted)
	if x.compressed != nil {
		size += x.compressed.bytes
	}
	if n == 0 {
		return size
	}
	return size + len(x.body) + n*decodedBytes
}

// release gives back what the connection has reserved. After a burst the collector must be triggered explicitly: in a
// server that allocates nothing it runs only every two minutes, and returns memory even more slowly.
func (c *conn) release() {
	if c.upload == nil {
		return
	}
	if s := c.loop.server; s.broker.Uploads().Writers.Stats().Used >= burstBytes {
		s.afterBurst.Reset(freeAfterBurst)
	}
	c.upload.Release()
	c.upload = nil
}
