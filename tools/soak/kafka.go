package main

import (
	"cmp"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

// kafkaClient is a logClient that also speaks Kafka's protocol. Both protocols work on one model of the topic, so what
// is written or committed through either is checked through both.
type kafkaClient struct {
	logClient
	producer int64
	last     map[int]kafkaBatch    // the producer's last batch in each partition
	member   kmsg.HeartbeatRequest // of its static member, if that is known to be in its group
}

type kafkaBatch struct {
	notes            []note
	sequence, offset int // a negative sequence: not idempotent
}

const (
	offsetOutOfRange   = 1
	outOfOrderSequence = 45
	fencedInstance     = 82
)

var kafkaWork = []string{"produce", "idempotent", "repeat", "fetch", "commit", "join", "http"}

func newKafkaClient(c *client) workload {
	return &kafkaClient{logClient: logClient{client: c, owned: owned{topic: c.name}, noRockets: true}}
}

func (k *kafkaClient) step() error {
	if len(k.parts) == 0 || k.messages() > logMessagesMax {
		return k.recreate()
	}
	partition := k.random.IntN(len(k.parts))
	switch n := k.random.IntN(100); {
	case n < 30:
		return k.produce(partition)
	case n < 40:
		return k.repeat(partition)
	case n < 65:
		return k.fetch(partition)
	case n < 70:
		return k.commit(partition)
	case n < 75:
		return k.compareCommit(partition)
	case n < 78:
		return k.join()
	}
	k.countWork("http")
	return k.logClient.step()
}

// audit also repeats the producer's last batches, which must be recognized after a restart too.
func (k *kafkaClient) audit() error {
	for partition := range k.parts {
		if err := cmp.Or(k.repeat(partition), k.compareCommit(partition)); err != nil {
			return err
		}
	}
	return cmp.Or(k.heartbeat(k.member, 0), k.logClient.audit(), k.steps(k), k.logClient.audit())
}

func (k *kafkaClient) recreate() error {
	r, err := ask[*kmsg.InitProducerIDResponse](k.client, &kmsg.InitProducerIDRequest{Version: 1})
	if err != nil {
		return err
	}
	k.producer, k.last = r.ProducerID, map[int]kafkaBatch{}
	return cmp.Or(wantCode("a producer id", r.ErrorCode, 0), k.logClient.recreate())
}

func (k *kafkaClient) produce(partition int) error {
	b := kafkaBatch{notes: make([]note, 1+k.random.IntN(10)), sequence: -1, offset: len(k.parts[partition].notes)}
	for i := range b.notes {
		k.n++
		b.notes[i] = note{
			Topic: k.topic, Writer: k.name, N: k.n, Key: k.oneIn(2), Header: k.oneIn(2), Pad: k.random.IntN(padMax),
		}
	}
	if k.oneIn(20) {
		b.notes[0].Pad = k.random.IntN(largePad)
	}
	k.countWork("produce")
	if k.oneIn(2) {
		k.countWork("idempotent")
		b.sequence = k.last[partition].sequence + len(k.last[partition].notes)
		k.last[partition] = b
	}
	return cmp.Or(k.sendBatch(partition, b, 0), k.stored(b.notes, partition, uint64(b.offset), true))
}

// repeat sends batches that must not be stored: the producer's last one, and one after a gap.
func (k *kafkaClient) repeat(partition int) error {
	b, ok := k.last[partition]
	if !ok {
		return nil
	}
	k.countWork("repeat")
	gap := kafkaBatch{notes: b.notes, sequence: b.sequence + len(b.notes) + 1, offset: -1}
	return cmp.Or(k.sendBatch(partition, b, 0), k.sendBatch(partition, gap, outOfOrderSequence))
}

func (k *kafkaClient) sendBatch(partition int, b kafkaBatch, code int16) error {
	r, err := ask[*kmsg.ProduceResponse](k.client, &kmsg.ProduceRequest{
		Version: 8, Acks: -1, TimeoutMillis: int32(answerWait.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: k.topic, Partitions: []kmsg.ProduceRequestTopicPartition{
			{Partition: int32(partition), Records: b.encode(k.producer)},
		}}},
	})
	if err != nil {
		return err
	}
	if got := r.Topics[0].Partitions[0]; got.ErrorCode != code || got.BaseOffset != int64(b.offset) {
		return fmt.Errorf("%s, partition %d, sequence %d: error %d and offset %d, not %d and %d",
			k.topic, partition, b.sequence, got.ErrorCode, got.BaseOffset, code, b.offset)
	}
	return nil
}

