package client

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"
)

func TestAGatewaysErrorForAStoredBatchDoublesNothing(t *testing.T) {
	for status, wantFailures := range map[int]int{403: 1, 408: 0, 500: 0, 520: 0} {
		l := orderedLog{firsts: map[string]int{}}
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			l.mu.Lock()
			first := len(l.values) == 0 && !r.URL.Query().Has(afterParameter)
			l.mu.Unlock()
			resp, err := l.serve(r)
			if !first {
				return resp, err
			}
			return respond(status, "<html>")
		}, func(t *testing.T, c *Client) {
			failures := 0
			p := c.NewProducer(t.Context(), "t", ProducerOptions{
				OnFailure: func(context.Context, *Failure) { failures++ },
			})
			submitAll(t, p, numbered(50))
			mustSucceed(t, p.Close(t.Context()))
			l.want(t, numbered(50))
			if failures != wantFailures {
				t.Errorf("%d: %d failures", status, failures)
			}
		})
	}
}

func TestOnlyATaskWaitsForALateTokenAndOnlyIfOneHasWorked(t *testing.T) {
	var i issuer
	i.run(t, Options{WaitForToken: true}, func(t *testing.T, c *Client) {
		task, began := Request{Path: "/x", Budget: new(Budget)}, time.Now()
		i.set("a", giving("wrong"))
		if _, err := c.Do(t.Context(), task); !errors.Is(err, ErrUnauthorized) || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		i.set("a", giving("a"))
		i.writes(t, c, nil, 1, "wrong", "a")
		i.set("b", giving("a"))
		i.writes(t, c, ErrUnauthorized, 1, "a")
		time.AfterFunc(4*time.Second, func() { i.set("b", giving("b")) })
		_, err := c.Do(t.Context(), task)
		mustSucceed(t, err)
	})
}

func TestALastingRefusalEndsARequestOfATaskWhoseOthersSucceed(t *testing.T) {
	warnings, budget := 0, new(Budget)
	simulate(t, "a", Options{OnWarning: func(error) { warnings++ }}, func(*http.Request) (*http.Response, error) {
		budget.renew()
		return respond(500, "<html>")
	}, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*c.options.RetryFor)
		defer cancel()
		_, err := c.Do(ctx, Request{Path: "/x", Budget: budget})
		if ctx.Err() != nil || warnings == 0 {
			t.Errorf("after %d warnings: %v", warnings, err)
		}
	})
}

func TestASubmissionFailsIfItsTokenIsNeverRenewed(t *testing.T) {
	for waits, limit := range map[bool]time.Duration{false: time.Second, true: 2 * time.Minute} {
		var i issuer
		i.run(t, Options{WaitForToken: waits}, func(t *testing.T, c *Client) {
			i.set("a", giving("a"))
			i.writes(t, c, nil, 1, "a")
			i.set("b", giving("a"))
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			s, err := c.NewProducer(t.Context(), "t", ProducerOptions{}).Submit(ctx, Message{})
			mustSucceed(t, err)
			if _, err := s.Wait(ctx); !errors.Is(err, ErrUnauthorized) || ctx.Err() != nil {
				t.Errorf("WaitForToken %t: %v", waits, err)
			}
		})
	}
}
