package compat

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
)

// These calls are about leader epochs, by which a Kafka consumer finds where a restore has cut the log.

// recordEpoch returns the leader epoch of the batch with which a fetch begins.
func (n node) recordEpoch(a kafkaArgs) map[string]any {
	r := n.fetchOnce(a)
	if len(r.RecordBatches) == 0 {
		return map[string]any{"error": r.ErrorCode, "epoch": nil}
	}
	var batch kmsg.RecordBatch
	testkit.Must(n.t, batch.ReadFrom(r.RecordBatches))
	return map[string]any{"error": r.ErrorCode, "epoch": batch.PartitionLeaderEpoch}
}

// epochEnd returns the offset at which a leader epoch has ended.
func (n node) epochEnd(a kafkaArgs) map[string]any {
	r := askKafka[*kmsg.OffsetForLeaderEpochResponse](n, &kmsg.OffsetForLeaderEpochRequest{
		Version: 2, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic: a.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
				{Partition: a.Partition, CurrentLeaderEpoch: a.Current, LeaderEpoch: a.Epoch},
			},
		}},
	}).Topics[0].Partitions[0]
	return map[string]any{"error": r.ErrorCode, "end": r.EndOffset}
}
