package kafka

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/internal/budget"
	"ayder/internal/record"
	"ayder/internal/slow"
	"ayder/netpoll"
)

// conn is a client's connection. It belongs to its loop.
type conn struct {
	net      *netpoll.Conn
	loop     *loop
	listener listener
	login

	arrival      arrivalTimes  // of the request coming in; zero until it is looked at
	arriving     bool          // the beginning of a request has come, and the deadline is that for its rest
	upload       *upload       // a large request on its way
	uploadMemory *budget.Claim // for the next one, while it waits for that
	pause        broker.Timer  // until its token's limit lets the next request in

	used     bool       // it has made a request other than those of a login
	busy     bool       // a request is under way that no other may overtake
	pending  []*produce // oldest first
	placing  *produce   // the last, while it keeps the connection busy and nobody waits for that to end
	fetch    *fetch     // while busy with one
	prefetch *prefetch  // after a large answer to a fetch, for a short time
	cancel   func()     // while busy with a call

	session *fetchSession // nil: none
	reader  *readerConn   // nil unless it has fetched after a restore

	awaitedFromStore map[record.Stream]bool // see fetchFromStore

	// For a consumer with a rack.
	followerPick uint64      // chooses among the followers; 0: none yet
	redirected   expiringSet // what this node has sent to a follower
	followed     expiringSet // what it has served as a follower

	refused  bool  // a batch was refused on it, and those behind that one are out of order
	firstGap int64 // when it first had a batch out of order since the last change of leader
	franzGo  bool  // the client is franz-go: see leaveUnanswered
}

// upload is a request that is gathered outside the connection's input, which is too small for it.
type upload struct {
	buffer []byte
	size   int
	memory *budget.Claim
	began  int64
}

// data runs the requests in buf, as far as it may, and returns how much it has used.
func (c *conn) data(buf []byte) (used int) {
	for used < len(buf) && !c.net.Full() && !c.net.Closed() {
		n := 0
		if c.upload != nil {
			n = c.continueUpload(buf[used:])
		} else {
			n = c.next(buf[used:])
		}
		if n == 0 {
			break
		}
		used += n
	}
	c.loop.stats.BytesReceived.Add(uint64(used))
	c.closeIfDraining()
	return used
}

// next begins the request at the start of buf. It returns 0 if that has to wait.
func (c *conn) next(buf []byte) (used int) {
	if c.arrival == (arrivalTimes{}) {
		c.arrival = arrivalTimes{arrived: c.net.ArrivedAt(), read: c.loop.net.Now()}
	}
	switch {
	case c.busy || len(c.pending) == pendingMax:
		c.leaveUnread()
		c.awaitPlaced()
		return 0
	case c.step == rejected:
		return 0
	case len(buf) < sizeBytes:
		return c.await(sizeBytes)
	}
	size := int(binary.BigEndian.Uint32(buf))
	switch {
	case size > produceBytesMax || (!c.authenticated() && size > c.anonymousBytesMax()):
		return c.disconnect(
			"a request of %d bytes is too large: is this another protocol, or TLS on a plain port?", size)
	case c.step == awaitingBareToken:
		return c.bareToken(buf, size)
	case size < headerBytesMin:
		return c.disconnect("a request of %d bytes", size)
	case len(buf) < sizeBytes+headerBytesMin:
		return c.await(sizeBytes + headerBytesMin)
	}
	h := readHeader(buf[sizeBytes:])
	switch a := findAPI(h); {
	case a == nil:
		return c.refuseUnlisted(h, buf, size)
	case !c.checkToken():
		c.auditUnread(a, saslAuthenticationFailed)
		return c.disconnect("its token was removed")
	case !c.authenticated() && !isLogin(h.key):
		c.auditUnread(a, saslAuthenticationFailed)
		c.loop.broker.Counters().AuthFailures.Add(1)
		return c.disconnect("%s without authentication: use SASL/PLAIN with a token as the password", h.key.Name())
	case !isLogin(h.key) && c.lifeLeft() <= 0:
		c.auditUnread(a, saslAuthenticationFailed)
		c.loop.broker.Counters().AuthFailures.Add(1)
		return c.disconnect("its token has expired")
	case h.key != kmsg.Produce && size > requestBytesMax:
		c.auditUnread(a, invalidRequest)
		return c.disconnect("%s of %d bytes", h.key.Name(), size)
	case h.key != kmsg.Produce && len(c.pending) > 0:
		c.leaveUnread()
		return 0
	case size > smallRequestBytes:
		return c.beginUpload(h, size)
	case len(buf) < sizeBytes+size:
		return c.await(sizeBytes + size)
	case !c.withinLimit(h, size):
		return 0
	}
	c.run(buf[sizeBytes:sizeBytes+size], nil)
	return sizeBytes + size
}

