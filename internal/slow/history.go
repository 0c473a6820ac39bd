package slow

import (
	"bytes"
	"slices"
	"sync"
)

// history is a node's last day. The last two minutes are kept in steps of five seconds, and what is older is packed by
// the minute. Both are numbered from the start by the monotonic clock, so no timer has to end them.
type history struct {
	start int64
	began chan struct{} // a step has begun, so the host's usage is due

	// mu is held only to add and to copy, because the loops take it. No other lock is taken under it.
	mu      sync.Mutex
	steps   [stepsKept]step
	minutes []minute // by their number, modulo minutesKept
	worst   [CauseCount][]entry
	lastAt  [CauseCount]int64 // when the last slow request ended

	// What several loops or requests have met at once counts only once, so these say until when time has been counted.
	pausedUntil  int64
	delayedUntil [kindCount]int64

	unpacked totals // scratch space
	packed   []byte // likewise

	usage usageReader
}

type step struct {
	number int64
	totals
	delays [kindCount]delays
}

type minute struct {
	number int64
	packed []byte // is replaced and never changed, so a reader needs no copy
}

func (h *history) init(now int64) {
	h.start, h.began = now, make(chan struct{}, 1)
	for i := range h.steps {
		h.steps[i].number = -1
	}
}

func (h *history) stepAt(at int64) int64 { return max(at-h.start, 0) / stepNs }

func (h *history) spanOf(step int64) span {
	return span{h.start + step*stepNs, h.start + (step+1)*stepNs}
}

// step returns nil for one that has made way for a later one. Under mu.
func (h *history) step(number int64) *step {
	s := &h.steps[number%stepsKept]
	if s.number > number {
		return nil
	}
	if s.number < number {
		if s.number >= 0 {
			h.changeMinute(s.number, func(t *totals) { t.add(&s.totals) })
		}
		*s = step{number: number}
		select {
		case h.began <- struct{}{}:
		default:
		}
	}
	return s
}

// change applies f, which may only add, to the totals of a step of any age. Under mu.
func (h *history) change(number int64, f func(*totals)) {
	if s := h.step(number); s != nil {
		f(&s.totals)
		return
	}
	h.changeMinute(number, f)
}

// spread calls f for each part of s, with the totals that it belongs to. What is too old for a step by the number now
// goes by the minute. Under mu.
func (h *history) spread(s span, now int64, f func(t *totals, part span)) {
	for s.from = max(s.from, h.start, s.to-minutesKept*minuteNs); s.from < s.to; {
		n := h.stepAt(s.from)
		part := s.within(h.spanOf(n))
		if end := n - n%stepsPerMinute + stepsPerMinute - 1; now-end >= stepsKept {
			part.to = min(s.to, h.spanOf(end).to)
			h.changeMinute(n, func(t *totals) { f(t, part) })
		} else {
			h.change(n, func(t *totals) { f(t, part) })
		}
		s.from = part.to
	}
}

// changeMinute applies f to the minute of a step, unless that has made way for a later one. Under mu.
func (h *history) changeMinute(step int64, f func(*totals)) {
	number := step / stepsPerMinute
	i := int(number % minutesKept)
	for len(h.minutes) <= i {
		h.minutes = append(h.minutes, minute{})
	}
	m := &h.minutes[i]
	if m.number > number {
		return
	}
	if m.number < number {
		*m = minute{number: number}
	}
	h.unpacked.unpack(m.packed)
	f(&h.unpacked)
	h.packed = h.unpacked.appendPacked(h.packed[:0])
	m.packed = bytes.Clone(h.packed)
}

// tally is what one loop has timed in one step. It reaches the history when the loop times something in a later step,
// or when a reader asks, so a request takes no lock and an idle loop does not wake.
type tally struct {
	step, until int64
	times       [kindCount]histogram
}

// Count adds a request or a commit that has ended at a time to the history, whether it was slow or not.
func (rec *Recorder) Count(k Kind, done, tookNs int64) {
	if k == Other {
		return
	}
	if done >= rec.tally.until {
		rec.beginStep(done)
	}
	rec.tally.times[k].record(tookNs)
}

