package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	hangingOneIn = 5
	backlogJobs  = 50 // of each receiver that hangs
	recoveryMax  = 15 * time.Minute

	noneHangs = "p50 if none hangs"
	recovery  = "recovery, s"
)

// tenants is a server with many push endpoints, and their receivers. The first fifth of those get backlogs, and may
// hang. The others are healthy.
type tenants struct {
	endpoints int
	receivers *httptest.Server
	server    *proc.Server
	client    *testkit.Client
	sentAt    []time.Time // of the healthy receivers' jobs, whose values are their indexes

	mu        sync.Mutex
	hang      bool
	arrivedAt map[int]time.Time // by those indexes
	accepted  map[string]bool   // the ids of the backlogs' jobs
}

// hangingPhases begin on two servers, of which only one has receivers that hang. They take turns with each job, so
// that whatever else the machine does delays both.
var hangingPhases = []struct {
	name  string
	begin func(*tenants) error
}{
	{"a fifth begin to hang", (*tenants).fillBacklogs},
	{"they go on hanging", func(*tenants) error { return nil }},
	{"the server restarts", (*tenants).restart},
}

// hanging measures the time from produce to arrival for healthy receivers, while others with backlogs hang.
func hanging(c *config) error {
	if c.endpoints < hangingOneIn {
		return fmt.Errorf("endpoints are at least %d", hangingOneIn)
	}
	for range c.rounds {
		if err := hangingRound(c); err != nil {
			return err
		}
	}
	median := func(name string) float64 { return quantile(slices.Clone(c.facts[name]), 0.5) }
	columns := []string{noneHangs, "p50", "p90", "max"}
	fmt.Fprintf(c.out, "| %d receivers; delay of the healthy, ms | %s |\n", c.endpoints, strings.Join(columns, " | "))
	fmt.Fprintln(c.out, "|---|--:|--:|--:|--:|")
	worst := 0.0
	for _, phase := range hangingPhases {
		fmt.Fprint(c.out, "| ", phase.name)
		for _, column := range columns {
			fmt.Fprintf(c.out, " | %.1f", median(delayFact(phase.name, column)))
		}
		fmt.Fprintln(c.out, " |")
		worst = max(worst, median(delayFact(phase.name, "p50"))/median(delayFact(phase.name, noneHangs)))
	}
	fmt.Fprintf(c.out, "\nHanging ÷ none, at most: %.2f. ", worst)
	fmt.Fprintf(c.out, "All backlogs have arrived %.0f s after the receivers answer again.\n", median(recovery))
	return nil
}

func delayFact(phase, column string) string { return phase + ", " + column + ", ms" }

