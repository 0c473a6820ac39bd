package client

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const delivery = `{"id":"j","receipt":"r","headers":{"b":"1","a":"2"}}`

// oneJob hands out one job, lets later takes wait in vain, and leaves the calls about the job to others.
func oneJob(others network) network {
	var taken atomic.Bool
	return func(r *http.Request) (*http.Response, error) {
		switch {
		case path.Base(r.URL.Path) != "take" || r.URL.Query().Has("ack"):
			return others(r)
		case !taken.Swap(true):
			return respond(200, `{"messages":[`+delivery+`]}`)
		}
		wait, _ := time.ParseDuration(r.URL.Query().Get("wait_ms") + "ms")
		return after(wait, r)
	}
}

func TestAWorkerIsIdleOnlyWithoutJobs(t *testing.T) {
	accept := func(*http.Request) (*http.Response, error) { return respond(200, "{}") }
	simulate(t, "a", Options{}, oneJob(accept), func(t *testing.T, c *Client) {
		o, began := WorkOptions{Idle: 5 * time.Second, PollWait: 2 * time.Second, KeepJSON: true}, time.Now()
		err := c.WorkWith(t.Context(), Queue{Concurrency: 2}, o, func(_ context.Context, j Job) error {
			if string(j.JSON) != delivery || j.Receipt != "r" {
				t.Errorf("%+v", j)
			}
			time.Sleep(7 * time.Second) // it ends during the fourth poll
			return nil
		})
		if took := time.Since(began); err != nil || took != 4*o.PollWait+o.Idle {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestOnErrorTakesOverTheFailuresOfAWorker(t *testing.T) {
	refuse := func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "extend" {
			return respond(409, `{"error":"stale_receipt"}`)
		}
		return respond(403, `{"error":"forbidden"}`)
	}
	simulate(t, "a", Options{}, oneJob(refuse), func(t *testing.T, c *Client) {
		var mu sync.Mutex
		var failed []string
		o := WorkOptions{Idle: time.Second, OnError: func(call string, _ *Job, _ error) {
			mu.Lock()
			defer mu.Unlock()
			failed = append(failed, call)
		}}
		err := c.WorkWith(t.Context(), Queue{}, o, func(ctx context.Context, _ Job) error {
			time.Sleep(leaseDefault)
			return ctx.Err()
		})
		if err != nil || !slices.Equal(failed, []string{"extend", "ack"}) {
			t.Error(failed, err)
		}
	})
}

// The key may be known from another job, and then the request has acknowledged nothing.
func TestADuplicateAtomicRequestLeavesTheJobToItsWorker(t *testing.T) {
	for status, body := range map[int]string{200: "{}", 409: `{"error":"stale_receipt"}`} {
		var acked atomic.Bool
		answer := func(r *http.Request) (*http.Response, error) {
			if path.Base(r.URL.Path) == "atomic" {
				return respond(200, `{"duplicate":true}`)
			}
			acked.Store(path.Base(r.URL.Path) == "ack")
			return respond(status, body)
		}
		simulate(t, "a", Options{}, oneJob(answer), func(t *testing.T, c *Client) {
			o := WorkOptions{Idle: time.Second, OnError: func(call string, _ *Job, err error) { t.Error(call, err) }}
			err := c.WorkWith(t.Context(), Queue{}, o, func(ctx context.Context, j Job) error {
				_, err := c.Atomic(ctx, []Op{AckOp(j)}, IdempotencyKey("order-17"))
				time.Sleep(leaseDefault / 2)
				return err
			})
			if err != nil || !acked.Load() {
				t.Errorf("with status %d, acked is %v: %v", status, acked.Load(), err)
			}
		})
	}
}

func TestAStoppedWorkerReportsUntilItsStopTimeout(t *testing.T) {
	down := func(*http.Request) (*http.Response, error) { return respond(503, `{"error":"no_leader"}`) }
	simulate(t, "a", Options{RetryFor: time.Hour}, oneJob(down), func(t *testing.T, c *Client) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		began := time.Now()
		err := c.WorkWith(ctx, Queue{}, WorkOptions{StopTimeout: time.Minute}, func(context.Context, Job) error {
			stop()
			return errors.New("interrupted")
		})
		if took := time.Since(began); err != nil || took != time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestAWorkerAcknowledgesWithItsNextTake(t *testing.T) {
	var calls []string
	answer := func(r *http.Request) (*http.Response, error) {
		if calls = append(calls, path.Base(r.URL.Path)); len(calls) < 3 {
			return respond(200, `{"messages":[`+delivery+`]}`)
		}
		return respond(200, "{}")
	}
	simulate(t, "a", Options{}, oneJob(answer), func(t *testing.T, c *Client) {
		run := func(context.Context, Job) error { return nil }
		err := c.WorkWith(t.Context(), Queue{}, WorkOptions{Idle: time.Second}, run)
		if err != nil || !slices.Equal(calls, []string{"take", "take", "take"}) {
			t.Error(calls, err)
		}
	})
}

func TestAWorkerWarnsOfALimitWithoutFlooding(t *testing.T) {
	const (
		full = "the queue group g of t has reached its limit job_memory, so jobs may be held back"
		busy = "the queue group g of t has reached its limit max_in_flight, so jobs may be held back"
		held = "the queue group g of t is paused, so jobs may be held back"
		ends = "the worker ends as idle, but "
	)
	for limit, want := range map[string][]string{
		"":              nil,
		"job_memory":    {full, full, full, ends + full},
		"max_in_flight": {busy, ends + busy},
		"paused":        {held, ends + held},
	} {
		for _, keepJSON := range []bool{false, true} {
			var got []string
			note := func(err error) {
				if errors.Is(err, ErrQueueLimited) {
					got = append(got, err.Error())
				}
			}
			waitInVain := func(*http.Request) (*http.Response, error) {
				time.Sleep(time.Second)
				return respond(200, `{"messages":[],"limited":"`+limit+`"}`)
			}
			simulate(t, "a", Options{OnWarning: note}, waitInVain, func(t *testing.T, c *Client) {
				o := WorkOptions{Idle: 5 * warnEvery / 2, KeepJSON: keepJSON}
				err := c.WorkWith(t.Context(), Queue{Topic: "t", Group: "g"}, o, nil)
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("at %q: %v, with the warnings %q", limit, err, got)
				}
			})
		}
	}
}

func TestALimitIsNoNewsToAWorkerThatGetsJobs(t *testing.T) {
	answers := []string{`{"messages":[` + delivery + `],"limited":"job_memory"}`, `{"limited":"job_memory"}`}
	answer := func(*http.Request) (*http.Response, error) {
		if len(answers) == 0 {
			return respond(403, `{"error":"forbidden"}`)
		}
		next := answers[0]
		answers = answers[1:]
		return respond(200, next)
	}
	simulate(t, "a", Options{OnWarning: func(err error) { t.Error(err) }}, answer, func(t *testing.T, c *Client) {
		err := c.Work(t.Context(), Queue{}, func(context.Context, Job) error { return nil })
		if !errors.Is(err, ErrForbidden) {
			t.Error(err)
		}
	})
}
