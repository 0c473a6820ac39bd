package main

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ayder/bench/procfs"
	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/pipetest"
)

const (
	mib        = 1 << 20
	saveRounds = 3
	probePause = time.Millisecond // between the messages of the producer that is timed
)

// largeState is the pipeline "p" with its input.
type largeState struct {
	*servers
	name   string
	stream *pipetest.Stream
}

func (c *config) eachLargeState(nodes int, measure func(largeState)) error {
	for _, l := range []largeState{
		{name: "window", stream: &pipetest.Stream{Kind: pipetest.Tumbling, Keys: 1_000_000 / c.shrink}},
		{name: "join", stream: &pipetest.Stream{Kind: pipetest.Join, Keys: 256 << 10 / c.shrink, PadBytes: 1 << 10}},
	} {
		l.stream.Topic, l.stream.Partitions = "p", 1
		err := c.withServers(nodes, func(s *servers) {
			l.servers = s
			l.post(l.stream.Topics()...)
			l.post(l.stream.Pipeline("p"))
			l.feed(l.stream.Keys)
			measure(l)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return nil
}

// feed produces messages, and waits until the pipeline has read them.
func (l largeState) feed(messages int) pipetest.Description {
	for end := l.stream.Sent + messages; l.stream.Sent < end; {
		l.post(l.stream.Next(end - l.stream.Sent)...)
	}
	return l.await(func(d pipetest.Description) bool { return d.State == "running" && d.Lag == 0 })
}

// pause returns when the pipeline has saved its state.
func (l largeState) pause() {
	l.call("POST", "/broker/pipelines/p/pause", "", nil)
	l.await(func(d pipetest.Description) bool { return d.MemoryBytes == 0 })
}

func (l largeState) resume() pipetest.Description {
	l.call("POST", "/broker/pipelines/p/resume", "", nil)
	return l.feed(3)
}

// resume measures the worst moment, shortly before the next save: the state is loaded, and then nearly as many bytes of
// input are replayed.
func (c *config) resume(l largeState) {
	bytesPerMessage := l.stream.Bytes / l.stream.Sent
	l.pause()
	d := l.feed(l.resume().StateBytes * 9 / 10 / bytesPerMessage)
	n := l.Nodes[0]
	if len(l.Nodes) > 1 {
		leader, err := l.AwaitLeader(l.ctx)
		if !l.ok(err) {
			return
		}
		n = leader
	}
	before := l.cpuOfOthers(n)
	began := time.Now()
	if l.ok(n.Server.Kill()) && len(l.Nodes) == 1 {
		l.ok(l.Launch(n))
	}
	l.post(l.stream.Next(3)...)
	writable := time.Since(began)
	l.feed(0)
	took := time.Since(began)
	if l.err == nil {
		c.report(l.name, took.Seconds(), "s", fmt.Sprintf(
			"target 10; writes after %.1f s; cpu %.1f s; state %d MiB, %d in memory",
			writable.Seconds(), (l.cpuOfOthers(nil)-before).Seconds(), d.StateBytes/mib, d.MemoryBytes/mib))
	}
}

// cpuOfOthers adds up the processor time of the nodes that run, except one.
func (s *servers) cpuOfOthers(than *cluster.Node) (sum time.Duration) {
	for _, n := range s.Others(than) {
		if n.Running() {
			used, err := procfs.RunTime(n.Process().Pid())
			s.ok(err)
			sum += used
		}
	}
	return sum
}

// save reports the longest produce of the worst round. The median round shows whether that was chance.
func (c *config) save(l largeState) {
	l.call("POST", "/broker/topics", `{"name":"probe","partitions":1}`, nil)
	var with, without, seconds []float64
	for range saveRounds {
		began := time.Now()
		with = append(with, l.longestProduceMs(l.pause))
		took := time.Since(began)
		seconds = append(seconds, took.Seconds())
		l.resume()
		without = append(without, l.longestProduceMs(func() { time.Sleep(took) }))
	}
	if l.err == nil {
		c.report(l.name+", longest produce", slices.Max(with), "ms", fmt.Sprintf(
			"target 100; median round %.1f; a save takes %.1f s", result.Median(with), result.Median(seconds)))
		c.report(l.name+", the same without a save", slices.Max(without), "ms",
			fmt.Sprintf("median round %.1f", result.Median(without)))
	}
}

// longestProduceMs produces durable messages, one at a time, until work is done.
func (s *servers) longestProduceMs(work func()) float64 {
	conn, err := s.Dial(s.Nodes[0].Addr())
	if !s.ok(err) {
		return 0
	}
	defer conn.Close()
	var longest time.Duration
	var stop atomic.Bool
	done := make(chan error)
	go func() {
		var err error
		for ; err == nil && !stop.Load(); time.Sleep(probePause) {
			began := time.Now()
			err = testkit.Succeeded(conn.Post("/broker/topics/probe/produce", []byte("x")))
			longest = max(longest, time.Since(began))
		}
		done <- err
	}()
	work()
	stop.Store(true)
	s.ok(<-done)
	return longest.Seconds() * 1000
}
