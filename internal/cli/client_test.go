package cli

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Readers of two partitions that are sent away together both go on at the next server.
func TestCallsThatFailTogetherMoveOnOnce(t *testing.T) {
	var asked atomic.Int32
	both := make(chan struct{})
	removed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			return
		}
		if asked.Add(1) == 2 {
			close(both)
		}
		<-both
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer removed.Close()
	c, err := newClient(removed.URL+","+stage(t)[0].URL, "", "", time.Minute, t.Logf)
	if err != nil {
		t.Fatal(err)
	}
	c.idleTimeout = time.Hour
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			if _, _, err := c.do(t.Context(), call{method: http.MethodGet, path: "/ready"}); err != nil {
				t.Error(err)
			}
		})
	}
	readers.Wait()
	if n := asked.Load(); n != 2 {
		t.Errorf("the removed node was asked %d times", n)
	}
}
