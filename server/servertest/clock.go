package servertest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/internal/clock"
)

const (
	hurry      = 100 // how many times as often background work runs as in the product
	catchUpMax = 64  // calls of one job while time passes at once; they are spread over all of that time
)

// testClock implements clock.Clock. It is the machine's clock plus all the time that a test has let pass.
type testClock struct {
	passed atomic.Int64 // nanoseconds that the test has let pass
	set    atomic.Int64 // nanoseconds by which it has set the wall clock
	held   atomic.Bool  // jobs run only while a test lets time pass

	mu   sync.Mutex
	jobs []*job
}

// machineClock is one machine's view of the clock that its cluster shares.
type machineClock struct {
	*testClock
	ahead atomic.Int64 // nanoseconds; see Server.SkewClock
}

func (c *machineClock) skew() time.Duration { return time.Duration(c.ahead.Load()) }

func (c *machineClock) Now() time.Time {
	now, _ := c.Read()
	return now
}

func (c *machineClock) Read() (time.Time, time.Duration) {
	now, steady := c.testClock.Read()
	return now.Add(c.skew()), steady
}

func (c *machineClock) Every(ctx context.Context, period time.Duration, f func(now time.Time)) {
	skew := c.skew() // a job's time only advances
	c.testClock.Every(ctx, period, func(now time.Time) { f(now.Add(skew)) })
}

func (c *machineClock) Poll(
	ctx context.Context, period time.Duration, alarm clock.Alarm, f func(now time.Time) time.Duration,
) {
	var restsUntil time.Time
	c.Every(ctx, period, func(now time.Time) {
		if alarm.Reset() {
			f(now)
			restsUntil = now
		} else if !now.Before(restsUntil) {
			restsUntil = now.Add(f(now))
		}
	})
}

// job is one call of Every.
type job struct {
	ctx    context.Context
	period time.Duration
	f      func(now time.Time)

	mu   sync.Mutex    // held while f runs
	now  time.Time     // of the last call; it advances by whole periods, however long they really took
	owed time.Duration // time that has passed and is less than a period
}

func (c *testClock) Now() time.Time {
	now, _ := c.Read()
	return now
}

func (c *testClock) Read() (time.Time, time.Duration) {
	now, steady := clock.System{}.Read()
	passed := time.Duration(c.passed.Load())
	return now.Add(passed + time.Duration(c.set.Load())), steady + passed
}

func (c *testClock) Every(ctx context.Context, period time.Duration, f func(now time.Time)) {
	j := &job{ctx: ctx, period: period, f: f, now: c.Now()}
	c.mu.Lock()
	c.jobs = append(c.jobs, j)
	c.mu.Unlock()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(period / hurry):
		}
		if !c.held.Load() {
			j.pass(period)
		}
	}
	j.pass(0) // it calls nothing, but waits for a call of catchUp's
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs = slices.DeleteFunc(c.jobs, func(other *job) bool { return other == j }) // f holds on to a whole node
}

// catchUp runs the background work that was due within d.
func (c *testClock) catchUp(d time.Duration) {
	c.mu.Lock()
	jobs := slices.Clone(c.jobs)
	c.mu.Unlock()
	for _, j := range jobs {
		j.pass(d)
	}
}

func (j *job) pass(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	due := (j.owed + d) / j.period
	j.owed = (j.owed + d) % j.period
	for calls := min(due, catchUpMax); calls > 0 && j.ctx.Err() == nil; calls-- {
		periods := due / calls
		j.now, due = j.now.Add(periods*j.period), due-periods
		j.f(j.now)
	}
}
