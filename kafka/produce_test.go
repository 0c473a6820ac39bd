package kafka_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/backup"
	"ayder/internal/record"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestBothFrontEndsShowTheSameRecords(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		p, http := dial(t, s.kafka), s.Connect(t)
		want(t, "creation", p.create("t", 1), 0)
		headers := record.AppendHeader(record.AppendHeader(nil, []byte("h"), []byte("1")), []byte("h"), []byte("2"))
		want(t, "error", p.produce("t", batchOf(
			record.Record{TimeMs: 5, HasKey: true, Key: []byte("k"), Value: []byte("v"), Headers: headers},
			record.Record{TimeMs: 3, HasKey: true, Null: true},
			record.Record{TimeMs: 4},
		)).ErrorCode, 0)
		_, err := http.Post("/broker/topics/t/produce?key=web&ts_ms=9", []byte("from HTTP"))
		testkit.Must(t, err)

		var lines []string
		for _, r := range recordsOf(t, p.fetch("t", 0, 0).RecordBatches) {
			lines = append(lines, fmt.Sprintf("%d %q %t %q %t %q",
				r.TimeMs, r.Key, r.Key == nil, r.Value, r.Value == nil, r.Headers))
		}
		want(t, "records", strings.Join(lines, "\n"), `5 "k" false "v" false [{"h" "1"} {"h" "2"}]
3 "" false "" true []
4 "" true "" false []
9 "web" false "from HTTP" false []`)

		r, err := http.Get("/broker/consume/t/g/0?offset=0&limit=3")
		testkit.Must(t, err)
		var page struct{ Messages json.RawMessage }
		testkit.Must(t, r.JSON(&page))
		want(t, "page", string(page.Messages), `[`+
			`{"offset":0,"partition":0,"value":"v","key":"k","ts_ms":5,"headers":{"h":"1","h":"2"},`+
			`"header_pairs":[["h","MQ=="],["h","Mg=="]]},`+
			`{"offset":1,"partition":0,"value":null,"null":true,"key":"","ts_ms":3},`+
			`{"offset":2,"partition":0,"value":"","key":null,"ts_ms":4}]`)

		for _, offset := range []int64{3, 1} { // unlike a commit over HTTP, one may go back
			want(t, "commit", p.commit("g", "t", offset), 0)
			got, err := http.Consume("t", 0, 0, "")
			testkit.Must(t, err)
			r, err := http.Get("/broker/consume/t/g/0")
			testkit.Must(t, err)
			testkit.Must(t, r.JSON(&got))
			want(t, "committed", got.Committed, uint64(offset))
		}
		want(t, "commit beyond the end", p.commit("g", "t", 5), offsetOutOfRange)
	})
}

// Requests that are sent without waiting are stored and answered in order, over all loops and in any size, and each
// batch once however often it comes: before its commit, after it, and after a crash.
func TestPipelinedBatchesAreStoredOnce(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		const partitions = 5
		rounds := testkit.BriefOrLong(14, 60)
		s := run(t, o)
		p := dial(t, s.kafka)
		want(t, "creation", p.create("t", partitions), 0)
		id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
		value := func(round int) string { return strconv.Itoa(round) + strings.Repeat(".", round%7*round%4*100_000) }
		request := func(round int) *kmsg.ProduceRequest {
			req := producing("t", slices.Repeat([][]byte{from(id, round, values(value(round)))}, partitions)...)
			req.Version = int16(kafka.ProduceVersionMin + round%9)
			return req
		}
		check := func(p peer, round int) {
			for _, r := range receive[*kmsg.ProduceResponse](p, request(round)).Topics[0].Partitions {
				want(t, "error and offset", [2]int64{int64(r.ErrorCode), r.BaseOffset}, [2]int64{0, int64(round)})
			}
		}
		go func() {
			for round := range rounds {
				_, _ = p.Write(slices.Repeat(encode(request(round)), 2))
			}
		}()
		for i := range 2 * rounds {
			check(p, i/2)
		}

		testkit.Must(t, s.PowerCut())
		s.Start()
		p = dial(t, s.kafka)
		p.send(request(rounds - 5))
		check(p, rounds-5)
		want(t, "a stranger", p.produce("t", from(id+1, 1, values("x"))).ErrorCode, unknownProducerID)
		want(t, "a gap", p.produce("t", from(id, rounds+1, values("x"))).ErrorCode, outOfOrderSequenceNumber)
		want(t, "a stranger behind a refusal", p.produce("t", from(id+1, 1, values("x"))).ErrorCode,
			outOfOrderSequenceNumber)

		testkit.Must(t, s.Stop()) // with a checkpoint
		s.repair(t, backup.Repair{})
		s.Start()
		p = dial(t, s.kafka)
		p.send(request(rounds - 1))
		check(p, rounds-1)
		for partition := range int32(partitions) {
			got := p.valuesIn("t", partition)
			want(t, "records", len(got), rounds)
			for round, v := range got {
				want(t, "a value is right", v == value(round), true)
			}
		}
	})
}

