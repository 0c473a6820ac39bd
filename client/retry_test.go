package client

// Servers that fail at a chosen point, in virtual time.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// network answers for every server.
type network func(*http.Request) (*http.Response, error)

func (n network) RoundTrip(r *http.Request) (*http.Response, error) { return n(r) }

func respond(status int, body string, header ...string) (*http.Response, error) {
	r := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
	if len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}
	return r, nil
}

func after(d time.Duration, r *http.Request) (*http.Response, error) {
	if !sleep(r.Context(), d) {
		return nil, r.Context().Err()
	}
	return respond(200, "{}")
}

func isProbe(r *http.Request) bool { return r.URL.Path == "/health" || r.URL.Path == "/leader" }

// simulate also fails if the client leaves a goroutine behind.
func simulate(t *testing.T, servers string, o Options, n network, test func(*testing.T, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		o.Transport = n
		c, err := New(servers, o)
		if err != nil {
			t.Fatal(err)
		}
		test(t, c)
		time.Sleep(time.Minute)
	})
}

var write = Request{Method: http.MethodPut, Path: "/x"}

func TestWhatIsRetried(t *testing.T) {
	for _, first := range []struct {
		status             int
		code               string
		retried, uncertain bool
	}{
		{400, "bad_json", false, false},
		{409, "cas_mismatch", false, false},
		{429, "rate_limited", true, false},
		{500, "storage_failed", false, true},
		{502, "", true, true},
		{503, "", true, true},
		{503, "no_leader", true, false},
		{503, "leadership_lost", true, true},
		{504, "commit_timeout", true, true},
		{507, "disk_full", false, false},
	} {
		for _, idempotent := range []bool{false, true} {
			asked := 0
			simulate(t, "a", Options{}, func(*http.Request) (*http.Response, error) {
				asked++
				if asked > 1 {
					return respond(200, "")
				}
				return respond(first.status, fmt.Sprintf(`{"error":%q}`, first.code), "Retry-After", "3")
			}, func(t *testing.T, c *Client) {
				began := time.Now()
				_, err := c.Do(t.Context(), Request{Method: "PUT", Path: "/x", Idempotent: idempotent})
				ok := asked == 1 && errors.Is(err, Code(first.code)) && errors.Is(err, ErrUncertain) == first.uncertain
				if first.retried && (idempotent || !first.uncertain) {
					ok = err == nil && time.Since(began) == 3*time.Second
				}
				if !ok {
					t.Errorf("%+v, idempotent %v: %d requests: %v", first, idempotent, asked, err)
				}
			})
		}
	}
}

func TestNoServerIsAClearError(t *testing.T) {
	simulate(t, "a,b", Options{}, func(*http.Request) (*http.Response, error) {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}, func(t *testing.T, c *Client) {
		for _, limit := range []time.Duration{time.Second, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			_, err := c.Produce(ctx, "t", Message{})
			late := errors.Is(err, context.DeadlineExceeded)
			cancel()
			if !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUncertain) || late != (limit < retryDefault) {
				t.Errorf("within %v: %v", limit, err)
			}
		}
	})
}

func TestRetriesEndBeforeTheServerForgetsTheKey(t *testing.T) {
	keys := map[string]bool{}
	simulate(t, "a", Options{RetryFor: 1<<63 - 1}, func(r *http.Request) (*http.Response, error) {
		keys[r.URL.Query().Get("idempotency_key")] = true
		return nil, io.EOF
	}, func(t *testing.T, c *Client) {
		began := time.Now()
		_, err := c.Produce(t.Context(), "t", Message{})
		if took := time.Since(began); !errors.Is(err, ErrUncertain) || took.Round(time.Minute) != keyLifetime {
			t.Errorf("after %v: %v", took, err)
		}
		if len(keys) != 1 || keys[""] {
			t.Errorf("keys: %v", keys)
		}
	})
}

