package push

import (
	"slices"
	"time"

	"ayder/engine"
)

const (
	breakerJobs   = 5 // different jobs that must fail in a row to open the breaker; one bad job must not
	probePauseMin = time.Second
	probePauseMax = time.Minute
	burst         = 50 * time.Millisecond // of the rate may be sent at once, because each take costs a commit
)

// gate decides how many jobs an endpoint may take, by its concurrency, its rate, Retry-After and the breaker. Its times
// are those of a steady clock.
//
// While the breaker is open, single jobs probe the receiver. The others stay in the log and keep their attempts.
type gate struct {
	concurrency int
	interval    time.Duration // between requests; 0: no limit

	active    int           // requests
	probing   bool          // one of them is a probe
	nextAt    time.Duration // when the rate allows the next request
	heldUntil time.Duration // by Retry-After
	streak
}

// streak is what has happened since the last success.
type streak struct {
	failures int
	reason   string            // of the last one
	jobs     []engine.QueueRef // the first different ones that failed
	probes   int
	probeAt  time.Duration
}

func (g *gate) breakerOpen() bool { return len(g.jobs) == breakerJobs }

// admit returns how many jobs may be taken. If none, ask again at the time returned, or when a request has ended.
func (g *gate) admit(now time.Duration) (jobs int, until time.Duration) {
	if until = max(g.nextAt, g.heldUntil, g.probeAt); until > now {
		return 0, until
	}
	jobs = g.concurrency - g.active
	switch {
	case g.breakerOpen() && g.probing:
		jobs = 0
	case g.breakerOpen(): // a request from before the outage may hang for minutes, so a probe does not wait for it
		jobs = min(jobs, 1)
	}
	if g.interval > 0 {
		jobs = min(jobs, 1+int(min(now-g.nextAt, burst)/g.interval))
	}
	return jobs, 0
}

// prefersNew is true for every other probe. Retries usually go first, and a pile of jobs that always fail would keep
// the breaker open although the receiver works.
func (g *gate) prefersNew() bool { return g.breakerOpen() && g.probes%2 == 0 }

func (g *gate) begin(jobs int, probe bool, now time.Duration) {
	g.active += jobs
	g.probing = g.probing || (probe && jobs > 0)
	g.nextAt = max(g.nextAt, now-burst) + time.Duration(jobs)*g.interval
}

// end notes the outcome of a request, and returns the verdict about its job.
func (g *gate) end(job engine.QueueRef, o outcome, probe bool, now time.Duration) engine.Verdict {
	g.probing = g.probing && !probe
	g.active--
	switch o.kind {
	case delivered:
		g.streak = streak{}
		return engine.Verdict{Kind: engine.Ack}
	case gone, abandoned:
		return engine.Verdict{Kind: engine.Release}
	}
	g.failures, g.reason, g.heldUntil = g.failures+1, o.reason, max(g.heldUntil, now+o.retryAfter)
	wasOpen := g.breakerOpen()
	if !wasOpen && !slices.Contains(g.jobs, job) {
		g.jobs = append(g.jobs, job)
	}
	if probe {
		g.probes++
	}
	if g.breakerOpen() {
		g.probeAt = now + min(probePauseMin<<min(g.probes, 16), probePauseMax)
	}
	if wasOpen && o.kind == unavailable {
		return engine.Verdict{Kind: engine.Release}
	}
	return engine.Verdict{Kind: engine.Nack, Reason: o.reason}
}
