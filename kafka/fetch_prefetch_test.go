package kafka_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	backlogBatches = 8
	backlogBatch   = 400 // records of 1,000 bytes
)

func backlogValue(partition int32, offset int64) string {
	return fmt.Sprintf("%-1000s", fmt.Sprint(partition, offset))
}

// withBacklog makes the topic t, and returns a fetch of both its partitions that takes 200,000 bytes of each.
func (p peer) withBacklog() *kmsg.FetchRequest {
	want(p.t, "creation", p.create("t", 2), 0)
	for n := range int64(backlogBatches) {
		var all [2][]string
		for i := range 2 * int64(backlogBatch) {
			all[i%2] = append(all[i%2], backlogValue(int32(i%2), n*backlogBatch+i/2))
		}
		ask[*kmsg.ProduceResponse](p, producing("t", values(all[0]...), values(all[1]...)))
	}
	req := fetching("t", 0, 0, 0)
	parts := append(req.Topics[0].Partitions, fetching("t", 1, 0, 0).Topics[0].Partitions...)
	parts[0].PartitionMaxBytes = 200_000
	parts[1].PartitionMaxBytes = 200_000
	req.Topics[0].Partitions = parts
	req.Topics[0].TopicID = p.idOf("t")
	return req
}

// fetchOn sends req, compares the records, and moves req behind them.
func (p peer) fetchOn(req *kmsg.FetchRequest) {
	p.t.Helper()
	for i, got := range ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions {
		asked := &req.Topics[0].Partitions[i]
		want(p.t, "error", got.ErrorCode, 0)
		want(p.t, "it is within the limit", len(got.RecordBatches) <= int(asked.PartitionMaxBytes), true)
		for _, r := range recordsOf(p.t, got.RecordBatches) {
			want(p.t, "value", string(r.Value), backlogValue(asked.Partition, asked.FetchOffset))
			asked.FetchOffset++
		}
	}
}

func TestAnswerMadeAheadIsOnlyForTheExpectedFetch(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		p := dial(t, s.kafka)
		req := p.withBacklog()
		parts := req.Topics[0].Partitions
		for _, change := range []func(){
			func() { parts[1].FetchOffset -= 7 },
			func() { parts[0], parts[1] = parts[1], parts[0] },
			func() { parts[0].PartitionMaxBytes = 150_000 },
			func() { req.Version = 6 },
		} {
			for range 3 {
				p.fetchOn(req)
			}
			change()
		}
		for min(parts[0].FetchOffset, parts[1].FetchOffset) < backlogBatches*backlogBatch {
			p.fetchOn(req)
		}
		testkit.Eventually(t, "all memory is back", func() bool {
			return s.Broker().ResponseMemory().Stats().Used == 0
		})
	})
}

func TestAnswerMadeAheadIsDroppedWithItsRecords(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	leaves := dial(t, s.kafka)
	memory := s.Broker().ResponseMemory()
	req := p.withBacklog()
	parts := req.Topics[0].Partitions
	for _, client := range []peer{leaves, p} {
		testkit.Eventually(t, "an answer is made ahead", func() bool {
			parts[0].FetchOffset, parts[1].FetchOffset = 0, 0
			client.fetchOn(req)
			client.fetchOn(req)
			client.metadata(false, "t") // by its answer, the memory of the last one is back
			return memory.Stats().Used > 0
		})
		_ = leaves.Close()
	}
	s.Connect(t).MustDo(t, "DELETE", "/broker/topics/t", "")
	for _, got := range ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions {
		want(t, "it is refused", got.ErrorCode != 0 && len(got.RecordBatches) == 0, true)
	}
	testkit.Eventually(t, "all memory is back", func() bool { return memory.Stats().Used == 0 })
}

// Both fetches end with a section, and so neither reads one that the other serves.
func TestFetchEndsWithASectionIfLittleOfTheNextFits(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	p.withBacklog()
	for _, offset := range []int64{0, 2 * backlogBatch} {
		req := fetching("t", 0, offset, 0)
		req.Topics[0].Partitions[0].PartitionMaxBytes = 900_000
		got := ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions[0]
		want(t, "records", len(recordsOf(t, got.RecordBatches)), 2*backlogBatch)
	}
}

func TestALargeAnswerAboutOnePartitionInEveryVersion(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	req := p.withBacklog()
	req.Topics[0].Partitions = req.Topics[0].Partitions[:1]
	asked := &req.Topics[0].Partitions[0]
	for req.Version = 4; req.Version <= kafka.VersionMax(req); req.Version++ {
		// In the second, the length of the records takes fewer bytes than that of the limit.
		for _, limit := range []int32{200_000, 3 << 20} {
			asked.FetchOffset, asked.PartitionMaxBytes = 2000, limit
			p.fetchOn(req)
			want(t, "it has records", asked.FetchOffset > 2100, true)
		}
	}
}