func TestASilentServerIsLeft(t *testing.T) {
	for _, silent := range []string{"from the start", "before the response", "within the response"} {
		for leads, limit := range map[int]time.Duration{200: time.Second / 2, 503: timeoutDefault + pauseMin} {
			simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
				switch {
				case r.URL.Host == "b" && r.URL.Path == "/leader":
					return respond(leads, "")
				case r.URL.Host == "b", r.URL.Path == "/health" && silent != "from the start":
					return respond(200, "whole")
				case r.Method == http.MethodPut:
					t.Error("a write that cannot be repeated went to a server that never responded")
				case !isProbe(r) && silent == "within the response":
					body, w := io.Pipe()
					context.AfterFunc(r.Context(), func() { w.CloseWithError(context.Canceled) })
					return &http.Response{StatusCode: 200, Body: body}, nil
				}
				return after(time.Hour, r)
			}, func(t *testing.T, c *Client) {
				q, began := Request{Path: "/x"}, time.Now()
				if silent == "from the start" {
					q = write
				}
				if r, err := c.Do(t.Context(), q); string(r.Body) != "whole" || time.Since(began) > limit {
					t.Errorf("silent %s, /leader %d: %q after %v: %v", silent, leads, r.Body, time.Since(began), err)
				}
			})
		}
	}
}

