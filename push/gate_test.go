package push

import (
	"container/heap"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

var (
	accepted    = outcome{kind: delivered}
	refused     = outcomeOf(400, "", time.Time{})
	crashed     = outcomeOf(502, "", time.Time{})
	overloaded  = outcomeOf(503, "", time.Time{})
	notAnswered = outcome{kind: failed, timedOut: true}
)

func delivery(offset int) engine.Receipt {
	return engine.Receipt{QueueRef: engine.QueueRef{Offset: uint64(offset)}, Delivery: 1}
}

type simulatedJob struct {
	engine.Receipt
	attempts int
	due      time.Duration
}

type retries []simulatedJob

func (r retries) Len() int           { return len(r) }
func (r retries) Less(i, j int) bool { return r[i].due < r[j].due }
func (r retries) Swap(i, j int)      { r[i], r[j] = r[j], r[i] }
func (r *retries) Push(job any)      { *r = append(*r, job.(simulatedJob)) }

func (r *retries) Pop() any {
	job := (*r)[len(*r)-1]
	*r = (*r)[:len(*r)-1]
	return job
}

// simulation is a gate between a receiver and a queue group, whose backoff begins at a second.
type simulation struct {
	gate
	jobs, attempts               int
	now                          time.Duration
	waiting                      retries
	tried, requests, acked, dead int
}

func simulate(jobs, attempts int) *simulation {
	return &simulation{gate: gate{concurrency: 8, timeout: 15 * time.Second}, jobs: jobs, attempts: attempts}
}

// run goes on until done, or until no job is left. A request takes 10 ms unless it hangs.
func (s *simulation) run(receive func(job int) outcome, done func() bool) {
	for !done() && s.acked+s.dead < s.jobs {
		limit, until := s.admit(s.now)
		probe, jobs := s.onlyProbes(), s.take(limit)
		if len(jobs) == 0 {
			if until == 0 {
				until = s.waiting[0].due
			}
			s.now = until
			continue
		}
		s.begin(len(jobs), probe, s.now)
		s.now += 10 * time.Millisecond
		if receive(int(jobs[0].Offset)).timedOut {
			s.now += s.timeout
		}
		for _, job := range jobs {
			job.Delivery++
			s.apply(job, s.end(job.Receipt, receive(int(job.Offset)), probe, s.now))
		}
	}
}

func (s *simulation) take(limit int) (jobs []simulatedJob) {
	for range limit {
		due := len(s.waiting) > 0 && s.waiting[0].due <= s.now
		if s.tried < s.jobs && (!due || s.prefersNew()) {
			jobs = append(jobs, simulatedJob{Receipt: engine.Receipt{QueueRef: delivery(s.tried).QueueRef}})
			s.tried++
		} else if due {
			jobs = append(jobs, heap.Pop(&s.waiting).(simulatedJob))
		}
	}
	return jobs
}

func (s *simulation) apply(job simulatedJob, v engine.Verdict) {
	s.requests++
	job.due = s.now + time.Duration(v.Ms)*time.Millisecond
	if v.Kind == engine.Nack {
		job.due += min(time.Second<<min(job.attempts, 16), 5*time.Minute)
		job.attempts++
	}
	switch {
	case v.Kind == engine.Ack:
		s.acked++
	case job.attempts == s.attempts:
		s.dead++
	default:
		heap.Push(&s.waiting, job)
	}
}

func always(o outcome) func(int) outcome { return func(int) outcome { return o } }

func TestRefusedJobsHardlySlowTheOthers(t *testing.T) {
	const jobs = 100_000
	random := testkit.Random(t)
	bad := make([]bool, jobs)
	good := 0
	for job := range bad {
		if bad[job] = random.IntN(10) == 0 || job/1000 == 50; !bad[job] {
			good++
		}
	}
	rate := func(accepts int, receive func(int) outcome) float64 {
		s := simulate(jobs, 80)
		s.run(receive, func() bool { return s.acked == accepts })
		return float64(accepts) / s.now.Seconds()
	}
	full := rate(jobs, always(accepted))
	for _, refusal := range []outcome{refused, crashed} {
		got := rate(good, func(job int) outcome {
			if bad[job] {
				return refusal
			}
			return accepted
		})
		if got < 0.8*full {
			t.Errorf("%s: %.3f of the rate", refusal.reason, got/full)
		}
	}
}

func TestADaysOutageMakesNoDeadLetters(t *testing.T) {
	const day = 24 * time.Hour
	for outage, requestsMax := range map[outcome]int{
		refused: failedJobsMax + 90_000, crashed: failedJobsMax + 90_000, notAnswered: 1200, overloaded: 1500,
	} {
		s := simulate(100_000, 5)
		s.run(always(outage), func() bool { return s.now > day })
		if failing, _ := s.status(s.now, false); !failing || s.dead > 0 || s.requests > requestsMax {
			t.Errorf("%+v: %d of %d dead, %d requests, failing: %v", outage, s.dead, s.tried, s.requests, failing)
		}
		s.run(always(accepted), func() bool { return s.now > day+10*time.Minute })
		if s.acked != s.jobs {
			t.Errorf("%+v: %d jobs have arrived ten minutes later", outage, s.acked)
		}
	}
}

// The jobs are too few to end the search for a good one by their number.
func TestASmallBacklogDoesNotFloodABrokenReceiver(t *testing.T) {
	for _, outage := range []outcome{refused, crashed} {
		s := simulate(failedJobsMax-1, 80)
		s.run(always(outage), func() bool { return s.now > time.Hour })
		if s.requests > 2*failedJobsMax {
			t.Errorf("%s: %d requests in an hour", outage.reason, s.requests)
		}
		s.run(always(accepted), func() bool { return s.now > time.Hour+6*time.Minute })
		if s.acked != s.jobs {
			t.Errorf("%s: %d jobs have arrived six minutes later", outage.reason, s.acked)
		}
	}
}

func TestBadJobsBecomeDeadLetters(t *testing.T) {
	alone := simulate(10, 3)
	alone.run(always(refused), func() bool { return alone.now > time.Hour })
	if alone.dead != 10 {
		t.Errorf("without good jobs: %d", alone.dead)
	}
	among := simulate(200_000, 3) // the good jobs last for four minutes
	among.run(func(job int) outcome {
		if job < 1000 {
			return refused
		}
		return accepted
	}, func() bool { return among.tried == among.jobs })
	if among.dead != 1000 {
		t.Errorf("among good jobs: %d", among.dead)
	}
}

func TestAGoodJobIsFoundBehindAnOldPileOfBadOnes(t *testing.T) {
	for moreBad, waitMax := range map[int]time.Duration{0: 2 * time.Second, 1000: time.Minute} {
		s := simulate(1000, 80)
		s.run(always(refused), func() bool { return s.now > time.Hour })
		s.jobs += moreBad + 1
		began := s.now
		s.run(always(refused), func() bool { return s.tried == s.jobs })
		if waited := s.now - began; waited > waitMax {
			t.Errorf("behind %d new bad jobs it has waited for %v", moreBad, waited)
		}
	}
}

func TestATimeoutIsAProblemUnlessOthersSucceed(t *testing.T) {
	for ago, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		g := gate{concurrency: 8, timeout: 15 * time.Second, active: 8}
		g.end(delivery(0), accepted, false, time.Hour-ago)
		g.end(delivery(1), notAnswered, false, time.Hour)
		if failing, _ := g.status(time.Hour, false); failing != want {
			t.Errorf("with a success %v ago: %v", ago, failing)
		}
	}
}

