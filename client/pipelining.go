package client

import (
	"math"
	"time"
)

const (
	inFlightDefault = 16
	inFlightFirst   = 3 // batches that are not full, until a round trip is known
	inFlightLate    = 2 // and while the oldest is late

	lateFactor = 2 // times the fastest round trip: batches wait for each other at the server
	slowFactor = 4 // times the fastest: more than a new connection's handshakes explain

	// Batches that are not full are turnMin apart, and that again for each turnBytes of the one before. So a near
	// server gets large ones, and from a busy producer so large that each partition's share compresses well.
	turnMin   = time.Millisecond
	turnBytes = 16 << 10
	turnsMax  = 4

	untilResponse = time.Duration(math.MaxInt64)
)

// pipelining decides how many of a producer's batches may be in flight, and when one that is not full may leave. It
// affects only latency and load: order and retries are the business of [window]. It reads no clock.
//
// Python and TypeScript have the same type. testdata/pipelining.txt tests all three, and names the test that needs each
// rule.
type pipelining struct {
	inFlightMax int
	batchBytes  int
	slowMin     time.Duration // so that a hiccup of a near server is not slow

	limit     int           // how many of the oldest batches may leave
	slowed    int           // by so many, a batch that is not full stays below inFlightMax
	sentAt    time.Time     // of the last batch
	roundTrip time.Duration // the last
	fastest   time.Duration // of the recent round trips; zero until one is known
}

// newPipelining has no slow start, because each new connection already has TCP's.
func newPipelining(inFlightMax, batchBytes int, timeout time.Duration) pipelining {
	slowMin := max(timeoutDefault, timeout) / 10
	return pipelining{inFlightMax: inFlightMax, batchBytes: batchBytes, slowMin: slowMin, limit: inFlightMax}
}

// delay returns how much longer a batch that is not full should fill, or untilResponse. It is within the limit, behind
// so many others, of which the last has bytesBefore. Sending it early only helps while the server keeps up.
func (p *pipelining) delay(now time.Time, ahead int, oldestSentAt time.Time, bytesBefore int) time.Duration {
	limit := p.inFlightMax - p.slowed
	switch {
	case p.endsBurst(bytesBefore):
	case p.fastest == 0:
		limit = min(limit, inFlightFirst)
	case now.Sub(oldestSentAt) > lateFactor*p.fastest:
		limit = min(limit, inFlightLate)
	}
	if ahead >= limit {
		return untilResponse
	}
	turns := time.Duration(min(1+bytesBefore/turnBytes, turnsMax))
	turn := max(turns*turnMin, p.roundTrip/time.Duration(p.inFlightMax))
	return max(p.sentAt.Add(turn).Sub(now), 0)
}

// endsBurst reports whether a batch follows a large one. Holding it back would add a round trip to the whole burst.
func (p *pipelining) endsBurst(bytesBefore int) bool { return bytesBefore > p.batchBytes/2 }

// stallAfter is the time without any response after which the pipeline counts as failed.
func (p *pipelining) stallAfter() time.Duration { return 2 * p.slowAfter() }

// slowAfter is longer than distance explains, so the server or the bandwidth is the bottleneck.
func (p *pipelining) slowAfter() time.Duration { return max(p.slowMin, slowFactor*p.fastest) }

func (p *pipelining) sent(now time.Time) { p.sentAt = now }

// measured is told the round trip of a batch that was stored without a retry. While those are late, as when each batch
// takes a commit of its own, fewer and larger batches are stored sooner.
func (p *pipelining) measured(took time.Duration, sentAsOldest bool) {
	p.roundTrip = took
	if p.fastest == 0 || took < p.fastest {
		p.fastest = took
	} else if sentAsOldest { // It rises slowly, or a slow server would pass for a distant one.
		p.fastest = min(took, p.fastest*9/8)
	}
	if took > lateFactor*p.fastest {
		p.slowed = min(p.slowed+1, p.inFlightMax-1)
	} else {
		p.slowed = max(p.slowed-1, 0)
	}
}

// stored is told that the oldest batch has ended, so long after it left. Halving keeps a link with little bandwidth
// from stalling again and again.
func (p *pipelining) stored(took time.Duration) {
	if took > p.slowAfter() {
		p.limit = max(p.limit/2, 1)
	} else {
		p.limit = min(p.limit+1, p.inFlightMax)
	}
}

// failed is told of a failed attempt or a stall.
func (p *pipelining) failed() { p.limit = 1 }
