package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// errorTable is "Which errors are retried" of docs/reference/libraries.md, for a producer's batch.
var errorTable = []struct {
	status             int
	code               string // without one, the response is a page
	retried, uncertain bool
}{
	{401, "unauthorized", true, false},
	{403, "forbidden", false, false},
	{403, "", false, false},
	{408, "request_timeout", true, false},
	{408, "", true, true},
	{413, "", false, false},
	{429, "rate_limited", true, false},
	{429, "", true, false},
	{499, "", true, true},
	{500, "storage_failed", false, true},
	{500, "", true, true},
	{500, "Internal Server Error", true, true},
	{502, "", true, true},
	{503, "no_leader", true, false},
	{503, "out_of_order", true, false},
	{503, "leadership_lost", true, true},
	{503, "unavailable", true, true},
	{503, "", true, true},
	{504, "commit_timeout", true, true},
	{507, "disk_full", false, false},
	{507, "", true, true},
	{520, "", true, true},
	{524, "timeout", true, true},
}

// gatewayRun is a producer's program behind a gateway that the test controls.
type gatewayRun struct {
	producerRun
	server http.Handler

	mu       sync.Mutex
	handler  func(w http.ResponseWriter, r *http.Request, number int)
	produces []*http.Request // since the handler was set
}

// behindGateway runs a test in each language. The token has the given limits.
func behindGateway(t *testing.T, limits string, test func(*testing.T, *gatewayRun)) {
	testkit.Slow(t)
	t.Parallel()
	for language, start := range producerPrograms {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			s := servertest.Start(t, servertest.Options{
				Env: []string{"AYDER_BEARER_TOKENS=dev@read+write+admin" + limits},
			})
			g := &gatewayRun{server: newFaultyProxy(s.Addr).ReverseProxy}
			var err error
			g.admin, err = client.New(s.Addr, client.Options{Token: "dev"})
			testkit.Must(t, err)
			defer g.admin.Close()
			front := httptest.NewServer(g)
			t.Cleanup(front.Close)
			g.program = start(t, front.URL, "t", "handler")
			g.send(1)
			g.mustFlush("ok")
			test(t, g)
			g.finish()
		})
	}
}

func (g *gatewayRun) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	handler, number := g.handler, len(g.produces)
	if r.Method == http.MethodPost {
		g.produces = append(g.produces, r)
	}
	g.mu.Unlock()
	if handler == nil || r.Method != http.MethodPost {
		g.server.ServeHTTP(w, r)
	} else {
		handler(w, r, number)
	}
}

// handle sets the handler of produces, and returns those that the last one has had.
func (g *gatewayRun) handle(handler func(http.ResponseWriter, *http.Request, int)) (produces []*http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	produces, g.produces = g.produces, nil
	g.handler = handler
	return produces
}

func keyOf(r *http.Request) string { return r.URL.Query().Get("idempotency_key") }

func TestProducersShareOneErrorTable(t *testing.T) {
	behindGateway(t, "", func(t *testing.T, g *gatewayRun) {
		stored := g.sent
		var back []string
		for _, row := range errorTable {
			g.handle(func(w http.ResponseWriter, r *http.Request, number int) {
				bothForms := row.status == http.StatusForbidden && row.code == "" // or it would pass as NDJSON
				if number > 0 && (!bothForms || number > 1) {
					g.server.ServeHTTP(w, r)
					return
				}
				if row.uncertain {
					g.server.ServeHTTP(httptest.NewRecorder(), r)
				}
				body := "<html>"
				if row.code != "" {
					body = fmt.Sprintf(`{"error":%q}`, row.code)
				}
				http.Error(w, body, row.status)
			})
			g.send(1)
			g.mustFlush("ok")
			switch attempts := g.handle(nil); {
			case !row.retried && row.uncertain:
				back = append(back, fmt.Sprint(g.sent-1, " uncertain"))
			case !row.retried:
				back = append(back, strings.TrimSpace(fmt.Sprint(g.sent-1, " ", row.code)))
			case len(attempts) < 2 || keyOf(attempts[0]) != keyOf(attempts[1]):
				t.Errorf("%+v: no retry with the same key", row)
			case (attempts[1].Header.Get("Ayder-Session") != "first") != row.uncertain:
				t.Errorf("%+v: the retry says %q", row, attempts[1].Header.Get("Ayder-Session"))
			}
			if row.retried || row.uncertain {
				stored++
			}
			if _, sum := g.ends(); sum != stored || !slices.Equal(g.lines("back"), back) {
				t.Fatalf("%+v: %d are stored, want %d; it has handed back %q", row, sum, stored, g.lines("back"))
			}
		}
	})
}

