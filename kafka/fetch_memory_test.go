package kafka_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestEachBacklogGetsItsShareOfAFetch(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{Args: []string{"--memory-limit", "128MiB"}}).kafka)
	want(t, "creation", p.create("t", 4), 0)
	batch, req := values(slices.Repeat([]string{strings.Repeat("v", 1000)}, 900)...), fetching("t", 0, 0, 0)
	ask[*kmsg.ProduceResponse](p, producing("t", batch, batch, batch, batch))
	for i := range int32(3) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetching("t", i+1, 0, 0).Topics[0].Partitions...)
	}
	for _, got := range ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions {
		want(t, "a partition has about a quarter of 2 MiB", len(got.RecordBatches)>>10 > 400, true)
	}
}

// Large answers of both protocols wait for memory, small ones do not, and no client takes memory with it when it
// leaves.
func TestLargeAnswersWaitForMemory(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		p := dial(t, s.kafka)
		memory := s.Broker().ResponseMemory()
		large := strings.Repeat("v", 1<<19)
		want(t, "creation", p.create("wide", 600), 0)
		want(t, "creation", p.create("t", 1), 0)
		p.produce("t", values(large))
		p.produce("wide", values(slices.Repeat([]string{large[:1000]}, 500)...))
		s.Connect(t).MustDo(t, "PUT", "/v1/stream/log", large)
		others := memory.Claim("others")
		others.Resize(memory.Stats().Limit)

		few := len(recordsOf(t, p.fetch("wide", 0, 0).RecordBatches))
		want(t, "a fetch gets a few records", few > 0 && few < 20, true)
		want(t, "topics in a small answer", len(p.metadata(false, "t").Topics), 1)
		s.Connect(t).MustDo(t, "GET", "/broker/topics/t", "")

		fetch, all := fetching("t", 0, 0, 60_000), &kmsg.MetadataRequest{}
		var peers []peer
		for _, req := range []kmsg.Request{fetch, all, fetch, all} {
			peers = append(peers, dial(t, s.kafka))
			peers[len(peers)-1].send(req)
		}
		stays, leaves := s.Connect(t), s.Connect(t)
		for _, c := range []*testkit.Client{stays, leaves} {
			testkit.Must(t, c.Send(c.AppendRequest(nil, "GET", "/broker/streams/log", nil)))
		}
		testkit.Eventually(t, "all wait", func() bool { return memory.Stats().Waiting == 6 })
		want(t, "memory in use", memory.Stats().Used, memory.Stats().Limit)
		leaves.Close()
		testkit.Must(t, peers[2].Close())
		testkit.Must(t, peers[3].Close())
		others.Release()

		got := receive[*kmsg.FetchResponse](peers[0], fetch).Topics[0].Partitions[0]
		want(t, "records", len(recordsOf(t, got.RecordBatches)), 1)
		want(t, "topics", len(receive[*kmsg.MetadataResponse](peers[1], all).Topics), 2)
		r, err := stays.Receive("GET")
		testkit.Must(t, err)
		want(t, "the stream is described", r.Status == 200 && len(r.Body) > len(large), true)
		testkit.Eventually(t, "all memory is back", func() bool {
			now := memory.Stats()
			return now.Used == 0 && now.Waiting == 0
		})
	})
}

// The size of a backlog is judged by the average record, which says nothing about the next one.
func TestFetchLeavesNoPartitionBehind(t *testing.T) {
	t.Parallel()
	p := dial(t, run(t, servertest.Options{}).kafka)
	want(t, "creation", p.create("t", 3), 0)
	tiny, large := values(slices.Repeat([]string{"v"}, 5000)...), values(strings.Repeat("v", 300_000))
	backlog := values(slices.Repeat([]string{strings.Repeat("v", 1000)}, 900)...)
	ask[*kmsg.ProduceResponse](p, producing("t", backlog, tiny, tiny))
	ask[*kmsg.ProduceResponse](p, producing("t", values("v"), values("v"), large))
	counts := func(offsets ...int64) (n [3]int) {
		req := fetching("t", 0, offsets[0], 0)
		for i := range int32(2) {
			more := fetching("t", i+1, offsets[i+1], 0).Topics[0].Partitions
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, more...)
		}
		for i, got := range ask[*kmsg.FetchResponse](p, req).Topics[0].Partitions {
			n[i] = len(recordsOf(t, got.RecordBatches))
		}
		return n
	}
	want(t, "a large record behind small ones", counts(900, 5000, 5000), [3]int{1, 1, 1})
	want(t, "a backlog ahead of small ones", counts(0, 5000, 5000), [3]int{901, 1, 1})
}
