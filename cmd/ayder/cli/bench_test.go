package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/internal/backoff"
	"ayder/internal/hgrm"
	"ayder/test/testkit"
)

// simulatedLoad is two seconds at 1,000 a second, to a server that takes 200 µs.
func simulatedLoad() *openLoopLoad {
	return &openLoopLoad{rate: 1000, total: 2000, writers: 4, sleep: time.Sleep, send: func() error {
		time.Sleep(200 * time.Microsecond)
		return nil
	}}
}

// pastStall sleeps until 1.5 s, if it is between 1 s and then.
func (l *openLoopLoad) pastStall() {
	if now := l.now(); now >= time.Second {
		time.Sleep(1500*time.Millisecond - now)
	}
}

func mustNote(t *testing.T, r *rateReport, parts ...string) {
	t.Helper()
	if !slices.EqualFunc(r.Notes, parts, strings.Contains) {
		t.Errorf("the notes are %q, want %q", r.Notes, parts)
	}
}

func TestBenchAtRateAddsNothingToASteadyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := simulatedLoad()
		l.run(t.Context())
		r := newRateReport(l)
		if got := fmt.Sprint(r.Latency); got != "map[max_us:200 p50_us:200 p90_us:200 p99_us:200]" {
			t.Error(got)
		}
		if r.loadCounts != (loadCounts{Due: 2000, Answered: 2000}) || r.MessagesPerS != 1000 || l.outcome() != nil {
			t.Errorf("%+v", r)
		}
		mustNote(t, r, "p99.9 needs 10000 samples, and this run has 2000")
	})
}

func TestBenchAtRateCountsAllThatAStallHeldUp(t *testing.T) {
	for who, note := range map[string]string{"server": "one of the 4 --writers", "client": "itself late for 499"} {
		synctest.Test(t, func(t *testing.T) {
			l := simulatedLoad()
			send := l.send
			if who == "server" {
				l.send = func() error {
					l.pastStall()
					return send()
				}
			} else {
				l.sleep = func(d time.Duration) {
					time.Sleep(d)
					l.pastStall()
				}
			}
			l.run(t.Context())
			r := newRateReport(l)
			// A quarter of the requests has waited for up to 500 ms, so a tenth for 300 ms or more.
			if p90 := r.Latency["p90_us"]; p90 < 300_000 || p90 > 320_000 || r.Latency["max_us"] != 500_200 {
				t.Errorf("%s: %v", who, r.Latency)
			}
			if (r.Late > 0) != (who == "client") || !r.RateReached || !strings.Contains(fmt.Sprint(r.Notes), note) {
				t.Errorf("%s: %+v", who, r)
			}
		})
	}
}

func TestBenchAtRateCountsWhatWasNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := simulatedLoad()
		l.send = func() error {
			time.Sleep(99 * time.Millisecond)
			return nil
		}
		l.run(t.Context())
		r := newRateReport(l)
		if r.Answered != 204 || r.Unsent != 1796 || r.Due != 2000 || l.latency.TotalCount() != 2000 {
			t.Errorf("%+v", r)
		}
		mustNote(t, r, "not reached: 41 a second instead of 1000", "never sent", "--writers", "p99.9 needs")
		if r.Latency["p50_us"] < 3e6 || l.outcome() == nil {
			t.Errorf("%v: %v", r.Latency, l.outcome())
		}
	})
}

func TestBenchAtRateCountsFailuresApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, full := simulatedLoad(), errors.New("the disk is full")
		send := l.send
		l.send = func() error {
			if l.now() < 500*time.Millisecond {
				return send()
			}
			return full
		}
		l.run(t.Context())
		r := newRateReport(l)
		mustNote(t, r, "not reached: 250", "1500. The first: the disk is full", "p99 needs 1000 samples")
		if r.Latency["p50_us"] != 200 || !errors.Is(l.outcome(), full) {
			t.Errorf("%v: %v", r.Latency, l.outcome())
		}
	})
}

func TestBenchAtRateOwesNothingAfterAnInterrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 99500*time.Microsecond)
		defer stop()
		l := simulatedLoad()
		l.sleep = func(d time.Duration) { backoff.Sleep(ctx, d) }
		l.run(ctx)
		if r := newRateReport(l); r.loadCounts != (loadCounts{Due: 100, Answered: 100}) || !r.RateReached {
			t.Errorf("%+v", r)
		}
	})
}

func TestBenchAtRateSendsNothingEarlyIfASleepIsCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := simulatedLoad()
		l.total, l.sleep = 2, func(d time.Duration) { time.Sleep(min(d, 100*time.Microsecond)) }
		l.run(t.Context())
		if l.lastSent < l.dueAt(1) {
			t.Errorf("the second request was sent after %v", l.lastSent)
		}
	})
}

// A busy machine makes most sleeps late, but a timer that counts milliseconds makes all of them so.
func TestExactSleep(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	nap, err := exactSleep(ctx)
	testkit.Must(t, err)
	const short = 100 * time.Microsecond
	if !testkit.Within(testkit.HangGuard, func() bool {
		for range 10 {
			began := time.Now()
			nap(short)
			if took := time.Since(began); took < short {
				t.Fatalf("woke after %v", took)
			} else if took > 900*time.Microsecond {
				return false
			}
		}
		return true
	}) {
		t.Error("never ten sleeps in a row below a millisecond")
	}
	time.AfterFunc(time.Millisecond, stop)
	nap(time.Hour)
}