func TestAcks(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	with := func(acks int16, topic string) *kmsg.ProduceRequest {
		req := producing(topic, values(fmt.Sprint(acks)))
		req.Acks = acks
		return req
	}
	result := func(req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
		return ask[*kmsg.ProduceResponse](p, req).Topics[0].Partitions[0]
	}
	p.send(with(acksNone, "t"))
	want(t, "offset after one without an answer", result(with(acksLeader, "t")).BaseOffset, 1)
	want(t, "acks=2", result(with(2, "t")).ErrorCode, invalidRequiredAcks)

	_, err := s.Connect(t).Post("/broker/topics", []byte(`{"name":"fast","partitions":1,"mode":"rocket"}`))
	testkit.Must(t, err)
	want(t, "acks=all in memory", result(with(acksAll, "fast")).ErrorCode, invalidRequiredAcks)
	got := result(with(acksLeader, "fast"))
	want(t, "acks=1 in memory", got.ErrorCode, 0)
	want(t, "its value", string(recordsOf(t, p.fetch("fast", 0, got.BaseOffset).RecordBatches)[0].Value), "1")

	p.send(with(acksNone, "missing"))
	p.wantEnd("a failure with acks=0")
}

func TestFetchWaits(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		s := run(t, o)
		writer, p := dial(t, s.kafka), dial(t, s.kafka)
		want(t, "creation", p.create("t", 1), 0)
		answer := func(req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
			return receive[*kmsg.FetchResponse](p, req).Topics[0].Partitions[0]
		}
		req := fetching("t", 0, 0, 50)
		p.send(req)
		want(t, "bytes at the end of the wait", len(answer(req).RecordBatches), 0)

		req = fetching("t", 0, 0, 60_000)
		req.MinBytes = 2500
		p.send(req)
		for range 3 {
			writer.produce("t", values(strings.Repeat("v", 1000)))
		}
		want(t, "records for min_bytes", len(recordsOf(t, answer(req).RecordBatches)), 3)

		req = fetching("t", 0, 1, 0)
		req.MaxBytes = 1
		p.send(req)
		want(t, "records for max_bytes", len(recordsOf(t, answer(req).RecordBatches)), 1)

		req = fetching("t", 0, 3, 60_000)
		p.send(req)
		ask[*kmsg.DeleteTopicsResponse](writer, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}})
		want(t, "error after the deletion", answer(req).ErrorCode, unknownTopicOrPartition)

		want(t, "creation", p.create("t", 1), 0)
		req = fetching("t", 0, 0, 60_000)
		p.send(req)
		awaitWaiting(t, s.Addr, 1)
		stopped := make(chan error)
		go func() { stopped <- s.Stop() }()
		want(t, "error when the server stops", answer(req).ErrorCode, 0)
		testkit.Must(t, <-stopped)
	})
}

// awaitWaiting waits until the metrics count n long polls.
func awaitWaiting(t *testing.T, addr string, n int) {
	t.Helper()
	awaitMetric(t, addr, "ayder_long_polls_waiting", n)
}

func awaitMetric(t *testing.T, addr, name string, n int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(name, " to be ", n), func() bool {
		r, err := testkit.Ask(addr, "GET", "/metrics", nil)
		testkit.Must(t, err)
		return strings.Contains(string(r.Body), fmt.Sprintf("\n%s %d\n", name, n))
	})
}