// leaveUnread pauses the connection before the request coming in.
func (c *conn) leaveUnread() {
	c.net.Pause()
	c.arrival = arrivalTimes{}
}

// await waits until n bytes are there.
func (c *conn) await(n int) (used int) {
	c.net.Need(n)
	if !c.arriving && c.authenticated() {
		c.arriving = true
		c.net.SetDeadline(c.loop.net.Now() + int64(c.loop.server.options.HeadTimeout))
	}
	return 0
}

// withinLimit takes a request off its token's limits. If they are used up, it holds the client back as Kafka's quotas
// do: the protocol has no refusal for it.
func (c *conn) withinLimit(h header, size int) bool {
	var wait time.Duration
	limit := c.scope.Limit()
	now := c.loop.net.Now()
	switch {
	case keepsMembership(h.key):
		wait = limit.TakeUpkeep(now, size)
	case h.key == kmsg.Produce || size > smallRequestBytes:
		wait = limit.Take(now, size)
	default: // A Fetch, for one, must not wait for the bytes that producers have used.
		wait = limit.Take(now, 0)
	}
	if wait > 0 {
		c.loop.broker.Counters().RateLimited.Add(1)
		c.warn("limit", "it is held back, because its token has exceeded its limit")
		c.pauseFor(wait)
	}
	return wait == 0
}

func (c *conn) pauseFor(d time.Duration) {
	c.leaveUnread()
	c.setIdle()
	c.loop.broker.SetTimer(&c.pause, c.loop.net.Now()+int64(d), func(int64) {
		c.net.RestartClock()
		c.net.Resume()
	})
}

func (c *conn) setIdle() {
	c.arriving = false
	if c.authenticated() { // until then the first deadline stays
		c.net.SetDeadline(c.loop.net.Now() + int64(idleTimeout))
	}
}

// beginUpload waits for memory, and then begins to collect a large request.
func (c *conn) beginUpload(h header, size int) (used int) {
	l := c.loop
	r := broker.NewRequest(c.scope, produceRole, broker.Anywhere)
	need := size
	if h.key != kmsg.Produce {
		need *= decodedPerByte
	} else if !r.HasRole() && size > requestBytesMax+l.server.options.BatchBytesMax {
		return c.disconnect("a Produce of %d bytes without the write role", size)
	}
	if c.uploadMemory == nil {
		c.uploadMemory = l.server.broker.Uploads().Claim(&r)
		c.uploadMemory.Reserve(need, func() { l.net.Post(c.net.Resume) })
	}
	memory := c.uploadMemory
	if memory.Bytes() < need {
		c.leaveUnread()
		c.setIdle()
		return 0
	}
	c.uploadMemory = nil
	if !c.withinLimit(h, size) {
		memory.Release()
		return 0
	}
	c.upload = &upload{buffer: l.server.newBuffer(size), size: size, memory: memory, began: l.net.Now()}
	memory.Resize(max(need, cap(c.upload.buffer)))
	return sizeBytes
}

// continueUpload adds to the upload, and runs it once it is whole.
func (c *conn) continueUpload(buf []byte) (used int) {
	u := c.upload
	used = min(len(buf), u.size-len(u.buffer))
	u.buffer = append(u.buffer, buf[:used]...)
	if got := len(u.buffer); got < u.size {
		c.arriving = true
		c.net.SetDeadline(u.began + int64(c.loop.server.options.HeadTimeout+time.Duration(got/bodyRateMin)*time.Second))
		return used
	}
	c.upload = nil
	c.run(u.buffer, u)
	return used
}

