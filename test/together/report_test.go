package together

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
)

// report takes a trial's events and findings, from any goroutine.
type report struct {
	t      *testing.T
	ctx    context.Context // ends with the first finding, or with the trial
	cancel context.CancelFunc
	counts *counts
	events testkit.Output
	latest atomic.Value // the name of the latest disturbance
	first  sync.Once
}

func newReport(t *testing.T, counts *counts) *report {
	r := &report{t: t, counts: counts}
	r.ctx, r.cancel = context.WithCancel(t.Context())
	r.latest.Store("none")
	return r
}

func (r *report) event(format string, args ...any) {
	fmt.Fprintln(&r.events, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (r *report) during(disturbance string) {
	r.latest.Store(disturbance)
	r.event("--- %s", disturbance)
}

// failf reports a finding, unless there has been one: what follows from it would only hide it.
func (r *report) failf(format string, args ...any) {
	r.first.Do(func() {
		r.counts.add("FINDINGS", 1)
		r.event("finding: "+format, args...)
		r.t.Errorf("FINDING (latest disturbance: %s): %s", r.latest.Load(), fmt.Sprintf(format, args...))
		r.cancel()
	})
}

// fatalf is failf for the test's goroutine, and does not return.
func (r *report) fatalf(format string, args ...any) {
	r.failf(format, args...)
	r.t.FailNow()
}

// must makes a finding of an error.
func (r *report) must(what string, err error) {
	if err != nil {
		r.fatalf("%s: %v", what, err)
	}
}

func (r *report) endIfFailed() {
	if r.ctx.Err() != nil {
		r.t.FailNow()
	}
}

// counts are what all trials of a test have done and checked. Any goroutine may use them.
type counts struct {
	mu sync.Mutex
	of map[string]int
}

func (c *counts) add(what string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.of[what] += n
}

func (c *counts) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	for _, what := range slices.Sorted(maps.Keys(c.of)) {
		fmt.Fprintf(&text, "%9d %s\n", c.of[what], what)
	}
	return text.String()
}
