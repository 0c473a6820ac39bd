// Command ayder-bench is the load generator: it drives ayder, or one of the peers it
// is compared with, from a single thread, and reports throughput, latency
// percentiles and what both sides paid for them.
//
// A run is: set up (topic or stream, optional prefill), warm up, measure. Warming
// up is a phase of its own, ended by waiting for all answers, so that the measured
// phase begins with clean counters: the processor times of client and server are
// read around it alone.
//
// Several addresses are a cluster; the load goes to its leader (cluster.go).
//
// The parts: pacer.go decides when requests begin, dialect.go and its
// implementations what they look like, loop_linux.go drives them over io_uring or
// epoll, recorder.go counts, report.go prints. -target disk measures no server but one synced write
// (disk_linux.go), the yardstick for all of them.
//
// Exit code 0: every request was answered as expected. 1: some were not. 2: the run
// could not take place.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"ayder/bench/procfs"
	"ayder/bench/result"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run is main without the process.
func run(args []string, stdout, stderr io.Writer) int {
	c, err := parseConfig(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, "ayder-bench:", err)
		return 2
	}
	m, err := measure(c)
	if err == nil {
		err = m.write(c, stdout, stderr)
	}
	if err != nil {
		fmt.Fprintln(stderr, "ayder-bench:", err)
		return 2
	}
	if m.result.ErrorCount() > 0 && !c.allowErrors {
		return 1
	}
	return 0
}

// measurement is a result with the histogram behind it.
type measurement struct {
	result *result.Result
	total  latencies
}

// measure does the whole run.
func measure(c *config) (*measurement, error) {
	if c.target == "disk" {
		return measureDisk(c)
	}
	d, err := prepareTarget(c)
	if err != nil {
		return nil, err
	}
	if err := prefill(c); err != nil {
		return nil, err
	}
	l, err := newLoop(c, d)
	if err != nil {
		return nil, err
	}
	defer l.close()
	if c.warmup > 0 {
		if err := l.run(newPacer(c, l.clock(), true), newRecorder(false)); err != nil {
			return nil, fmt.Errorf("warming up: %w", err)
		}
	}
	return measurePhase(c, l)
}

// prepareTarget finds the server, and makes what the load is sent to.
func prepareTarget(c *config) (dialect, error) {
	if len(c.nodes) > 1 {
		return await(func() (dialect, error) { return tryPrepareTarget(c) }) // who led a moment ago need not lead now
	}
	return tryPrepareTarget(c)
}

func tryPrepareTarget(c *config) (dialect, error) {
	if err := c.targetLeader(); err != nil {
		return nil, err
	}
	d, err := c.dialect()
	if err != nil {
		return nil, err
	}
	return d, setUp(c, d)
}

// measurePhase is the phase that counts.
func measurePhase(c *config, l *loop) (*measurement, error) {
	r := newRecorder(c.rate > 0)
	cpu, err := procfs.Begin(c.pids()...)
	if err != nil {
		return nil, err
	}
	begin := l.clock()
	if err := l.run(newPacer(c, begin, false), r); err != nil && !errors.Is(err, errUnanswered) {
		return nil, err
	}
	m := &measurement{total: r.latencies, result: &result.Result{
		Engine: l.engine(), Target: c.target, Workload: c.workload, Connections: c.connections,
		Pipeline: c.pipeline, RatePerS: c.rate, MessageBytes: c.size,
	}}
	r.fill(m.result, begin)
	if err := cpu.End(m.result); err != nil {
		return nil, err
	}
	if len(c.nodes) == 1 {
		return m, nil
	}
	m.result.Leader = c.addr
	m.result.LeaderMoved, err = c.leaderMoved()
	return m, err
}

// newPacer is the pacer of a phase. Warming up lasts for its own time, at
// the same rate.
func newPacer(c *config, begin int64, warmup bool) pacer {
	duration, requests := c.duration, c.requests
	if warmup {
		duration, requests = c.warmup, 0
	}
	if c.rate > 0 {
		return newOpenPacer(begin, c.rate, duration, requests)
	}
	return newClosedPacer(begin, duration, requests)
}
