package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/test/testkit"
)

const (
	group      = "/broker/queues/jobs/workers"
	partitions = 8
	perBatch   = 5000
	workers    = 4
	another    = -1 // the number of the job that is timed
)

// backlog knows what becomes of each job. A job's value is its number.
type backlog struct {
	options
	firstMs int64 // the earliest date

	mu     sync.Mutex
	key    []int32 // by job
	dueMs  []int32 // by job, from firstMs
	last   []int   // by key, the number of its latest job
	lateMs []int32 // of the jobs that have come
	came   []bool
	held   []string // receipts of the jobs that came while another was timed
}

func newBacklog(o options) *backlog {
	b := &backlog{
		options: o, firstMs: time.Now().Add(o.lead).UnixMilli(), key: make([]int32, o.jobs),
		dueMs: make([]int32, o.jobs), last: make([]int, o.keys), came: make([]bool, o.jobs),
	}
	for n := range o.jobs {
		if o.keys > 0 {
			b.key[n] = rand.Int32N(int32(o.keys))
		} else {
			b.dueMs[n] = rand.Int32N(int32(o.spread.Milliseconds()) + 1)
		}
	}
	return b
}

func (b *backlog) produce(addr string) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	err = errors.Join(c.CreateTopic("jobs", partitions),
		testkit.Succeeded(c.Do("PUT", group, fmt.Appendf(nil, `{"lease_ms":3600000,"ordered":%v}`, b.keys > 0))))
	for first := 0; first < b.jobs && err == nil; first += perBatch {
		var body []byte
		for n := first; n < min(first+perBatch, b.jobs); n++ {
			body = fmt.Appendf(body, `{"value":"%0*d",`, b.valueBytes, n)
			if b.keys > 0 {
				body = fmt.Appendf(body, `"key":"customer-%d"}`+"\n", b.key[n])
			} else {
				body = fmt.Appendf(body, `"deliver_at_ms":%d}`+"\n", b.firstMs+int64(b.dueMs[n]))
			}
		}
		target := "/broker/topics/jobs/produce-ndjson?envelope=1"
		if b.keys > 0 {
			target += "&route=key"
		}
		err = testkit.Succeeded(c.Post(target, body))
	}
	return err
}

// timeAnother puts a job at the end of each partition, and returns how long it takes to lease them all.
func (b *backlog) timeAnother(addr string) (time.Duration, error) {
	c, err := testkit.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	for p := range partitions {
		if _, err := c.Produce("jobs", p, []byte(strconv.Itoa(another))); err != nil {
			return 0, err
		}
	}
	start := time.Now()
	for left := partitions; left > 0; {
		receipts, others, err := b.take(c, "?limit=1000&wait_ms=1000")
		if err != nil {
			return 0, err
		}
		if b.keys > 0 { // Their leases keep the rest of each key waiting.
			b.held = append(b.held, receipts...)
		} else if err := acknowledge(c, receipts); err != nil { // or due ones would fill max_in_flight
			return 0, err
		}
		left -= others
	}
	return time.Since(start), nil
}

// take checks the jobs that it gets. It reads the response by hand, to leave the processors to the servers.
func (b *backlog) take(c *testkit.Client, query string) (receipts []string, others int, err error) {
	r, err := c.Post(group+"/take"+query, nil)
	if err := testkit.Succeeded(r, err); err != nil {
		return nil, 0, err
	}
	nowMs := time.Now().UnixMilli()
	b.mu.Lock()
	defer b.mu.Unlock()
	for rest := r.Body; bytes.Contains(rest, []byte(`"value":"`)); {
		var value, receipt string
		value, rest = member(rest, `"value":"`)
		receipt, rest = member(rest, `"receipt":"`)
		receipts = append(receipts, receipt)
		n, err := strconv.Atoi(value)
		if n == another {
			others++
		} else if err = errors.Join(err, b.note(n, nowMs)); err != nil {
			return nil, 0, err
		}
	}
	return receipts, others, nil
}

func member(body []byte, start string) (text string, rest []byte) {
	_, rest, _ = bytes.Cut(body, []byte(start))
	value, rest, _ := bytes.Cut(rest, []byte(`"`))
	return string(value), rest
}

func (b *backlog) note(n int, nowMs int64) error {
	lateMs := nowMs - b.firstMs - int64(b.dueMs[n])
	switch {
	case b.came[n]:
		return fmt.Errorf("job %d has come twice", n)
	case b.keys == 0 && lateMs < 0:
		return fmt.Errorf("job %d has come %d ms early", n, -lateMs)
	case b.keys > 0 && n < b.last[b.key[n]]:
		return fmt.Errorf("job %d has come after job %d of its key", n, b.last[b.key[n]])
	case b.keys > 0:
		b.last[b.key[n]] = n
	}
	b.came[n], b.lateMs = true, append(b.lateMs, int32(lateMs))
	return nil
}

func (b *backlog) done() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.lateMs) == b.jobs
}

// work does all jobs.
func (b *backlog) work(out io.Writer, addr string) error {
	var all sync.WaitGroup
	errs, start := make([]error, workers), time.Now()
	for w := range workers {
		var held []string
		if w == 0 {
			held = b.held
		}
		all.Go(func() { errs[w] = b.workAlone(addr, held) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	slices.Sort(b.lateMs)
	if b.keys > 0 {
		fmt.Fprintf(out, "\nAll %d jobs came once and in order, in %.0f s.\n", b.jobs, time.Since(start).Seconds())
	} else {
		fmt.Fprintf(out, "\nAll %d jobs came once, late by %d ms at the median, %d at p99, and %d at most.\n",
			b.jobs, b.lateMs[b.jobs/2], b.lateMs[b.jobs*99/100], b.lateMs[b.jobs-1])
	}
	return nil
}

func (b *backlog) workAlone(addr string, receipts []string) error {
	c, err := testkit.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	for err == nil && !b.done() {
		query := "?limit=1000&wait_ms=1000"
		if len(receipts) == 1 {
			query += "&ack=" + receipts[0]
		} else if err := acknowledge(c, receipts); err != nil {
			return err
		}
		receipts, _, err = b.take(c, query)
	}
	return err
}

func acknowledge(c *testkit.Client, receipts []string) error {
	for some := range slices.Chunk(receipts, 1000) {
		body := `{"receipts":["` + strings.Join(some, `","`) + `"]}`
		if err := testkit.Succeeded(c.Post(group+"/ack", []byte(body))); err != nil {
			return err
		}
	}
	return nil
}
