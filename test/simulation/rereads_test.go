//go:build sim

package simulation

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/client"
	"ayder/test/testkit"
)

// rereads spreads the orders over many segments, of which some stay whole and others are rewritten. Meanwhile a program
// reads old orders again, so its pages cross between memory and every kind of file.
func rereads(w *world) {
	s := w.main
	s.run("filler", func(*client.Client) error {
		for w.pause(15 * time.Second) {
			for _, topic := range []string{keptBallast, deletedBallast} {
				for range ballastPerSegment + rand.N(2*ballastPerSegment) {
					w.pause(200 * time.Millisecond)
					if err := s.writeBallastTo(topic); err != nil {
						return err
					}
				}
			}
			s.reclaim()
		}
		return nil
	})
	s.restartAtFork(s.every(time.Second, "rereader", w.orders.reread))
}

// reread reads the end of a partition again, by HTTP or by Kafka's protocol.
func (l *ledger) reread(c *client.Client) error {
	described, err := c.DescribeTopic(ctx, l.topic)
	if err != nil {
		return err
	}
	partition := rand.N(len(described.Ranges))
	r := described.Ranges[partition]
	r.Earliest = r.Next - min(r.Next, 1+rand.N(pick[uint64](10, 30, 100)))
	want := client.Position{Partition: partition, Offset: r.Earliest}
	check := func(offset uint64, value []byte) {
		a := l.attempts[l.identify(value)]
		if a == nil || offset != want.Offset || (l.keeps(a.receipt) && *a.at != want) {
			l.found("a second read of %s has come to %v, and gets offset %d with %.20q", l.topic, want, offset, value)
		}
		want.Offset++
		l.did("rereads")
	}
	if oneIn(3) {
		return l.view().each(l.topic, partition, r, func(m *testkit.Message) { check(m.Offset, m.ValueB64) })
	}
	from := map[int32]kgo.Offset{int32(partition): kgo.NewOffset().At(int64(r.Earliest))}
	consumer, err := l.kafkaClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.topic: from}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxPartitionBytes(pick[int32](4<<10, 1<<20)))
	if err != nil {
		return err
	}
	defer consumer.Close()
	limited, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for err == nil && want.Offset < r.Next {
		fetches := consumer.PollFetches(limited)
		fetches.EachRecord(func(got *kgo.Record) { check(uint64(got.Offset), got.Value) })
		err = fetches.Err()
	}
	return err
}
