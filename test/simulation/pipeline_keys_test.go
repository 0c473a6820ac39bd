//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"

	"ayder/broker"
	"ayder/raftlog"
	"ayder/test/testkit"
)

// keyedRows is a pipeline into a compacted topic, whose partitions belong to several loops. Each row has a key of its
// own, and none is removed within a run, so one that is written twice shows.
func keyedRows(w *world) {
	const topic = "keyed-rows"
	s := w.main
	s.do("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d,"compact":true}`, topic, 2+rand.N(7)))
	s.do("POST", "/broker/topics/"+topic+"/compaction", `{"compact":true,"min_lag_ms":3600000}`)
	s.awaitVersion()
	s.do("POST", "/broker/pipelines",
		fmt.Sprintf(`{"name":"keyed","into":%q,"sql":"SELECT n AS _key, n, text FROM orders"}`, topic))
	s.watchGrowth("keyed-rows", topic)
	w.atEnd("the keyed rows", func() error {
		described, err := s.admin().DescribeTopic(ctx, topic)
		counts := map[*message]int{}
		for n := 0; err == nil && n < len(described.Ranges); n++ {
			err = s.view().each(topic, n, described.Ranges[n], func(m *testkit.Message) {
				if own := broker.PartitionOfKey(m.KeyB64, uint32(len(described.Ranges))); own != uint32(n) {
					w.found("the key %s is in partition %d, and belongs to %d", m.KeyB64, n, own)
				}
				counts[w.identify(append([]byte("{"), m.ValueB64[len(`{"_key":,`)+len(m.KeyB64):]...))]++
			})
		}
		if err != nil {
			return err
		}
		return w.orders.deliveredOnce(counts)
	})
}

// awaitVersion waits until pipelines may write to all partitions of a compacted topic.
func (s *site) awaitVersion() {
	s.await("the cluster's version", func() error {
		if n := s.leader(); n != nil {
			return n.server.Broker().Require(raftlog.VersionDeadlines)
		}
		return broker.ErrNotLeader
	})
}
