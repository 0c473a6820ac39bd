package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	group           = "/broker/queues/jobs/g"
	workers         = 16
	partitions      = 8
	leaseMs         = 1500
	killWorkerEvery = 2 * time.Second
	killNodeEvery   = 3 * time.Second
	stuckAfter      = 2 * time.Minute // without an answer, or without progress
)

// taken is the answer to a take.
type taken struct {
	Messages []struct {
		Value, Receipt string
		Attempt        int
	}
	UntilMs int64 `json:"lease_until_ms"`
}

// description is what the server says about a queue group.
type description struct {
	Waiting, Delayed int
	InFlight         int `json:"in_flight"`
	DeadLetters      int `json:"dead_letters"`
	DeadPending      int `json:"dead_pending"`
	Totals           struct{ Delivered, Retried, Acked, Dead, Expired int }
}

// storm is one run with failures.
type storm struct {
	options
	cluster *cluster.Cluster
	ledger  *ledger
	doomed  [workers]atomic.Bool // the worker dies with its next jobs in its hands

	workerKills atomic.Int64
	nodeKills   int
}

func check(c options, out io.Writer) (err error) {
	fmt.Fprintf(out, "queuetest: seed %d\n", c.seed)
	s := &storm{options: c, ledger: newLedger(c.jobs, c.ordered)}
	if s.cluster, err = cluster.New(c.nodes, proc.Options{Bin: c.Bin, Dir: c.Dir, Args: c.flags}); err != nil {
		return err
	}
	if c.nodes == 1 {
		s.cluster.Nodes[0].Members = nil
	}
	defer func() { err = errors.Join(err, s.cluster.Kill()) }()
	ctx, cancel := context.WithTimeout(context.Background(), stuckAfter)
	defer cancel()
	if err := s.cluster.Boot(ctx, s.cluster.Nodes...); err != nil {
		return err
	}
	start := time.Now()
	d, err := s.run()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d jobs on %d nodes in %.0f s, ordered %v: %d workers and %d nodes killed\n", c.jobs, c.nodes,
		time.Since(start).Seconds(), c.ordered, s.workerKills.Load(), s.nodeKills)
	fmt.Fprintf(out, "the server counts %+v\n", d.Totals)
	return s.ledger.audit(out)
}

func (s *storm) run() (d description, err error) {
	ctx, stop := context.WithCancelCause(context.Background())
	var all sync.WaitGroup
	defer func() {
		stop(context.Canceled)
		all.Wait()
		if cause := context.Cause(ctx); cause != context.Canceled {
			err = cause
		}
	}()
	admin := s.newCaller(ctx, 0)
	defer admin.Close()
	settings := fmt.Sprintf(`{"lease_ms":%d,"max_attempts":0,"backoff_ms":10,"max_in_flight":100000,"ordered":%v}`,
		leaseMs, s.ordered)
	topic := fmt.Sprintf(`{"name":"jobs","partitions":%d}`, partitions)
	err = errors.Join(admin.callWithRetries("POST", "/broker/topics", topic, nil),
		admin.callWithRetries("PUT", group, settings, nil))
	if err != nil {
		return d, err
	}
	tasks := []func(*caller) error{s.produce, s.killWorkers, s.killNodes}
	for n := range workers {
		tasks = append(tasks, func(c *caller) error { return s.work(c, n) })
	}
	for i, task := range tasks {
		all.Go(func() {
			c := s.newCaller(ctx, 1+i)
			defer c.Close()
			if err := task(c); err != nil {
				stop(err)
			}
		})
	}
	return s.finish(admin)
}

// finish waits until every job is done or dead, reads the dead letters, gives them back and waits again.
func (s *storm) finish(admin *caller) (d description, err error) {
	await := func(done func() bool) error {
		for before, since := d, time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
			if err := admin.callWithRetries("GET", group+"?consistency=leader", "", &d); err != nil {
				return err
			}
			if d.Totals.Acked != before.Totals.Acked {
				before, since = d, time.Now()
			} else if time.Since(since) > stuckAfter {
				return fmt.Errorf("the group is stuck at %+v", d)
			}
		}
		return nil
	}
	if err := await(func() bool { return d.Totals.Acked+d.Totals.Dead >= s.jobs }); err != nil {
		return d, err
	}
	for page := (testkit.Page{Truncated: true}); page.Truncated; {
		target := fmt.Sprint("/broker/consume/jobs.g.dead/audit/0?consistency=leader&offset=", page.Next)
		page = testkit.Page{}
		if err := admin.callWithRetries("GET", target, "", &page); err != nil {
			return d, err
		}
		for _, m := range page.Messages {
			s.ledger.letter(number(*m.Value))
		}
	}
	s.ledger.redrive()
	if err := admin.callWithRetries("POST", group+"/redrive", "", nil); err != nil {
		return d, err
	}
	err = await(func() bool { return d.Totals.Acked >= s.jobs })
	if d.Totals.Acked != s.jobs || d.Waiting+d.Delayed+d.InFlight+d.DeadPending+d.DeadLetters != 0 {
		err = cmp.Or(err, fmt.Errorf("at the end the group has %+v", d))
	}
	return d, err
}

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// produce appends the jobs 0, 1, …, a thousand to each partition in turn. A job's key is its number modulo keys.
func (s *storm) produce(c *caller) error {
	for from := 0; from < s.jobs; from += 1000 {
		var lines strings.Builder
		for n := from; n < min(from+1000, s.jobs); n++ {
			fmt.Fprintf(&lines, `{"key":"%d","value":"%d"}`+"\n", n%keys, n)
		}
		target := fmt.Sprintf("/broker/topics/jobs/produce-ndjson?envelope=1&partition=%d&idempotency_key=%d",
			from/1000%partitions, from)
		if err := c.callWithRetries("POST", target, lines.String(), nil); err != nil {
			return err
		}
	}
	return nil
}

