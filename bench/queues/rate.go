package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/bench/peers"
	"ayder/test/testkit"
)

// contender is a way to do jobs. Each round has a new group, which finds the same messages.
type contender struct {
	name    string
	addr    string
	prepare func(w *wire, group string) error                        // once a round
	connect func(w *wire, group string, n int) (func() error, error) // returns what does one job on connection n
	rates   []float64
}

func rate(c *config) (err error) {
	var running []*peers.Process
	defer func() { err = errors.Join(err, peers.KillAll(running)) }()
	var all []*contender
	for _, s := range []struct {
		name, binary string
		spec         func(binary, addr, dir string) (peers.Spec, error)
		fill         func(addr string, jobs int) ([]*contender, error)
	}{
		{"ayder", "-", func(_, addr, dir string) (peers.Spec, error) {
			return peers.Ayder("ayder", c.ayder, addr, dir, c.flags...), nil
		}, fillAyder},
		{"nats", c.nats, peers.NATS, fillNATS},
		{"redis", c.redis, peers.Redis, fillRedis},
	} {
		if s.binary == "" {
			continue
		}
		dir := filepath.Join(c.dir, s.name+"-data")
		addr, err := testkit.FreeAddr()
		if err = errors.Join(err, os.Mkdir(dir, 0o700)); err != nil {
			return err
		}
		spec, err := s.spec(s.binary, addr, dir)
		if err != nil {
			return err
		}
		p, err := peers.Start(context.Background(), spec, c.dir)
		if err != nil {
			return err
		}
		running = append(running, p)
		some, err := s.fill(addr, c.jobs)
		if err != nil {
			return fmt.Errorf("fill %s: %w", s.name, err)
		}
		all = append(all, some...)
	}
	for round := range c.rounds {
		for _, who := range all {
			if err := who.round(c, fmt.Sprint("g", round)); err != nil {
				return fmt.Errorf("%s: %w", who.name, err)
			}
		}
	}
	fmt.Fprintf(c.out,
		"| %d connections | median jobs/s | lowest | highest | ÷ produce |\n|---|--:|--:|--:|--:|\n", c.connections)
	for _, who := range all {
		c.facts.Add(who.name, who.rates...)
		median := quantile(who.rates, 0.5)
		fmt.Fprintf(c.out, "| %s | %.0f | %.0f | %.0f | %.2f |\n",
			who.name, median, slices.Min(who.rates), slices.Max(who.rates), median/quantile(all[0].rates, 0.5))
	}
	return nil
}

// round works until the jobs are done or time is up. Each connection does one job at a time.
func (who *contender) round(c *config, group string) error {
	jobs := make([]func() error, c.connections)
	for n := range jobs {
		w, err := dial(who.addr)
		if err != nil {
			return err
		}
		defer w.Close()
		if n == 0 && who.prepare != nil {
			if err := who.prepare(w, group); err != nil {
				return err
			}
		}
		if jobs[n], err = who.connect(w, group, n); err != nil {
			return err
		}
	}
	var begun, done atomic.Int64
	var workers sync.WaitGroup
	failures, start := make([]error, len(jobs)), time.Now()
	for n, job := range jobs {
		workers.Go(func() {
			for failures[n] == nil && time.Since(start) < c.duration && begun.Add(1) <= int64(c.jobs) {
				failures[n] = job()
				done.Add(1)
			}
		})
	}
	workers.Wait()
	who.rates = append(who.rates, float64(done.Load())/time.Since(start).Seconds())
	return errors.Join(failures...)
}