func TestAFrozenLeaderGetsOneProbeAtATime(t *testing.T) {
	var open atomic.Int32
	simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
		switch probe := r.URL.Path == "/leader"; {
		case r.URL.Host == "b" && probe:
			return respond(503, "")
		case r.URL.Host == "b", r.URL.Path == "/health":
			return respond(200, "")
		case probe:
			defer open.Add(-1)
			if n := open.Add(1); n > 1 {
				t.Errorf("%d probes are open", n)
			}
		}
		return after(time.Hour, r)
	}, func(t *testing.T, c *Client) {
		if _, err := c.Do(t.Context(), Request{Path: "/x"}); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowRequestsAtALiveServerGoOnAndShareTheirProbes(t *testing.T) {
	var probes atomic.Int32
	simulate(t, "follower,leader", Options{}, func(r *http.Request) (*http.Response, error) {
		switch {
		case !isProbe(r):
			return after(5*time.Second, r)
		case r.URL.Path == "/leader" && r.URL.Host == "follower":
			probes.Add(1)
			return respond(503, "")
		}
		return respond(200, "")
	}, func(t *testing.T, c *Client) {
		var writers sync.WaitGroup
		for range 100 {
			writers.Go(func() {
				if _, err := c.Do(t.Context(), write); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		if probes.Load() > 20 {
			t.Errorf("%d probes", probes.Load())
		}
	})
}

// A response may take RetryFor plus 30 s, and only the first request has to find out that it does.
func TestASlowServerGetsMoreTime(t *testing.T) {
	for _, servers := range []string{"a", "a,b,c"} {
		for _, retry := range []time.Duration{-1, 5 * time.Second, retryDefault} {
			for delay := 500 * time.Millisecond; delay < retry+lastTimeout; delay += 3 * time.Second {
				slow := func(r *http.Request) (*http.Response, error) { return after(delay, r) }
				simulate(t, servers, Options{RetryFor: retry}, slow, func(t *testing.T, c *Client) {
					for i := range 2 {
						start := time.Now()
						_, err := c.Do(t.Context(), Request{Path: "/x"})
						if took := time.Since(start); err != nil || (i > 0 && took != delay) {
							t.Errorf("%s, retry %v, delay %v: call %d took %v: %v", servers, retry, delay, i, took, err)
						}
					}
				})
			}
		}
	}
}

func TestWritesMoveToTheLeader(t *testing.T) {
	var roles map[string]int // by the response to /leader
	simulate(t, "a,frozen,b", Options{}, func(r *http.Request) (*http.Response, error) {
		switch {
		case r.URL.Host == "frozen":
			return after(time.Hour, r)
		case r.URL.Path == "/leader":
			return respond(roles[r.URL.Host], "")
		}
		return respond(200, r.URL.Host)
	}, func(t *testing.T, c *Client) {
		for _, step := range []struct {
			when, want string
			a, b       int
		}{
			{"each is a single node", "aa", 200, 200},
			{"a gateway hides /leader", "aa", 404, 404},
			{"the leader is not listed", "aa", 503, 503},
			{"b leads", "ab", 503, 200},
			{"b has handed over", "ba", 200, 503},
		} {
			roles = map[string]int{"a": step.a, "b": step.b}
			for _, want := range step.want {
				began := time.Now()
				if r, err := c.Do(t.Context(), write); string(r.Body) != string(want) || time.Since(began) > 0 {
					t.Errorf("%s: %q responded after %v, want %c: %v", step.when, r.Body, time.Since(began), want, err)
				}
				time.Sleep(time.Minute)
				synctest.Wait()
			}
		}
	})
}

func TestCallsLeaveAServerWithoutALeaderTogetherAndAtOnce(t *testing.T) {
	simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
		if r.URL.Host == "b" || isProbe(r) {
			return respond(200, "")
		}
		time.Sleep(pauseMin)
		return respond(503, `{"error":"no_leader"}`, "Retry-After", "1")
	}, func(t *testing.T, c *Client) {
		var writers sync.WaitGroup
		for range 2 {
			writers.Go(func() {
				began := time.Now()
				if _, err := c.Do(t.Context(), write); err != nil || time.Since(began) > 2*pauseMin {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		}
		writers.Wait()
	})
}

func TestWhereRedirectsTakeTheToken(t *testing.T) {
	redirecting := func(r *http.Request) (*http.Response, error) {
		if r.URL.Host == "a" {
			return respond(307, "", "Location", "http://leader/x")
		}
		return respond(200, r.URL.Host+" "+r.Header.Get("Authorization"))
	}
	for servers, want := range map[string]string{"a": "leader Bearer t", "https://a": "", "a,b": "b Bearer t"} {
		o := Options{Token: "t", NoRedirects: servers == "a,b"}
		simulate(t, servers, o, redirecting, func(t *testing.T, c *Client) {
			if r, err := c.Do(t.Context(), write); string(r.Body) != want || (err != nil) != (want == "") {
				t.Errorf("%s: %q, %v", servers, r.Body, err)
			}
		})
	}
}

func TestAProducerSendsNothingAfterAFailedBatch(t *testing.T) {
	asked := 0
	simulate(t, "a", Options{}, func(*http.Request) (*http.Response, error) {
		asked++
		time.Sleep(time.Second)
		return respond(507, `{"error":"disk_full"}`)
	}, func(t *testing.T, c *Client) {
		p, sent := c.NewProducer(t.Context(), "t", ProducerOptions{InFlight: 1, BatchBytes: 1}), 0
		for p.Send(t.Context(), Message{}) == nil {
			sent++
		}
		if err := p.Flush(t.Context()); !errors.Is(err, Code("disk_full")) || asked != 1 || sent != 2 {
			t.Errorf("%d requests for %d messages: %v", asked, sent, err)
		}
	})
}

func TestAWatchResumesOnlyFromACompleteState(t *testing.T) {
	const state = "event: reset\ndata: {}\n\nid:-1\n\nevent: put\ndata: {\"key\":\"a\"}\n\n"
	const change = "id: 8\nevent: delete\ndata: {\"key\":\"a\"}\n"
	streams := [][2]string{
		{noEvent, state}, {noEvent, state + "id: 7\nevent: synced\ndata: {}\n\n" + change}, {"7", change + "\n"},
	}
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		if id := r.Header.Get("Last-Event-ID"); len(streams) == 0 || id != streams[0][0] {
			return respond(400, id)
		}
		defer func() { streams = streams[1:] }()
		return respond(200, streams[0][1])
	}, func(t *testing.T, c *Client) {
		got := ""
		for change, err := range c.KV("n").Watch(t.Context(), "") {
			got += string(change.Kind) + " "
			if err != nil {
				got += err.Error()
			}
		}
		if got != "reset put reset put synced delete  HTTP 400: 8" {
			t.Error(got)
		}
	})
}

func TestAFrozenServerGetsFewProbes(t *testing.T) {
	var probes atomic.Int32
	simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
		probes.Add(1)
		<-r.Context().Done()
		return nil, r.Context().Err()
	}, func(t *testing.T, c *Client) {
		began := time.Now()
		for range 3 {
			c.leaderStatus(c.servers[0])
		}
		if took := time.Since(began); probes.Load() != 1 || took != 3*probeTimeout {
			t.Errorf("%d requests in %v", probes.Load(), took)
		}
	})
}
