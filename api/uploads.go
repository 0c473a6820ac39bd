package api

import (
	"bytes"
	"context"
	"time"
	"unsafe"

	"ayder/api/ndjson"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/binarypage"
	"ayder/internal/budget"
	"ayder/internal/slow"
)

const (
	smallRequestBytes = 64 << 10         // a request up to this size is served whatever others hold
	decodedBytes      = 160              // that a decoded event or envelope takes besides its texts
	envelopeBytesMax  = 256 << 20        // for those of all small requests that wait for the log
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
	if x.lines.HasCompressedRows() {
		return size + x.lines.Size(x.body) + n*decodedBytes
	}
	return size + len(x.body) + n*decodedBytes
}

// awaitEnvelopeMemory reports whether x, whose small body is about to be decoded, has to wait, and will be rerun.
//
// The envelopes of short messages take many times their body. They have memory of their own, because an upload keeps
// its share for as long as its client likes, and a small request must not wait for that.
func (l *loop) awaitEnvelopeMemory(x *exchange) bool {
	c, size := x.conn, x.envelopesMax()*decodedBytes
	if size <= smallRequestBytes || c.loop != l || c.gone() {
		return false
	}
	if t := l.engine.Topic(x.args.topic); t != nil && t.Mode() == engine.Rocket { // which never waits for a disk
		x.uncounted = true
		return false
	}
	if c.envelopes == nil {
		c.envelopes = l.server.envelopeMemory.Claim(x.Scope)
	}
	if c.envelopes.Reserve(size, nil) {
		x.envelopeClaim = c.envelopes
		return false
	}
	k, claim := l.detach(x), l.server.envelopeMemory.Claim(x.Scope)
	k.queued = slow.ForLog // for which those wait who have the memory
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(l.stallDeadline(x)-now()))
	go func() {
		defer cancel()
		var err error
		if claim.Wait(ctx, size) != nil {
			err = problem.Overloaded
		}
		l.net.Post(func() {
			if k.Abandon(l.broker, true) {
				claim.Release()
				return
			}
			c.releaseEnvelopes()
			c.envelopes = claim
			l.rerunUnless(k, err)
		})
	}()
	return true
}

// envelopesMax is the most envelopes that are made on the loop of a small body.
func (x *exchange) envelopesMax() int {
	count := 0
	if a := &x.args; a.binary {
		count = binarypage.Count(x.body)
	} else if a.envelope || a.sender.readsBody() {
		count = bytes.Count(x.body, []byte("\n")) + 1
	}
	return min(count, inlineLinesBytes/len(`{"value":1}`))
}

// dropEnvelopes is called on any loop once all messages of x are in a batch. Others need not wait for its commit.
func (x *exchange) dropEnvelopes() {
	if x.envelopeClaim != nil {
		x.lines.Envelopes = nil
		x.envelopeClaim.Release()
	}
}

// dropUncounted is for a request that has to wait after all, as one for a rocket topic does for a range of offsets. Its
// next run decodes it again. Keys from JSON stay, because only its connection's loop can find them.
func (x *exchange) dropUncounted() {
	if x.uncounted && x.keys == nil && x.stored == nil {
		x.lines = ndjson.Lines{}
	}
}

func (c *conn) releaseEnvelopes() {
	c.envelopes.Release()
	c.envelopes = nil
}

// release gives back what the connection has reserved. After a burst the collector must be triggered explicitly: in a
// server that allocates nothing it runs only every two minutes, and returns memory even more slowly.
func (c *conn) release() {
	c.releaseEnvelopes()
	if c.upload == nil {
		return
	}
	if s := c.loop.server; s.broker.Uploads().Writers.Stats().Used >= burstBytes {
		s.afterBurst.Reset(freeAfterBurst)
	}
	c.upload.Release()
	c.upload = nil
}