func TestProducersDoubleNothingAfterAGatewaysRefusal(t *testing.T) {
	behindGateway(t, "", func(t *testing.T, g *gatewayRun) {
		laterStored := make(chan struct{}, producerRound)
		var refused sync.Once
		var refusedKey string
		g.handle(func(w http.ResponseWriter, r *http.Request, _ int) {
			if r.URL.Query().Has("after") { // It is stored, and its response is lost.
				g.server.ServeHTTP(httptest.NewRecorder(), r)
				laterStored <- struct{}{}
				panic(http.ErrAbortHandler)
			}
			first := false
			refused.Do(func() { first, refusedKey = true, keyOf(r) })
			if !first && keyOf(r) == refusedKey { // or it would pass as NDJSON
				http.Error(w, "<html>", http.StatusGone)
				return
			}
			if !first {
				g.server.ServeHTTP(w, r)
				return
			}
			g.server.ServeHTTP(httptest.NewRecorder(), r)
			select {
			case <-laterStored:
			case <-r.Context().Done():
			}
			http.Error(w, "<html>", http.StatusGone)
		})
		g.send(producerRound / 2)
		g.flushWhenStored(g.sent)
		if _, sum := g.ends(); sum != g.sent {
			t.Errorf("%d messages are stored, of %d", sum, g.sent)
		}
	})
}

// batchesInPause sends a trickle while the server answers nothing, and returns how many batches have left meanwhile.
func (g *gatewayRun) batchesInPause(lateAfter time.Duration) int {
	over := make(chan struct{})
	g.handle(func(w http.ResponseWriter, r *http.Request, _ int) {
		select {
		case <-over:
			g.server.ServeHTTP(w, r)
		case <-g.t.Context().Done():
		}
	})
	g.send(1)
	testkit.Eventually(g.t, "the first batch", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return len(g.produces) > 0
	})
	time.Sleep(lateAfter)
	for range 10 {
		g.send(1)
		time.Sleep(5 * time.Millisecond)
	}
	keys := map[string]bool{}
	for _, r := range g.handle(nil) {
		keys[keyOf(r)] = true
	}
	close(over)
	g.flushWhenStored(g.sent)
	return len(keys)
}

func TestProducersAccumulateInAPause(t *testing.T) {
	for limits, want := range map[string]int{"": 2, ";daily=1M": 1} {
		t.Run("limits"+limits, func(t *testing.T) {
			behindGateway(t, limits, func(t *testing.T, g *gatewayRun) {
				g.batchesInPause(0) // In this one, it asks for its limits.
				began := time.Now()
				g.send(1)
				g.mustFlush("ok")
				if got := g.batchesInPause(2 * time.Since(began)); got > want {
					t.Errorf("%d batches are under way, want at most %d", got, want)
				}
			})
		})
	}
}

// Nobody flushes here, so only the producer can end the wait.
func TestProducersHandBackAfterALastingRefusal(t *testing.T) {
	behindGateway(t, "", func(t *testing.T, g *gatewayRun) {
		for status, body := range map[int]string{401: `{"error":"unauthorized"}`, 500: "<html>"} {
			refuse := func(w http.ResponseWriter, _ *http.Request, _ int) { http.Error(w, body, status) }
			g.handle(refuse)
			for _, retried := range []bool{true, false} { // The batches share one retry time.
				before := len(g.lines("back"))
				g.send(1)
				back, attempts := g.await("back", before+1)[before], len(g.handle(refuse))
				if (attempts > 1) != retried || strings.HasSuffix(back, "unauthorized") != (status == 401) {
					t.Errorf("%d: it has handed back %q after %d attempts", status, back, attempts)
				}
			}
			g.handle(nil)
			g.send(1)
			g.mustFlush("ok")
		}
	})
}