// run begins a whole request. If it came as an upload, that is its to release.
func (c *conn) run(request []byte, u *upload) {
	c.setIdle()
	h := readHeader(request)
	c.used = c.used || !isLogin(h.key)
	h.arrivalTimes = c.arrival
	h.began, h.bytes = c.loop.net.Now(), len(request)
	c.arrival = arrivalTimes{}
	if h.key == kmsg.Produce {
		c.beginProduce(h, request, u)
		return
	}
	release := func() {}
	if u != nil {
		release = u.memory.Release // a call that waits must not keep the upload's buffer
	}
	if h.key == kmsg.ApiVersions {
		c.franzGo = isFranzGo(request)
		c.answer(h, apiVersions(h.version))
		release()
		return
	}
	if u == nil { // what kmsg decodes refers to it
		request = append([]byte(nil), request...)
	}
	req := kmsg.RequestForKey(int16(h.key))
	client, body, ok := splitRequest(request, req)
	if !ok || req.ReadFrom(body) != nil {
		c.auditUnread(findAPI(h), invalidRequest)
		c.disconnect("a malformed %s", h.key.Name())
		release()
		return
	}
	switch req := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		c.handshake(h, req)
	case *kmsg.SASLAuthenticateRequest:
		c.authenticate(h, req)
	case *kmsg.FetchRequest:
		req.MaxWaitMillis = int32(min(int64(req.MaxWaitMillis), max(c.lifeLeft().Milliseconds(), 0)))
		c.beginFetch(h, req, client)
	default:
		if findAPI(h).changesState() && c.abandoned(h) {
			c.disconnect(abandonedReason, h.key.Name())
			break
		}
		c.beginCall(h, req, string(client), len(request), release)
		return
	}
	release()
}

const abandonedReason = "a %s was not carried out, because the server stalled for seconds and the client hung up"

// abandoned reports that the client has given up on a request during a stall. It may have sent a newer one elsewhere.
func (c *conn) abandoned(h header) bool { return c.net.Abandoned(h.arrived, netpoll.Now()) }

// answer sends an answer that is made on the loop. Its size follows from the request's, and it cannot wait for memory.
func (c *conn) answer(h header, resp kmsg.Response) {
	c.count(h, firstError(resp))
	if size := c.write(c.net.Buffer(), h, resp); size >= budget.SmallBytes {
		memory := c.loop.server.broker.ClaimMemory(c.scope)
		if size > overdraftBytesMax && !memory.Reserve(size, nil) {
			c.disconnect("there is not enough response memory for an answer of %d bytes", size)
			c.net.Abort()
			return
		}
		memory.Resize(size)
		c.loop.broker.ReleaseWhenSent(c.net, memory, nil)
	}
}

// write appends an answer to out, which is the connection's buffer, and returns its size.
func (c *conn) write(out []byte, h header, resp kmsg.Response) (size int) {
	before := len(out)
	out = appendAnswer(out, h.correlation, resp)
	c.net.SetBuffer(out)
	c.loop.stats.BytesSent.Add(uint64(len(out) - before))
	return len(out) - before
}

// send takes over an answer that was made off the loop, and its memory. Copying a large one would hold up the loop.
// timed is what recordTimings has returned.
func (c *conn) send(answer []byte, memory *budget.Claim, timed *slow.Request) {
	c.loop.stats.BytesSent.Add(uint64(len(answer)))
	if len(answer) >= budget.SmallBytes {
		c.net.Lend(answer)
	} else {
		c.net.Write(answer)
	}
	c.loop.broker.ReleaseWhenSent(c.net, memory, timed)
}

// begin and finish enclose a request that is answered later, and that no other may overtake.
func (c *conn) begin() {
	c.busy = true
	c.net.Hold(1)
	c.net.Watch(true)
}

func (c *conn) finish() {
	c.busy = false
	c.fetch = nil
	c.cancel = nil
	c.setIdle()
	c.net.Hold(-1)
	c.net.Watch(false)
	c.net.Resume()
}

// disconnect closes the connection for what the client did. The protocol has no other answer to a request that cannot
// be read.
func (c *conn) disconnect(format string, args ...any) (used int) {
	c.warn(format, fmt.Sprintf(format, args...))
	c.loop.stats.Disconnects.Add(1)
	c.step = rejected
	c.uploadMemory.Release()
	c.net.CloseWhenSent()
	return 0
}

func (c *conn) timeout() {
	if c.upload == nil && (c.busy || len(c.pending) > 0) { // a member may wait long for its group
		c.setIdle()
		return
	}
	if c.arriving || !c.authenticated() {
		c.warn("slow", "its login or request took too long to arrive")
	}
	c.net.Abort()
}

func (c *conn) closed() {
	l := c.loop
	delete(l.conns, c)
	l.stats.Conns[c.listener].Add(-1)
	l.broker.StopTimer(&c.pause)
	c.uploadMemory.Release()
	if u := c.upload; u != nil {
		u.memory.Release()
		c.upload = nil
	}
	if c.fetch != nil && c.fetch.stopWaiting() { // otherwise it is running, and gives its memory back itself
		c.fetch.memory.Release()
	}
	c.session.end()
	if c.reader != nil {
		c.reader.closed.Store(true)
	}
	if c.cancel != nil {
		c.cancel()
	}
}