func TestRateHoldsAndIsReached(t *testing.T) {
	for _, rate := range []int{1, 7, 1000, 20_000} {
		g, sent := gate{concurrency: 256, interval: time.Second / time.Duration(rate)}, 0
		for now := time.Hour; now < time.Hour+10*time.Second; {
			jobs, until := g.admit(now)
			g.begin(jobs, false, now)
			g.active = 0
			sent += jobs
			now = max(until, now+5*time.Millisecond)
		}
		if sent < 10*rate || sent > 10*rate+rate/20+1 {
			t.Errorf("%d requests in ten seconds at the rate %d", sent, rate)
		}
	}
}

func TestBreakerOpensForDifferentJobsOnly(t *testing.T) {
	g, now := gate{concurrency: 8}, time.Hour
	try := func(job int, o outcome) engine.VerdictKind {
		g.begin(1, g.breakerOpen(), now)
		return g.end(delivery(job), o, g.breakerOpen(), now).Kind
	}
	for i := range 100 {
		if try(i%(breakerJobs-1), overloaded) != engine.Nack || g.breakerOpen() {
			t.Fatalf("%+v", g)
		}
	}
	try(breakerJobs, overloaded)
	var pauses []int
	for range 8 {
		_, until := g.admit(now)
		pauses, now = append(pauses, int((until-now)/time.Second)), until
		if jobs, _ := g.admit(now); jobs != 1 || try(0, overloaded) != engine.Release {
			t.Fatalf("a probe of %d jobs: %+v", jobs, g)
		}
	}
	if !slices.Equal(pauses, []int{1, 2, 4, 8, 16, 32, 60, 60}) {
		t.Error(pauses)
	}
	try(0, accepted)
	if jobs, _ := g.admit(now); jobs != 8 {
		t.Errorf("%d jobs after a success", jobs)
	}
}

