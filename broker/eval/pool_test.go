package eval

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/test/testkit"
)

// smallPool has one worker, and a queue of one job.
func smallPool() *Pool {
	return NewPool(PoolOptions{Parallel: 1, Started: 1, Queued: 1, NewReader: func() Reader { return nil }})
}

// occupy keeps the worker busy until free is called.
func occupy(p *Pool) (free func()) {
	turn := make(chan struct{})
	p.Add(func(*Worker) {
		turn <- struct{}{}
		<-turn
	})
	<-turn
	return func() { close(turn) }
}

// wantRefused wants a job to be refused for a reason, and never run.
func wantRefused(ctx context.Context, t *testing.T, p *Pool, why string) {
	err := p.Do(ctx, nil, func(*Worker) error {
		t.Error("the job has run")
		return nil
	})
	if !errors.Is(err, problem.Overloaded) || !strings.Contains(err.Error(), why) {
		t.Errorf("%v, want %q", err, why)
	}
}

// cancelWhileQueued wants a job refused whose context ends while it waits.
func cancelWhileQueued(t *testing.T, p *Pool) {
	ctx, cancel := context.WithCancel(t.Context())
	var caller sync.WaitGroup
	caller.Go(func() { wantRefused(ctx, t, p, "timed out") })
	testkit.Eventually(t, "the job to be queued", func() bool { return p.Stats().Waiting == 1 })
	cancel()
	caller.Wait()
}

// A job writes to its caller's variables, so Do must not return before one that has begun.
func TestDoWaitsForAJobThatHasBegun(t *testing.T) {
	p := smallPool()
	defer p.Close()
	ctx, cancel := context.WithCancel(t.Context())
	err := p.Do(ctx, nil, func(*Worker) error {
		cancel()
		time.Sleep(10 * time.Millisecond) // too short only makes the test weaker
		return problem.Damaged
	})
	if err != problem.Damaged {
		t.Error(err)
	}
	wantRefused(ctx, t, p, "timed out")
}

func TestDoCancelledInTheQueue(t *testing.T) {
	p := smallPool()
	defer p.Close()
	free := occupy(p)
	cancelWhileQueued(t, p)
	free()
	testkit.Eventually(t, "the worker to pass over it", func() bool { return p.Stats().Ended == 2 })
	if n := p.Stats().Refused; n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
}

func TestDoWithAFullQueue(t *testing.T) {
	p := smallPool()
	defer p.Close()
	defer occupy(p)()
	p.Add(func(*Worker) {})
	wantRefused(t.Context(), t, p, "too many")
	if n := p.Stats().Refused; n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
}

// A closed pool runs nothing. Its callers are let go by their contexts, which end with the broker.
func TestDoOnAClosedPool(t *testing.T) {
	for _, used := range []bool{false, true} {
		p := smallPool()
		if used {
			occupy(p)()
		}
		p.Close()
		cancelWhileQueued(t, p)
	}
}

func TestOneOwnerCannotFillTheQueue(t *testing.T) {
	p := NewPool(PoolOptions{Parallel: 1, Started: 1, Queued: 4, NewReader: func() Reader { return nil }})
	free := occupy(p)
	var callers sync.WaitGroup
	for i, owner := range []any{nil, nil, nil, "other"} {
		if owner != nil {
			wantRefused(t.Context(), t, p, "too many")
		}
		callers.Go(func() {
			if err := p.Do(t.Context(), owner, func(*Worker) error { return nil }); err != nil {
				t.Error(owner, err)
			}
		})
		testkit.Eventually(t, "the job to be queued", func() bool { return int(p.Stats().Waiting) == i+1 })
	}
	free()
	callers.Wait()
	if used := p.slots.Stats().Used; used != 0 {
		t.Errorf("%d places are still taken", used/slotBytes)
	}
}
