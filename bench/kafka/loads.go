package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/bench/result"
	"ayder/test/testkit/kafkawire"
)

var ctx = context.Background()

// batchRecords is the mean size of franz-go's batches in the last load on ayder. NDJSON is measured with the same.
var batchRecords int

// kafkaLoads are the loads in Kafka's protocol. flush is the topics' flush.messages, nil for the default.
func kafkaLoads(server string, addrs []string, flush *string) []*load {
	t := &topic{addrs: addrs, configs: map[string]*string{}, ours: strings.HasPrefix(server, "ayder")}
	if flush != nil {
		t.configs["flush.messages"] = flush
	}
	return []*load{
		{name: "franz-go produces", server: server, run: t.produce},
		{name: "franz-go consumes", server: server, run: t.consume},
		{name: "fetches, not decoded", server: server, run: t.fetchAndDelete},
	}
}

// singleLoads send one record a request to ayder. The suite's parts kafka and kafka3 do that with Kafka itself.
func singleLoads(addrs []string) []*load {
	const server = "ayder, Kafka port"
	single := []string{"-target", "kafka", "-topic", "single"}
	return []*load{
		{name: "single records, 1 connection", server: server, run: bench(addrs, append(single, "-c", "1")...)},
		{name: "single records, 64 connections", server: server, run: bench(addrs, append(single, "-c", "64")...)},
	}
}

func httpLoads(addrs []string) []*load {
	const server, inFlight = "ayder, HTTP", "5" // as many requests as franz-go has under way
	ndjson := func() (float64, error) {
		return bench(addrs, "-topic", "lines", "-workload", "ndjson", "-c", "1", "-pipeline", inFlight, "-warmup", "0",
			"-lines", fmt.Sprint(batchRecords), "-n", fmt.Sprint(*records/batchRecords))()
	}
	return []*load{
		{name: "single records, 1 connection", server: server, run: bench(addrs, "-c", "1")},
		{name: "single records, 64 connections", server: server, run: bench(addrs, "-c", "64")},
		{name: "NDJSON batches of franz-go's size", server: server, run: ndjson},
		{name: "pages of 1000, not decoded", server: server, run: bench(addrs,
			"-topic", "lines", "-workload", "consume", "-c", "1", "-limit", "1000")},
	}
}

// bench is a load of ayder-bench, which speaks both protocols.
func bench(addrs []string, args ...string) func() (float64, error) {
	return func() (float64, error) {
		r, err := benchResult(addrs, args...)
		return r.MessagesPerS, err
	}
}

func benchResult(addrs []string, args ...string) (r result.Result, _ error) {
	out, err := exec.Command(*loader, append([]string{
		"-json", "-", "-addr", strings.Join(addrs, ","), "-size", fmt.Sprint(recordBytes), "-d", duration.String(),
		"-warmup", "200ms",
	}, args...)...).Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		return r, fmt.Errorf("%w: %s %s", err, e.Stderr, out)
	}
	err = cmp.Or(err, json.Unmarshal(out, &r))
	return r, err
}

// topic has one partition. In each round it is made, written, read twice and deleted.
type topic struct {
	addrs   []string
	configs map[string]*string
	ours    bool
	name    string
	batches atomic.Int64
}

// OnProduceBatchWritten is a hook of franz-go.
func (t *topic) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	t.batches.Add(1)
}

// randomValues are letters, which Snappy does not shrink.
func randomValues() func(i int) []byte {
	letters := make([]byte, 4<<20)
	for i := range letters {
		letters[i] = byte('a' + rand.IntN(26))
	}
	return func(i int) []byte { return letters[i%(len(letters)/recordBytes)*recordBytes:][:recordBytes] }
}

// produce uses franz-go's defaults: idempotent, acks=all, Snappy.
func (t *topic) produce() (float64, error) {
	t.name = fmt.Sprint("batches-", rand.Uint32())
	c, err := kgo.NewClient(kgo.SeedBrokers(t.addrs...), kgo.DefaultProduceTopic(t.name), kgo.WithHooks(t))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, t.configs, t.name); err != nil {
		return 0, err
	}
	value := randomValues()
	if err := c.ProduceSync(ctx, &kgo.Record{Value: value(0)}).FirstErr(); err != nil {
		return 0, err
	}
	t.batches.Store(0)
	var failed atomic.Pointer[error]
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			failed.Store(new(err))
		}
	}
	begin := time.Now()
	for i := range *records {
		c.Produce(ctx, &kgo.Record{Value: value(i)}, done)
	}
	err = c.Flush(ctx)
	rate := float64(*records) / time.Since(begin).Seconds()
	if e := failed.Load(); e != nil {
		return 0, *e
	}
	if t.ours {
		batchRecords = *records / int(t.batches.Load())
	}
	return rate, err
}

func (t *topic) consume() (float64, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(t.addrs...), kgo.ConsumeTopics(t.name))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	begin := time.Now()
	for n := 0; n < *records; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		n += fetches.NumRecords()
	}
	return float64(*records) / time.Since(begin).Seconds(), nil
}

// fetchAndDelete reads as ayder-bench reads pages: one request after the other, without looking at the records.
func (t *topic) fetchAndDelete() (float64, error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(t.addrs...))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	described, err := admin.ListTopics(ctx, t.name)
	if err != nil {
		return 0, err
	}
	leader := c.Broker(int(described[t.name].Partitions[0].Leader))
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	begin := time.Now()
	for p.PartitionMaxBytes = 1 << 20; p.FetchOffset < int64(*records); {
		req.Topics = []kmsg.FetchRequestTopic{
			{Topic: t.name, TopicID: described[t.name].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}},
		}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return 0, err
		}
		got := resp.Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			return 0, fmt.Errorf("fetch: error code %d", got.ErrorCode)
		}
		p.FetchOffset = max(p.FetchOffset, kafkawire.EndOf(got.RecordBatches))
	}
	rate := float64(p.FetchOffset) / time.Since(begin).Seconds()
	_, err = admin.DeleteTopic(ctx, t.name)
	return rate, err
}
