package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// tiered is a server whose topics "cold" and "twin" have the same records. Those before offset 600 of the first two
// partitions of "cold" are evicted, and none is in the cache. The third partition is local.
type tiered struct {
	server
	store *servertest.FaultyStore
}

// startTiered has no topics yet. A fileBytes of 0 is the default.
func startTiered(t *testing.T, fileBytes int, args ...string) (tiered, peer) {
	o := servertest.Options{Args: append(args, "--tier-to", servertest.TierDir)}
	addr := listen(t, &o.Args, "--kafka-listen")
	s := tiered{server: server{servertest.New(t, o), addr}}
	s.store = s.UseFaultyTierStore()
	s.SetTierFileBytes(fileBytes)
	s.Start()
	return s, dial(t, addr)
}

func runTiered(t *testing.T) (tiered, peer) {
	s, p := startTiered(t, 16<<10)
	addr := s.kafka
	produce := func(partitions, from, to int) {
		for ; from < to; from += 50 {
			var records []record.Record
			for i := from; i < from+50; i++ {
				records = append(records, record.Record{
					TimeMs: uint64(1000 + i*7%900), HasKey: i%2 == 0, Key: []byte(fmt.Sprint(i))[:1-i%2],
					Value: fmt.Appendf(nil, "%d-%x", i, testkit.Counted(i, 100)),
				})
			}
			for _, topic := range []string{"cold", "twin"} {
				req := producing(topic, slices.Repeat([][]byte{batchOf(records...)}, partitions)...)
				want(t, "produce", ask[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0].ErrorCode, 0)
			}
		}
	}
	p.create("cold", 3)
	p.create("twin", 3)
	produce(2, 0, 600)
	s.Evict(t, "cold")
	p = dial(t, addr)
	produce(3, 600, 650)
	testkit.Must(t, s.Stop())
	s.Start()
	return s, dial(t, addr)
}

// fetchingAll asks for the three partitions from their beginning.
func fetchingAll(topic string, waitMs int32) *kmsg.FetchRequest {
	req := fetching(topic, 0, 0, waitMs)
	for i := range int32(2) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetching(topic, i+1, 0, 0).Topics[0].Partitions[0])
	}
	return req
}

func (p peer) offsetAt(topic string, ms int64) kmsg.ListOffsetsResponseTopicPartition {
	asked := kmsg.ListOffsetsRequestTopicPartition{CurrentLeaderEpoch: -1, Timestamp: ms}
	return ask[*kmsg.ListOffsetsResponse](p, &kmsg.ListOffsetsRequest{
		ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{asked}},
		},
	}).Topics[0].Partitions[0]
}

// replay reads all partitions in a session. Each fetch would wait for long, so the store's answer must wake it.
func (p peer) replay(topic string) (all [3]string) {
	s := p.newSession(topic, 3)
	for records := 0; records < 2*650+50; {
		for _, told := range s.fetch(60_000) {
			words := strings.Fields(told) // "0: 0 to 650 a b"
			want(p.t, "the second word of "+told[:min(len(told), 20)], words[1], "0")
			for _, value := range words[4:] {
				all[told[0]-'0'] += value
				records++
			}
		}
	}
	return all
}

