package client

import (
	"crypto/rand"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
)

// limited is a proxy in front of s. It answers a batch itself if that is too large, or if fault gives a status.
func limited(s *rowServer, bytesMax int64, fault func(*http.Request) (status int)) network {
	var mu sync.Mutex
	return func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPost && fault != nil {
			mu.Lock()
			status := fault(r)
			mu.Unlock()
			if status != 0 {
				return respond(status, "")
			}
		}
		if r.ContentLength > bytesMax {
			return respond(http.StatusRequestEntityTooLarge, "")
		}
		return s.serve(r)
	}
}

// repeating returns keyed messages whose values repeat each other, and nothing of themselves.
func repeating(count, size int) []Message {
	messages := withKeys(zeros(count, size))
	rand.Read(messages[0].Value)
	return messages
}

func TestABatchWhoseRowsAreTooLargeIsCompressedAsAWhole(t *testing.T) {
	s := rowServer{partitions: 100}
	simulate(t, "a", Options{}, limited(&s, 50<<10, nil), func(t *testing.T, c *Client) {
		for _, count := range []int{10, 10, 400} {
			_, err := c.ProduceBatch(t.Context(), "t", repeating(count, 1000))
			mustSucceed(t, err)
		}
	})
}

// A batch that may be stored cannot be halved any more, so it must pass wherever one of the usual size does.
func TestAGrownBatchSurvivesALostResponseBehindAProxy(t *testing.T) {
	testkit.Slow(t)
	noise := withKeys(zeros(5000, 0))
	for i := range noise {
		noise[i].Value = make([]byte, 1000)
		rand.Read(noise[i].Value)
	}
	usual, small := withKeys(zeros(5000, 1000)), withKeys(zeros(30_000, 64))
	for name, tt := range map[string]struct {
		servers       string
		before, after []Message
		older, drops  bool
	}{
		"another server":             {servers: "a,b", before: usual, after: usual},
		"it does not compress":       {servers: "a", before: usual, after: noise},
		"a leader without rows":      {servers: "a", before: small, after: small, older: true},
		"large bodies get no answer": {servers: "a", before: usual, after: usual, drops: true},
	} {
		t.Run(name, func(t *testing.T) {
			var outageEnds atomic.Pointer[time.Time]
			untilOutage := -1 // requests
			s := rowServer{partitions: 100, refuse: func(form string, _ int) (int, string) {
				if tt.older && outageEnds.Load() != nil && form == "100rows" {
					return 400, "bad_ndjson"
				}
				return 0, ""
			}}
			proxy := limited(&s, batchBytesDefault, func(r *http.Request) int {
				untilOutage--
				if untilOutage == 0 {
					outageEnds.Store(new(time.Now().Add(time.Second)))
				}
				if ends := outageEnds.Load(); (ends != nil && time.Now().Before(*ends) && r.URL.Hostname() == "a") ||
					(tt.drops && r.ContentLength > batchBytesDefault) {
					return http.StatusBadGateway
				}
				return 0
			})
			simulate(t, tt.servers, Options{OnWarning: func(error) {}}, proxy, func(t *testing.T, c *Client) {
				p := c.NewProducer(t.Context(), "t", ProducerOptions{})
				send := func(messages []Message) {
					for _, m := range messages {
						mustSucceed(t, p.Send(t.Context(), m))
					}
					mustSucceed(t, p.Flush(t.Context()))
				}
				// A short last batch takes the size back.
				for count := len(tt.before); p.window.size.bytes < 2*batchBytesDefault; count -= count / 10 {
					if count < 1000 {
						t.Fatal("the batches do not grow")
					}
					send(tt.before[:count])
				}
				untilOutage = 2 // The first batch leaves before it is full.
				send(tt.after)
			})
		})
	}
}