func hangingRound(c *config) (err error) {
	troubled, calm := &tenants{hang: true}, new(tenants)
	both := []*tenants{troubled, calm}
	for _, t := range both {
		defer func() { err = errors.Join(err, t.close()) }()
		if err := t.open(c); err != nil {
			return err
		}
	}
	for _, phase := range hangingPhases {
		if err := cmp.Or(phase.begin(calm), phase.begin(troubled)); err != nil {
			return err
		}
		began, jobs := time.Now(), len(both)*c.jobs
		for i := range jobs {
			time.Sleep(time.Until(began.Add(c.duration * time.Duration(i) / time.Duration(jobs))))
			if err := both[i%len(both)].produce(); err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
		delays := troubled.lastDelaysMs(c.jobs)
		c.facts.Add(delayFact(phase.name, noneHangs), quantile(calm.lastDelaysMs(c.jobs), 0.5))
		c.facts.Add(delayFact(phase.name, "p50"), quantile(delays, 0.5))
		c.facts.Add(delayFact(phase.name, "p90"), quantile(delays, 0.9))
		c.facts.Add(delayFact(phase.name, "max"), slices.Max(delays))
	}
	took, err := troubled.answerAgain()
	c.facts.Add(recovery, took.Seconds())
	return err
}

// open needs close, even if it fails.
func (t *tenants) open(c *config) error {
	t.endpoints = c.endpoints
	t.arrivedAt, t.accepted = map[int]time.Time{}, map[string]bool{}
	t.receivers = httptest.NewServer(t)
	dir, err := os.MkdirTemp(c.dir, "tenants")
	if err != nil {
		return err
	}
	flags, err := testkit.PushFlags(dir, "r "+t.receivers.URL)
	if err != nil {
		return err
	}
	args := slices.Concat(flags, []string{"--memory-limit=512MiB"}, c.flags)
	err = t.start(proc.Options{Bin: c.ayder, Dir: filepath.Join(dir, "data"), Args: args})
	for n := 0; n < t.endpoints && err == nil; n++ {
		err = t.define(n)
	}
	return err
}

func (t *tenants) close() error {
	defer t.receivers.Close()
	return t.stop()
}

func (t *tenants) start(o proc.Options) (err error) {
	if t.server, err = proc.Start(o); err != nil {
		return err
	}
	t.client, err = testkit.Dial(t.server.Addr)
	return err
}

func (t *tenants) stop() error {
	if t.client != nil {
		t.client.Close()
	}
	if t.server == nil {
		return nil
	}
	return t.server.Kill()
}

func (t *tenants) restart() error {
	if err := t.stop(); err != nil {
		return err
	}
	return t.start(t.server.Options)
}

func (t *tenants) backlogs() int { return t.endpoints / hangingOneIn }

func tenantTopic(n int) string { return fmt.Sprint("tenant-", n) }

func (t *tenants) define(n int) error {
	settings := `{"remote":"r","path":"healthy"}`
	if n < t.backlogs() {
		settings = `{"remote":"r","path":"backlog"}`
	}
	if err := t.client.CreateTopic(tenantTopic(n), 1); err != nil {
		return err
	}
	return t.client.Call("PUT", "/broker/queues/"+tenantTopic(n)+"/g/push", []byte(settings), nil)
}

func (t *tenants) fillBacklogs() error {
	backlog := []byte(strings.Repeat("0\n", backlogJobs))
	for n := range t.backlogs() {
		if _, err := t.client.ProduceLines(tenantTopic(n), 0, backlog); err != nil {
			return err
		}
	}
	return nil
}

// produce gives the next healthy receiver a job.
func (t *tenants) produce() error {
	job := len(t.sentAt)
	t.sentAt = append(t.sentAt, time.Now())
	_, err := t.client.Produce(tenantTopic(t.backlogs()+job%(t.endpoints-t.backlogs())), 0, fmt.Append(nil, job))
	return err
}

func (t *tenants) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	if !t.accept(request, string(body)) {
		<-request.Context().Done()
	}
	w.WriteHeader(http.StatusNoContent)
}

func (t *tenants) accept(request *http.Request, body string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case request.URL.Path == "/healthy":
		job, _ := strconv.Atoi(body)
		t.arrivedAt[job] = cmp.Or(t.arrivedAt[job], time.Now())
	case t.hang:
		return false
	default:
		t.accepted[request.Header.Get("webhook-id")] = true
	}
	return true
}

// lastDelaysMs counts a job that has not arrived with the time that it has waited so far.
func (t *tenants) lastDelaysMs(jobs int) (delays []float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for job := len(t.sentAt) - jobs; job < len(t.sentAt); job++ {
		delays = append(delays, cmp.Or(t.arrivedAt[job], time.Now()).Sub(t.sentAt[job]).Seconds()*1e3)
	}
	return delays
}

// answerAgain returns how long it takes until all backlogs have arrived.
func (t *tenants) answerAgain() (time.Duration, error) {
	t.mu.Lock()
	t.hang = false
	t.mu.Unlock()
	began := time.Now()
	if !testkit.Within(recoveryMax, func() bool { return t.jobsLeft() == 0 }) {
		return recoveryMax, fmt.Errorf("%d jobs have not arrived", t.jobsLeft())
	}
	return time.Since(began), nil
}

func (t *tenants) jobsLeft() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.backlogs()*backlogJobs - len(t.accepted)
}
