package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"ayder/test/testkit"
)

var sessionKey = regexp.MustCompile(`^([A-Z2-7]{13})\.(\d+)\.[A-Z2-7]{8}$`)

// attempts notes requests as "a1 first": a letter for the session, the call's number, and the header. A key that is no
// session's is noted as it is.
type attempts struct {
	mu       sync.Mutex
	sessions []string
	keys     map[string]bool
	seen     []string
}

// note returns the number of requests so far.
func (a *attempts) note(r *http.Request) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := r.URL.Query().Get(keyParameter)
	if a.keys == nil {
		a.keys = map[string]bool{}
	}
	a.keys[key] = true
	if m := sessionKey.FindStringSubmatch(key); m != nil {
		if !slices.Contains(a.sessions, m[1]) {
			a.sessions = append(a.sessions, m[1])
		}
		key = fmt.Sprintf("%c%s", 'a'+slices.Index(a.sessions, m[1]), m[2])
	}
	a.seen = append(a.seen, strings.TrimSpace(key+" "+r.Header.Get(sessionHeader)))
	return len(a.seen)
}

func (a *attempts) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.seen, ", ")
}

// writes are the calls that make a key.
var writes = map[string]func(context.Context, *Client, ...ProduceOption) error{
	"Produce": func(ctx context.Context, c *Client, o ...ProduceOption) error {
		_, err := c.Produce(ctx, "t", Message{}, o...)
		return err
	},
	"ProduceBatch": func(ctx context.Context, c *Client, o ...ProduceOption) error {
		_, err := c.ProduceBatch(ctx, "t", []Message{{}}, o...)
		return err
	},
	"Atomic": func(ctx context.Context, c *Client, o ...ProduceOption) error {
		_, err := c.Atomic(ctx, []Op{ProduceOp("t", Message{})}, o...)
		return err
	},
	"Producer": func(ctx context.Context, c *Client, _ ...ProduceOption) error {
		life, end := context.WithCancel(context.Background()) // It would outlive any outage.
		defer end()
		p := c.NewProducer(life, "t", ProducerOptions{})
		return errors.Join(p.Send(ctx, Message{}), p.Flush(ctx))
	},
}

// Each case is a call whose attempts get these statuses, and one more that succeeds. An attempt takes a second, and so
// does the pause after it.
func TestSessionsThroughFailures(t *testing.T) {
	codes := map[int]string{400: "bad_json", 409: "uncertain", 503: "overloaded", 504: "commit_timeout"}
	for _, tt := range []struct {
		statuses          []int
		want              string
		failed, uncertain bool
	}{
		{[]int{200}, "a1 first, a2 first", false, false},
		{[]int{400}, "a1 first, a2 first", true, false},
		{[]int{503, 200}, "a1 first, a1 first, a2 first", false, false},
		{[]int{503, 504, 504, 200}, "a1 first, a1 first, a1 retry_ms=2000, a1 retry_ms=4000, a2 first", false, false},
		{[]int{504, 400}, "a1 first, a1 retry_ms=2000, a2 first", true, true},
		{[]int{504, 409}, "a1 first, a1 retry_ms=2000, b1 first", true, true},
		{[]int{409, 200}, "a1 first, b1 first, b2 first", false, false},
		{[]int{409, 409}, "a1 first, b1 first, c1 first", true, false},
	} {
		for name, call := range writes {
			var got attempts
			simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
				time.Sleep(time.Second)
				if n := got.note(r); n <= len(tt.statuses) && tt.statuses[n-1] != 200 {
					status := tt.statuses[n-1]
					return respond(status, fmt.Sprintf(`{"error":%q}`, codes[status]), "Retry-After", "1")
				}
				return respond(200, "{}")
			}, func(t *testing.T, c *Client) {
				err := call(t.Context(), c)
				if (err != nil) != tt.failed || errors.Is(err, ErrUncertain) != tt.uncertain {
					t.Errorf("%s, %v: %v", name, tt.statuses, err)
				}
				calls := len(slices.Compact(regexp.MustCompile(`\b[a-c]\d`).FindAllString(tt.want, -1)))
				if err := call(t.Context(), c); err != nil || got.String() != tt.want || len(got.keys) != calls {
					t.Errorf("%s, %v: %s with %d keys: %v", name, tt.statuses, &got, len(got.keys), err)
				}
			})
		}
	}
}

func TestSessionsGrowOnlyWithConcurrentCalls(t *testing.T) {
	var got attempts
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		got.note(r)
		return after(time.Second, r)
	}, func(t *testing.T, c *Client) {
		var callers sync.WaitGroup
		for i := range 4 {
			callers.Go(func() {
				for range 10 { // Some are given up.
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*400*time.Millisecond)
					_, _ = c.Produce(ctx, "t", Message{})
					cancel()
				}
			})
		}
		callers.Wait()
		if calls := slices.Compact(slices.Sorted(slices.Values(got.seen))); len(got.sessions) != 4 || len(calls) != 40 {
			t.Error(&got)
		}
	})
	var idle idleSessions
	for range idleSessionsMax + 1 {
		idle.push(keySession{})
	}
	if len(idle.stack) != idleSessionsMax {
		t.Errorf("%d idle sessions", len(idle.stack))
	}
	original := newKeySession()
	clone := original
	if original.next().key == clone.next().key {
		t.Error("a cloned machine would repeat its original's key")
	}
}

