package cli

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// roles is a network of servers that take every write, by their answer to /leader. Any other server is frozen.
type roles map[string]int

func (n roles) RoundTrip(r *http.Request) (*http.Response, error) {
	status, ok := n[r.URL.Host]
	if !ok {
		return slowLink(time.Hour).RoundTrip(r)
	}
	w := httptest.NewRecorder()
	if r.URL.Path == "/leader" {
		w.WriteHeader(status)
	}
	_, err := w.WriteString(r.URL.Host)
	return w.Result(), err
}

func TestWritesMoveToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newClient("a,frozen,b", "", "", time.Minute, t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			when, want string
			network    roles
		}{
			{"each is a single node", "aa", roles{"a": 200, "b": 200}},
			{"they are too old to say", "aa", roles{"a": 404, "b": 404}},
			{"the leader is not listed", "aa", roles{"a": 503, "b": 503}},
			{"b leads", "ab", roles{"a": 503, "b": 200}},
			{"b has handed over", "ba", roles{"a": 200, "b": 503}},
		} {
			c.http.Transport = step.network
			for _, want := range step.want {
				began := time.Now()
				by, _, err := c.do(t.Context(), call{method: http.MethodPut, path: "/x"})
				if string(by) != string(want) || time.Since(began) > 0 {
					t.Errorf("%s: %q answered after %v, want %c: %v", step.when, by, time.Since(began), want, err)
				}
				time.Sleep(time.Minute)
				synctest.Wait()
			}
		}
	})
}

// cutOff is a network in which one server knows no leader.
type cutOff string

func (n cutOff) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.URL.Host == string(n) && r.URL.Path != "/health" {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, err := w.WriteString(`{"error":"no_leader"}`)
	return w.Result(), err
}

func TestAServerWithoutALeaderDoesNotDelayTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newClient("a,b", "", "", time.Minute, t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		c.http.Transport = cutOff("a")
		began := time.Now()
		_, _, err = c.do(t.Context(), call{method: http.MethodPut, path: "/x"})
		if err != nil || time.Since(began) != retryPauseMin {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
