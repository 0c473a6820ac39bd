package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

func TestWhatIsNotSupportedIsAnsweredAndLogged(t *testing.T) {
	t.Parallel()
	const unsupportedVersion, invalidRecord = 35, 87
	oldRequest := producing("t", values("v"))
	oldBatch := values("v")
	inTransaction := producing("t", values("v"))
	oldRequest.Version = 2
	oldBatch[16] = 1
	inTransaction.TransactionID = new("x")
	oldFetch := fetching("t", 0, 0, 0)
	oldFetch.Version = 3
	type refusal struct {
		req    kmsg.Request
		code   int16
		reason string
	}
	for _, refusals := range [][]refusal{{ // Two of one kind would leave only one line, so they have their own servers.
		{oldRequest, unsupportedVersion, "formats before Kafka 0.11"},
		{producing("t", oldBatch), invalidRecord, "format 1, want 2"},
		{inTransaction, unsupportedVersion, "support transactions"},
		{&kmsg.ShareGroupHeartbeatRequest{}, unsupportedVersion, "support share groups"},
		{&kmsg.StreamsGroupHeartbeatRequest{}, unsupportedVersion, "support streams groups"},
		{oldFetch, unsupportedVersion, "version 3 of request 1 (Fetch)"},
	}, {
		{&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1}, unsupportedVersion, "support transactions"},
		{&kmsg.EndTxnRequest{Version: 1}, unsupportedVersion, "(EndTxn) is not supported"},
	}, {
		{&kmsg.InitProducerIDRequest{TransactionalID: new("x")}, unsupportedVersion, "support transactions"},
	}} {
		s := run(t, servertest.Options{})
		want(t, "creation", dial(t, s.kafka).create("t", 1), 0)
		for _, r := range refusals {
			for range 3 {
				want(t, r.reason, kafka.FirstError(ask[kmsg.Response](dial(t, s.kafka), r.req)), r.code)
			}
			testkit.Eventually(t, "a warning: "+r.reason, func() bool { return strings.Contains(s.Log(), r.reason) })
			want(t, "few warnings", strings.Count(s.Log(), r.reason) <= 2, true) // a new minute may have begun
		}
	}
}

// An error that named no partition would be lost on the client. The refusal does not overtake an earlier answer.
func TestAnUnlistedVersionIsRefusedForEachPartition(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	write := producing("t", values("v"))
	old := &kmsg.OffsetFetchRequest{Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{7}}}}
	_, err := p.Write(append(encode(write), kafkawire.Encode(old)...))
	testkit.Must(t, err)
	want(t, "the write before it", receive[*kmsg.ProduceResponse](p, write).Topics[0].Partitions[0].ErrorCode, 0)
	got := receive[*kmsg.OffsetFetchResponse](p, old).Topics[0]
	want(t, "the refusal", fmt.Sprint(got.Topic, got.Partitions[0].Partition, got.Partitions[0].ErrorCode), "t7 35")
	p.wantEnd("after the refusal")

	fetch := fetching("t", 0, 0, 0)
	fetch.Version = 1
	refused := ask[*kmsg.FetchResponse](dial(t, s.kafka), fetch).Topics[0].Partitions[0]
	want(t, "the records are null", refused.RecordBatches == nil, false)
}

func TestKafkasTopicOfOffsetsIsNotCreated(t *testing.T) {
	t.Parallel()
	const name, invalidTopic = "__consumer_offsets", 17
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creation by metadata", p.metadata(true, name).Topics[0].ErrorCode, invalidTopic)
	want(t, "the log says why", strings.Contains(s.Log(), "no commits in "+name), true)
	want(t, "creation", p.create(name, 1), invalidTopic)
	want(t, "metadata", p.metadata(false, name).Topics[0].ErrorCode, unknownTopicOrPartition)

	s.Connect(t).MustDo(t, "POST", "/broker/topics", `{"name":"`+name+`","partitions":1}`)
	want(t, "metadata of one that exists", p.metadata(true, name).Topics[0].ErrorCode, 0)
	want(t, "a write to it", p.produce(name, values("a")).ErrorCode, 0)
	want(t, "its records", len(p.valuesIn(name, 0)), 1)
}

func TestRefusedWritesAreLoggedAndBecomeANotice(t *testing.T) {
	t.Parallel()
	const invalidRecord = 87
	s := run(t, servertest.Options{})
	c, p := s.Connect(t), dial(t, s.kafka)
	c.MustDo(t, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
	for range 3 {
		s.Pass(40 * time.Second)
		want(t, "a record without a key", p.produce("t", values("v")).ErrorCode, invalidRecord)
	}
	want(t, "the log", strings.Contains(s.Log(), "Produce to t: key_required"), true)
	list := string(c.MustDo(t, "GET", "/admin/problems", "").Body)
	want(t, list, strings.Contains(list, "3 of 3 writes to the topic t were refused"), true)
}
