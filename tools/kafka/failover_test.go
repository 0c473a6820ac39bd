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

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

const (
	kills      = 5
	partitions = 6
)

type cluster struct {
	t      *testing.T
	layout proc.Cluster
	nodes  []*proc.Server
	addrs  []string
}

func runCluster(t *testing.T) *cluster {
	layout, err := proc.LocalCluster(3)
	must(t, err)
	c, dir := &cluster{t: t, layout: layout, nodes: make([]*proc.Server, 3)}, t.TempDir()
	for i := range layout {
		o, addr := withListener(t, proc.Options{Bin: proc.Binary(t), Dir: dir})
		c.addrs = append(c.addrs, addr)
		c.launch(i, layout.Options(i, o))
	}
	for _, n := range c.nodes {
		must(t, n.WaitReady(patience))
	}
	return c
}

func (c *cluster) launch(i int, o proc.Options) {
	s, err := proc.Launch(o)
	must(c.t, err)
	c.t.Cleanup(func() { must(c.t, s.End(c.t)) })
	c.nodes[i] = s
}

// killLeaders kills the leader and starts it again, each time that done has come another part of the way to total.
// The work may go only as far as allowed says, so that no kill finds it over.
func (c *cluster) killLeaders(done, allowed *atomic.Int64, total int64) {
	for k := range int64(kills) {
		leader := -1
		testkit.Eventually(c.t, "there is a leader", func() bool {
			leader, _ = c.layout.Leader(testkit.Dial, time.Second)
			return leader >= 0
		})
		allowed.Store((k + 1) * total / kills)
		for end := time.Now().Add(patience); done.Load() < (2*k+1)*total/(2*kills); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				c.t.Fatalf("it stands at %d of %d after %d kills", done.Load(), total, k)
			}
		}
		must(c.t, c.nodes[leader].Kill())
		c.t.Logf("%s killed at %d", c.layout[leader].ID, done.Load())
		c.launch(leader, c.nodes[leader].Options)
		must(c.t, c.nodes[leader].WaitReady(patience))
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
func (c *cluster) readAll(topic string, visit func(r *kgo.Record, n int64)) {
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
		must(c.t, fetches.Err())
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
	must(t, err)
	must(t, created.Error())
	var done, allowed atomic.Int64
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer running.Wait()
	defer cancel()
	await := func(n int64) {
		for n >= allowed.Load() && allowed.Load() < total && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}

	// An idempotent producer: each record is stored once, in order, where it was said to be.
	running.Go(func() {
		for n := int64(0); n < total && ctx.Err() == nil; n++ {
			await(n)
			producer.Produce(ctx, numbered("from", n), func(r *kgo.Record, err error) {
				if done.Add(1); ctx.Err() == nil && (err != nil || r.Offset != n/partitions) {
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
		if stored++; n != r.Offset*partitions+int64(r.Partition) {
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
	if t.Logf("%d records, of which %d were copied again", total, again); stored != 0 {
		t.Errorf("%d records are missing", stored)
	}
}
