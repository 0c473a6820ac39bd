//go:build sim

package simulation

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/client"
)

const (
	pushPlaces  = 64 // of a server with 128 MiB
	pushTimeout = 15 * time.Second
	crowd       = 150 // receivers, which is to the places as 600 are to those of 512 MiB
)

// receivers are those of a server's push endpoints. Each has a name, which is also that of its topic.
type receivers struct {
	*world
	takes    map[string]func() time.Duration // to respond; no time if missing
	requests map[string]int
	accepted map[string]int
	open     int
}

func taking(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

var hangs = taking(time.Hour)

func newReceivers(t *testing.T, nodes int) *receivers {
	r := &receivers{
		world: newWorld(t, setup{nodes: nodes}.with("--memory-limit=128MiB")),
		takes: map[string]func() time.Duration{}, requests: map[string]int{}, accepted: map[string]int{},
	}
	r.main.run("receivers", func(*client.Client) error { return http.ListenAndServe(fmt.Sprint(":", hooksPort), r) })
	r.add("healthy", nil)
	return r
}

func (r *receivers) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	name := request.Header.Get("Ayder-Topic")
	_, _ = io.Copy(io.Discard, request.Body)
	r.requests[name]++
	r.open++
	defer func() { r.open-- }()
	if takes := r.takes[name]; takes != nil {
		select {
		case <-time.After(takes()):
		case <-request.Context().Done():
			return
		}
	}
	r.accepted[name]++
}

func (r *receivers) add(name string, takes func() time.Duration) {
	r.takes[name] = takes
	r.main.createTopic(name, 1)
	r.main.do("PUT", "/broker/queues/"+name+"/g/push", `{"remote":"hooks"}`)
}

func (r *receivers) produce(name string, jobs int, value string) {
	r.main.do("POST", "/broker/topics/"+name+"/produce-ndjson", strings.Repeat(value+"\n", jobs))
}

// addCrowd adds receivers that answer a job at once, and then all change at the same moment, with a backlog.
func (r *receivers) addCrowd(size, jobs int, value string, takes func() time.Duration) (names []string) {
	for i := range size {
		names = append(names, fmt.Sprint("crowd-", i))
		r.add(names[i], nil)
		r.delay(names[i], 1)
	}
	for _, name := range names {
		r.takes[name] = takes
		r.produce(name, jobs, value)
	}
	return names
}

// delay returns how long it takes until a receiver has accepted some new jobs.
func (r *receivers) delay(name string, jobs int) time.Duration {
	began, want := time.Now(), r.accepted[name]+jobs
	r.produce(name, jobs, "1")
	r.awaitAccepted(name, want, began.Add(patience))
	return time.Since(began)
}

func (r *receivers) awaitAccepted(name string, jobs int, deadline time.Time) {
	for r.accepted[name] < jobs {
		if time.Now().After(deadline) {
			r.Fatalf("%s has accepted %d of %d jobs: %s", name, r.accepted[name], jobs, r.reason(name))
		}
		time.Sleep(50 * ms)
	}
}

func (r *receivers) reason(name string) string {
	var status struct{ Reason string }
	r.must("the status", call(r.main.admin(), "GET", "/broker/queues/"+name+"/g/push", "", &status))
	return status.Reason
}

// checkDelays gives the healthy receiver a job each second, for some time.
func (r *receivers) checkDelays(span, delayMax time.Duration) {
	r.Helper()
	for began := time.Now(); time.Since(began) < span; time.Sleep(time.Second) {
		if delay := r.delay("healthy", 1); delay > delayMax {
			r.Fatalf("after %v, a job has taken %v", time.Since(began), delay)
		}
	}
}

// checkOnset is for the moment at which the server knows nothing about the crowd.
func (r *receivers) checkOnset() {
	r.Helper()
	r.checkDelays(pushTimeout, 12*time.Second)
	r.checkDelays(pushTimeout, 2*time.Second) // those that have timed out only once try again
	r.checkDelays(2*pushTimeout, 50*ms)
	if r.open > pushPlaces/2 {
		r.Fatalf("%d requests are open", r.open)
	}
}