// CountCommit is Count for a batch that has become durable.
func (rec *Recorder) CountCommit(done, tookNs int64) {
	rec.Count(Commit, done, tookNs)
	if l := rec.log; l.isDelay(tookNs) {
		cause := Disk
		if l.o.Replicated {
			cause = Follower // this node's disk is judged first
		}
		l.history.delayed(Commit, span{done - tookNs, done}, cause, 1)
	}
}

func (rec *Recorder) beginStep(at int64) {
	rec.Flush()
	h, t := &rec.log.history, &rec.tally
	t.step = h.stepAt(at)
	t.until = h.spanOf(t.step).to
	h.mu.Lock()
	defer h.mu.Unlock()
	h.step(t.step)
}

// Flush hands what the loop has counted to the history. Whoever reads that has every loop call it first.
func (rec *Recorder) Flush() {
	h, t := &rec.log.history, &rec.tally
	if t.until == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.change(t.step, func(to *totals) {
		for k := range t.times {
			to.times[k].add(&t.times[k])
		}
	})
	*t = tally{}
}

func (l *Log) rememberWrite(write span) {
	h := &l.history
	if l.isDelay(write.length()) {
		h.delayed(diskWrite, write, Disk, 1)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.change(h.stepAt(write.to), func(t *totals) { t.times[diskWrite].record(write.length()) })
}

// rememberStall counts the time in which a loop had work and did not run.
func (h *history) rememberStall(s span, cause Cause) {
	if cause != Paused && cause != CPU {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	s.from, h.pausedUntil = max(s.from, h.pausedUntil), max(s.to, h.pausedUntil)
	h.spread(s, h.stepAt(s.to), func(t *totals, part span) { t.pausedNs += part.length() })
}

// remember adds slow requests that have been judged by a timeline, or that there was no room to judge.
func (l *Log) remember(e *entry, timeline []event) {
	h, tookNs := &l.history, e.life().length()
	if e.Kind != Other && l.isDelay(tookNs) && !e.isClientsOwn(timeline) {
		h.delayed(e.Kind, e.life(), e.cause, int64(e.count))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.change(h.stepAt(e.Done), func(t *totals) {
		slow := &t.slow[e.cause]
		slow.count += int64(e.count)
		slow.sumMs += int64(e.count) * (tookNs/1e6 + 1)
		slow.maxNs = max(slow.maxNs, tookNs)
	})
	h.lastAt[e.cause] = max(h.lastAt[e.cause], e.Done)
	h.worst[e.cause] = h.withWorst(h.worst[e.cause], e)
}

// withWorst keeps the requests that no later one has exceeded, oldest first. Every question is about the time from some
// step until now, so its worst request is the first of these from that step on.
func (h *history) withWorst(list []entry, e *entry) []entry {
	step, tookNs := h.stepAt(e.Done), e.life().length()
	exceeds := func(w entry) bool { return h.stepAt(w.Done) >= step && w.life().length() >= tookNs }
	if slices.ContainsFunc(list, exceeds) {
		return list
	}
	list = slices.DeleteFunc(list, func(w entry) bool {
		age := step - h.stepAt(w.Done)
		return age > minutesKept*stepsPerMinute || (age >= 0 && w.life().length() <= tookNs)
	})
	if len(list) == worstKept { // The one goes whose neighbours are most alike, and its successor stands for it.
		ratio := func(i int) float64 { return float64(list[i-1].life().length()) / float64(list[i+1].life().length()) }
		drop := 1
		for i := 2; i < len(list)-1; i++ {
			if ratio(i) < ratio(drop) {
				drop = i
			}
		}
		list = slices.Delete(list, drop, drop+1)
	}
	at := len(list)
	for at > 0 && list[at-1].Done > e.Done {
		at--
	}
	return slices.Insert(list, at, *e)
}
