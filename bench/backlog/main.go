// Command backlog measures how long a job waits behind others that cannot run yet, on servers with 256 MiB:
//
//	go run ./bench/backlog BINARY                             ten million delayed jobs
//	go run ./bench/backlog -keys 1 -jobs 1000000 BINARY       a million jobs of one key, in an ordered group
//
// No worker runs while the backlog is produced. Then a plain job is produced behind it, and the time until it is leased
// is measured: at first, once more, after all nodes were killed and started, and after a failover. At last workers do
// the backlog. The command fails unless each job comes once, none early, and those of a key in order.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const runTimeMax = time.Hour

type options struct {
	nodes, jobs, keys, valueBytes int
	lead, spread                  time.Duration
}

func main() {
	var o options
	flag.IntVar(&o.nodes, "nodes", 3, "servers")
	flag.IntVar(&o.jobs, "jobs", 10_000_000, "of the backlog")
	flag.IntVar(&o.keys, "keys", 0, "that the jobs have at random; 0: they have dates instead")
	flag.IntVar(&o.valueBytes, "bytes", 16, "of each job")
	flag.DurationVar(&o.lead, "lead", 2*time.Minute, "until the first date")
	flag.DurationVar(&o.spread, "spread", 5*time.Minute, "over which the dates lie, in random order")
	memory := flag.String("memory", "256MiB", "the servers' --memory-limit")
	flag.Parse()
	if flag.NArg() != 1 || min(o.nodes, o.jobs) < 1 {
		fmt.Fprintln(os.Stderr, "usage: backlog [flags] BINARY")
		os.Exit(2)
	}
	if err := runOnServers(os.Stdout, flag.Arg(0), *memory, o); err != nil {
		fmt.Fprintln(os.Stderr, "backlog:", err)
		os.Exit(1)
	}
}

func runOnServers(out io.Writer, bin, memory string, o options) error {
	dir, err := os.MkdirTemp("", "ayder-backlog")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	args := append([]string{"--memory-limit=" + memory, cluster.IgnorePriorities}, cluster.LongTimeouts...)
	c, err := cluster.New(o.nodes, proc.Options{Bin: bin, Dir: dir, Args: args})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), runTimeMax)
	defer cancel()
	if err = c.Boot(ctx, c.Nodes...); err == nil {
		err = run(ctx, out, c, o)
	}
	return errors.Join(err, c.Kill())
}

// upset is something that happens to the servers before a job is timed.
type upset struct {
	name string
	do   func(leader *cluster.Node) error
}

func run(ctx context.Context, out io.Writer, c *cluster.Cluster, o options) error {
	leader, err := c.AwaitLeader(ctx)
	if err != nil {
		return err
	}
	b := newBacklog(o)
	if err := b.produce(leader.Addr()); err != nil {
		return err
	}
	nothing := func(*cluster.Node) error { return nil }
	upsets := []upset{{"the first take", nothing}, {"a later take", nothing}, {"a restart", func(*cluster.Node) error {
		return errors.Join(c.Kill(), c.Boot(ctx, c.Nodes...))
	}}}
	if o.nodes > 1 {
		upsets = append(upsets, upset{"a failover", func(n *cluster.Node) error { return n.Server.Kill() }})
	}
	fmt.Fprint(out, "| another job, after | is leased in, ms | leader's peak, MiB |\n|---|--:|--:|\n")
	for _, u := range upsets {
		if err := u.do(leader); err != nil {
			return err
		}
		if leader, err = c.AwaitLeader(ctx, stopped(c)...); err != nil {
			return err
		}
		took, err := b.timeAnother(leader.Addr())
		if err != nil {
			return fmt.Errorf("%s: %w", u.name, err)
		}
		fmt.Fprintf(out, "| %s | %d | %d |\n", u.name, took.Milliseconds(), peakMiB(leader))
	}
	pid := leader.Process().Pid()
	before, _ := procfs.RunTime(pid)
	if err := b.work(out, leader.Addr()); err != nil {
		return err
	}
	after, err := procfs.RunTime(pid)
	fmt.Fprintf(out, "The leader took %.1f µs of CPU time for each, and its peak is %d MiB.\n",
		(after-before).Seconds()*1e6/float64(o.jobs), peakMiB(leader))
	return err
}

func stopped(c *cluster.Cluster) (nodes []*cluster.Node) {
	for _, n := range c.Nodes {
		if !n.Running() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func peakMiB(n *cluster.Node) int64 {
	_, peak, _ := procfs.Memory(n.Process().Pid())
	return peak >> 20
}
