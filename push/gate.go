package push

import (
	"time"

	"ayder/engine"
)

const (
	breakerJobs     = 5    // different jobs that must fail in a row to open the breaker; one bad job must not
	failedJobsMax   = 5000 // failures in a row that slow the search for a good job, and different jobs that end it
	probePauseMin   = time.Second
	probePauseMax   = time.Minute
	releaseDelayMax = 5 * time.Minute       // that a released job may still wait when the receiver works again
	failingAfter    = 10 * time.Second      // of nothing but failures, even if requests are still open
	newJobsPerRetry = 32                    // new jobs that may go first for each retry that fails
	burst           = 50 * time.Millisecond // of the rate may be sent at once, because each take costs a commit

	slowRounds      = 2 // of late requests that make a receiver slow; one hiccup must not
	hangingFailures = 2 // in a row, after which a slow receiver is taken to hang
)

// gate decides how many jobs an endpoint may take, by its concurrency, its rate, Retry-After and the breaker, and what
// a failure costs its job. Its times are those of a steady clock.
//
// A series of bad jobs looks just like a broken receiver, and only a job that succeeds tells them apart. So an open
// breaker does two separate things. It releases the jobs that fail without using their attempts, in case the receiver
// is at fault. And it slows down to single probes, but only once there is a sign that no job would succeed.
type gate struct {
	concurrency int
	timeout     time.Duration
	interval    time.Duration // between requests; 0: no limit

	active      int           // requests
	probing     bool          // one of them is a probe
	nextAt      time.Duration // when the rate allows the next request
	heldUntil   time.Duration // by Retry-After
	newFirst    int           // jobs that may yet go before the retries
	succeeded   bool          // some request has
	succeededAt time.Duration
	lateRounds  int           // since the last prompt request; those that were open together are one round
	slowUntil   time.Duration // no request that begins earlier makes the receiver prompt
	streak
}

// streak is what has happened since the last success.
type streak struct {
	began         time.Duration
	failures      int
	last          outcome
	lastWasNew    bool                         // the last failure is known to be its job's first
	unresponsive  bool                         // a request has timed out, and none has succeeded while it was open
	jobs          map[engine.QueueRef]struct{} // the first failedJobsMax different ones that failed
	probes        int                          // that have found the receiver unreachable, overloaded or hanging
	probeAt       time.Duration
	attemptsUsed  int // failures that have used an attempt without any evidence against their job
	nextAttemptAt time.Duration
}

func (g *gate) breakerOpen() bool { return len(g.jobs) >= breakerJobs }

// onlyProbes reports whether jobs go one at a time. The others stay in the log. Retries count towards
// the end of the search, or a backlog of fewer than failedJobsMax would flood a broken receiver for good.
func (g *gate) onlyProbes() bool {
	return g.breakerOpen() && (g.last.backsOff() || (g.failures >= failedJobsMax && !g.lastWasNew))
}

func (g *gate) pace() pace {
	switch {
	case g.lateRounds < slowRounds:
		return prompt
	case g.failures < hangingFailures:
		return slow
	}
	return hanging
}

// noteLate is given what lateRounds was when the request began.
func (g *gate) noteLate(rounds int) {
	if g.lateRounds == rounds {
		g.lateRounds++
	}
}

// notePrompt is given when the request began.
func (g *gate) notePrompt(began time.Duration) {
	if began >= g.slowUntil {
		g.lateRounds = 0
	}
}

// noteInterruption makes the receiver slow until the job is due again, however fast its other jobs are. So the job's
// next request gets all of its time.
func (g *gate) noteInterruption(now time.Duration) {
	g.lateRounds, g.slowUntil = max(g.lateRounds, slowRounds), now+g.timeout
}

// admit returns how many jobs may be taken. If none, ask again at the time returned, or when a request has ended.
func (g *gate) admit(now time.Duration) (jobs int, until time.Duration) {
	if until = max(g.nextAt, g.heldUntil, g.probeAt); until > now {
		return 0, until
	}
	jobs = g.concurrency - g.active
	switch {
	case g.onlyProbes() && g.probing:
		jobs = 0
	case g.onlyProbes(): // a request from before the outage may hang for minutes, so a probe does not wait for it
		jobs = min(jobs, 1)
	}
	if g.interval > 0 {
		jobs = min(jobs, 1+int(min(now-g.nextAt, burst)/g.interval))
	}
	return jobs, 0
}

