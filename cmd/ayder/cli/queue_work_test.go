package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"sync/atomic"
	"testing"
	"time"
)

// The server ends each long poll early, as it does when --idle is longer than takeWait.
func TestAWorkerIsNotIdleWhileItsJobRuns(t *testing.T) {
	t.Parallel()
	const idle = 100 * time.Millisecond
	var acked atomic.Pointer[time.Time]
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "ack" {
			acked.Store(new(time.Now()))
		}
		if acked.Load() == nil {
			fmt.Fprint(w, `{"messages":[{"id":"j","receipt":"r"}]}`)
		} else {
			fmt.Fprint(w, `{}`)
		}
	}))
	defer s.Close()
	args := []string{"queue", "work", "t", "g", "--server", s.URL, "--idle", idle.String(), "--", "sleep", "0.1"}
	if code := Run(t.Context(), args, func(string) string { return "" }, Streams{Err: t.Output()}); code != 0 {
		t.Fatal("exit status", code)
	}
	if waited := time.Since(*acked.Load()); waited < idle {
		t.Errorf("it exited %v after its job", waited)
	}
}
