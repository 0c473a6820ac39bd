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

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	atomicClients    = 64
	atomicPartitions = 4
	pacedRate        = "10000" // of the producers whose p99 is measured
	atomicRate       = "1000"  // beside them
)

// measureAtomic compares atomic requests with single produces, and with Kafka's transactions.
func measureAtomic(work string) error {
	var loads []*load
	for _, size := range [][2]string{{"1", "1"}, {"4", "1"}, {"4", "4"}} {
		s, err := proc.Start(proc.Options{
			Bin: *ayder, Dir: filepath.Join(work, "ayder"+size[0]+size[1]),
			Args: []string{"--loops", size[0], "--shards", size[1], "--segment-bytes", "256MiB"},
		})
		if err != nil {
			return err
		}
		defer s.Kill()
		// The first write has the next segment made. Then few measurements meet the making of one.
		if err := testkit.Succeeded(testkit.Ask(s.Addr, "PUT", "/kv/first/write", nil)); err != nil {
			return err
		}
		loads = append(loads, atomicLoads("ayder, loops "+size[0]+", shards "+size[1], []string{s.Addr})...)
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
	spread := append([]string{"-partitions", strconv.Itoa(atomicPartitions)}, clients...)
	requests := append([]string{"-workload", "atomic", "-topic", "atomic"}, spread...)
	p99 := func() (float64, error) {
		r, err := benchResult(addrs, append([]string{"-topic", "paced", "-rate", pacedRate}, spread...)...)
		return r.Latency.P99, err
	}
	beside := func() (float64, error) {
		ended := make(chan error)
		go func() {
			longer := *duration + 300*time.Millisecond
			pace := []string{"-rate", atomicRate, "-d", longer.String()}
			_, err := benchResult(addrs, slices.Concat(requests, pace)...)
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
	errs := make([]error, len(t.clients))
	began := time.Now()
	value := make([]byte, recordBytes)
	for i, c := range t.clients {
		running.Go(func() {
			for n := int32(i); errs[i] == nil && time.Since(began) < d; n++ {
				if errs[i] = c.BeginTransaction(); errs[i] != nil {
					return
				}
				p, key := n%atomicPartitions, fmt.Append(nil, "user-", n%251)
				err := c.ProduceSync(ctx, &kgo.Record{Topic: t.topic, Partition: p, Value: value},
					&kgo.Record{Topic: t.topic, Partition: (p + 1) % atomicPartitions, Value: value},
					&kgo.Record{Topic: t.topic + "-state", Partition: p, Key: key, Value: value},
				).FirstErr()
				errs[i] = errors.Join(err, c.EndTransaction(ctx, kgo.TransactionEndTry(err == nil)))
				done.Add(1)
			}
		})
	}
	running.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), cmp.Or(errs...)
}
