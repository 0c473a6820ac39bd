package slow

import (
	"slices"
	"time"
)

// delays are the requests, commits or disk writes of one step that took longer than Options.ProblemAfter, and not by
// their client's doing.
type delays struct {
	count     int64
	waitingNs int64 // the part of the step in which one was under way
	byCause   [CauseCount]int32
}

func (l *Log) isDelay(tookNs int64) bool {
	return l.o.ProblemAfter > 0 && tookNs > int64(max(l.o.ProblemAfter, l.o.After))
}

// isClientsOwn reports whether a request would have been slow on a sound server too.
func (e *entry) isClientsOwn(timeline []event) bool {
	switch longest := e.longestStage(); {
	case e.cause == Client || e.cause == Work || longest == recvParse:
		return true
	case longest == beforeCommit:
		return e.Kind == Read // a long query meets many stalls, and a follower cannot tell why it is long
	case e.cause == Overload && longest != commit && e.Queued != ForLog:
		// Unless the loop was crowded, it lay behind its own connection's earlier requests or unread responses.
		crowdedNs := int64(0)
		for _, event := range timeline {
			if event.cause == Overload {
				crowdedNs += event.within(e.life()).length()
			}
		}
		return 2*crowdedNs < e.life().length()
	}
	return false
}

func (h *history) delayed(k Kind, life span, cause Cause, count int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := h.stepAt(life.to)
	if s := h.step(last); s != nil {
		s.delays[k].count += count
		s.delays[k].byCause[cause] += int32(count)
	}
	life.from, h.delayedUntil[k] = max(life.from, h.delayedUntil[k]), max(life.to, h.delayedUntil[k])
	for n := max(h.stepAt(life.from), last-stepsKept+1); n <= last; n++ {
		if s := h.step(n); s != nil {
			s.delays[k].waitingNs += life.within(h.spanOf(n)).length()
		}
	}
}

// Slowness is a time, until about now, in which the node has been slow for the most part.
type Slowness struct {
	What           string        // in the plural, such as "writes"
	Covers         time.Duration // which is at most two minutes, however long it has lasted
	Delayed, Count int64         // how many of how many took longer than Limit
	Limit          time.Duration

	Cause           Cause // of most of them
	Meaning, Advice string
}

var kindNames = [kindCount]string{Write: "writes", Read: "reads", diskWrite: "disk writes", Commit: "commits"}

// Slowness reports whether the node has been slow for about a minute. Every loop must have flushed its recorder. It
// does not block.
//
// Each kind is judged by itself, so that many quick reads do not hide a few slow writes. Requests come first, because
// they know their causes.
func (l *Log) Slowness() (Slowness, bool) {
	h := &l.history
	now := h.stepAt(l.o.Now() - 2*judgeDelayNs) // the steps before it have been judged
	h.mu.Lock()
	defer h.mu.Unlock()
	for k := range Kind(kindCount) {
		if s, is := h.slowness(k, now); is {
			s.What, s.Limit = kindNames[k], max(l.o.ProblemAfter, l.o.After)
			s.Meaning, s.Advice = causes[s.Cause].meaning, causes[s.Cause].advice
			return s, true
		}
	}
	return Slowness{}, false
}

// slowness goes back from the step before now. It counts steps and not requests, so that one stall weighs the same
// however many requests it holds up. A step in which nothing ended or waited says nothing. Under mu.
func (h *history) slowness(k Kind, now int64) (found Slowness, is bool) {
	var byCause [CauseCount]int64
	var delayed, count, slowSteps, quickSteps, newest int64
	for n := now - 1; n >= 0 && n > now-stepsKept; n-- {
		s := &h.steps[n%stepsKept]
		if s.number != n {
			continue
		}
		d := &s.delays[k]
		all := max(s.times[k].count(), d.count)
		delayed, count = delayed+d.count, count+all
		for c, requests := range d.byCause {
			byCause[c] += int64(requests)
		}
		if isSlow := 2*d.waitingNs >= stepNs || (all > 0 && 2*d.count >= all); !isSlow {
			quickSteps += min(all, 1)
			continue
		}
		slowSteps++
		newest = max(newest, n)
		lasted, recent := newest-n+1 >= stepsPerMinute, now-newest <= stepsPerMinute
		if lasted && recent && slowSteps >= slowStepsMin && slowSteps >= slowPerQuickStep*quickSteps {
			cause := Cause(slices.Index(byCause[:], slices.Max(byCause[:])))
			found = Slowness{Covers: time.Duration((now - n) * stepNs), Delayed: delayed, Count: count, Cause: cause}
			is = true
		}
	}
	return found, is
}