func TestAQuickProduceKeepsItsSession(t *testing.T) {
	var got attempts
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch got.note(r) {
		case 3:
			time.Sleep(2 * quickWait)
		case 4:
			panic(http.ErrAbortHandler)
		case 6:
			http.Error(w, `{"error":"uncertain"}`, http.StatusConflict)
			return
		}
		fmt.Fprint(w, `{"ok":true,"offset":17,"partition":3}`)
	}))
	defer s.Close()
	c, _ := New(s.URL, Options{})
	defer c.Close()
	for _, options := range [][]ProduceOption{nil, nil, nil, nil, nil, {IdempotencyKey("mine")}, nil} {
		if _, err := c.Produce(t.Context(), "t", Message{}, options...); err != nil {
			t.Fatal(err)
		}
	}
	const want = `^a1 first, a2 first, a3 first, a4 first, a4 retry_ms=[1-9]\d+, a5 first, b1 first, mine, b2 first$`
	if !regexp.MustCompile(want).MatchString(got.String()) {
		t.Error(&got)
	}
}

func TestOnlyTheCallersKeyMakesADuplicate(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		used := r.URL.Query().Get(keyParameter) != "new"
		if r.URL.Query().Has("") {
			t.Errorf("the option is in %s", r.URL)
		}
		fmt.Fprintf(w, `{"ok":true,"offset":17,"partition":3,"count":1,"duplicate":%v}`, used)
	}))
	defer s.Close()
	c, _ := New(s.URL, Options{})
	defer c.Close()
	for _, name := range []string{"Produce", "ProduceBatch", "Atomic", "Produce"} { // The last finds a connection open.
		for _, key := range []string{"used", "new", ""} {
			duplicate := key != "used"
			options := []ProduceOption{ReportDuplicate(&duplicate)}
			if key != "" {
				options = append(options, IdempotencyKey(key))
			}
			if err := writes[name](t.Context(), c, options...); err != nil || duplicate != (key == "used") {
				t.Errorf("%s with the key %q: duplicate is %v: %v", name, key, duplicate, err)
			}
		}
	}
}

func refuseDial(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func stallDial(r *http.Request) (*http.Response, error) {
	_, err := after(time.Hour, r)
	return nil, &net.OpError{Op: "dial", Err: err}
}

func stallResponse(r *http.Request) (*http.Response, error) { return after(time.Hour, r) }

// Programs compare the error with ==.
func TestADeadlineWithoutAFailureOrADoubtIsTheContextsOwnError(t *testing.T) {
	get := func(ctx context.Context, c *Client, _ ...ProduceOption) error {
		_, err := c.Do(ctx, Request{Path: "/"})
		return err
	}
	for _, tt := range []struct {
		what, servers string
		network       network
		call          func(context.Context, *Client, ...ProduceOption) error
	}{
		{"a slow read", "a", stallResponse, get},
		{"a read without a connection", "a", stallDial, get},
		{"a write without a connection", "a", stallDial, writes["Produce"]},
		{"a write that waits for the health check", "a,b", stallResponse, writes["Atomic"]},
	} {
		simulate(t, tt.servers, Options{}, tt.network, func(t *testing.T, c *Client) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := tt.call(ctx, c); err != context.DeadlineExceeded {
				t.Errorf("%s: %v", tt.what, err)
			}
		})
	}
}

func TestADeadlineSaysWhetherTheServerWasDownOrSlow(t *testing.T) {
	for _, tt := range []struct {
		what, servers string
		first, later  network
		want          error
		uncertain     bool
	}{
		{"down", "a", refuseDial, refuseDial, ErrUnreachable, false},
		{"down, and then cut off", "a", refuseDial, stallDial, ErrUnreachable, false},
		{"slow", "a", stallResponse, refuseDial, ErrTimeout, true},
		{"down, and then slow", "a", refuseDial, stallResponse, ErrTimeout, true},
		{"down, and then too slow for the health check", "a,b", refuseDial, stallResponse, ErrTimeout, false},
	} {
		for name, call := range writes {
			if name == "Producer" && tt.what != "down" && tt.what != "slow" {
				continue // Flush knows only of the attempts that have ended.
			}
			var got attempts
			simulate(t, tt.servers, Options{}, func(r *http.Request) (*http.Response, error) {
				if got.note(r) == 1 {
					return tt.first(r)
				}
				return tt.later(r)
			}, func(t *testing.T, c *Client) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := call(ctx, c)
				if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, tt.want) ||
					errors.Is(err, ErrTimeout) == errors.Is(err, ErrUnreachable) ||
					errors.Is(err, ErrUncertain) != (tt.uncertain || name == "Producer") {
					t.Errorf("%s, %s: %v", tt.what, name, err)
				}
			})
		}
	}
}

// prompt answers every request at once.
type prompt struct{ net.Conn }

func (prompt) Write(b []byte) (int, error)     { return len(b), nil }
func (prompt) SetReadDeadline(time.Time) error { return nil }
func (prompt) Close() error                    { return nil }

func (prompt) Read(b []byte) (int, error) {
	return copy(b, "HTTP/1.1 200 OK\r\nContent-Length: 38\r\n\r\n"+`{"ok":true,"offset":17,"partition":31}`), nil
}

func TestAQuickProduceAllocatesOnlyItsKeyAndTarget(t *testing.T) {
	c, _ := New("a", Options{})
	conn := &directConn{Conn: prompt{}, server: c.servers[0], in: bufio.NewReader(prompt{})}
	conn.release()
	allocations := testing.AllocsPerRun(1000, func() {
		conn.usedAt = time.Now().Add(time.Hour) // So it is taken unchecked.
		if _, err := c.Produce(t.Context(), "t", Message{}); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 2 && !testkit.Race { // the race detector moves one more to the heap
		t.Errorf("%v allocations", allocations)
	}
}