// prefersNew reports whether new jobs go before retries, which usually go first. A pile of jobs that always fail must
// neither slow the others down, nor keep the breaker open although the receiver works.
func (g *gate) prefersNew() bool {
	if g.breakerOpen() && g.last.notJobsFault {
		return g.probes%2 == 0
	}
	return g.newFirst > 0
}

func (g *gate) begin(jobs int, probe bool, now time.Duration) {
	g.active += jobs
	g.probing = g.probing || (probe && jobs > 0)
	g.newFirst = max(g.newFirst-jobs, 0)
	g.nextAt = max(g.nextAt, now-burst) + time.Duration(jobs)*g.interval
}

// end notes the outcome of a request, and returns the verdict about its job.
func (g *gate) end(job engine.Receipt, o outcome, probe bool, now time.Duration) engine.Verdict {
	g.probing = g.probing && !probe
	g.active--
	switch o.kind {
	case delivered:
		g.streak = streak{}
		g.succeeded = true
		g.succeededAt = now
		return engine.Verdict{Kind: engine.Ack}
	case gone, abandoned: // while the receiver may be at work, a repeat could let the key's next job overtake it
		return release(o.busyFor)
	}
	wasOpen := g.breakerOpen()
	g.note(job, o, probe, now)
	switch {
	case !wasOpen:
	case o.notJobsFault:
		return release(0)
	case g.lastWasNew && job.Delivery > 1 && g.succeeded: // it fails again, though another job has succeeded meanwhile
	case o.kind == failed && now >= g.nextAttemptAt: // bad jobs must come to an end even if no good one follows
		g.attemptsUsed++
		g.nextAttemptAt = max(g.nextAttemptAt, now-releaseDelayMax) + probePause(g.attemptsUsed)
	default:
		return release(min(max(now-g.began, probePauseMin), releaseDelayMax))
	}
	return engine.Verdict{Kind: engine.Nack, Reason: o.reason}
}

// note adds a failure to the streak.
func (g *gate) note(job engine.Receipt, o outcome, probe bool, now time.Duration) {
	if g.failures == 0 {
		g.began, g.jobs = now, map[engine.QueueRef]struct{}{}
	}
	if !g.breakerOpen() || o.kind != failed {
		g.nextAttemptAt = max(g.nextAttemptAt, now+probePauseMin)
	}
	g.failures++
	g.last, g.heldUntil = o, max(g.heldUntil, now+o.retryAfter)
	g.unresponsive = g.unresponsive || (o.timedOut && (!g.succeeded || now-g.succeededAt >= g.timeout))
	_, known := g.jobs[job.QueueRef]
	if g.lastWasNew = !known && len(g.jobs) < failedJobsMax; g.lastWasNew {
		g.jobs[job.QueueRef] = struct{}{}
	}
	if job.Delivery > 1 && !o.notJobsFault {
		g.newFirst = min(g.newFirst+newJobsPerRetry, newJobsPerRetry*g.concurrency)
	}
	switch {
	case !g.onlyProbes():
	case o.backsOff():
		if probe {
			g.probes++
		}
		g.probeAt = now + g.pause()
	default:
		g.probeAt = max(g.probeAt, now+g.pause())
	}
}

// pause is that between the last failure and the next probe.
func (g *gate) pause() time.Duration {
	if g.last.backsOff() {
		return probePause(g.probes)
	}
	return probePauseMin
}

func probePause(n int) time.Duration { return min(probePauseMin<<min(n, 16), probePauseMax) }

// release gives a job back without using an attempt.
func release(delay time.Duration) engine.Verdict {
	return engine.Verdict{Kind: engine.Release, Ms: uint64((delay + time.Millisecond - 1).Milliseconds()), HasMs: true}
}

// status does not call an endpoint failing while open requests may soon prove otherwise, or its state would flap.
func (g *gate) status(now time.Duration, wasFailing bool) (failing bool, reason string) {
	reason = g.last.reason
	switch {
	case g.heldUntil > now:
		return true, "the receiver has asked for a pause with Retry-After"
	case g.onlyProbes():
		reason += "; one job at a time is tried until one succeeds, now after a pause of " + g.pause().String()
	case g.breakerOpen():
		reason += "; no job succeeds, so most failures use no attempt until one does"
	}
	settled := g.active == 0 || wasFailing || now-g.began >= failingAfter
	return g.unresponsive || (g.failures >= breakerJobs && settled), reason
}
