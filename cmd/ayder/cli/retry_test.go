package cli

// Servers that fail at a chosen point, and input that does. The same commands against real
// servers, behind a network that loses answers, are in test/integration/client_faults_test.go.

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"ayder/internal/backoff"
	"ayder/test/testkit"
)

func serve(t *testing.T, h http.HandlerFunc) string {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func noEnv(string) string { return "" }

// slowLink delivers every answer after the same delay.
type slowLink time.Duration

func (d slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if !backoff.Sleep(r.Context(), time.Duration(d)) {
		return nil, context.Cause(r.Context())
	}
	return httptest.NewRecorder().Result(), nil
}

func TestWhatStoresNothingIsNotUncertain(t *testing.T) {
	server := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for _, command := range []string{"query -", "produce t --batch=9", "produce t --json"} { // produce only gets to ask
		var said strings.Builder
		code := Run(t.Context(), append(strings.Fields(command), "--retry=0s", "--server", server), noEnv,
			Streams{In: strings.NewReader("{}"), Err: &said})
		if code != 1 || strings.Contains(said.String(), errUncertain.Error()) {
			t.Errorf("%s: exit status %d: %s", command, code, &said)
		}
	}
}

// Whether a 503 had an effect is said in its body.
func TestAWriteIsNotRepeatedAfterHalfAnAnswer(t *testing.T) {
	var asked atomic.Int32
	out, code := run(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"ok":false,"error":"leadership_l`)
	}), "kv", "put", "n", "k", "v")
	if code != 1 || asked.Load() != 1 || !strings.Contains(out, errUncertain.Error()) {
		t.Errorf("exit status %d after %d requests: %s", code, asked.Load(), out)
	}
}

func TestWatchPrintsEachChangeOnceWhereverItBreaks(t *testing.T) {
	testkit.Slow(t)
	const event = "id: 8\nevent: put\ndata: {\"key\":\"a\"}\n\n"
	cuts := []int{0, len(event) - 5, len(event) - 1, len(event)}
	var streams atomic.Int32
	out, _ := run(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch last := r.Header.Get("Last-Event-ID"); {
		case !r.URL.Query().Has("watch"):
			fmt.Fprint(w, `{"last_event_id":"7"}`)
		case last == "7":
			fmt.Fprint(w, event[:cuts[streams.Add(1)-1]])
		default:
			fmt.Fprintf(w, "event: error\ndata: after %s\n\n", last)
		}
	}), "kv", "watch", "n")
	if out != "{\"key\":\"a\"}\nayder: the server ended the stream: after 8\n" {
		t.Errorf("%q", out)
	}
}

func TestConsumeLeavesAFollowerThatIsBehind(t *testing.T) {
	out, code := run(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Get("offset") == "earliest":
			fmt.Fprint(w, `{"messages":[{"value_b64":"YQ=="}],"next_offset":1}`)
		case query.Has("consistency"):
			fmt.Fprint(w, `{"messages":[{"value_b64":"Yg=="}],"next_offset":2}`)
		default:
			w.WriteHeader(http.StatusRequestedRangeNotSatisfiable)
		}
	}), "consume", "t", "--partition", "0", "--limit", "2")
	if code != 0 || out != "a\nb\n" {
		t.Errorf("exit status %d: %q", code, out)
	}
}

// The input stays open: the failure alone has to end the run.
func TestNoLineOfAKeyFollowsOneThatFailed(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); string(body) {
		case "bad":
			w.WriteHeader(http.StatusBadRequest)
		case "later":
			t.Error("a later line of the key was sent")
		}
		fmt.Fprint(w, "{}")
	})
	for _, text := range []string{"k:good\nk:bad\n", "k:good\nk:bad\nk:later\n"} {
		open, w := io.Pipe()
		var said strings.Builder
		code := Run(t.Context(), strings.Fields("produce t --key-separator : --batch 1 --server "+server), noEnv,
			Streams{In: io.MultiReader(strings.NewReader(text), open), Err: &said})
		w.Close()
		if code != 1 || !strings.Contains(said.String(), "up to line 2 ") {
			t.Errorf("exit status %d: %s", code, &said)
		}
	}
}

func TestAnInterruptEndsTheWaitForInput(t *testing.T) {
	server := serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("half the input went to %s", r.URL) })
	for _, command := range []string{
		"produce t", "produce t --whole", "produce t --key-separator :", "kv put n k", "query -", "schema add -",
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		in, w := io.Pipe()
		go func() {
			fmt.Fprint(w, "k:half a li")
			interrupt()
		}()
		var said strings.Builder
		code := Run(ctx, append(strings.Fields(command), "--server", server), noEnv, Streams{In: in, Err: &said})
		w.Close()
		if code != 1 || !strings.Contains(said.String(), "interrupted") {
			t.Errorf("%s: exit status %d: %s", command, code, &said)
		}
	}
}

