package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	scaleQueue = "/broker/queues/jobs/g"
	timedTakes = 2000
)

// trial is one server with a backlog.
type trial struct {
	server  *proc.Server
	client  *testkit.Client
	figures []figure
}

type figure struct {
	name, unit string
	value      float64
}

func scale(c *config) error {
	var trials [2]trial
	for i, waiting := range [...]int{c.jobs / 10, c.jobs} {
		t, dir := &trials[i], filepath.Join(c.dir, "data")
		err := t.start(proc.Options{Bin: c.ayder, Dir: dir, Args: c.flags})
		if err != nil {
			return err
		}
		if err := errors.Join(t.run(waiting, c.ordered), t.server.Kill(), os.RemoveAll(dir)); err != nil {
			return err
		}
	}
	fmt.Fprint(c.out, "| | a tenth | the whole |\n|---|--:|--:|\n")
	for i, tenth := range trials[0].figures {
		full := trials[1].figures[i]
		c.facts.Add("tenth "+tenth.name, tenth.value)
		c.facts.Add("full "+full.name, full.value)
		fmt.Fprintf(c.out, "| %s | %.0f%s | %.0f%s |\n", tenth.name, tenth.value, tenth.unit, full.value, full.unit)
	}
	return nil
}

func (t *trial) start(o proc.Options) error {
	s, err := proc.Start(o)
	if err != nil {
		return err
	}
	t.server = s
	t.client, err = testkit.Dial(s.Addr)
	return err
}

func (t *trial) note(name, unit string, value float64) {
	t.figures = append(t.figures, figure{name, unit, value})
}

func (t *trial) timed(name string, do func() error) error {
	start := time.Now()
	err := do()
	t.note(name, " ms", time.Since(start).Seconds()*1e3)
	return err
}

func (t *trial) memory(name string) error {
	u, err := proc.UsageOf(t.server.Pid())
	t.note(name, " MiB", float64(u.RSS>>20))
	return err
}

func (t *trial) run(waiting int, ordered bool) error {
	delayed := waiting / 10
	inFlight := waiting / 100
	takes := min(timedTakes, waiting/10)
	settings := fmt.Sprintf(`{"lease_ms":3600000,"max_in_flight":1000000,"ordered":%v}`, ordered)
	for _, step := range []func() error{
		func() error { return t.client.CreateTopic("jobs", 1) },
		func() error { return t.fill(0, delayed, "&delay_ms=86400000") },
		func() error { return t.fill(delayed, delayed+waiting+inFlight+takes+3, "") },
		func() error { return t.restart("the topic alone", t.server.Stop) },
		func() error { return t.memory("resident, the topic alone") },
		func() error { return t.client.Call("PUT", scaleQueue, []byte(settings), nil) },
		func() error { return t.timed("first take, past all delayed messages", t.job) },
		func() error { return t.hold(inFlight) },
		func() error { return t.timeTakes(takes) },
		func() error { return t.restart("kill -9", t.server.Kill) },
		func() error { return t.timed("first take after kill -9", t.job) },
		func() error { return t.restart("a clean stop", t.server.Stop) },
		func() error { return t.timed("first take after a clean stop", t.job) },
		func() error { return t.memory("resident after that") },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	var d description
	err := t.client.Call("GET", scaleQueue, nil, &d)
	t.note("waiting", "", float64(d.Waiting))
	t.note("in flight", "", float64(d.InFlight))
	t.note("delayed", "", float64(d.Delayed))
	if d.Waiting != waiting || d.InFlight != inFlight || d.Delayed != delayed {
		return cmp.Or(err, fmt.Errorf("the group has %+v", d))
	}
	return nil
}

// fill produces messages that each have a key of their own.
func (t *trial) fill(from, to int, query string) error {
	var lines strings.Builder
	for from < to {
		lines.Reset()
		for end := min(to, from+1000); from < end; from++ {
			fmt.Fprintf(&lines, `{"key":"%d","value":%s}`+"\n", from, payload)
		}
		target := "/broker/topics/jobs/produce-ndjson?envelope=1" + query
		if err := t.client.Call("POST", target, []byte(lines.String()), nil); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) restart(after string, end func() error) error {
	t.client.Close()
	if err := end(); err != nil {
		return err
	}
	return t.timed("start, "+after, func() error { return t.start(t.server.Options) })
}

func (t *trial) take(limit int) (got taken, err error) {
	err = t.client.Call("POST", fmt.Sprint(scaleQueue, "/take?limit=", limit), nil, &got)
	if len(got.Messages) == 0 {
		err = cmp.Or(err, errors.New("a take has found nothing"))
	}
	return got, err
}

func (t *trial) ack(got taken) error {
	return t.client.Call("POST", scaleQueue+"/ack?receipt="+got.Messages[0].Receipt, nil, nil)
}

func (t *trial) job() error {
	got, err := t.take(1)
	if err != nil {
		return err
	}
	return t.ack(got)
}

func (t *trial) hold(n int) error {
	for n > 0 {
		got, err := t.take(min(n, 1000))
		if err != nil {
			return err
		}
		n -= len(got.Messages)
	}
	return nil
}

func (t *trial) timeTakes(n int) error {
	var took []time.Duration
	for range n {
		start := time.Now()
		got, err := t.take(1)
		took = append(took, time.Since(start))
		if err != nil {
			return err
		}
		if err := t.ack(got); err != nil {
			return err
		}
	}
	t.note("one take, median", " µs", quantile(took, 0.5).Seconds()*1e6)
	t.note("one take, 99th percentile", " µs", quantile(took, 0.99).Seconds()*1e6)
	return nil
}