func TestEvictedRecordsAreFetchedLikeOthers(t *testing.T) {
	t.Parallel()
	s, p := runTiered(t)
	want(t, "a session's records are the same", p.replay("cold") == dial(t, s.kafka).replay("twin"), true)
	want(t, "the store was read", s.store.Reads() > 0, true)
	for _, offset := range []int64{0, 333, 599, 600} {
		cold := recordsOf(t, ask[*kmsg.FetchResponse](p, fetching("cold", 1, offset, 60_000)).
			Topics[0].Partitions[0].RecordBatches)
		twin := recordsOf(t, p.fetch("twin", 1, offset).RecordBatches)
		want(t, "the first record", fmt.Sprint(cold[0]), fmt.Sprint(twin[0]))
	}
	for _, ms := range []int64{-3, -2, -1, 0, 1500, 1899, 5000} {
		cold, twin := p.offsetAt("cold", ms), p.offsetAt("twin", ms)
		want(t, fmt.Sprint("ListOffsets at ", ms), [3]int64{int64(cold.ErrorCode), cold.Offset, cold.Timestamp},
			[3]int64{0, twin.Offset, twin.Timestamp})
	}
	sizes := map[string]int64{}
	for _, topic := range ask[*kmsg.DescribeLogDirsResponse](p, new(kmsg.DescribeLogDirsRequest)).Dirs[0].Topics {
		sizes[topic.Topic], sizes["local"] = topic.Partitions[0].Size, topic.Partitions[2].Size
	}
	want(t, "the size on disk", sizes["cold"], sizes["local"])
	want(t, "the twin's is larger", sizes["twin"] > 10*sizes["cold"], true)

	deleted := ask[*kmsg.DeleteRecordsResponse](p, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "cold", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 333}}},
	}}).Topics[0].Partitions[0]
	want(t, "DeleteRecords", [2]int64{int64(deleted.ErrorCode), deleted.LowWatermark}, [2]int64{0, 333})
	want(t, "a deleted record", p.fetch("cold", 0, 332).ErrorCode, offsetOutOfRange)
}

func TestAFailingStoreFailsOnlyItsPartitions(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, fault := range map[string]func(*servertest.FaultyStore){
		"down": (*servertest.FaultyStore).Fail, "frozen": (*servertest.FaultyStore).Freeze,
		"files lost": (*servertest.FaultyStore).LoseFiles,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, p := runTiered(t)
			fault(s.store)
			want(t, "a commit", p.commit("g", "cold", 10), 0)
			reads := s.store.Reads()
			lag := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{
				{Topic: "cold", Partitions: []int32{0}},
			}}
			want(t, "the committed offset", ask[*kmsg.OffsetFetchResponse](p, lag).Topics[0].Partitions[0].Offset, 10)
			want(t, "the start", p.offsetAt("cold", -2).ErrorCode, 0)
			want(t, "requests to the store for those", s.store.Reads(), reads)

			testkit.Eventually(t, "an error", func() bool {
				got := ask[*kmsg.FetchResponse](p, fetchingAll("cold", 60_000)).Topics[0].Partitions
				want(t, "local records", len(recordsOf(t, got[2].RecordBatches)), 50)
				want(t, "evicted records", len(got[0].RecordBatches)+len(got[1].RecordBatches), 0)
				if got[0].ErrorCode != 0 {
					want(t, "the error", got[0].ErrorCode, kafkaStorageError)
				}
				return got[0].ErrorCode != 0
			})
			began := time.Now()
			if code := p.fetch("cold", 0, 0).ErrorCode; code != 0 && code != kafkaStorageError {
				t.Errorf("error %d", code)
			}
			want(t, "a client that does not pause is slowed down", time.Since(began) > 400*time.Millisecond, true)
			want(t, "a search by time", p.offsetAt("cold", 1500).ErrorCode, kafkaStorageError)

			s.store.Heal()
			testkit.Eventually(t, "records", func() bool { return len(p.fetch("cold", 0, 0).RecordBatches) > 0 })
			testkit.Eventually(t, "records", func() bool { return len(p.fetch("cold", 1, 0).RecordBatches) > 0 })
		})
	}
}

// After a restart a consumer reads on only once it knows where its epoch has ended.
func TestAnEpochEndsAmongLocalRecordsWithoutTheStore(t *testing.T) {
	t.Parallel()
	s, p := startTiered(t, 0)
	p.create("t", 2)
	p.produceTo("t", 0, "a", "b")
	p.produceTo("t", 1, "a")
	s.Evict(t, "t")
	first := dial(t, s.kafka).leaderEpoch()
	p = s.restart(t)
	p.produceTo("t", 1, "b") // In this partition the first epoch ends among evicted records.
	s.Evict(t, "t")
	s.store.Fail()
	p = s.restart(t)
	p.produceTo("t", 0, "c")
	p.wantEpochEnd("an epoch that has ended at the local floor", first, first, 2)
	want(t, "requests for readers", s.TierReader().Stats().Requests, 0)
}

