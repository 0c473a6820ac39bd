package kafka

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

const (
	kills      = 5
	partitions = 6
)

// brokers is a cluster, and the addresses of its listeners for Kafka's clients.
type brokers struct {
	*cluster.Fixture
	t     *testing.T
	addrs []string
}

func runCluster(t *testing.T) *brokers {
	c := &brokers{Fixture: cluster.Prepare(t, 3, proc.Options{}), t: t, addrs: make([]string, 3)}
	for i, n := range c.Nodes {
		n.Options, c.addrs[i] = withListener(t, n.Options)
	}
	c.Start(c.Nodes...)
	return c
}

// killLeaders kills the leader and starts it again, each time that done has come another part of the way to total.
// The work may go only as far as allowed says, so that no kill finds it over.
func (c *brokers) killLeaders(done, allowed *atomic.Int64, total int64) {
	for k := range int64(kills) {
		leader := c.Leader()
		allowed.Store((k + 1) * total / kills)
		if !testkit.Within(patience, func() bool { return done.Load() >= (2*k+1)*total/(2*kills) }) {
			c.t.Fatalf("it stands at %d of %d after %d kills", done.Load(), total, k)
		}
		testkit.Must(c.t, leader.Server.Kill())
		c.t.Logf("%s killed at %d", leader.ID, done.Load())
		c.Start(leader)
	}
}

// eager has a client look for a new leader soon. By default franz-go lets five seconds pass between two looks.
var eager = []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner())}

// numbered is record n: it goes to partition n mod partitions, and has 100 bytes.
func numbered(topic string, n int64) *kgo.Record {
	value := make([]byte, 100)
	binary.BigEndian.PutUint64(value, uint64(n))
	return &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: value}
}

// readAll visits every record of a topic, with its number.
func (c *brokers) readAll(topic string, visit func(r *kgo.Record, n int64)) {
	reader := connect(c.t, c.addrs, append(eager, kgo.ConsumeTopics(topic))...)
	left := int64(0)
	testkit.Eventually(c.t, "the ends are known", func() bool {
		ends, err := kadm.NewClient(reader).ListEndOffsets(c.t.Context(), topic)
		left = 0
		ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
		return err == nil && ends.Error() == nil
	})
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for left > 0 {
		fetches := reader.PollFetches(ctx)
		testkit.Must(c.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			visit(r, int64(binary.BigEndian.Uint64(r.Value)))
			left--
		})
	}
}

func TestLeadersAreKilled(t *testing.T) {
	total := testkit.BriefOrLong[int64](120_000, 1_000_000)
	c := runCluster(t)
	producer := connect(t, c.addrs,
		append(eager, kgo.StopProducerOnDataLossDetected(), kgo.MaxBufferedRecords(5000))...)
	created, err := kadm.NewClient(producer).CreateTopics(t.Context(), partitions, 3, nil, "from", "to")
	testkit.Must(t, err)
	testkit.Must(t, created.Error())
	var done, allowed atomic.Int64
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer running.Wait()
	defer cancel()
	await := func(n int64) {
		_ = testkit.Poll(ctx, func() bool { return n < allowed.Load() || allowed.Load() == total })
	}

	// An idempotent producer: each record is stored once, in order, where it was said to be.
	running.Go(func() {
		for n := int64(0); n < total && ctx.Err() == nil; n++ {
			await(n)
			producer.Produce(ctx, numbered("from", n), func(r *kgo.Record, err error) {
				done.Add(1)
				if ctx.Err() == nil && (err != nil || r.Offset != n/partitions) {
					t.Errorf("record %d is at offset %d: %v", n, r.Offset, err)
					cancel()
				}
			})
		}
		_ = producer.Flush(ctx)
	})
	c.killLeaders(&done, &allowed, total)
	running.Wait()
	stored := int64(0)
	c.readAll("from", func(r *kgo.Record, n int64) {
		stored++
		if n != r.Offset*partitions+int64(r.Partition) {
			t.Fatalf("record %d is at offset %d of partition %d", n, r.Offset, r.Partition)
		}
	})
	if stored != total {
		t.Fatalf("%d records of %d", stored, total)
	}

	// A group of two that copies them, and commits what it has copied: none is skipped.
	done.Store(0)
	allowed.Store(0)
	copied := make([]atomic.Bool, total)
	for range 2 {
		member := connect(t, c.addrs, append(eager, kgo.ConsumeTopics("from"), kgo.ConsumerGroup("copy"),
			kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(often))...)
		running.Go(func() {
			for ctx.Err() == nil {
				await(done.Load())
				records := member.PollRecords(ctx, 5000).Records()
				var copies []*kgo.Record
				for _, r := range records {
					copies = append(copies, &kgo.Record{Topic: "to", Partition: r.Partition, Value: r.Value})
				}
				if err := member.ProduceSync(ctx, copies...).FirstErr(); err != nil && ctx.Err() == nil {
					t.Error(err)
				}
				for _, r := range records {
					if !copied[binary.BigEndian.Uint64(r.Value)].Swap(true) {
						done.Add(1)
					}
				}
				_ = member.CommitRecords(ctx, records...) // refused after a fail-over: then they are copied again
				member.AllowRebalance()
			}
		})
	}
	c.killLeaders(&done, &allowed, total)
	testkit.Eventually(t, "all is copied", func() bool { return done.Load() == total })
	cancel()
	running.Wait()
	next, again := make([]int64, partitions), 0
	c.readAll("to", func(r *kgo.Record, n int64) {
		switch at := &next[r.Partition]; {
		case n/partitions > *at:
			t.Fatalf("in partition %d record %d comes before that of offset %d", r.Partition, n, *at)
		case n/partitions < *at:
			again++
		default:
			*at++
			stored--
		}
	})
	t.Logf("%d records, of which %d were copied again", total, again)
	if stored != 0 {
		t.Errorf("%d records are missing", stored)
	}
}
