// Command catchup measures how long a follower takes to catch up, while each of three nodes runs in a control group of
// 256 MiB:
//
//	go run ./bench/catchup BINARY
//
// The follower is killed, and misses 8 million small messages and 1 GB of large batches. While it catches up, a client
// puts new keys. The command prints the time, and each node's processor time, reads and peak memory. It fails if a
// node was killed or a write was refused. It needs Linux, and the right to make control groups.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	nodes      = 3
	producers  = 4
	smallLine  = `{"user":"u-123456","event":"click"}` + "\n"
	putEvery   = 20 * time.Millisecond
	runTimeMax = 15 * time.Minute
	mib        = 1 << 20
)

type options struct{ small, perBatch, large, largeBytes, memoryMiB int }

func main() {
	var o options
	flag.IntVar(&o.small, "small", 8_000_000, "small messages that the follower misses")
	flag.IntVar(&o.perBatch, "per-batch", 100, "small messages in one request")
	flag.IntVar(&o.large, "large", 500, "large batches that it misses")
	flag.IntVar(&o.largeBytes, "large-bytes", 2_000_000, "of each")
	flag.IntVar(&o.memoryMiB, "memory", 256, "`MiB` of each node's control group")
	flag.Parse()
	if flag.NArg() != 1 || o.perBatch < 1 {
		fmt.Fprintln(os.Stderr,
			"usage: catchup [-small N] [-per-batch N] [-large N] [-large-bytes N] [-memory MiB] BINARY")
		os.Exit(2)
	}
	if err := runInGroups(os.Stdout, flag.Arg(0), o); err != nil {
		fmt.Fprintln(os.Stderr, "catchup:", err)
		os.Exit(1)
	}
}

func runInGroups(out io.Writer, bin string, o options) error {
	dir, err := os.MkdirTemp("", "ayder-catchup")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c, err := cluster.New(nodes, proc.Options{Bin: bin, Dir: dir, Args: cluster.LongTimeouts})
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		group, err := proc.NewGroup("memory")
		if err != nil {
			return err
		}
		defer os.Remove(group.Dir)
		if err := group.LimitMemory(o.memoryMiB * mib); err != nil {
			return err
		}
		n.Options.Wrap = group.Wrap()
	}
	ctx, cancel := context.WithTimeout(context.Background(), runTimeMax)
	defer cancel()
	if err = c.Boot(ctx, c.Nodes...); err == nil {
		err = run(ctx, out, c, o)
	}
	return errors.Join(err, c.Kill())
}

func run(ctx context.Context, out io.Writer, c *cluster.Cluster, o options) error {
	leader, err := c.AwaitLeader(ctx)
	if err != nil {
		return err
	}
	follower := c.Others(leader)[1]
	if err := follower.Server.Kill(); err != nil {
		return err
	}
	small, large := []byte(strings.Repeat(smallLine, o.perBatch)), make([]byte, o.largeBytes)
	_, _ = rand.Read(large) // It never fails.
	if err := errors.Join(
		produce(leader, "/broker/topics/small/produce-ndjson", small, o.small/o.perBatch),
		produce(leader, "/broker/topics/large/produce", large, o.large),
	); err != nil {
		return err
	}
	missed, err := c.Status(leader)
	if err != nil {
		return err
	}
	before := make(map[*cluster.Node]usage)
	for _, n := range c.Others(follower) {
		if before[n], err = usageOf(n); err != nil {
			return err
		}
	}
	began := time.Now()
	puts, err := catchUp(ctx, c, leader, follower, missed.Last)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d entries in %.1f s, beside %d new keys\n", missed.Last, time.Since(began).Seconds(), puts)
	fmt.Fprintln(out, "node        CPU s   read MiB   peak MiB")
	roles := map[*cluster.Node]string{leader: "leader", c.Others(leader)[0]: "other", follower: "follower"}
	for _, n := range c.Nodes {
		after, err := usageOf(n)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%-8s %8.1f %10d %10d\n",
			roles[n], (after.cpu - before[n].cpu).Seconds(), (after.read-before[n].read)/mib, after.peak/mib)
	}
	return nil
}

// usage is that of a node's process since its start.
type usage struct {
	cpu        time.Duration
	read, peak int64 // bytes from the disk, and of memory
}

func usageOf(n *cluster.Node) (u usage, err error) {
	pid := n.Process().Pid()
	u.read, _ = procfs.DiskBytes(pid)
	if u.cpu, err = procfs.RunTime(pid); err == nil {
		_, u.peak, err = procfs.Memory(pid)
	}
	return u, err
}

// produce sends a body so many times, over several connections.
func produce(leader *cluster.Node, target string, body []byte, times int) error {
	var all sync.WaitGroup
	errs := make([]error, producers)
	for p := range producers {
		all.Go(func() {
			c, err := testkit.Dial(leader.Addr())
			if err == nil {
				defer c.Close()
			}
			for i := p; i < times && err == nil; i += producers {
				err = testkit.Succeeded(c.Post(target, body))
			}
			errs[p] = err
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// catchUp starts the follower, and puts keys until that has applied an index.
func catchUp(ctx context.Context, c *cluster.Cluster, leader, follower *cluster.Node, index uint64) (int, error) {
	if err := c.Launch(follower); err != nil {
		return 0, err
	}
	for puts := 1; ctx.Err() == nil; puts++ {
		for _, n := range c.Nodes {
			if !n.Running() {
				return puts, fmt.Errorf("%s has ended:\n%s", n.ID, n.Server.Log())
			}
		}
		if err := testkit.Succeeded(c.Ask(leader, "PUT", fmt.Sprint("/kv/locks/", puts), []byte("mine"))); err != nil {
			return puts, err
		}
		if s, err := c.Status(follower); err == nil && s.Applied >= index {
			return puts, nil
		}
		time.Sleep(putEvery)
	}
	return 0, ctx.Err()
}
