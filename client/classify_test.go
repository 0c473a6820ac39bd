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
	i.run(t, Options{}, func(t *testing.T, c *Client) {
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
