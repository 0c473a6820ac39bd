package slow

import (
	"cmp"
	"slices"
	"time"
)

// History is the response of GET /admin/history.
type History struct {
	NodeID      string         `json:"node_id,omitempty"` // set by the API
	NowMs       int64          `json:"now_ms"`
	StartedMs   int64          `json:"started_ms"`
	SinceMs     int64          `json:"since_ms"`  // how far back it was asked for
	CoversMs    int64          `json:"covers_ms"` // how far back it goes
	StepMs      int64          `json:"step_ms"`
	SlowAfterUs int64          `json:"slow_after_us"`
	Total       Period         `json:"total"`
	Causes      []HistoryCause `json:"causes"` // of Total, in its order
	Steps       []Period       `json:"steps"`  // oldest first
}

// Period is what has ended between two times.
type Period struct {
	FromMs  int64 `json:"from_ms"`
	ToMs    int64 `json:"to_ms"`
	Writes  Times `json:"writes"`
	Reads   Times `json:"reads"`
	Commits Times `json:"commits"`
	Disk    Times `json:"disk"`

	Slow     []CauseTimes `json:"slow"` // the one that took most time first
	PausedUs int64        `json:"paused_us"`
	Steal    *Steal       `json:"steal,omitempty"` // nil: the kernel does not tell
	Quota    *Quota       `json:"quota,omitempty"` // nil: there is none, or the kernel does not tell
}

// CauseTimes is the slow requests of one cause in a Period.
type CauseTimes struct {
	Cause string `json:"cause"`
	Count int64  `json:"count"`
	MaxUs int64  `json:"max_us"`

	cause Cause
}

// Steal is the time that a hypervisor has taken from the whole machine.
type Steal struct {
	BusyUs   int64 `json:"busy_us"`
	StolenUs int64 `json:"stolen_us"`
}

// Quota is what a CPU quota has cost.
type Quota struct {
	Periods          int64 `json:"periods"`
	ThrottledPeriods int64 `json:"throttled_periods"`
	ThrottledUs      int64 `json:"throttled_us"`
}

// HistoryCause is a cause that has had slow requests in the time that a History covers.
type HistoryCause struct {
	CauseTimes
	LastMs  int64  `json:"last_ms"` // when the last one ended
	Meaning string `json:"meaning"`
	Advice  string `json:"advice"`
	Worst   *Entry `json:"worst,omitempty"`
}

// past is a copy of a history.
type past struct {
	steps   [stepsKept]step
	minutes []minute
	worst   [CauseCount][]entry
	lastAt  [CauseCount]int64
}

func (h *history) copy() *past {
	p := new(past)
	h.mu.Lock()
	defer h.mu.Unlock()
	p.steps, p.lastAt = h.steps, h.lastAt
	p.minutes = slices.Clone(h.minutes)
	for c := range h.worst {
		p.worst[c] = slices.Clone(h.worst[c])
	}
	return p
}

// sum adds up the steps from one number until before another. Those that are packed count only as whole minutes.
func (p *past) sum(from, to int64) (sum totals) {
	var one totals
	for n := (from + stepsPerMinute - 1) / stepsPerMinute; n*stepsPerMinute < to; n++ {
		if i := int(n % minutesKept); i < len(p.minutes) && p.minutes[i].number == n {
			one.unpack(p.minutes[i].packed)
			sum.add(&one)
		}
	}
	for i := range p.steps {
		if s := &p.steps[i]; from <= s.number && s.number < to {
			sum.add(&s.totals)
		}
	}
	return sum
}

// History returns at least the time since so long ago, as far as the log has it, in periods of at least the length
// every. If that is 0, it returns only the total. Every loop must have flushed its recorder, and have reported its
// stalls until endedBy.
func (l *Log) History(since, every time.Duration, endedBy int64) History {
	l.judge(endedBy)
	h, usage := &l.history, l.readUsage()
	p := h.copy()
	now, wall := l.o.Now(), time.Now()
	date := func(at int64) time.Time { return wall.Add(time.Duration(at - now)) }

	from, last := h.stepAt(now-int64(min(since, HistoryLength))), h.stepAt(now)
	unit := int64(1)
	if last-from >= stepsKept {
		unit = stepsPerMinute
	}
	from -= from % unit
	period := func(from, to int64) Period {
		t := p.sum(from, to)
		r := t.period(usage)
		r.FromMs, r.ToMs = date(h.spanOf(from).from).UnixMilli(), date(min(h.spanOf(to).from, now)).UnixMilli()
		return r
	}
	r := History{
		NowMs: wall.UnixMilli(), StartedMs: date(h.start).UnixMilli(), SinceMs: since.Milliseconds(),
		SlowAfterUs: l.o.After.Microseconds(), Total: period(from, last+1), Causes: []HistoryCause{}, Steps: []Period{},
	}
	r.CoversMs = r.NowMs - r.Total.FromMs
	for _, times := range r.Total.Slow {
		c := times.cause
		cause := HistoryCause{times, date(p.lastAt[c]).UnixMilli(), causes[c].meaning, causes[c].advice, nil}
		if i := slices.IndexFunc(p.worst[c], func(e entry) bool { return h.stepAt(e.Done) >= from }); i >= 0 {
			worst := &p.worst[c][i]
			worst.arrived = date(worst.Arrived) // the wall clock may have been set since
			cause.Worst = new(worst.report())
		}
		r.Causes = append(r.Causes, cause)
	}
	if every > 0 {
		length := (int64(min(every, HistoryLength)) + unit*stepNs - 1) / (unit * stepNs) * unit
		r.StepMs = length * stepNs / 1e6
		for n := from - from%length; n <= last; n += length {
			r.Steps = append(r.Steps, period(max(n, from), n+length))
		}
	}
	return r
}

// period leaves out the usage of which the kernel has never told.
func (t *totals) period(ever Usage) Period {
	p := Period{
		Writes: t.times[Write].times(), Reads: t.times[Read].times(), Commits: t.times[Commit].times(),
		Disk: t.times[diskWrite].times(), Slow: []CauseTimes{}, PausedUs: t.pausedNs / 1000,
	}
	for c, slow := range t.slow {
		if slow.count > 0 {
			p.Slow = append(p.Slow, CauseTimes{causes[c].name, slow.count, slow.maxNs / 1000, Cause(c)})
		}
	}
	// By their number, many requests just over the threshold would hide a few that took seconds.
	slices.SortStableFunc(p.Slow, func(a, b CauseTimes) int {
		return cmp.Compare(t.slow[b.cause].sumMs, t.slow[a.cause].sumMs)
	})
	if ever[BusyUs] > 0 {
		p.Steal = &Steal{t.usage[BusyUs], t.usage[StolenUs]}
	}
	if ever[QuotaPeriods] > 0 {
		p.Quota = &Quota{t.usage[QuotaPeriods], t.usage[ThrottledPeriods], t.usage[ThrottledUs]}
	}
	return p
}
