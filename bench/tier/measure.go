package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

const lagEvery = 250 * time.Millisecond

// The figures of each turn.
const (
	turnP50 = "p50 of each turn, µs"
	turnP99 = "p99 of each turn, µs"
	turnLag = "highest lag of each turn, s of load"
)

// The figures of the whole run.
const (
	rate      = "MB/s"
	p50       = "p50, µs"
	p99       = "p99, µs"
	p999      = "p99.9, µs"
	cpu       = "server's CPU, s"
	cpuShare  = "server's CPU, % of a core"
	peak      = "peak memory, MiB"
	underLoad = "uploaded during the load, %" // and not after a turn, where it delays nobody
	files     = "files"
	fileSize  = "mean file, MB"
	fileShare = "files, % of the values"
)

func fact(figure, column string) string { return figure + ": " + column }

func (s *server) fact(figure string) string { return fact(figure, s.name) }

func (c *config) measureTurn(s *server, l *load) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var (
		before             status
		beside             sync.WaitGroup
		errLag, errProfile error
		lags               []uint64
	)
	if s.tiered {
		if before, errLag = s.status(); errLag != nil {
			return errLag
		}
		beside.Go(func() { lags, errLag = s.watchLag(ctx) })
	}
	if c.profiles != "" {
		query := fmt.Sprint("?seconds=", c.turn.Seconds())
		beside.Go(func() { errProfile = s.saveProfile(c.profiles, "profile", query) })
	}
	began := time.Now()
	waits, err := l.send(s.Addr, len(s.waits), c.turn)
	s.loaded += time.Since(began)
	cancel()
	beside.Wait()
	if err := errors.Join(err, errLag, errProfile); err != nil {
		return err
	}
	s.waits = append(s.waits, waits...)
	s.sentMB += float64(len(waits)) * l.valueBytes / 1e6
	p := result.OfWaits(waits)
	c.facts.Add(s.fact(turnP50), p.P50)
	c.facts.Add(s.fact(turnP99), p.P99)
	if s.tiered {
		// Not the age of the oldest message, which includes the other servers' turns.
		c.facts.Add(s.fact(turnLag), float64(slices.Max(lags))/float64(l.batch)*l.interval.Seconds())
		s.uploaded += before.LagMessages + uint64(len(waits)*l.batch) - lags[len(lags)-1]
	}
	return s.awaitRest()
}

// watchLag samples the number of messages that wait for their upload, last when ctx ends.
func (s *server) watchLag(ctx context.Context) (lags []uint64, _ error) {
	for {
		last := ctx.Err() != nil
		st, err := s.status()
		lags = append(lags, st.LagMessages)
		if err != nil || last {
			return lags, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(lagEvery):
		}
	}
}

// finish takes the figures of the whole run.
func (c *config) finish(s *server) error {
	if s.tiered {
		st, err := s.uploadAll()
		if err != nil {
			return err
		}
		c.facts.Add(s.fact(underLoad), 100*float64(s.uploaded)/float64(len(s.waits)*c.batch))
		c.facts.Add(s.fact(files), float64(st.Files))
		c.facts.Add(s.fact(fileSize), float64(st.Bytes)/1e6/float64(st.Files))
		c.facts.Add(s.fact(fileShare), 100*float64(st.Bytes)/1e6/s.sentMB)
	}
	used, errCPU := procfs.RunTime(s.Pid())
	_, peakBytes, errMemory := procfs.Memory(s.Pid())
	p := result.OfWaits(s.waits)
	c.facts.Add(s.fact(rate), s.sentMB/s.loaded.Seconds())
	c.facts.Add(s.fact(p50), p.P50)
	c.facts.Add(s.fact(p99), p.P99)
	c.facts.Add(s.fact(p999), p.P999)
	c.facts.Add(s.fact(cpu), used.Seconds())
	c.facts.Add(s.fact(cpuShare), 100*used.Seconds()/s.loaded.Seconds())
	c.facts.Add(s.fact(peak), float64(peakBytes)/(1<<20))
	if err := errors.Join(errCPU, errMemory); err != nil || c.profiles == "" {
		return err
	}
	return s.saveProfile(c.profiles, "heap", "?gc=1") // without a collection, it lacks the latest allocations
}
