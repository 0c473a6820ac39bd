package client

import (
	"crypto/rand"
	"net/http"
	"sync"
	"testing"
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
