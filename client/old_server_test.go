package client

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
)

// wantOldServer also expects err to match the server's refusals.
func wantOldServer(t *testing.T, err error, refusals ...Code) {
	t.Helper()
	if !errors.Is(err, ErrOldServer) || !strings.Contains(err.Error(), "needs a server of version 0.8.0 or newer") ||
		(len(refusals) > 0 && !hasCode(err, refusals...)) {
		t.Errorf("%v, want ErrOldServer and %q", err, refusals)
	}
}

func lastError[T any](loop iter.Seq2[T, error]) (last error) {
	for _, last = range loop {
	}
	return last
}

func refusing(status int, code string) network {
	return func(*http.Request) (*http.Response, error) { return respond(status, `{"error":"`+code+`"}`) }
}

func TestACallSaysThatItsServerIsOld(t *testing.T) {
	simulate(t, "a", Options{}, refusing(400, "unknown_field"), func(t *testing.T, c *Client) {
		wantOldServer(t, lastError(c.Consume(t.Context(), Group{Start: AtEnd()})), "unknown_field")
	})
	simulate(t, "a", Options{}, refusing(404, "not_found"), func(t *testing.T, c *Client) {
		_, err := c.SQL(t.Context(), "SELECT 1")
		wantOldServer(t, err, "not_found")
	})
	simulate(t, "a", Options{}, refusing(400, "unknown_parameter"), func(t *testing.T, c *Client) {
		_, err := c.CheckOffset(t.Context(), "t", Position{Offset: 1}, "h")
		wantOldServer(t, err, "unknown_parameter")
		stored := Reader{From: Position{Offset: 1}, History: "h"}
		wantOldServer(t, lastError(c.ReadFrom(t.Context(), stored)), "unknown_parameter")
	})
}

func TestAMistypedParameterIsNotBlamedOnTheServer(t *testing.T) {
	simulate(t, "a", Options{}, refusing(400, "unknown_parameter"), func(t *testing.T, c *Client) {
		_, err := c.Do(t.Context(), Request{Path: "/", Query: url.Values{"limt": {"1"}}})
		mistyped := PageReader{Query: func(query url.Values) { query.Set("limt", "1") }}
		for _, err := range []error{err, lastError(c.ReadPages(t.Context(), mistyped))} {
			if !errors.Is(err, Code("unknown_parameter")) || errors.Is(err, ErrOldServer) {
				t.Error(err)
			}
		}
	})
}

func TestAMistypedParameterBesideAHistoryIsNotBlamedOnTheServer(t *testing.T) {
	refusesOnlyTheMistake := func(*http.Request) (*http.Response, error) {
		return respond(400, `{"error":"unknown_parameter","message":"unknown query parameter \"limt\""}`)
	}
	simulate(t, "a", Options{}, refusesOnlyTheMistake, func(t *testing.T, c *Client) {
		mistyped := PageReader{Query: func(query url.Values) { query.Set("limt", "1") }}
		mistyped.From, mistyped.History = Position{Offset: 1}, "h"
		if err := lastError(c.ReadPages(t.Context(), mistyped)); errors.Is(err, ErrOldServer) {
			t.Error(err)
		}
	})
}

func TestAReaderEndsAtWhatAnOldServerLacks(t *testing.T) {
	withoutStreams := &ticking{old: true}
	simulate(t, "a", Options{}, withoutStreams.serve, func(t *testing.T, c *Client) {
		wantOldServer(t, lastError(c.Read(t.Context(), "t", Position{})), "unknown_parameter")
	})
	withoutStreams.wantStreams(t, "0 100")

	withoutGroups := committingPages(func() (*http.Response, error) { return respond(404, `{"error":"not_found"}`) })
	simulate(t, "a", Options{}, withoutGroups, func(t *testing.T, c *Client) {
		for page, err := range c.ReadPages(t.Context(), PageReader{Group: "g", CommitEachPage: true}) {
			if err != nil {
				wantOldServer(t, err, "not_found")
			} else {
				page.Done(1)
			}
		}
	})
}

// A handler must not get message after message. What it has not got is stored once, and the rest not at all.
func TestAProducerStopsAtAnOldServer(t *testing.T) {
	for _, handles := range []bool{false, true} {
		l := orderedLog{fault: func(r *http.Request) (*http.Response, error) {
			if r.URL.Query().Has(afterParameter) {
				return respond(400, `{"error":"unknown_parameter"}`)
			}
			return nil, nil
		}}
		l.run(t, Options{}, func(t *testing.T, c *Client) {
			var o ProducerOptions
			var back []*Failure
			if handles {
				o.OnFailure = func(_ context.Context, f *Failure) { back = append(back, f) }
			}
			p := c.NewProducer(t.Context(), "t", o)
			accepted := len(submitAll(t, p, numbered(5000)))
			err := p.Flush(t.Context())
			wantOldServer(t, err, "unknown_parameter")
			stopped, is := errors.AsType[*StoppedError](err)
			if !is || errors.Is(err, ErrUncertain) {
				t.Fatal(err)
			}
			l.want(t, numbered(int(stopped.Stored)))
			if back = slices.AppendSeq(back, stopped.Failures()); int(stopped.Stored)+len(back) != accepted {
				t.Errorf("of %d messages, %d are stored and %d handed back", accepted, stopped.Stored, len(back))
			}
		})
	}
}

func TestAWorkerReleasesTheJobsOfAnOldServer(t *testing.T) {
	for _, o := range []WorkOptions{{}, {OnError: func(string, *Job, error) {}}} {
		var calls []string
		simulate(t, "a", Options{}, func(r *http.Request) (*http.Response, error) {
			calls = append(calls, path.Base(r.URL.Path))
			return respond(200, `{"messages":[{"receipt":"r"}]}`)
		}, func(t *testing.T, c *Client) {
			wantOldServer(t, c.WorkWith(t.Context(), Queue{}, o, func(context.Context, Job) error {
				t.Error("a job has run without its id")
				return nil
			}))
		})
		if !slices.Equal(calls, []string{"take", "release"}) {
			t.Error(calls)
		}
	}
}