// A fetch that waited for the store on a worker would keep its turn from the fetches of local records.
func TestAFetchDoesNotWaitForRecordsThatTheCacheHasJustDropped(t *testing.T) {
	t.Parallel()
	s, p := startTiered(t, 0, "--memory-limit=128MiB", "--loops=1") // which has one worker for such reads
	p.create("t", 1)
	p.produceTo("t", 0, "a")
	s.Evict(t, "t")
	p = dial(t, s.kafka)
	want(t, "records", len(recordsOf(t, p.beginFetch("", "t", 0, 60_000)().RecordBatches)), 1)

	c, cancel := s.Broker().OwnCall()
	defer cancel()
	busy := make(chan struct{})
	go c.Offload(func(broker.Reader) error {
		busy <- struct{}{}
		<-busy
		return nil
	})
	<-busy
	looked := s.metric(t, "fetch_partitions_total")
	answer := p.beginFetch("", "t", 0, 60_000)
	testkit.Eventually(t, "the fetch has begun", func() bool { return s.metric(t, "fetch_partitions_total") > looked })
	s.TierReader().Close() // empties the cache
	close(busy)
	want(t, "the error", answer().ErrorCode, kafkaStorageError)
	want(t, "reads that have waited", s.TierReader().Stats().Misses, 0)
}

func TestEvictedBatchesKeepTheirEpochsAndDuplicates(t *testing.T) {
	t.Parallel()
	s, p := startTiered(t, 0, "--kafka-compressed-fetch")
	p.create("t", 1)
	produce := func(first int) {
		want(t, "offset", p.produce("t", from(7, first, zstdEvents(first, 20))).BaseOffset, int64(first))
	}
	produce(0)
	first := p.leaderEpoch()
	p = s.restart(t)
	produce(20)
	second := p.leaderEpoch()
	s.Evict(t, "t")
	p = s.restart(t)
	produce(20) // a duplicate
	produce(40)
	want(t, "only the local batch is compressed", p.compressedFrom(0, 12, 1<<20) <= 20, true)
	want(t, "the epochs", batchesOf(t, p.fetch("t", 0, 0).RecordBatches),
		fmt.Sprint([]int32{0, first, 20, second, 40, p.leaderEpoch()}))
	p.wantEpochEnd("an evicted epoch", first, first, 20)
}

func TestAFetchPassesAFileThatIsGivenUp(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	o := servertest.Options{Args: []string{"--tier-to", dir}}
	addr := listen(t, &o.Args, "--kafka-listen")
	s := servertest.Start(t, o)
	c := s.Connect(t)
	for _, value := range []string{"lost", "kept"} {
		c.MustProduce(t, "t", 0, []byte(value))
		s.Evict(t, "t")
	}
	files, _ := filepath.Glob(dir + "/t/*/*/*.parquet")
	testkit.Must(t, os.Remove(files[0]))
	p := dial(t, addr)
	fetch := func() kmsg.FetchResponseTopicPartition {
		return ask[*kmsg.FetchResponse](p, fetching("t", 0, 0, 60_000)).Topics[0].Partitions[0]
	}
	testkit.Eventually(t, "a fetch fails", func() bool { return fetch().ErrorCode != 0 })
	c.MustDo(t, "POST", "/broker/topics/t/tier/give-up", fmt.Sprintf(`{"file":%q}`, files[0]))
	testkit.Eventually(t, "a fetch passes the gap", func() bool {
		return strings.Contains(string(fetch().RecordBatches), "kept")
	})
}