// A connection is not told that its Produce is placed until the next one comes. That must not wait for the commit.
func TestLateProduceDoesNotWaitForTheCommitBeforeIt(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		if o.Backend == "evio" {
			t.Skip("evio does not read from a connection that is owed an answer")
		}
		const conns, rounds = 4, 3
		o.Args = append(o.Args, "--commit-timeout", "600000")
		s := run(t, o)
		want(t, "creation", dial(t, s.kafka).create("t", 1), 0)
		var peers []peer
		for range conns {
			peers = append(peers, dial(t, s.kafka))
		}
		req, disk := producing("t", values("v")), make(chan struct{})
		s.Disk().Pace(func(int) { <-disk })
		free := sync.OnceFunc(func() { close(disk) })
		defer free()
		for n := range conns * rounds {
			peers[n%conns].send(req)
			awaitMetric(t, s.Addr, "ayder_messages_appended_total", n+1)
		}
		free()
		for n := range conns * rounds {
			got := receive[*kmsg.ProduceResponse](peers[n%conns], req).Topics[0].Partitions[0]
			want(t, "offset", got.BaseOffset, int64(n))
		}
	})
}

// A client with acks=0 hangs up as soon as it has sent everything.
func TestWritesBeforeAHangUpAreStored(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		const count = 500
		s := run(t, o)
		p, writer := dial(t, s.kafka), dial(t, s.kafka)
		want(t, "creation", p.create("t", 2), 0)
		for i := range count {
			batch := values(strings.Repeat("v", i%50/49*2*kafka.SmallRequestBytes))
			req := producing("t", batch, batch)
			req.Acks = acksNone
			writer.send(req)
		}
		testkit.Must(t, writer.Close())
		testkit.Eventually(t, "all are stored", func() bool {
			return p.fetch("t", 0, 0).HighWatermark == count && p.fetch("t", 1, 0).HighWatermark == count
		})
	})
}

// What comes in several partitions, of several loops, adds up to min_bytes.
func TestFetchWaitsForSeveralPartitions(t *testing.T) {
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		const partitions = 4
		s := run(t, o)
		writer, p := dial(t, s.kafka), dial(t, s.kafka)
		want(t, "creation", p.create("t", partitions), 0)
		req := fetching("t", 0, 0, 60_000)
		for i := range int32(partitions - 1) {
			req.Topics = append(req.Topics, fetching("t", i+1, 0, 0).Topics...)
		}
		req.MinBytes = 2 * partitions * 1000
		p.send(req)
		awaitWaiting(t, s.Addr, 1)
		for range 2 {
			batches := slices.Repeat([][]byte{values(strings.Repeat("v", 1000))}, partitions)
			ask[*kmsg.ProduceResponse](writer, producing("t", batches...))
		}
		got := receive[*kmsg.FetchResponse](p, req).Topics[0].Partitions
		want(t, "partitions", len(got), partitions)
		for _, r := range got {
			want(t, "records", len(recordsOf(t, r.RecordBatches)), 2)
		}
	})
}

func TestACompactedTopicRefusesABatchWithAKeylessRecord(t *testing.T) {
	s := run(t, servertest.Options{})
	_, err := s.Connect(t).Post("/broker/topics", []byte(`{"name":"t","partitions":1,"compact":true}`))
	testkit.Must(t, err)
	p, keyed := dial(t, s.kafka), record.Record{HasKey: true, Null: true}
	want(t, "without a key", p.produce("t", batchOf(keyed, record.Record{})).ErrorCode, 87) // INVALID_RECORD
	p.wantOffset("with an empty key", batchOf(keyed), 0)
}

func TestAProducerContinuesAfterItsMessagesAreCompactedAway(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
	p := dial(t, s.kafka)
	id := ask[*kmsg.InitProducerIDResponse](p, &kmsg.InitProducerIDRequest{}).ProducerID
	keyed := func() []byte { return batchOf(record.Record{HasKey: true, Value: []byte("v")}) }
	p.wantOffset("a write", from(id, 0, keyed()), 0)
	p.wantOffset("the next write", from(id, 1, keyed()), 1)
	p.wantOffset("another producer's write", keyed(), 2)
	s.Connect(t).MustDo(t, "POST", "/admin/erase", "")
	testkit.Must(t, s.PowerCut())
	s.Start()
	p = dial(t, s.kafka)
	want(t, "records", listed(t, p.fetch("t", 0, 0)), "2:v ")
	p.wantOffset("a retry", from(id, 1, keyed()), 1)
	p.wantOffset("the write after it", from(id, 2, keyed()), 3)
}