func TestReceiversThatHangLeaveRoomAndRecover(t *testing.T) {
	const backlog = 20
	r := newReceivers(t, 1)
	names := r.addCrowd(crowd, backlog, "1", hangs)
	r.checkOnset()
	time.Sleep(2 * time.Minute)
	told := 0
	for _, name := range names {
		reason := r.reason(name)
		if strings.Contains(reason, "timeout_ms") && strings.Contains(reason, "their quarter") {
			told++
		}
	}
	if r.open != pushPlaces/4 || told < crowd/2 {
		t.Errorf("%d requests are open, and %d endpoints say why they wait", r.open, told)
	}

	r.add("slow", taking(3*time.Second))
	if took := r.delay("slow", 5*8); took > 16*time.Second {
		t.Errorf("five rounds of a slow receiver have taken %v", took)
	}
	r.add("busy", taking(time.Second))
	if took := r.delay("busy", 5*8); took > 6*time.Second {
		t.Errorf("five rounds of a busy receiver have taken %v", took)
	}

	back := names[crowd/2]
	r.takes[back] = nil
	oneTurnEach := crowd * pushTimeout / (pushPlaces / 4)
	r.awaitAccepted(back, 2, time.Now().Add(oneTurnEach+pushTimeout))
	r.takes[back] = taking(time.Second)
	if took := r.delay(back, 5*8); took > 9*time.Second { // with the rest of its backlog
		t.Errorf("five rounds of a receiver that has recovered have taken %v", took)
	}
}

func TestANewLeaderFindsTheReceiversThatHang(t *testing.T) {
	r := newReceivers(t, 3)
	r.addCrowd(crowd, 20, "1", hangs)
	time.Sleep(pushTimeout)
	r.main.leader().crash(false, time.Hour)
	r.main.createTopic("elected", 1)
	r.checkOnset()
}

// No breaker opens for them.
func TestReceiversThatHangOnOneJobLeaveRoom(t *testing.T) {
	r := newReceivers(t, 1)
	r.addCrowd(crowd, 1, "1", hangs)
	r.checkOnset()
}

func TestReceiversThatHangOnLargeMessagesLeaveRoom(t *testing.T) {
	r := newReceivers(t, 1)
	r.addCrowd(20, 2, strings.Repeat("1", 300<<10), hangs)
	r.checkOnset()
}

// Only the first requests may be interrupted, before the server knows that their receivers are slow.
func TestSlowReceiversLeaveRoomAndGetTheirJobs(t *testing.T) {
	const backlog = 4
	r := newReceivers(t, 1)
	deadline := time.Now().Add(6 * time.Minute)
	names := r.addCrowd(crowd, backlog, "1", taking(pushTimeout-time.Second))
	r.checkOnset()
	repeats := 0
	for _, name := range names {
		r.awaitAccepted(name, 1+backlog, deadline)
		repeats += r.requests[name] - r.accepted[name]
	}
	if repeats > crowd+pushPlaces {
		t.Errorf("%d requests were repeated", repeats)
	}
}

func TestSlowRequestsGoOnWhileNobodyNeedsTheirPlaces(t *testing.T) {
	r := newReceivers(t, 1)
	names := r.addCrowd(6, 8, "1", taking(10*time.Second))
	r.checkDelays(10*time.Second, 50*ms)
	for _, name := range names {
		r.awaitAccepted(name, 1+8, time.Now().Add(time.Second))
	}
}

func TestOneTimeoutDoesNotPutAReceiverAmongTheSlow(t *testing.T) {
	r := newReceivers(t, 1)
	r.addCrowd(crowd, 20, "1", taking(pushTimeout-time.Second))
	time.Sleep(time.Minute)
	for _, jobs := range []int{1, 8} {
		r.takes["healthy"] = hangs
		r.produce("healthy", jobs, "1")
		time.Sleep(pushTimeout - time.Second)
		r.takes["healthy"] = nil
		r.awaitAccepted("healthy", r.accepted["healthy"]+jobs, time.Now().Add(10*time.Second))
	}
}

func TestReceiversThatHangNowAndThenLeaveRoom(t *testing.T) {
	r := newReceivers(t, 1)
	requests := 0
	r.addCrowd(crowd, 100, "1", func() time.Duration {
		requests++
		return time.Duration(requests%2) * time.Hour
	})
	r.checkDelays(time.Minute, 12*time.Second)
	r.checkDelays(time.Minute, 2*time.Second)
}
