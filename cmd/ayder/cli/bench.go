package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/spf13/pflag"

	ayder "ayder/client"
)

var benchCommands = []command{{
	name: "bench", count: [2]int{0, 0}, build: bench,
	help: "Measure how fast a server writes and reads, in a topic that is deleted afterwards",
}}

// benchmark is one run of bench, in one topic: a few tests, one after the other, or writes at a fixed rate.
type benchmark struct {
	s          *session
	api        *ayder.Client
	topic      string
	cluster    string // that has the topic, if the server has passed it on
	partitions int
	value      []byte
	duration   time.Duration
	most       int64 // messages of one test

	// These belong to the running test, whose clients share them.
	messages atomic.Int64
	mu       sync.Mutex
	latency  *hdrhistogram.Histogram // in microseconds, under mu
}

// benchTest runs work once for each client, all at the same time, until ctx ends. Writes under way are never
// cancelled, since one that reached the server after the topic's deletion would create it again.
type benchTest struct {
	name    string
	clients int
	work    func(ctx context.Context, client int) error
}

func bench(f *pflag.FlagSet) func(*session, []string) error {
	var b benchmark
	size, budget := sizeValue(100), sizeValue(256<<20)
	f.Var(&size, "size", "of a message, before compression")
	f.DurationVar(&b.duration, "duration", 3*time.Second, "of each test")
	f.Var(&budget, "max-bytes", "end a test early once it has written this much, before compression")
	writers := f.Uint16("writers", 64, "connections that write at the same time")
	partitions := f.Uint16("partitions", 4, "of the topic")
	prefix := f.String("prefix", "bench-", "of the topic's name")
	rate := f.Int("rate", 0, "only write, this many messages a second by the clock, and show the latency's tail")
	file := f.String("hgrm", "", "with --rate, write the percentiles to this `file` for HdrHistogram's plotter")
	return func(s *session, _ []string) (err error) {
		if size < 1 || size > min(budget, batchBytes) || b.duration <= 0 || *writers == 0 || *partitions == 0 {
			return usagef("every number must be above 0, and --size at most 1MiB and --max-bytes")
		}
		if f.Changed("rate") && (*rate < 1 || *rate > benchRateMax) {
			return usagef("--rate must be from 1 to %d", benchRateMax)
		}
		if *file != "" && *rate == 0 {
			return usagef("--hgrm needs --rate")
		}
		b.s = s
		b.topic = *prefix + rand.Text()[:12]
		b.partitions = int(*partitions)
		b.most = int64(budget / size)
		b.value = make([]byte, size)
		rand.Read(b.value)
		if b.api, err = s.client.library(); err != nil {
			return err
		}
		return b.inTopic(func() error {
			if *rate > 0 {
				return b.runAtRate(*rate, int(*writers), *file)
			}
			return b.run([]benchTest{
				{"write", 1, b.writeEach},
				{"write", int(*writers), b.writeEach},
				{"batches", b.partitions, b.writeBatches},
				{"read", b.partitions, b.read},
			})
		})
	}
}

// inTopic creates the topic for the time of work.
func (b *benchmark) inTopic(work func() error) (err error) {
	create := call{method: http.MethodPost, path: "/broker/topics", repeat: true}
	create.body = fmt.Appendf(nil, `{"name":%q,"partitions":%d,"mode":"sealed"}`, b.topic, b.partitions)
	_, header, err := b.s.client.do(context.WithoutCancel(b.s.ctx), create)
	if err != nil {
		return err
	}
	b.cluster = header.Get(clusterHeader)
	defer func() {
		_, failed := b.s.doUninterrupted(call{method: http.MethodDelete, path: b.path(), repeat: true})
		if failed != nil && refusal(failed).Code != "unknown_topic" {
			fmt.Fprintf(b.s.Err, "ayder: the topic %s is left behind: %v\n", b.topic, failed)
			err = cmp.Or(err, failed)
		}
	}()
	return work()
}

