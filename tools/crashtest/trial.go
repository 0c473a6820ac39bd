package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/audit"
	"ayder/test/testkit/proc"
)

const group = "audit"

// trial is a sequence of rounds over one data directory: load, crash, restart, resend, audit. Everything produced since
// the first round is audited again and again, so a later recovery cannot hide damage from an earlier one.
type trial struct {
	options
	crash  crash
	out    io.Writer
	ledger ledger
	random *rand.Rand
	server *proc.Server
	ends   [partitions]uint64 // what the last audit committed for its group
}

func newTrial(o options, b crash, out io.Writer) *trial {
	return &trial{options: o, crash: b, out: out, random: rand.New(rand.NewPCG(o.seed, 0))}
}

func (t *trial) keyed() bool { return t.mode == modeIdempotent }

// run does all rounds and the end; the first failure ends the trial.
func (t *trial) run() error {
	if err := t.rounds(); err != nil {
		return err
	}
	return t.end()
}

// kill ends the server if it still runs.
func (t *trial) kill() error {
	if t.server == nil {
		return nil
	}
	return t.server.Kill()
}

func (t *trial) rounds() error {
	port, err := testkit.FreePorts(2)
	if err != nil {
		return err
	}
	if t.raft {
		node := fmt.Sprintf("a:%s:%d:1:%d", testkit.Loopback, port+1, port)
		t.args = append(t.args, "--ha-enabled", "--ha-bootstrap-leader", "--ha-node-id", "a", "--ha-nodes", node)
	}
	if err := t.start(port); err != nil {
		return err
	}
	if err := t.with(func(c *testkit.Client) error { return c.CreateTopic(topic, partitions) }); err != nil {
		return err
	}
	for number := range t.options.rounds {
		if err := t.round(number); err != nil {
			return fmt.Errorf("round %d: %w", number, err)
		}
	}
	return nil
}

// start starts the server.
func (t *trial) start(port int) (err error) {
	t.server, err = proc.Start(proc.Options{
		Bin: t.Bin, Dir: t.crash.dataDir(), Port: port, Backend: t.backend, Args: t.args,
	})
	return err
}