func TestAPipeThatEndsJustBeforeTheSignalIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe, err := fstest.MapFS{"pipe": {Data: []byte("half"), Mode: fs.ModeNamedPipe}}.Open("pipe")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := io.ReadAll(newInterruptible(ctx, pipe)); err != errInterrupted {
			t.Errorf("the input ended with %v", err)
		}
	})
}

func TestConsumeGoesOnAfterAPageThatItsFilterLeftEmpty(t *testing.T) {
	out, code := run(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Get("key") != "ab" || query.Get("key_prefix") != "a" || query.Get("header") != "n:v=1":
			w.WriteHeader(http.StatusBadRequest)
		case query.Get("offset") == "9":
			fmt.Fprint(w, `{"messages":[{"value_b64":"YQ=="}],"next_offset":10}`)
		default:
			fmt.Fprint(w, `{"messages":[],"next_offset":9,"truncated":true}`)
		}
	}), "consume", "t", "--partition=0", "--limit=1", "--key=ab", "--key-prefix=a", "--header=n=v=1")
	if code != 0 || out != "a\n" {
		t.Errorf("exit status %d: %q", code, out)
	}
}

func TestARateLimitOnlySlowsConsume(t *testing.T) {
	var asked atomic.Int32
	out, code := run(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		fmt.Fprint(w, `{"messages":[{"value_b64":"YQ=="}]}`)
	}), "consume", "t", "--partition", "0", "--limit", "1", "--retry", "1ms", "-q")
	if code != 0 || out != "a\n" {
		t.Errorf("exit status %d: %q", code, out)
	}
}

func TestWritesUseTheLibrarysSessions(t *testing.T) {
	for command, want := range map[string]string{
		"produce t --partition 0 --batch 1":                        `^\w{13}\.1\.\w{8} first \w{13}\.2\.\w{8} first $`,
		"produce t --partition 0 --batch 1 --idempotency-prefix p": `^p-1  p-2  $`,
		"atomic":                     `^\w{13}\.1\.\w{8} first $`,
		"atomic --idempotency-key k": `^k  $`,
	} {
		var seen testkit.Output
		server := serve(t, func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(&seen, r.URL.Query().Get("idempotency_key"), " ", r.Header.Get("Ayder-Session"), " ")
			fmt.Fprint(w, "{}")
		})
		code := Run(t.Context(), append(strings.Fields(command), "--server", server), noEnv,
			Streams{In: strings.NewReader("{}\n{}\n"), Out: io.Discard, Err: io.Discard})
		if code != 0 || !regexp.MustCompile(want).MatchString(seen.String()) {
			t.Errorf("%s: exit status %d after %q", command, code, &seen)
		}
	}
}

func TestARetryThatCannotBeJudgedIsNoConflict(t *testing.T) {
	out, code := run(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Ayder-Session") == "first" {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, `{"error":"uncertain"}`, http.StatusConflict)
	}), "produce", "t", "--key", "k", "--null")
	if code != 1 || !strings.Contains(out, "409 uncertain") || !strings.Contains(out, errUncertain.Error()) {
		t.Errorf("exit status %d: %s", code, out)
	}
}

// The first response is lost, and from then on the server takes only small requests. Like a real one, it answers a key
// that it knows with the count that it has stored.
func TestWhatIsTooLargeAfterALostResponseIsStoredOnce(t *testing.T) {
	for _, input := range []string{"a\nb\nc\nd\n", strings.Repeat("a", 20) + "\n"} {
		for _, storesFirst := range []bool{true, false} {
			var mu sync.Mutex
			var firstKey string
			counts, stored := map[string]int{}, 0
			server := serve(t, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				body, _ := io.ReadAll(r.Body)
				key, first := r.URL.Query().Get("idempotency_key"), firstKey == ""
				if first {
					firstKey = key
				} else if state := r.Header.Get("Ayder-Session"); key == firstKey && state == "first" {
					t.Error("a retry does not tell its age")
				}
				if !first && len(body) > 30 {
					http.Error(w, `{"error":"too_large"}`, http.StatusRequestEntityTooLarge)
					return
				}
				if counts[key] == 0 && (storesFirst || !first) {
					counts[key] = max(1, bytes.Count(body, []byte("\n")))
					stored += counts[key]
				}
				if first {
					panic(http.ErrAbortHandler)
				}
				fmt.Fprintf(w, `{"count":%d}`, counts[key])
			})
			file := filepath.Join(t.TempDir(), "input")
			if err := os.WriteFile(file, []byte(input), 0o600); err != nil {
				t.Fatal(err)
			}
			out, code := run(t, server, "produce", "t", file, "--partition", "0", "--batch", "1000")
			mu.Lock()
			if code != 0 || stored != strings.Count(input, "\n") {
				t.Errorf("%q: %d stored, exit status %d: %s", input, stored, code, out)
			}
			mu.Unlock()
		}
	}
}