func (b *benchmark) run(tests []benchTest) error {
	b.s.notice("%d tests of up to %v with messages of %s, in the topic %s",
		len(tests), b.duration, readableSize(float64(len(b.value))), b.topic)
	var results []map[string]any
	for _, t := range tests {
		result, err := b.measure(t)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		results = append(results, result)
	}
	body, err := json.Marshal(map[string]any{"tests": results})
	b.s.tables = !b.s.json
	const columns = "test clients messages messages_per_s mb_per_s p50_us p99_us max_us"
	return errors.Join(err, b.s.showAnswer(body, view{"tests", columns}))
}

func (b *benchmark) path() string { return "/broker/topics/" + segment(b.topic) }

// measure includes the time until the last acknowledgement. The first error stops all clients.
func (b *benchmark) measure(t benchTest) (map[string]any, error) {
	b.messages.Store(0)
	b.latency = hdrhistogram.New(1, time.Hour.Microseconds(), 3)
	began := time.Now()
	ctx, stop := context.WithTimeout(b.s.ctx, b.duration)
	defer stop()
	failures := make([]error, t.clients)
	var clients sync.WaitGroup
	for i := range t.clients {
		clients.Go(func() {
			if failures[i] = t.work(ctx, i); failures[i] != nil {
				stop()
			}
		})
	}
	clients.Wait()
	rate := float64(b.messages.Load()) / time.Since(began).Seconds()
	result := map[string]any{
		"test": t.name, "clients": t.clients, "messages": b.messages.Load(), "messages_per_s": int64(rate),
		"mb_per_s": json.Number(fmt.Sprintf("%.1f", rate*float64(len(b.value))/1e6)),
	}
	if h := b.latency; h.TotalCount() > 0 {
		result["p50_us"] = h.ValueAtQuantile(50)
		result["p99_us"] = h.ValueAtQuantile(99)
		result["max_us"] = h.Max()
	}
	return result, cmp.Or(b.s.ctx.Err(), cmp.Or(failures...))
}

// count adds a message, and reports whether the test goes on.
func (b *benchmark) count(ctx context.Context) bool {
	return b.messages.Add(1) < b.most && ctx.Err() == nil
}

// produce has no idempotency key, because so many would push those of real producers out of the server's memory.
func (b *benchmark) produce() ayder.Request {
	return ayder.Request{Method: http.MethodPost, Path: b.path() + "/produce", Body: b.value, Idempotent: true}
}

func (b *benchmark) writeEach(ctx context.Context, _ int) (err error) {
	q := b.produce()
	for more := true; more && err == nil; more = b.count(ctx) {
		began := time.Now()
		_, err = b.api.Do(context.WithoutCancel(ctx), q)
		took := time.Since(began)
		b.mu.Lock()
		err = cmp.Or(err, b.latency.RecordValue(took.Microseconds()))
		b.mu.Unlock()
	}
	return err
}

func (b *benchmark) writeBatches(ctx context.Context, partition int) (err error) {
	lasting := context.WithoutCancel(ctx)
	p := b.api.NewProducer(lasting, b.topic, ayder.ProducerOptions{Partition: &partition})
	for more := true; more && err == nil; more = b.count(ctx) {
		err = p.Send(lasting, ayder.Message{Value: b.value})
	}
	return cmp.Or(err, p.Flush(lasting))
}

// read also checks the messages.
func (b *benchmark) read(ctx context.Context, partition int) error {
	var t topic
	err := b.s.client.fetch(b.s.ctx, getCall(b.path(), url.Values{"consistency": {"leader"}}), &t)
	if err != nil || partition >= len(t.List) || t.List[partition].Messages == 0 {
		return err
	}
	for r, err := range b.api.Read(b.s.ctx, b.topic, ayder.Position{Partition: partition}) {
		if err == nil && !slices.Equal(r.Value, b.value) {
			err = fmt.Errorf("partition %d, offset %d is not what was written", partition, r.Offset)
		}
		if err != nil || !b.count(ctx) || r.Offset+1 >= t.List[partition].Next {
			return err
		}
	}
	return nil
}
