package client

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

func TestATokenWithARequestLimitGetsOneSmallBatchAtATime(t *testing.T) {
	for limits, saves := range map[string]bool{"": false, "bytes=1M/s": false, "rate=50/s": true, "daily=5M": true} {
		var asked, batches atomic.Int32
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			time.Sleep(producerTrip)
			if r.URL.Path == "/broker/token" {
				asked.Add(1)
				return respond(200, fmt.Sprintf(`{"limits":%q}`, limits))
			}
			batches.Add(1)
			return respond(200, `{"durable":true}`)
		}, func(t *testing.T, c *Client) {
			p := c.NewProducer(t.Context(), "t", ProducerOptions{})
			submitAll(t, p, numbered(1600)) // for ten round trips
			mustSucceed(t, p.Close(t.Context()))
			if n := batches.Load(); asked.Load() != 1 || (saves && n > 14) || (!saves && n < 100) {
				t.Errorf("%q: %d batches and %d questions", limits, n, asked.Load())
			}
		})
	}
}
