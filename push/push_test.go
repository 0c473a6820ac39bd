package push

import (
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

func TestRateHoldsAndIsReached(t *testing.T) {
	for _, rate := range []int{1, 7, 1000, 20_000} {
		g, sent := gate{concurrency: 256, interval: time.Second / time.Duration(rate)}, 0
		for now := time.Hour; now < time.Hour+10*time.Second; {
			jobs, until := g.admit(now)
			g.begin(jobs, false, now)
			g.active, sent, now = 0, sent+jobs, max(until, now+5*time.Millisecond)
		}
		if sent < 10*rate || sent > 10*rate+rate/20+1 {
			t.Errorf("%d requests in ten seconds at the rate %d", sent, rate)
		}
	}
}

func TestBreakerOpensForDifferentJobsOnly(t *testing.T) {
	g, now := gate{concurrency: 8}, time.Hour
	try := func(job int, kind outcomeKind) engine.VerdictKind {
		g.begin(1, g.breakerOpen(), now)
		return g.end(engine.QueueRef{Offset: uint64(job)}, outcome{kind: kind}, g.breakerOpen(), now).Kind
	}
	for i := range 100 {
		if try(i%(breakerJobs-1), unavailable) != engine.Nack || g.breakerOpen() {
			t.Fatalf("%+v", g)
		}
	}
	try(breakerJobs, failed)
	var pauses []int
	for range 8 {
		_, until := g.admit(now)
		pauses, now = append(pauses, int((until-now)/time.Second)), until
		if jobs, _ := g.admit(now); jobs != 1 || try(0, unavailable) != engine.Release {
			t.Fatalf("a probe of %d jobs: %+v", jobs, g)
		}
	}
	if !slices.Equal(pauses, []int{1, 2, 4, 8, 16, 32, 60, 60}) || try(0, failed) != engine.Nack {
		t.Error(pauses)
	}
	try(0, delivered)
	if jobs, _ := g.admit(now); jobs != 8 {
		t.Errorf("%d jobs after a success", jobs)
	}
}

func TestAnOldRequestThatHangsDoesNotHoldBackProbes(t *testing.T) {
	g, now := gate{concurrency: 8}, time.Hour
	g.begin(breakerJobs+1, false, now)
	for job := range uint64(breakerJobs) {
		g.end(engine.QueueRef{Offset: job}, outcome{kind: unavailable}, false, now)
	}
	for _, want := range []int{1, 0} {
		if jobs, _ := g.admit(now + probePauseMin); jobs != want {
			t.Fatalf("%d jobs, want %d: %+v", jobs, want, g)
		}
		g.begin(want, true, now)
	}
}

func TestATimeoutWhileConnectingIsNoFaultOfTheJob(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer silent.Close()
	to := target{new(http.Transport), &url.URL{Scheme: "https", Host: silent.Addr().String()}}
	if o := to.post(t.Context(), http.Header{}, nil, 10*time.Millisecond); o.kind != unavailable {
		t.Errorf("%+v", o)
	}
}

func TestAKeyIsTheSameHoweverItsLinesEnd(t *testing.T) {
	path, line := filepath.Join(t.TempDir(), "key"), strings.Repeat("k", keyBytesMin)
	for _, end := range []string{"", "\n", " \r\n"} {
		testkit.Must(t, os.WriteFile(path, []byte(line+end+line+end), 0o600))
		if k, err := readKey(path); string(k) != line+line {
			t.Errorf("%q: %q, %v", end, k, err)
		}
	}
	testkit.Must(t, os.WriteFile(path, []byte("\x80"+line), 0o600))
	if _, err := readKey(path); err == nil || !strings.Contains(err.Error(), "base64") {
		t.Errorf("raw bytes: %v", err)
	}
}

func TestRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-1": 0, "90": 90 * time.Second, "99999999999999999999": time.Hour,
		now.Add(time.Minute).Format(http.TimeFormat): time.Minute, now.Add(-time.Minute).Format(http.TimeFormat): 0,
	} {
		if got := outcomeOf(429, text, now).retryAfter; got != want || outcomeOf(500, text, now).retryAfter != 0 {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}