func TestAnOldRequestThatHangsDoesNotHoldBackProbes(t *testing.T) {
	g, now := gate{concurrency: 8}, time.Hour
	g.begin(breakerJobs+1, false, now)
	for job := range breakerJobs {
		g.end(delivery(job), overloaded, false, now)
	}
	for _, want := range []int{1, 0} {
		if jobs, _ := g.admit(now + probePauseMin); jobs != want {
			t.Fatalf("%d jobs, want %d: %+v", jobs, want, g)
		}
		g.begin(want, true, now)
	}
}

func TestTimeoutsDoubleThePauseBetweenProbes(t *testing.T) {
	s := simulate(1000, 80)
	var pauses []int
	for range 8 {
		before := s.requests
		s.run(always(notAnswered), func() bool { return s.requests > before })
		_, until := s.admit(s.now)
		pauses = append(pauses, int((until-s.now)/time.Second))
	}
	if !slices.Equal(pauses, []int{1, 2, 4, 8, 16, 32, 60, 60}) {
		t.Error(pauses)
	}
	if _, reason := s.status(s.now, true); !strings.Contains(reason, "a pause of 1m0s") {
		t.Error(reason)
	}
}

func TestPaceFollowsRoundsOfLateRequests(t *testing.T) {
	g := gate{concurrency: 8, timeout: time.Minute}
	round := func(o outcome) {
		before := g.lateRounds
		g.begin(8, false, 0)
		for job := range 8 {
			g.noteLate(before)
			g.end(delivery(job), o, false, 0)
		}
	}
	for i, step := range []struct {
		do   func()
		want pace
	}{
		{func() { round(notAnswered) }, prompt},
		{func() { round(notAnswered) }, hanging},
		{func() { round(accepted) }, slow},
		{func() { g.notePrompt(0) }, prompt},
		{func() { g.noteLate(2) }, prompt}, // a request from before the recovery
		{func() { round(accepted) }, prompt},
		{func() { g.notePrompt(0) }, prompt},
		{func() { g.noteInterruption(0) }, slow},
		{func() { g.notePrompt(time.Second) }, slow}, // the interrupted job is yet to be sent again
		{func() { g.notePrompt(time.Minute) }, prompt},
	} {
		step.do()
		if g.pace() != step.want {
			t.Fatalf("step %d: %+v", i, g)
		}
	}
}
