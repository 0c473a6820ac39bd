package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker/brokertest"
	"ayder/test/testkit"
)

// The log may give up a segment's memory while the loop reads it. A worker then begins again.
func TestAFetchWhoseLaterRecordsAreNotInMemory(t *testing.T) {
	t.Parallel()
	cluster, conn := withTopic(t, 0)
	for sequence := range int32(2) {
		if code := codeOfBatch(t, conn, 1, sequence); code != 0 {
			t.Fatalf("batch %d: error %d", sequence, code)
		}
	}
	cluster.log.Set(func(l *brokertest.Log) { l.Cold, l.Warm = true, 1 })
	asked := kmsg.NewFetchRequestTopicPartition()
	asked.PartitionMaxBytes = 1 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
	got := mustAsk[*kmsg.FetchResponse](t, conn, req).Topics[0].Partitions[0]
	var batch kmsg.RecordBatch
	testkit.Must(t, batch.ReadFrom(got.RecordBatches))
	if got.ErrorCode != 0 || batch.FirstOffset != 0 || batch.NumRecords != 2 {
		t.Errorf("error %d, and %d records from offset %d", got.ErrorCode, batch.NumRecords, batch.FirstOffset)
	}
}
