package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	pushed, pulled   = "pushes a second", "a pulling worker's posts a second"
	arrival, written = "produce to arrival, p50 µs", "synced write, p50 µs"
	timedPushes      = 500
)

// receiver is where both the server and the pulling worker post.
type receiver struct {
	*httptest.Server
	left    atomic.Int64
	arrived chan time.Time // when left has reached 0
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	_, _ = io.Copy(io.Discard, request.Body)
	if r.left.Add(-1) == 0 {
		r.arrived <- time.Now()
	}
	w.WriteHeader(http.StatusNoContent)
}

// await returns how long it takes from calling cause until so many jobs have arrived.
func (r *receiver) await(jobs int, cause func() error) (time.Duration, error) {
	r.left.Store(int64(jobs))
	start := time.Now()
	if err := cause(); err != nil {
		return 0, err
	}
	select {
	case at := <-r.arrived:
		return at.Sub(start), nil
	case <-time.After(10 * time.Minute):
		return 0, fmt.Errorf("%d jobs have not arrived", r.left.Load())
	}
}

// worker takes with take?ack=, so that a job costs it one request to the server. It signs nothing.
func (r *receiver) worker(w *wire, group string, _ int) (func() error, error) {
	take, query := "/broker/queues/jobs/"+group+"/take", ""
	return func() error {
		query = "?ack=" + w.take(take, query)
		response, err := r.Client().Post(r.URL, "application/json", strings.NewReader(payload))
		if err == nil {
			err = response.Body.Close()
		}
		return cmp.Or(w.Err, err)
	}, nil
}

// push starts a server whose remote r is the receiver.
func push(c *config) (err error) {
	r := &receiver{arrived: make(chan time.Time, 1)}
	r.Server = httptest.NewServer(r)
	defer r.Close()
	r.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = c.connections
	flags, err := testkit.PushFlags(c.dir, "r "+r.URL)
	if err != nil {
		return err
	}
	s, err := proc.Start(proc.Options{Bin: c.ayder, Dir: filepath.Join(c.dir, "data"), Args: append(flags, c.flags...)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Kill()) }()
	return r.besidePuller(c, s.Addr)
}

func (r *receiver) besidePuller(c *config, addr string) error {
	if _, err := fillAyder(addr, c.jobs); err != nil {
		return err
	}
	client, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer client.Close()
	puller := contender{addr: addr, connect: r.worker}
	for round := range c.rounds {
		group := fmt.Sprint("g", round)
		if err := cmp.Or(r.round(c, client, group), puller.round(c, group+"-pull")); err != nil {
			return err
		}
	}
	c.facts.Add(pulled, puller.rates...)
	median := func(name string) float64 { return quantile(slices.Clone(c.facts[name]), 0.5) }
	fmt.Fprintf(c.out, "| concurrency %d | median | lowest | highest |\n|---|--:|--:|--:|\n", c.connections)
	for _, name := range []string{pushed, pulled, arrival, written} {
		all := c.facts[name]
		fmt.Fprintf(c.out, "| %s | %.0f | %.0f | %.0f |\n", name, median(name), slices.Min(all), slices.Max(all))
	}
	fmt.Fprintf(c.out, "\nPush ÷ pull: %.2f.\n", median(pushed)/median(pulled))
	return nil
}

// round has the backlog pushed, and then single jobs, in turns with writes to a topic that nobody reads.
func (r *receiver) round(c *config, client *testkit.Client, name string) error {
	pushFrom := func(topic string) error {
		settings := fmt.Appendf(nil, `{"remote":"r","concurrency":%d}`, c.connections)
		return client.Call("PUT", "/broker/queues/"+topic+"/"+name+"/push", settings, nil)
	}
	produce := func(topic string) error {
		return client.Call("POST", "/broker/topics/"+topic+"/produce", []byte(payload), nil)
	}
	took, err := r.await(c.jobs, func() error { return pushFrom("jobs") })
	if err = cmp.Or(err, client.CreateTopic(name, 1), pushFrom(name)); err != nil {
		return err
	}
	c.facts.Add(pushed, float64(c.jobs)/took.Seconds())
	var arrivals, writes []time.Duration
	for range min(timedPushes, 1+c.jobs/20) {
		const rest = 2 * time.Millisecond // in which the last job's acknowledgement is committed
		time.Sleep(rest)
		start := time.Now()
		err := produce("other")
		writes = append(writes, time.Since(start))
		time.Sleep(rest)
		took, lost := r.await(1, func() error { return produce(name) })
		arrivals = append(arrivals, took)
		if err != nil || lost != nil {
			return cmp.Or(err, lost)
		}
	}
	c.facts.Add(arrival, quantile(arrivals, 0.5).Seconds()*1e6)
	c.facts.Add(written, quantile(writes, 0.5).Seconds()*1e6)
	return nil
}
