package kafka

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
)

// lastSource is the node from which a client has last got records.
type lastSource struct{ atomic.Int32 }

func (s *lastSource) OnFetchBatchRead(from kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s.Store(from.NodeID)
}

// A consumer with a rack reads from a follower, and goes on without a gap when that is killed.
func TestFollowerIsKilled(t *testing.T) {
	c := runCluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var source lastSource
	producer := connect(t, c.addrs, append(eager, kgo.AllowAutoTopicCreation())...)
	consumer := connect(t, c.addrs, append(eager, kgo.ConsumeTopics("t"), kgo.Rack("any"), kgo.WithHooks(&source),
		kgo.FetchMaxWait(100*time.Millisecond))...)
	n := int64(0)
	pass := func() {
		testkit.Must(t, producer.ProduceSync(ctx, numbered("t", n)).FirstErr())
		var got []*kgo.Record
		for len(got) == 0 {
			fetches := consumer.PollFetches(ctx)
			testkit.Must(t, fetches.Err())
			got = fetches.Records()
		}
		if first := int64(binary.BigEndian.Uint64(got[0].Value)); len(got) != 1 || first != n {
			t.Fatalf("%d records from number %d on, want only %d", len(got), first, n)
		}
		n++
	}
	for n < partitions || int(source.Load()-1) == slices.Index(c.Nodes, c.Leader()) {
		pass()
	}
	testkit.Must(t, c.Nodes[source.Load()-1].Server.Kill())
	for range 2 * partitions {
		pass()
	}
}
