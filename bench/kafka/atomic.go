package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/internal/testkit/proc"
)

const (
	atomicClients    = 64
	atomicPartitions = 4
	producerRate     = "10000" // beside
	atomicRate       = "1000"
)

// measureAtomic compares atomic requests with single produces, and with Kafka's transactions.
func measureAtomic(work string) error {
	var loads []*load
	for _, loops := range []string{"1", "4"} {
		s, err := proc.Start(proc.Options{
			Bin: *ayder, Dir: filepath.Join(work, "ayder"+loops), Args: []string{"--loops", loops, "--shards", loops},
		})
		if err != nil {
			return err
		}
		defer s.Kill()
		loads = append(loads, atomicLoads("ayder, loops "+loops, []string{s.Addr})...)
	}
	if *jars != "" {
		addrs, stop, err := startKafka(work)
		defer stop()
		if err != nil {
			return err
		}
		synced, unsynced := &transactions{addrs: addrs, topic: "synced", flush: new("1")}, &transactions{addrs: addrs}
		defer synced.close()
		defer unsynced.close()
		if err := unsynced.warmUp(); err != nil {
			return err
		}
		loads = append(loads, &load{name: "transactions", server: "Kafka, synced", run: synced.run},
			&load{name: "transactions", server: "Kafka, defaults (no sync)", run: unsynced.run})
	}
	return takeTurns(work, "| server | load | a second, or µs |", loads)
}

func atomicLoads(server string, addrs []string) []*load {
	clients := []string{"-c", strconv.Itoa(atomicClients)}
	requests := append([]string{"-workload", "atomic", "-topic", "atomic", "-partitions", strconv.Itoa(atomicPartitions)},
		clients...)
	p99 := func() (float64, error) {
		r, err := benchResult(addrs, append([]string{
			"-topic", "paced", "-partitions", strconv.Itoa(atomicPartitions), "-rate", producerRate,
		}, clients...)...)
		return r.Latency.P99, err
	}
	beside := func() (float64, error) {
		ended := make(chan error)
		go func() {
			longer := *duration + 300*time.Millisecond
			_, err := benchResult(addrs, slices.Concat(requests, []string{"-rate", atomicRate, "-d", longer.String()})...)
			ended <- err
		}()
		us, err := p99()
		return us, errors.Join(err, <-ended)
	}
	return []*load{
		{name: "single produces", server: server, run: bench(addrs, clients...)},
		{name: "atomic requests", server: server, run: bench(addrs, requests...)},
		{name: "p99 of producers alone", server: server, run: p99},
		{name: "p99 of producers beside atomic requests", server: server, run: beside},
	}
}

// transactions do the work of ayder-bench's atomic requests: two messages, and a key in a compacted topic.
type transactions struct {
	addrs   []string
	topic   string
	flush   *string // flush.messages
	clients []*kgo.Client
}

func (t *transactions) open() error {
	t.topic = cmp.Or(t.topic, "defaults")
	for i := range atomicClients {
		c, err := kgo.NewClient(kgo.SeedBrokers(t.addrs...), kgo.TransactionalID(fmt.Sprint(t.topic, i)),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return err
		}
		t.clients = append(t.clients, c)
	}
	for topic, policy := range map[string]string{t.topic: "delete", t.topic + "-state": "compact"} {
		configs := map[string]*string{"cleanup.policy": &policy}
		if t.flush != nil {
			configs["flush.messages"] = t.flush
		}
		if _, err := kadm.NewClient(t.clients[0]).CreateTopic(ctx, atomicPartitions, 1, configs, topic); err != nil {
			return err
		}
	}
	_, err := t.runFor(time.Second) // in which the producers get their ids
	return err
}

func (t *transactions) close() {
	for _, c := range t.clients {
		c.Close()
	}
}

// warmUp lets the JVM compile what transactions need.
func (t *transactions) warmUp() error {
	err := t.open()
	if err == nil {
		_, err = t.runFor(*jvmWarmup)
	}
	return err
}

func (t *transactions) run() (float64, error) {
	if t.clients == nil {
		if err := t.open(); err != nil {
			return 0, err
		}
	}
	return t.runFor(*duration)
}

func (t *transactions) runFor(d time.Duration) (perSecond float64, _ error) {
	var done atomic.Int64
	var running sync.WaitGroup
	errs, began, value := make([]error, len(t.clients)), time.Now(), make([]byte, recordBytes)
	for i, c := range t.clients {
		running.Go(func() {
			for n := int32(i); errs[i] == nil && time.Since(began) < d; n++ {
				if errs[i] = c.BeginTransaction(); errs[i] != nil {
					return
				}
				p := n % atomicPartitions
				err := c.ProduceSync(ctx, &kgo.Record{Topic: t.topic, Partition: p, Value: value},
					&kgo.Record{Topic: t.topic, Partition: (p + 1) % atomicPartitions, Value: value},
					&kgo.Record{Topic: t.topic + "-state", Partition: p, Key: fmt.Append(nil, "user-", n%251), Value: value},
				).FirstErr()
				errs[i] = errors.Join(err, c.EndTransaction(ctx, kgo.TransactionEndTry(err == nil)))
				done.Add(1)
			}
		})
	}
	running.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), cmp.Or(errs...)
}
