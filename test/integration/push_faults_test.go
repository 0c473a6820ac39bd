package integration

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// rudeReceiver fails, hangs, redirects and answers endlessly. Job n has the key n modulo keys.
type rudeReceiver struct {
	t        *testing.T
	keys     int
	random   *rand.Rand
	verifier atomic.Pointer[webhooks.Webhook]

	mu                        sync.Mutex
	accepted                  map[int]bool
	requests, repeats, faults int
}

func (r *rudeReceiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return // the sender has given up
	}
	if err := r.verifier.Load().Verify(body, request.Header); err != nil || request.URL.Path != "/" {
		r.t.Errorf("%s %s: %v", request.URL, body, err)
	}
	job, _ := strconv.Atoi(string(body))
	fault := r.random.IntN(200)
	r.note(job, fault > 4)
	switch fault {
	case 0:
		w.WriteHeader(http.StatusInternalServerError)
	case 1:
		panic(http.ErrAbortHandler)
	case 2:
		<-request.Context().Done()
	case 3:
		http.Redirect(w, request, "/elsewhere", http.StatusTemporaryRedirect)
	case 4:
		w.WriteHeader(http.StatusServiceUnavailable)
		fallthrough
	case 5:
		for chunk := make([]byte, 1+r.random.IntN(2)<<14); err == nil; time.Sleep(5 * time.Millisecond) {
			_, _ = w.Write(chunk)
			err = http.NewResponseController(w).Flush()
		}
	}
}

func (r *rudeReceiver) note(job int, accept bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests++
	if job >= r.keys && !r.accepted[job-r.keys] {
		r.t.Errorf("job %d has overtaken the one before it", job)
	}
	switch {
	case !accept:
		r.faults++
	case r.accepted[job]:
		r.repeats++
	default:
		r.accepted[job] = true
	}
}

func (r *rudeReceiver) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.accepted)
}

func TestPushToARudeReceiverThroughFailovers(t *testing.T) {
	testkit.Slow(t)
	const kills, partitions = 5, 4
	jobs := testkit.BriefOrLong(3000, 100_000)
	r := &rudeReceiver{t: t, keys: 1000, random: testkit.Random(t), accepted: map[int]bool{}}
	receiver := httptest.NewServer(r)
	t.Cleanup(receiver.Close)
	c := servertest.StartCluster(t, 3, servertest.Options{Args: testkit.MustPushFlags(t, "r "+receiver.URL)})
	do := func(method, target, body string) (f pushFigures) {
		got := c.MustDo(method, target, body)
		testkit.Must(t, got.JSON(&f))
		return f
	}
	do("POST", "/broker/topics", fmt.Sprintf(`{"name":"jobs","partitions":%d}`, partitions))
	for first := 0; first < jobs; first += r.keys / partitions {
		var lines strings.Builder
		for job := first; job < first+r.keys/partitions; job++ {
			fmt.Fprintf(&lines, `{"key":"%d","value":%d}`+"\n", job%r.keys, job)
		}
		do("POST", fmt.Sprintf("/broker/topics/jobs/produce-ndjson?envelope=1&partition=%d&idempotency_key=%d",
			first%r.keys*partitions/r.keys, first), lines.String())
	}
	do("PUT", pushGroup, `{"ordered":true,"max_attempts":80,"backoff_ms":5,"backoff_max_ms":100}`)
	verifier, err := webhooks.NewWebhook(
		do("PUT", pushEndpoint, `{"remote":"r","concurrency":64,"timeout_ms":1000,"paused":true}`).Secret)
	testkit.Must(t, err)
	r.verifier.Store(verifier)
	do("PUT", pushEndpoint, `{"paused":false}`)

	for kill := 1; kill <= kills; kill++ {
		testkit.Eventually(t, "jobs arrive", func() bool { return r.count() >= kill*jobs/(kills+2) })
		leader := c.Leader()
		c.Crash(leader)
		t.Logf("killed %s after %d jobs", leader.ID, r.count())
		if !testkit.Long() {
			c.Pass(6 * time.Second) // its leases
		}
		c.Start(leader)
	}
	testkit.Eventually(t, "all is acknowledged", func() bool { return do("GET", pushGroup, "").Totals.Acked == jobs })
	receiver.Close()
	if r.count() != jobs {
		t.Errorf("%d of %d jobs have arrived", r.count(), jobs)
	}
	t.Logf("%d jobs in %d signed requests: %d refused, %d accepted twice", r.count(), r.requests, r.faults, r.repeats)
}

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