// with runs f over a connection of its own.
func (t *trial) with(f func(c *testkit.Client) error) error {
	c, err := testkit.Dial(t.server.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

func (t *trial) round(number int) error {
	span, found, err := t.load(number)
	if err != nil {
		return err
	}
	if err := found.Err(); err != nil {
		return fmt.Errorf("under load: %w", err)
	}
	began := time.Now()
	if err := t.start(t.server.Port); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	up := time.Since(began)
	sum := t.ledger.count(number)
	if t.keyed() {
		if err := t.resend(number); err != nil {
			return fmt.Errorf("retry: %w", err)
		}
	}
	a, err := t.audit(number%fullAuditEvery == fullAuditEvery-1)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.out,
		"round %3d: %s after %4d ms; %6d requests with %7d messages acknowledged, %3d requests unanswered; "+
			"restart %4d ms; %8d messages audited; %d requests so far are there although they were never answered\n",
		number, t.crash.name(), span.Milliseconds(), sum.requests, sum.messages, sum.open, up.Milliseconds(),
		a.messages, a.late)
	return nil
}

// load lets the connections produce for a while, then the server crashes. The faults are those that
// happened before it.
func (t *trial) load(number int) (time.Duration, *audit.Faults, error) {
	var crashed atomic.Bool
	var running sync.WaitGroup
	var all audit.Faults
	var last *producer
	for _, page := range t.ledger.open(t.conns) {
		p := t.newProducer(page, &crashed, &all)
		running.Go(func() { p.run(t.server.Addr) })
		last = p
	}
	began := time.Now()
	t.awaitCrash(number, last)
	span := time.Since(began)
	crashed.Store(true)
	err := t.crash.trigger(t.server, number)
	running.Wait()
	return span, &all, err
}

// awaitCrash returns when it is time for the crash. Waves go by requests, so that a slow machine gets as far: even
// rounds end among the large messages, odd ones among the small.
func (t *trial) awaitCrash(number int, p *producer) {
	t.awaitRolls()
	if !t.waves {
		time.Sleep(loadMin + time.Duration(t.random.Int64N(int64(t.loadMax-loadMin)+1)))
		return
	}
	from, to := int64(zeroedRequests), int64(bulkyRequests)
	if number%2 == 1 {
		from, to = to, waveRequests
	}
	for goal := from + t.random.Int64N(to-from); p.sent.Load() < goal; {
		time.Sleep(time.Millisecond)
	}
}

// awaitRolls counts the names of new segments, since older ones may be merged meanwhile.
func (t *trial) awaitRolls() {
	newest := ""
	for left := t.rolls; left > 0 && t.server.Alive(); time.Sleep(10 * time.Millisecond) {
		names, _ := filepath.Glob(filepath.Join(t.crash.dataDir(), "*.aof")) // the pattern is valid
		if n := len(names); n > 0 && names[n-1] > newest {
			if newest != "" {
				left--
			}
			newest = names[n-1]
		}
	}
}

// resend sends the unanswered requests of a round again, with the same keys, until they are
// answered, and some of the answered ones, which must get the same answer.
func (t *trial) resend(number int) error {
	return t.with(func(c *testkit.Client) error {
		var body []byte
		var target string
		for _, p := range t.ledger.rounds[number] {
			for i := range p.requests {
				r := &p.requests[i]
				if r.Acked && t.random.IntN(repeatEvery) != 0 {
					continue
				}
				target, body = describe(body[:0], t.seed, true, p, i)
				answer, err := c.Post(target, body)
				if err != nil {
					return err
				}
				if answer.Status != 200 {
					return fmt.Errorf("connection %d, request %d: %s", p.conn, i, answer.String())
				}
				if _, err := r.accept(&answer, r.Acked); err != nil {
					return fmt.Errorf("connection %d, request %d: %w", p.conn, i, err)
				}
			}
		}
		return nil
	})
}

// audit reads back what is new or everything, checks the group's commits and commits anew.
func (t *trial) audit(everything bool) (*auditor, error) {
	a := &auditor{seed: t.seed, ledger: &t.ledger}
	from := t.ends
	if everything {
		from = [partitions]uint64{}
	}
	err := t.with(func(c *testkit.Client) error {
		if err := t.committed(c, &a.faults); err != nil {
			return err
		}
		ends, err := a.run(func(p int, first uint64, visit func(*testkit.Message) error) (uint64, error) {
			return c.Each(topic, p, first, visit)
		}, from)
		if err != nil {
			return err
		}
		t.ends = ends
		return t.commit(c)
	})
	if err == nil {
		err = a.faults.Err()
	}
	return a, err
}

func (t *trial) commit(c *testkit.Client) error {
	for p, end := range t.ends {
		if err := c.Commit(topic, group, p, end); err != nil {
			return err
		}
	}
	return nil
}

// committed checks that the offsets committed after the last audit have survived.
func (t *trial) committed(c *testkit.Client, f *audit.Faults) error {
	for p, want := range t.ends {
		answer, err := c.Get(fmt.Sprintf("/broker/consume/%s/%s/%d?limit=1&encoding=b64&offset=0", topic, group, p))
		if err != nil {
			return err
		}
		var got testkit.Page
		if answer.Status != 200 {
			return fmt.Errorf("partition %d: %s", p, answer.String())
		}
		if err := answer.JSON(&got); err != nil {
			return err
		}
		if got.Committed != want {
			f.Addf("partition %d: the group's committed offset is %d, was %d", p, got.Committed, want)
		}
	}
	return nil
}

// end stops the server as an operator would, audits once more after a last start, and has the
// directory checked by the program's own tool.
func (t *trial) end() error {
	if err := t.server.Stop(); err != nil {
		return err
	}
	if err := t.start(t.server.Port); err != nil {
		return fmt.Errorf("start after a clean stop: %w", err)
	}
	_, err := t.audit(true)
	stopErr := t.server.Stop()
	if err == nil {
		err = stopErr
	}
	if err != nil {
		return fmt.Errorf("after a clean stop: %w", err)
	}
	return t.server.CheckData()
}
