package integration

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/test/testkit"
)

// probe lets the longest pause of the breaker pass, and waits for the request that follows.
func (r *pushRig) probe() {
	var before, now pushFigures
	testkit.Eventually(r.t, "no request is open", func() bool {
		before = r.do("GET", pushGroup, "")
		return before.InFlight == 0
	})
	r.Pass(time.Minute)
	testkit.Eventually(r.t, "a probe", func() bool {
		now = r.do("GET", pushGroup, "")
		return now.Totals.Delivered > before.Totals.Delivered && now.InFlight == 0
	})
}

// The group has the five attempts of one that a worker has created. Package push simulates whole days of more kinds.
func TestPushKeepsTheBacklogThroughADayOfOutage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	minutes := testkit.BriefOrLong(6, 24*60)
	for outage, searched := range map[int]int{http.StatusServiceUnavailable: 0, http.StatusNotFound: 5000} {
		jobs := testkit.BriefOrLong(searched+300, 100_000)
		var up atomic.Bool
		r := startPush(t, func(w http.ResponseWriter, _ pushed) {
			if !up.Load() {
				w.WriteHeader(outage)
			}
		})
		r.produce(jobs, "1")
		r.do("PUT", pushGroup, "")
		r.do("PUT", pushEndpoint, `{"remote":"r","timeout_ms":900000,"concurrency":64}`)
		r.await(pushEndpoint, `"state":"failing"`, "one job at a time")
		for range minutes {
			r.probe()
		}
		got := r.do("GET", pushGroup, "").Totals
		t.Logf("%d for %d minutes: %d requests, %d dead", outage, minutes, got.Delivered, got.Dead)
		if got.Delivered > searched*11/10+2*minutes+200 || got.Dead > 0 {
			t.Errorf("%d: %+v", outage, got)
		}
		up.Store(true)
		r.Pass(6 * time.Minute)
		r.await(pushGroup, fmt.Sprint(`"acked":`, jobs))
	}
}

func TestPushIsNotStoppedByJobsThatAlwaysFail(t *testing.T) {
	t.Parallel()
	r := startPush(t, func(w http.ResponseWriter, p pushed) {
		if string(p.body) == "false" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	r.produce(100, "false")
	r.do("PUT", pushGroup, `{"max_attempts":0,"backoff_ms":1,"backoff_max_ms":1}`)
	r.do("PUT", pushEndpoint, `{"remote":"r","timeout_ms":900000}`)
	r.await(pushEndpoint, `"state":"failing"`, "no job succeeds")
	r.produce(1, "true")
	r.await(pushGroup, `"acked":1`)
}

func TestPushToAFlappingReceiverDoesNotFloodTheLog(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	r := startPush(t, func(w http.ResponseWriter, _ pushed) {
		if requests.Add(1)%6 != 0 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	r.do("PUT", pushGroup, `{"backoff_ms":3600000,"backoff_max_ms":3600000}`)
	r.do("PUT", pushEndpoint, `{"remote":"r","concurrency":1}`)
	for range 3 {
		r.produce(5, "1")
		r.await(pushEndpoint, `"state":"failing"`)
		r.produce(1, "1")
		r.await(pushEndpoint, `"state":"running"`)
	}
	if lines := strings.Count(r.Log(), "a runner is failing"); lines < 1 || lines > 2 { // a minute may end meanwhile
		t.Errorf("%d lines:\n%s", lines, r.Log())
	}
}

func TestPushKeepsAKeysOrderOverAChange(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := startPush(t, func(_ http.ResponseWriter, p pushed) {
		if p.URL.Path == "/hooks/slow" {
			<-p.Context().Done()
		}
	})
	r.do("PUT", pushGroup, `{"ordered":true}`)
	r.do("PUT", pushEndpoint, `{"remote":"r","path":"slow","timeout_ms":900000}`)
	r.do("POST", "/broker/topics/jobs/produce-ndjson?envelope=1", strings.Repeat(`{"key":"a","value":1}`+"\n", 2))
	r.next()
	r.do("PUT", pushEndpoint, `{"path":"quick"}`)
	r.await(pushGroup, `"in_flight":0,"delayed":1`)
	if len(r.got) > 0 {
		t.Fatal("a request has overlapped with the first")
	}
	r.Pass(15 * time.Minute)
	r.await(pushGroup, `"acked":2`)
}
