package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"

	"ayder/test/testkit"
)

// pushClient produces the jobs of an ordered group, all with one key, and receives them from the server.
type pushClient struct {
	*client
	produced int // into the current topic

	mu      sync.Mutex
	arrived int // the number of the last job that was accepted
	wrong   error
}

var pushWork = []string{"arrival", "retry", "change"}

func newPushClient(c *client) workload {
	p := &pushClient{client: c}
	c.receivers.Handle("/"+c.name, p)
	return p
}

// ServeHTTP fails the first attempt of every fifth job.
func (p *pushClient) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n, _ := strconv.Atoi(string(body))
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case (n != p.arrived && n != p.arrived+1) || r.Header.Get("Ayder-Offset") != strconv.Itoa(n-1):
		p.wrong = cmp.Or(p.wrong, fmt.Errorf("after job %d came %q with %v", p.arrived, body, r.Header))
	case n%5 == 0 && r.Header.Get("Ayder-Attempt") == "1":
		w.WriteHeader(http.StatusInternalServerError)
		p.countWork("retry")
	default:
		p.arrived = n
		p.countWork("arrival")
	}
}

func (p *pushClient) put(suffix, format string, args ...any) request {
	r := post("/broker/queues/"+p.name+"/g"+suffix, format, args...)
	r.method = "PUT"
	return r
}

func (p *pushClient) step() error {
	var requests []request
	if p.produced%queueJobsMax == 0 {
		p.mu.Lock()
		p.produced, p.arrived = 0, 0
		p.mu.Unlock()
		if _, err := p.do(remove("/broker/topics/"+p.name), 200, 404); err != nil {
			return err
		}
		requests = []request{
			post("/broker/topics", `{"name":%q}`, p.name),
			p.put("", `{"ordered":true,"backoff_ms":1,"max_attempts":0}`),
			p.put("/push", `{"remote":"soak","path":%q,"timeout_ms":600000}`, p.name),
		}
	}
	p.produced++
	requests = append(requests, post("/broker/topics/"+p.name+"/produce?key=k", "%d", p.produced))
	if p.oneIn(5) {
		requests = append(requests, p.put("/push", `{"concurrency":%d,"rotate_secret":true}`, 1+p.random.IntN(8)))
		p.countWork("change")
	}
	for _, r := range requests {
		if _, err := p.do(r, 200, 201); err != nil {
			return err
		}
	}
	if p.produced%queueJobsMax == 0 || p.oneIn(5) {
		return p.drain()
	}
	return nil
}

// audit also shows that the endpoint works after a restart.
func (p *pushClient) audit() error { return cmp.Or(p.step(), p.drain()) }

func (p *pushClient) drain() (err error) {
	var got queueCounts
	testkit.Within(busyWait, func() bool {
		err = p.json(get("/broker/queues/%s/g", p.name), &got)
		return err != nil || got.Totals.Acked == p.produced
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && (p.arrived != p.produced || got.Totals.Acked != p.produced) {
		err = fmt.Errorf("%d of %d jobs have arrived, and the group has %+v", p.arrived, p.produced, got)
	}
	return cmp.Or(p.wrong, err)
}
