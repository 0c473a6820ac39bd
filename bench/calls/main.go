// Command calls shows that the Go library's calls leave nothing behind in the server. It makes ten million of them, to
// 64 partitions of a server in a control group of 128 MiB:
//
//	go run ./bench/calls BINARY
//
// Most calls produce one message. Every 16th is a batch for several partitions, and every 64th an atomic write.
// Retention keeps 1 MiB of each partition, so that only what the calls leave behind can grow.
//
// After each tenth of the calls it prints how many have failed, how many attempts were retried, the server's live heap
// and peak memory, and the size of its newest checkpoint. It fails if a call has failed, or if the topic has not got
// each message once. It needs Linux, and the right to make a control group.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"ayder/client"
	"ayder/test/testkit/proc"
)

const (
	topic         = "calls"
	rows          = 10
	batchEvery    = 16
	batchMessages = 8
	atomicEvery   = 64
	valueBytes    = 100
	mib           = 1 << 20
)

type options struct{ calls, callers, partitions, memoryMiB int }

func main() {
	var o options
	flag.IntVar(&o.calls, "calls", 10_000_000, "of the library")
	flag.IntVar(&o.callers, "callers", 128, "goroutines that share the client")
	flag.IntVar(&o.partitions, "partitions", 64, "of the topic")
	flag.IntVar(&o.memoryMiB, "memory", 128, "`MiB` of the server's control group")
	flag.Parse()
	if flag.NArg() != 1 || o.calls < rows || o.callers < 1 {
		fmt.Fprintln(os.Stderr, "usage: calls [-calls N] [-callers N] [-partitions N] [-memory MiB] BINARY")
		os.Exit(2)
	}
	if err := runInGroup(os.Stdout, flag.Arg(0), o); err != nil {
		fmt.Fprintln(os.Stderr, "calls:", err)
		os.Exit(1)
	}
}

func runInGroup(out io.Writer, bin string, o options) error {
	group, err := proc.NewGroup("memory")
	if err != nil {
		return err
	}
	defer os.Remove(group.Dir)
	if err := group.LimitMemory(o.memoryMiB * mib); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "ayder-calls")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	server, err := proc.Start(proc.Options{Bin: bin, Dir: dir, Wrap: group.Wrap()})
	if err != nil {
		return err
	}
	t := trial{options: o, server: server}
	err = t.run(context.Background(), out)
	if !server.Alive() {
		err = fmt.Errorf("the server has ended: %w\n%s", err, server.Log())
	}
	return errors.Join(err, server.Kill())
}

type trial struct {
	options
	server *proc.Server
	client *client.Client

	// All callers count in these.
	stored, failed, retried atomic.Int64
	firstFailure            atomic.Pointer[error]
}

func (t *trial) run(ctx context.Context, out io.Writer) (err error) {
	t.client, err = client.New(t.server.Addr, client.Options{Token: "dev", OnRetry: func(error) { t.retried.Add(1) }})
	if err != nil {
		return err
	}
	defer t.client.Close()
	settings := client.TopicOptions{Partitions: t.partitions, MaxBytes: mib}
	if err := t.client.CreateTopicWith(ctx, topic, settings); err != nil {
		return err
	}
	fmt.Fprintln(out, "     calls   calls/s    failed   retried   live heap MiB   peak MiB   checkpoint KiB")
	for row := range rows {
		from, to := t.calls*row/rows, t.calls*(row+1)/rows
		began := time.Now()
		t.callAll(ctx, from, to)
		rate := float64(to-from) / time.Since(began).Seconds()
		heap, errHeap := t.liveHeap(ctx)
		usage, errUsage := proc.UsageOf(t.server.Pid())
		if err := errors.Join(errHeap, errUsage); err != nil {
			return err
		}
		fmt.Fprintf(out, "%10d %9.0f %9d %9d %15.1f %10.1f %16s\n",
			to, rate, t.failed.Load(), t.retried.Load(), heap/mib, float64(usage.RSSPeak)/mib, t.checkpointKiB())
	}
	return t.judge(ctx)
}

// callAll makes the calls with these numbers, unless the server ends.
func (t *trial) callAll(ctx context.Context, from, to int) {
	var callers sync.WaitGroup
	var taken atomic.Int64
	take := func() int { return from + int(taken.Add(1)) - 1 }
	for range t.callers {
		callers.Go(func() {
			for n := take(); n < to && t.server.Alive(); n = take() {
				if messages, err := t.call(ctx, n); err != nil {
					t.failed.Add(1)
					t.firstFailure.CompareAndSwap(nil, &err)
				} else {
					t.stored.Add(int64(messages))
				}
			}
		})
	}
	callers.Wait()
}

var value = make([]byte, valueBytes)

func message(key int) client.Message {
	return client.Message{Key: strconv.AppendInt(nil, int64(key), 10), Value: value}
}

func (t *trial) call(ctx context.Context, n int) (messages int, err error) {
	switch {
	case n%atomicEvery == 1:
		_, err = t.client.Atomic(ctx, []client.Op{client.ProduceOp(topic, message(n))})
	case n%batchEvery == 0:
		batch := make([]client.Message, batchMessages)
		for i := range batch {
			batch[i] = message(n + i)
		}
		_, err = t.client.ProduceBatch(ctx, topic, batch)
		return len(batch), err
	default:
		_, err = t.client.Produce(ctx, topic, message(n))
	}
	return 1, err
}

var heapAlloc = regexp.MustCompile(`# HeapAlloc = (\d+)`)

// liveHeap is the size of the server's heap in bytes, right after a collection.
func (t *trial) liveHeap(ctx context.Context) (float64, error) {
	query := url.Values{"gc": {"1"}, "debug": {"1"}}
	r, err := t.client.Do(ctx, client.Request{Path: "/debug/pprof/heap", Query: query})
	if err != nil {
		return 0, err
	}
	found := heapAlloc.FindSubmatch(r.Body)
	if found == nil {
		return 0, errors.New("the heap's profile lacks its size")
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

// checkpointKiB is the size of the newest checkpoint.
func (t *trial) checkpointKiB() string {
	names, _ := filepath.Glob(filepath.Join(t.server.Dir, "checkpoint-*.ckp")) // The pattern is valid.
	for _, name := range slices.Backward(names) {
		if info, err := os.Stat(name); err == nil {
			return fmt.Sprintf("%.1f", float64(info.Size())/1024)
		}
	}
	return "none"
}

func (t *trial) judge(ctx context.Context) error {
	if first := t.firstFailure.Load(); first != nil {
		return fmt.Errorf("%d calls have failed, the first with: %w", t.failed.Load(), *first)
	}
	described, err := t.client.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	var got int64
	for _, r := range described.Ranges {
		got += int64(r.Next)
	}
	if got != t.stored.Load() {
		return fmt.Errorf("the topic has got %d messages for %d", got, t.stored.Load())
	}
	return nil
}
