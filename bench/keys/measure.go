package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

const heading = "| case | server | CPU µs | ratio | mean CPU µs | ratio | requests/s | ratio " +
	"| client µs | MiB | peak MiB |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n"

// trial is one server under one load.
type trial struct {
	conns                   []*conn
	first, last             time.Duration // the server's run time before all turns, and after the latest
	cpuUs, clientUs, perSec []float64     // of each turn
}

// measure gives the servers the same part of the load, one after the other, and so on until it is done.
func (b *bench) measure(l load) {
	trials := map[*server]*trial{}
	ctx, endProfiles := context.WithCancel(context.Background())
	defer endProfiles()
	var profiles []chan error
	b.each(func(s *server) (err error) {
		t := &trial{}
		trials[s] = t
		for range l.connections {
			c, err := dial(s)
			if err != nil {
				return err
			}
			t.conns = append(t.conns, c)
			context.AfterFunc(ctx, func() { c.Close() })
		}
		if b.profiles != "" && s.isAyder() {
			ended := make(chan error, 1)
			profiles = append(profiles, ended)
			go func() { ended <- s.profile(ctx, filepath.Join(b.profiles, l.name)) }()
		}
		t.first, err = procfs.RunTime(s.Pid())
		t.last = t.first
		return err
	})
	for turn := range b.turns {
		keys := l.keys[len(l.keys)*turn/b.turns : len(l.keys)*(turn+1)/b.turns]
		b.each(func(s *server) error { return trials[s].turn(s, l, keys) })
	}
	b.each(func(s *server) error {
		c := trials[s].conns[0]
		if l.finally != nil {
			l.finally(c)
		}
		return errors.Join(c.Err, b.printRow(l, s, trials[s], trials[b.servers[len(b.servers)-1]]))
	})
	endProfiles()
	for _, ended := range profiles {
		b.err = errors.Join(b.err, <-ended)
	}
}

// turn charges all that the server has run since its last turn, so that no background work goes uncounted.
func (t *trial) turn(s *server, l load, keys []int) error {
	clientBefore, errBefore := procfs.RunTime(os.Getpid())
	began := time.Now()
	if err := t.drive(l, keys); err != nil {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	took := time.Since(began)
	clientAfter, errAfter := procfs.RunTime(os.Getpid())
	errRest := s.rest()
	now, err := procfs.RunTime(s.Pid())
	t.perSec = append(t.perSec, float64(len(keys))/took.Seconds())
	t.clientUs = append(t.clientUs, microsEach(clientAfter-clientBefore, keys))
	t.cpuUs = append(t.cpuUs, microsEach(now-t.last, keys))
	t.last = now
	return errors.Join(errBefore, errAfter, errRest, err)
}

func microsEach(d time.Duration, keys []int) float64 { return d.Seconds() * 1e6 / float64(len(keys)) }

func (t *trial) drive(l load, keys []int) error {
	var taken atomic.Int64
	take := func() []int {
		end := int(taken.Add(int64(l.depth)))
		return keys[min(end-l.depth, len(keys)):min(end, len(keys))]
	}
	var clients sync.WaitGroup
	for _, c := range t.conns {
		clients.Go(func() {
			for some := take(); len(some) > 0 && c.Err == nil; some = take() {
				for _, key := range some {
					l.request(c, key)
				}
				c.Send()
				for _, key := range some {
					l.check(c, key)
				}
			}
		})
	}
	clients.Wait()
	for _, c := range t.conns {
		if c.Err != nil {
			return c.Err
		}
	}
	return nil
}

func (b *bench) printRow(l load, s *server, t, base *trial) error {
	rss, peak, err := procfs.Memory(s.Pid())
	fmt.Fprintf(b.out, "| %s | %s | %.1f | %.2f | %.1f | %.2f | %.0f | %.2f | %.1f | %d | %d |\n", l.name, s.Name,
		result.Median(t.cpuUs), result.Median(t.cpuUs)/result.Median(base.cpuUs),
		microsEach(t.last-t.first, l.keys), float64(t.last-t.first)/float64(base.last-base.first),
		result.Median(t.perSec), result.Median(t.perSec)/result.Median(base.perSec),
		result.Median(t.clientUs), rss>>20, peak>>20)
	return err
}
