package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	ayder "ayder/client"
	"ayder/internal/backoff"
)

// handling is a server without a network, so that time can be simulated. It goes on when its client has left.
type handling http.HandlerFunc

func (h handling) RoundTrip(r *http.Request) (*http.Response, error) {
	done := make(chan *http.Response, 1)
	go func() {
		w := httptest.NewRecorder()
		h(w, r)
		done <- w.Result()
	}()
	select {
	case resp := <-done:
		return resp, nil
	case <-r.Context().Done():
		return nil, context.Cause(r.Context())
	}
}

func (h handling) run(ctx context.Context, args ...string) (string, error) {
	var out strings.Builder
	s := &session{ctx: ctx, Streams: Streams{Out: &out, Err: &out}, getenv: noEnv}
	c, rest, _ := findCommand(args)
	flags, do := s.flags(c)
	err := errors.Join(flags.Parse(rest), s.setUp(flags))
	if err == nil {
		s.client.options.Transport = h
		err = do(s, flags.Args())
	}
	return out.String(), err
}

func TestFollowingAStreamOutlastsLongPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(10 * time.Minute)
		out, err := handling(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("live") {
				backoff.Sleep(r.Context(), 5*time.Minute)
			}
			if time.Now().After(end) {
				w.Header().Set(streamClosed, "true")
				fmt.Fprint(w, "late")
			}
		}).run(t.Context(), "stream", "read", "s", "-f")
		if out != "late" || err != nil {
			t.Errorf("printed %q: %v", out, err)
		}
	})
}

func TestInterruptedBenchLeavesNoTopic(t *testing.T) {
	for _, during := range []string{"/topics", "/produce", "/produce-ndjson"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var exists atomic.Bool
			_, err := handling(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, during) {
					interrupt()
					time.Sleep(time.Second)
				}
				exists.Store(r.Method != http.MethodDelete)
				fmt.Fprint(w, "{}")
			}).run(ctx, "bench", "--max-bytes=100", "--writers=2")
			time.Sleep(time.Minute)
			if exists.Load() || !errors.Is(err, context.Canceled) {
				t.Errorf("during %s: the topic exists: %t: %v", during, exists.Load(), err)
			}
		})
	}
}

func TestWaitingDoesNotAdviseAnAddressThatIsSet(t *testing.T) {
	for server, advised := range map[string]bool{serverDefault: true, "http://127.0.0.1:7001": false} {
		var out strings.Builder
		s := &session{Streams: Streams{Err: &out}, server: server}
		s.waitingFor("a node", func(error) bool { return true })(withHint(ayder.ErrUnreachable))
		if strings.Contains(out.String(), "--server") != advised {
			t.Errorf("%s: %s", server, &out)
		}
	}
}
