package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"

	"ayder/bench/peers"
	"ayder/bench/result"
)

const (
	producerRate = 1000
	farRoundTrip = 100 * time.Millisecond
	patience     = 10 * time.Minute
)

// readings all have the same length. They are used in a circle, which is longer than any compressor's window here.
var readings = func() (list []string) {
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 100_000 {
		list = append(list, fmt.Sprintf(`{"sensor":"plant-7/line-%d/s%03d","time":%d,"temperature":%.2f,`+
			`"humidity":%.1f,"battery":%d,"status":"ok"}`, random.IntN(4), random.IntN(200),
			1798221600000+int64(10*i+random.IntN(10)),
			18+8*random.Float64(), 35+20*random.Float64(), 80+random.IntN(20)))
	}
	return list
}()

// copier copies an edge's backlog to the centre. Each name is a copy of its own, from the first reading.
type copier interface {
	begin(name string) error
	arrived(name string) (int, error)
	end(name string) error
}

type system struct {
	name    string
	backlog int
	whole   bool // whether the first copy is waited for to its end
	start   func(s *sites, backlog int) (copier, error)
}

// sites are an edge and a centre with fresh data, and the line between them.
type sites struct {
	*config
	data      string
	line      delayProxy
	processes []*peers.Process
	target    []string // points ayder-bench at the edge
}

func (c *config) withSites(use func(*sites) error) error {
	data, err := os.MkdirTemp(c.dir, "round")
	if err != nil {
		return err
	}
	s := &sites{config: c, data: data}
	defer s.line.close()
	err = use(s)
	return errors.Join(err, peers.KillAll(s.processes), os.RemoveAll(data))
}

func (s *sites) start(spec peers.Spec) (*peers.Process, error) {
	p, err := peers.Start(context.Background(), spec, s.data)
	if err == nil {
		s.processes = append(s.processes, p)
	}
	return p, err
}

func (y system) round(s *sites) error {
	c, err := y.start(s, y.backlog)
	if err != nil {
		return err
	}
	t := trial{y, s, c}
	if err := cmp.Or(t.timeProducer(alone, ""), t.during("near", t.drainNear),
		t.during("busy", func(name string) error { return t.timeProducer(beside, name) })); err != nil {
		return err
	}
	s.line.roundTrip.Store(int64(farRoundTrip))
	return t.during("far", t.drainFar)
}

// trial is one system's round.
type trial struct {
	system
	*sites
	copier
}

func (t trial) note(figure string, value float64) { t.facts.Add(t.name+" "+figure, value) }

// during calls measure once a new copy is under way.
func (t trial) during(name string, measure func(name string) error) error {
	if err := t.begin(name); err != nil {
		return err
	}
	if n, err := t.await(name, 1, patience); n == 0 {
		return cmp.Or(err, errors.New("nothing arrives"))
	}
	return errors.Join(measure(name), t.end(name))
}

// await returns how many readings the centre has once it has want, or when the time is up.
func (t trial) await(name string, want int, limit time.Duration) (int, error) {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if n, err := t.arrived(name); n >= want || err != nil || time.Since(start) > limit {
			return n, err
		}
	}
}

func (t trial) perSecond(name string, limit time.Duration) (float64, error) {
	before, err := t.arrived(name)
	start := time.Now()
	after, late := t.await(name, t.backlog, limit)
	return float64(after-before) / time.Since(start).Seconds(), cmp.Or(err, late)
}

func (t trial) drainNear(name string) error {
	limit := t.duration
	if t.whole {
		limit = patience
	}
	rate, err := t.perSecond(name, limit)
	t.note(drained, rate/1000)
	if t.whole { // before its end, much of a copy has crossed the line and is not stored yet
		t.note(wire, float64(t.line.bytes.Load())/float64(t.backlog*len(readings[0])))
	}
	return err
}

// drainFar times the producer first, which gives the copy time to find its page size.
func (t trial) drainFar(name string) error {
	if err := t.timeProducer(farBy, name); err != nil {
		return err
	}
	rate, err := t.perSecond(name, t.duration)
	if rate > 0 { // Otherwise the copy had ended before.
		t.note(far, rate*float64(len(readings[0]))/1e6)
	}
	return err
}

// timeProducer notes nothing if the copy that it names, if any, has ended before the producer.
func (t trial) timeProducer(figure, copyName string) error {
	if t.bench == "" {
		return nil
	}
	args := strings.Fields(fmt.Sprintf("-c 16 -rate %d -warmup 200ms -d %v -json -", producerRate, t.duration))
	text, err := exec.Command(t.bench, append(args, t.target...)...).Output()
	var r result.Result
	if err = cmp.Or(err, json.Unmarshal(text, &r)); err != nil {
		return fmt.Errorf("ayder-bench: %w", err)
	}
	if copyName != "" {
		if n, err := t.arrived(copyName); n >= t.backlog || err != nil {
			return err
		}
	}
	t.note(figure, r.Latency.P99/1000)
	return nil
}
