package broker

import (
	"time"

	"ayder/internal/auth"
	"ayder/internal/budget"
	"ayder/internal/slow"
	"ayder/netpoll"
)

const (
	// responseMemoryBytes is the memory for all answers that are being made or sent: an eighth of a small budget. A
	// large machine has 1/32 of its memory if that is more.
	responseMemoryBytes = 512 << 20

	// buffersBytes is the memory that is kept between large answers.
	buffersBytes = 128 << 20

	// StallMax is the longest that a client which holds memory can read nothing while others lack memory. Half of it is
	// always allowed.
	StallMax = 30 * time.Second
)

// ResponseMemoryBytes is the size of ResponseMemory.
func ResponseMemoryBytes(b budget.Budget) int { return max(b.Share(responseMemoryBytes), int(b/32)) }

// ResponseMemory is the memory for the answers of all protocols and loops.
func (b *Broker) ResponseMemory() *budget.Semaphore { return b.responseMemory }

// Buffers is the pool for large answers of all protocols and loops, and for Kafka's requests.
func (b *Broker) Buffers() *budget.Buffers { return b.buffers }

// ClaimMemory returns an empty claim on ResponseMemory for a token. All who have no token count as one.
func (b *Broker) ClaimMemory(token *auth.Scope) *budget.Claim { return b.responseMemory.Claim(token) }

// pendingOutput is response memory that a connection holds until its output is sent.
type pendingOutput struct {
	loop        *Loop
	conn        *netpoll.Conn
	timer       Timer
	undelivered int    // at the last check
	denied      uint64 // budget.SemaphoreStats.Denied at the last look

	claim   *budget.Claim // or
	release func()
	request slow.Request // whose response it is; zero if that is not timed
}

// ReleaseWhenSent takes over a claim, and releases it as AfterSent says. If r is not nil, the output is its response,
// and the slow log gets it then.
func (l *Loop) ReleaseWhenSent(c *netpoll.Conn, claim *budget.Claim, r *slow.Request) {
	if claim.Bytes() == 0 {
		claim.Release()
		if r != nil {
			l.slow.Sent(r, r.Done)
		}
		return
	}
	d := &pendingOutput{loop: l, conn: c, claim: claim}
	if r != nil {
		d.request = *r
	}
	d.await()
}

// AfterSent is netpoll's for output that holds memory: release is called when the kernel has taken all that is queued
// on c now, or c has ended. Reading slowly costs a client nothing, so one that stalls while others lack memory is cut
// off.
func (l *Loop) AfterSent(c *netpoll.Conn, release func()) {
	d := &pendingOutput{loop: l, conn: c, release: release}
	d.await()
}

func (d *pendingOutput) await() {
	d.undelivered = -1
	d.loop.SetTimer(&d.timer, d.loop.net.Now()+int64(StallMax/2), d.abortIfStalled)
	d.conn.AfterSent(d.sent)
}

func (d *pendingOutput) sent() {
	l := d.loop
	l.StopTimer(&d.timer)
	if d.release != nil {
		d.release()
	} else {
		d.claim.Release()
	}
	if d.request.Done != 0 {
		l.slow.Sent(&d.request, netpoll.Now())
		l.slow.EndTurn() // the turn's own call may have been made, and no other may follow
	}
}

func (d *pendingOutput) abortIfStalled(now int64) {
	stats, n := d.loop.broker.responseMemory.Stats(), d.conn.Undelivered()
	if n == d.undelivered && (stats.Waiting > 0 || stats.Denied != d.denied) {
		d.conn.Abort()
		return
	}
	d.undelivered, d.denied = n, stats.Denied
	d.loop.SetTimer(&d.timer, now+int64(StallMax/2), d.abortIfStalled)
}
