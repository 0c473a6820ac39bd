package client

// What is left behind when the caller or the client gives up.

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsWithShortDeadlinesFailOverToo(t *testing.T) {
	for _, a := range []string{"frozen", "frozen, and the leader is not listed", "cut off from its peers"} {
		simulate(t, "a,b", Options{}, func(r *http.Request) (*http.Response, error) {
			switch b := r.URL.Host == "b"; {
			case !b && (strings.HasPrefix(a, "frozen") || !isProbe(r)):
				return after(time.Hour, r)
			case r.URL.Path == "/leader" && (!b || strings.HasSuffix(a, "not listed")):
				return respond(503, "")
			}
			return respond(200, "{}")
		}, func(t *testing.T, c *Client) {
			var err error
			for range 30 {
				ctx, cancel := context.WithTimeout(t.Context(), suspectAfter/2)
				_, err = c.Produce(ctx, "t", Message{})
				cancel()
			}
			if err != nil {
				t.Errorf("%s: %v", a, err)
			}
		})
	}
}

func TestAWriteThatCannotBeRepeatedOutlastsAStall(t *testing.T) {
	for stall, want := range map[time.Duration]error{5 * time.Second: nil, 20 * time.Second: ErrUncertain} {
		simulate(t, "follower,leader", Options{}, func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "leader" || r.URL.Path == "/health" {
				return respond(200, "")
			}
			return after(stall, r)
		}, func(t *testing.T, c *Client) {
			if _, err := c.Do(t.Context(), write); !errors.Is(err, want) {
				t.Errorf("a stall of %v: %v", stall, err)
			}
		})
	}
}

func TestABatchThatMayBeStoredIsUncertainAndNotDoubled(t *testing.T) {
	for status, body := range map[int]string{
		503: `{"error":"overloaded","uncertain":true}`,
		507: `{"error":"memory_full","uncertain":true}`,
		200: `{"ok":true,"first_off`,
	} {
		stored := 0
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			if r.URL.Query().Has("idempotency_key") {
				return respond(400, `{"error":"needs_sealed"}`)
			}
			stored++
			return respond(status, body)
		}, func(t *testing.T, c *Client) {
			_, err := c.ProduceBatch(t.Context(), "rocket", []Message{{Key: []byte("a")}, {Key: []byte("b")}})
			if stored != 1 || !errors.Is(err, ErrUncertain) {
				t.Errorf("%d: stored %d times: %v", status, stored, err)
			}
		})
	}
}

func TestFailFastIsOnlyForAServerThatWasNeverThere(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Err: err} }
	for _, failures := range [][]error{
		{io.EOF, dial(syscall.ECONNREFUSED)}, {dial(os.ErrDeadlineExceeded)}, {dial(&net.DNSError{IsTemporary: true})},
	} {
		asked := 0
		simulate(t, "a", Options{FailFast: true}, func(*http.Request) (*http.Response, error) {
			asked++
			if asked <= len(failures) {
				return nil, failures[asked-1]
			}
			return respond(200, "")
		}, func(t *testing.T, c *Client) {
			if _, err := c.Do(t.Context(), Request{Path: "/x"}); err != nil {
				t.Errorf("after %v: %v", failures, err)
			}
		})
	}
}

func TestAnAbandonedHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := New("https://frozen", Options{})
		near, far := net.Pipe()
		defer far.Close()
		transport := c.transport.(*http.Transport)
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return near, nil }
		c.probe(c.servers[0])
		_ = far.SetDeadline(time.Now().Add(time.Hour))
		if _, err := io.ReadAll(far); err != nil {
			t.Error(err)
		}
	})
}

func TestAWorkerThatStopsReleasesTheJobsOnTheirWay(t *testing.T) {
	var released atomic.Int32
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "release" {
			released.Add(1)
		}
		if !sleep(r.Context(), 20*time.Millisecond) {
			return nil, r.Context().Err()
		}
		return respond(200, `{"messages":[{"id":"j","receipt":"r"}]}`)
	}, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := c.Work(ctx, Queue{}, nil); err != nil || released.Load() != 1 {
			t.Errorf("%d released: %v", released.Load(), err)
		}
	})
}

func TestAConsumerThatStopsLearnsOfALostCommit(t *testing.T) {
	simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
		if path.Base(r.URL.Path) == "commit" {
			return respond(503, `{"error":"no_leader"}`)
		}
		return respond(200, `{"generation":1,"messages":[{}]}`)
	}, func(t *testing.T, c *Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var last error
		for _, last = range c.Consume(ctx, Group{}) {
			cancel()
		}
		if !errors.Is(last, ErrUncertain) {
			t.Error(last)
		}
	})
}

func TestAMemberOutlastsOneOfItsTopics(t *testing.T) {
	for _, code := range []string{"unknown_topic", "unknown_partition"} {
		joins := 0
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			switch path.Base(r.URL.Path) {
			case "commit":
				return respond(404, `{"error":"`+code+`"}`)
			case "join":
				joins++
			case "poll":
				time.Sleep(time.Second)
			}
			return respond(200, `{"generation":1,"messages":[{}]}`)
		}, func(t *testing.T, c *Client) {
			for _, err := range c.Consume(t.Context(), Group{}) {
				if err != nil {
					t.Error(err)
				} else if joins == 2 {
					break
				}
			}
		})
	}
}

func TestTheKeyOfAnotherBatchGivesNoPositions(t *testing.T) {
	simulate(t, "a", Options{}, func(*http.Request) (*http.Response, error) {
		return respond(200, `{"count":2,"duplicate":true}`)
	}, func(t *testing.T, c *Client) {
		for n := 1; n <= 3; n++ {
			at, err := c.ProduceBatch(t.Context(), "t", make([]Message, n), IdempotencyKey("k"))
			if (err == nil) != (n == 2) {
				t.Errorf("%d messages: %v, %v", n, at, err)
			}
		}
	})
}