// benchCluster has the leader n1, and the followers n2 and n3. slowLog answers a node's first and second call.
func benchCluster(slowLog func(w http.ResponseWriter, node string, after bool)) handling {
	var asked sync.Map
	return func(w http.ResponseWriter, r *http.Request) {
		node := r.URL.Hostname()
		switch r.URL.Path {
		case "/metrics_ha":
			role := map[bool]string{true: "leader", false: "follower"}[node == "n1"]
			fmt.Fprintf(w, `{"node_id":%q,"role":%q,"peers":[{"node_id":"n1","http_addr":"n1"},`+
				`{"node_id":"n2","http_addr":"n2"},{"node_id":"n3","http_addr":"n3"}]}`, node, role)
		case "/admin/slow":
			_, after := asked.LoadOrStore(node, true)
			slowLog(w, node, after)
		default:
			fmt.Fprint(w, "{}")
		}
	}
}

func benchBriefly(t *testing.T, h handling, args ...string) (string, error) {
	return h.run(t.Context(), append(strings.Fields("bench -q --server n2 --rate 3000 --duration 10ms"), args...)...)
}

func TestBenchEndsWithTheCausesOfTheRun(t *testing.T) {
	const log = `{"node_id":%q,"slow_after_us":10000,"now_ms":5,"causes":[{"cause":"gc","count":3},` +
		`{"cause":"disk","count":%d,"meaning":"It was slow.","advice":"Buy one."}],"slow":[` +
		`{"at_ms":6,"total_us":25000,"cause":"disk"},{"at_ms":4,"total_us":99000,"cause":"disk"}]}`
	slowLog := func(w http.ResponseWriter, node string, after bool) {
		if node == "n3" {
			node = "" // as in an old server's answer
		}
		fmt.Fprintf(w, log, node, map[bool]int{false: 10, true: 17}[after && node == "n1"])
	}
	out, err := benchBriefly(t, benchCluster(slowLog))
	const want = `
Requests over 10ms on n1 (leader):
CAUSE  REQUESTS  LONGEST
disk   7         25.000ms

Requests over 10ms on n2 (follower): none.

Slow requests on n3 (follower): unknown, this needs a server of version 0.8.0 or newer: the answer does not name its node.

disk: It was slow. Buy one.
`
	if err != nil || !strings.HasSuffix(out, want) {
		t.Errorf("%v\n%s", err, out)
	}
	out, err = benchBriefly(t, benchCluster(slowLog), "-o", "json")
	var r rateReport
	testkit.Must(t, errors.Join(err, json.Unmarshal([]byte(out), &r)))
	if r.Answered != 30 || r.Latency["p50_us"] == 0 || len(r.Nodes) != 3 || r.Nodes[0].Causes[0].Count != 7 {
		t.Error(out)
	}
}

func TestBenchSaysWhyItHasNoCauses(t *testing.T) {
	out, err := benchBriefly(t, benchCluster(func(w http.ResponseWriter, node string, after bool) {
		switch {
		case node == "n1":
			w.WriteHeader(http.StatusForbidden)
		case node == "n2" && after:
			http.Error(w, "gone", http.StatusBadGateway)
		default:
			count := map[bool]int{false: 5, true: 1}[after]
			fmt.Fprintf(w, `{"node_id":%q,"causes":[{"cause":"gc","count":%d}]}`, node, count)
		}
	}))
	for _, want := range []string{"n1 (leader): unknown, the token may not read", "HTTP 502", "has restarted"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("no %q: %v\n%s", want, err, out)
		}
	}
}

func TestBenchAtRateWritesItsFileAndTellsOfTrouble(t *testing.T) {
	var writes atomic.Int64
	name := filepath.Join(t.TempDir(), "run.hgrm")
	out, err := benchBriefly(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/produce") {
			if status := map[int64]int{5: 503, 6: 507}[writes.Add(1)]; status != 0 {
				w.WriteHeader(status)
			}
		}
		fmt.Fprint(w, "{}")
	}, "--hgrm", name, "--writers=2", "--max-bytes=2000")
	if exitCode(err) != exitFailed || !strings.Contains(fmt.Sprint(err), "1 of 20 requests failed: HTTP 507") {
		t.Errorf("ends with %v", err)
	}
	for _, want := range []string{"percentiles: 1. The first: HTTP 503", "after 7ms because of --max-bytes"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	text, err := os.ReadFile(name)
	testkit.Must(t, err)
	points, err := hgrm.Read(strings.NewReader(string(text)))
	testkit.Must(t, err)
	// The retry has waited for 25 ms at least, and the file is in milliseconds.
	if last := points[len(points)-1]; last.Count != 19 || last.Value < 25 || last.Value > 20_000 {
		t.Errorf("the file ends with %+v", last)
	}
}

func TestBenchRefusesWrongFlags(t *testing.T) {
	h := handling(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") })
	for _, args := range []string{"--rate=0", "--rate=-1", "--rate=10000001", "--hgrm=f", "--rate=1 --hgrm=."} {
		if _, err := h.run(t.Context(), strings.Fields("bench "+args)...); !errors.As(err, new(usageError)) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
