package kafka

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof/aoftest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// metadataReads counts the requests for metadata that have ended, with or without a response.
type metadataReads struct{ atomic.Int64 }

func (m *metadataReads) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Metadata {
		m.Add(1)
	}
}

// If a connection ends before its first response, franz-go concludes that it lacks a login. If it was asking for
// metadata, it then fails the records that wait.
func TestFranzGoFailsNoRecordAtANodeWithoutALeader(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*servertest.Cluster) (mend func()){
		"a leader that is cut off": func(c *servertest.Cluster) func() {
			old := c.Leader()
			c.Isolate(old)
			c.Leader(old)
			return c.Heal
		},
		"no majority": func(c *servertest.Cluster) func() {
			gone := c.Others(c.Follower())
			c.Crash(gone...)
			return func() { c.Start(gone...) }
		},
		"only a node that has lost its disk": func(c *servertest.Cluster) func() {
			wiped := c.Nodes[2]
			c.Crash(c.Nodes...)
			c.Machine(wiped).SetDisk(aoftest.NewMemFS(1))
			c.Begin(wiped)
			return func() { c.Start(c.Others(wiped)...) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, addrs := runInProcess(t)
			var asked metadataReads
			producer := connect(t, addrs, kgo.WithHooks(&asked), kgo.AllowAutoTopicCreation(),
				kgo.MetadataMinAge(often), kgo.RequestTimeoutOverhead(3*time.Second),
				kgo.DisableIdempotentWrite()) // or it would keep a record once it has tried it
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			testkit.Must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())

			mend, ended := fault(c), make(chan error, 1)
			asked.Store(0)
			producer.Produce(ctx, &kgo.Record{Topic: "t"}, func(_ *kgo.Record, err error) { ended <- err })
			testkit.Eventually(t, "it has asked thrice", func() bool { return asked.Load() >= 3 || len(ended) > 0 })
			mend()
			testkit.Must(t, <-ended)
		})
	}
}