// work is worker n. Worker 0 acknowledges only half of its jobs.
func (s *storm) work(c *caller, n int) error {
	for {
		var got taken
		if err := c.callWithRetries("POST", group+"/take?limit=20&wait_ms=500", "", &got); err != nil {
			return err
		}
		jobs := map[string]map[string]*delivery{"ack": {}, "reject": {}} // by verb and receipt
		for _, m := range got.Messages {
			d, verb := s.ledger.delivered(number(m.Value), m.Attempt, got.UntilMs)
			if n > 0 || c.random.IntN(2) == 0 {
				jobs[verb][m.Receipt] = d
			}
		}
		if len(got.Messages) > 0 && s.doomed[n].Swap(false) {
			s.workerKills.Add(1)
			c.Close()
			continue
		}
		for verb, some := range jobs {
			if err := s.sendVerdicts(c, verb, some); err != nil {
				return err
			}
		}
	}
}

// sendVerdicts asks once: what is not answered stays in doubt.
func (s *storm) sendVerdicts(c *caller, verb string, jobs map[string]*delivery) error {
	if len(jobs) == 0 {
		return nil
	}
	var receipts []string
	for receipt := range jobs {
		receipts = append(receipts, receipt)
	}
	body, _ := json.Marshal(map[string]any{"receipts": receipts})
	r, err := c.Try("POST", group+"/"+verb, body)
	result, answer := inDoubt, struct{ Stale []string }{}
	if err == nil {
		result = confirmed
		if (r.Status != 200 && r.ErrorCode() != "stale_receipt") || r.JSON(&answer) != nil {
			return fmt.Errorf("%s: %s", verb, &r)
		}
	}
	for _, d := range jobs {
		d.outcome = result
	}
	for _, receipt := range answer.Stale {
		jobs[receipt].outcome = tooLate
	}
	return nil
}

func (s *storm) killWorkers(c *caller) error {
	for c.sleep(killWorkerEvery) {
		s.doomed[c.random.IntN(workers)].Store(true)
	}
	return nil
}

// killNodes kills the leader twice, then any node, and so on.
func (s *storm) killNodes(c *caller) error {
	for ; c.sleep(killNodeEvery); s.nodeKills++ {
		n := s.cluster.Nodes[c.random.IntN(s.nodes)]
		if leader, _ := s.cluster.FindLeader(time.Second); leader != nil && s.nodeKills%3 < 2 {
			n = leader
		}
		if !n.Running() {
			return fmt.Errorf("%s has ended by itself: %s", n.ID, n.Server.Log())
		}
		if err := n.Server.Kill(); err != nil {
			return err
		}
		c.sleep(killNodeEvery / 6)
		if err := s.cluster.Launch(n); err != nil {
			return err
		}
	}
	return nil
}

// caller is a client that ends with the run.
type caller struct {
	*cluster.Client
	ctx    context.Context
	random *rand.Rand
}

func (s *storm) newCaller(ctx context.Context, stream int) *caller {
	random := rand.New(rand.NewPCG(s.seed, uint64(stream)))
	c := &caller{s.cluster.NewClient(random.IntN(s.nodes)), ctx, random}
	c.KeepAlive = true
	return c
}

func (c *caller) sleep(d time.Duration) (goOn bool) {
	select {
	case <-c.ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// callWithRetries makes a request until it is answered, which must be with success, and decodes that into v unless it
// is nil.
func (c *caller) callWithRetries(method, target, body string, v any) error {
	ctx, cancel := context.WithTimeout(c.ctx, stuckAfter)
	defer cancel()
	r, err := c.Do(ctx, method, target, []byte(body))
	switch {
	case err == nil && r.Status >= 300:
		return fmt.Errorf("%s %s: %s", method, target, &r)
	case err == nil && v != nil:
		err = r.JSON(v)
	}
	return cmp.Or(err, ctx.Err())
}