func (k *kafkaClient) fetch(partition int) error {
	at := k.random.IntN(k.parts[partition].sure + 1)
	r, err := ask[*kmsg.FetchResponse](k.client, &kmsg.FetchRequest{
		Version: 8, ReplicaID: -1, MinBytes: 1, MaxBytes: 1 << 20, MaxWaitMillis: k.random.Int32N(20), SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: k.topic, Partitions: []kmsg.FetchRequestTopicPartition{
			{Partition: int32(partition), FetchOffset: int64(at), PartitionMaxBytes: 1 + k.random.Int32N(1<<15)},
		}}},
	})
	if err != nil {
		return err
	}
	k.countWork("fetch")
	return k.fetched(partition, at, &r.Topics[0].Partitions[0])
}

// fetched checks the response to a fetch from an offset.
func (o *owned) fetched(partition, at int, got *kmsg.FetchResponseTopicPartition) error {
	p := &o.parts[partition]
	if at < p.floor {
		return wantCode("a fetch of deleted messages", got.ErrorCode, offsetOutOfRange)
	}
	messages, err := decodeBatches(partition, got.RecordBatches)
	end := int(got.HighWatermark)
	if err == nil && (end < p.sure || end > len(p.notes) || (len(messages) == 0 && at < p.sure)) {
		err = fmt.Errorf("%s, partition %d: %d records from offset %d, and the end is %d, not %d to %d",
			o.topic, partition, len(messages), at, end, p.sure, len(p.notes))
	}
	return cmp.Or(wantCode("a fetch", got.ErrorCode, 0), err, o.compare(partition, at, messages))
}

// commit may also move the group back, as far as the floor, which a commit over HTTP does not. Like a consumer, it has
// fetched the group's offset before: after a restore, the server refuses the commit otherwise.
func (k *kafkaClient) commit(partition int) error {
	if err := k.compareCommit(partition); err != nil {
		return err
	}
	p := &k.parts[partition]
	offset := k.random.IntN(p.sure + 1)
	if offset < p.committed {
		p.committed = max(offset, p.floor)
	} else {
		p.committed = offset
	}
	r, err := ask[*kmsg.OffsetCommitResponse](k.client, &kmsg.OffsetCommitRequest{
		Version: 5, Group: k.name, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: k.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
			{Partition: int32(partition), Offset: int64(offset)},
		}}},
	})
	if err != nil {
		return err
	}
	k.countWork("commit")
	return wantCode("a commit", r.Topics[0].Partitions[0].ErrorCode, 0)
}

func (k *kafkaClient) compareCommit(partition int) error {
	r, err := ask[*kmsg.OffsetFetchResponse](k.client, &kmsg.OffsetFetchRequest{
		Version: 5, Group: k.name,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: k.topic, Partitions: []int32{int32(partition)}}},
	})
	if err != nil {
		return err
	}
	page, err := k.page(get("/broker/consume/%s/%s/%d?offset=latest", k.topic, k.name, partition))
	got, want := r.Topics[0].Partitions[0], k.parts[partition].committed
	if err == nil && (max(got.Offset, 0) != int64(want) || page.Committed != uint64(want)) {
		err = fmt.Errorf("%s, partition %d: the group is at %d, and over HTTP at %d, not at %d",
			k.topic, partition, got.Offset, page.Committed, want)
	}
	return cmp.Or(wantCode("committed offsets", got.ErrorCode, 0), err)
}

// join has a static member restart, which fences its former self, or join again for the next generation.
func (k *kafkaClient) join() error {
	former, instance := k.member, new("soak")
	q := &kmsg.JoinGroupRequest{
		Version: 5, Group: k.name + "-members", InstanceID: instance, SessionTimeoutMillis: 30 * 60_000,
		ProtocolType: "soak", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "only"}},
	}
	k.member.MemberID = ""
	if k.oneIn(2) {
		q.MemberID, former.MemberID = former.MemberID, ""
	}
	j, err := ask[*kmsg.JoinGroupResponse](k.client, q)
	if err != nil {
		return err
	}
	s, err := ask[*kmsg.SyncGroupResponse](k.client,
		&kmsg.SyncGroupRequest{Group: q.Group, Generation: j.Generation, MemberID: j.MemberID})
	if err != nil {
		return err
	}
	if j.ErrorCode != 0 || s.ErrorCode != 0 || j.Generation < former.Generation {
		return fmt.Errorf("%s: errors %d and %d, and generation %d after %d",
			q.Group, j.ErrorCode, s.ErrorCode, j.Generation, former.Generation)
	}
	k.countWork("join")
	k.member = kmsg.HeartbeatRequest{
		Version: 3, Group: q.Group, Generation: j.Generation, MemberID: j.MemberID, InstanceID: instance,
	}
	return k.heartbeat(former, fencedInstance)
}

func (k *kafkaClient) heartbeat(q kmsg.HeartbeatRequest, code int16) error {
	if q.MemberID == "" {
		return nil
	}
	r, err := ask[*kmsg.HeartbeatResponse](k.client, &q)
	if err != nil {
		return err
	}
	return wantCode("a heartbeat", r.ErrorCode, code)
}

func wantCode(what string, got, want int16) error {
	if got != want {
		return fmt.Errorf("%s: error code %d, not %d", what, got, want)
	}
	return nil
}

// ask sends a request and returns the response. Like send, it occasionally hangs up in the middle of the request first.
func ask[R kmsg.Response](c *client, q kmsg.Request) (r R, err error) {
	if c.kafkaConn != nil && c.oneIn(hangUpEvery) {
		raw := kafkawire.Encode(q)
		_, _ = c.kafkaConn.Write(raw[:c.random.IntN(len(raw))])
		c.hangUp()
	}
	if c.kafkaConn == nil {
		if c.kafkaConn, err = net.Dial("tcp", c.kafkaAddr); err != nil {
			return r, err
		}
	}
	_ = c.kafkaConn.SetDeadline(time.Now().Add(answerWait))
	if r, err = kafkawire.Ask[R](c.kafkaConn, q); err != nil {
		return r, fmt.Errorf("no response to %T: %w", q, err)
	}
	return r, nil
}

// encode gives each record its note's number as its time, as logClient does.
func (b kafkaBatch) encode(producer int64) []byte {
	batch := kmsg.RecordBatch{
		ProducerID: producer, FirstSequence: int32(b.sequence), FirstTimestamp: int64(b.notes[0].N),
	}
	if b.sequence < 0 {
		batch.ProducerID, batch.ProducerEpoch = -1, -1
	}
	var records []kmsg.Record
	for i, n := range b.notes {
		r := kmsg.Record{TimestampDelta64: int64(i), Value: n.value()}
		if n.Key {
			r.Key = []byte(n.id())
		}
		if n.Header {
			r.Headers = []kmsg.Header{{Key: "Id", Value: []byte(n.id())}}
		}
		records = append(records, r)
	}
	return kafkawire.EncodeBatch(batch, records...)
}

func decodeBatches(partition int, raw []byte) (all []testkit.Message, err error) {
	records, err := kafkawire.DecodeBatches(raw)
	for _, r := range records {
		m := testkit.Message{
			Partition: partition, Offset: uint64(r.Offset),
			KeyB64: r.Key, ValueB64: r.Value, Headers: map[string]string{},
		}
		for _, h := range r.Headers {
			m.Headers[h.Key] = string(h.Value)
		}
		all = append(all, m)
	}
	return all, err
}
