package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"math"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
	"ayder/kafka/recordbatch"
)

// These tests speak the protocol to the real program, request by request. Real clients are in tools/kafka.

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want[T comparable](t testing.TB, what string, got, wanted T) {
	t.Helper()
	if got != wanted {
		t.Fatalf("%s: %v, want %v", what, got, wanted)
	}
}

// server is the program with a listener for Kafka's clients.
type server struct {
	*proc.Server
	kafka string
}

func withListener(t testing.TB, o proc.Options) (proc.Options, string) {
	addr, err := testkit.FreeAddr()
	must(t, err)
	o.Args = append([]string{"--kafka-listen", addr, "--segment-bytes", "32MiB"}, o.Args...)
	o.DefaultSizes = true
	return o, addr
}

func run(t testing.TB, o proc.Options) server {
	o, addr := withListener(t, o)
	return server{proc.Run(t, o), addr}
}

// eachSetup runs a test on each backend, and on io_uring with four loops too.
func eachSetup(t *testing.T, test func(*testing.T, proc.Options)) {
	t.Parallel()
	for _, backend := range proc.Backends(t) {
		t.Run(backend, func(t *testing.T) { test(t, proc.Options{Backend: backend}) })
		if backend == "uring" {
			t.Run("four loops", func(t *testing.T) { test(t, proc.Options{Args: []string{"--loops", "4"}}) })
		}
	}
}

// peer is a client's connection.
type peer struct {
	net.Conn
	t testing.TB
}

func dial(t testing.TB, addr string) peer {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(3*testkit.HangGuard)))
	return peer{conn, t}
}

// encode frames a request, in the highest version that is served unless it has one.
func encode(req kmsg.Request) []byte {
	for _, a := range apis {
		if int16(a.key) == req.Key() && req.GetVersion() == 0 {
			req.SetVersion(a.max)
		}
	}
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 7)
}

func (p peer) send(req kmsg.Request) {
	p.t.Helper()
	_, err := p.Write(encode(req))
	must(p.t, err)
}

func receive[A kmsg.Response](p peer, req kmsg.Request) A {
	p.t.Helper()
	var size [sizeBytes]byte
	_, err := io.ReadFull(p, size[:])
	must(p.t, err)
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err = io.ReadFull(p, b)
	must(p.t, err)
	resp := req.ResponseKind()
	if b = b[4:]; resp.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		b = b[1:]
	}
	must(p.t, resp.ReadFrom(b))
	return resp.(A)
}

func ask[A kmsg.Response](p peer, req kmsg.Request) A {
	p.t.Helper()
	p.send(req)
	return receive[A](p, req)
}

// wantEnd waits for the server to end the connection without a word.
func (p peer) wantEnd(what string) {
	p.t.Helper()
	if rest, err := io.ReadAll(p); len(rest) > 0 || os.IsTimeout(err) {
		p.t.Errorf("%s: the server has sent %d bytes: %v", what, len(rest), err)
	}
}

func (p peer) create(topic string, partitions int32) int16 {
	p.t.Helper()
	return ask[*kmsg.CreateTopicsResponse](p, &kmsg.CreateTopicsRequest{
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: partitions, ReplicationFactor: -1}},
	}).Topics[0].ErrorCode
}

func batchOf(records ...record.Record) []byte {
	var w recordbatch.Writer
	for i := range records {
		w.Add(uint64(i), &records[i], math.MaxInt)
	}
	w.Finish()
	return w.Out
}

func values(all ...string) []byte {
	var records []record.Record
	for _, v := range all {
		records = append(records, record.Record{TimeMs: 1000, Value: []byte(v)})
	}
	return batchOf(records...)
}

func reseal(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

// from makes a batch that of an idempotent producer.
func from(producer int64, sequence int, batch []byte) []byte {
	binary.BigEndian.PutUint64(batch[43:], uint64(producer))
	binary.BigEndian.PutUint16(batch[51:], 0)
	binary.BigEndian.PutUint32(batch[53:], uint32(sequence))
	return reseal(batch)
}

// producing writes a batch to each partition from 0 on.
func producing(topic string, batches ...[]byte) *kmsg.ProduceRequest {
	t := kmsg.ProduceRequestTopic{Topic: topic}
	for i, b := range batches {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: b})
	}
	return &kmsg.ProduceRequest{Acks: acksAll, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{t}}
}

func (p peer) produce(topic string, batch []byte) kmsg.ProduceResponseTopicPartition {
	p.t.Helper()
	return ask[*kmsg.ProduceResponse](p, producing(topic, batch)).Topics[0].Partitions[0]
}

func fetching(topic string, partition int32, offset int64, waitMs int32) *kmsg.FetchRequest {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	req.MinBytes, req.MaxWaitMillis = 1, waitMs
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (p peer) fetch(topic string, partition int32, offset int64) kmsg.FetchResponseTopicPartition {
	p.t.Helper()
	return ask[*kmsg.FetchResponse](p, fetching(topic, partition, offset, 0)).Topics[0].Partitions[0]
}

// recordsOf decodes the batches of an answer with kmsg, which shares no code with package recordbatch.
func recordsOf(t testing.TB, batches []byte) (all []kmsg.Record) {
	t.Helper()
	for len(batches) > 0 {
		var b kmsg.RecordBatch
		must(t, b.ReadFrom(batches))
		batches = batches[12+b.Length:]
		for rest := b.Records; len(rest) > 0; {
			size, n := binary.Varint(rest)
			var r kmsg.Record
			must(t, r.ReadFrom(rest[:n+int(size)]))
			r.TimestampDelta64 += b.FirstTimestamp
			r.OffsetDelta += int32(b.FirstOffset)
			all, rest = append(all, r), rest[n+int(size):]
		}
	}
	return all
}

// valuesIn reads a whole partition.
func (p peer) valuesIn(topic string, partition int32) (all []string) {
	p.t.Helper()
	for {
		got := p.fetch(topic, partition, int64(len(all)))
		want(p.t, "error of a fetch", got.ErrorCode, 0)
		for _, r := range recordsOf(p.t, got.RecordBatches) {
			want(p.t, "offset", int(r.OffsetDelta), len(all))
			all = append(all, string(r.Value))
		}
		if int64(len(all)) == got.HighWatermark {
			return all
		}
	}
}

func (p peer) metadata(create bool, topics ...string) *kmsg.MetadataResponse {
	p.t.Helper()
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: create}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return ask[*kmsg.MetadataResponse](p, req)
}

func (p peer) commit(group, topic string, offset int64) int16 {
	p.t.Helper()
	return ask[*kmsg.OffsetCommitResponse](p, &kmsg.OffsetCommitRequest{
		Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
		},
	}).Topics[0].Partitions[0].ErrorCode
}

func (p peer) logIn(password string) int16 {
	p.t.Helper()
	handshake := &kmsg.SASLHandshakeRequest{Mechanism: mechanism}
	want(p.t, "handshake", ask[*kmsg.SASLHandshakeResponse](p, handshake).ErrorCode, 0)
	req := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00anybody\x00" + password)}
	return ask[*kmsg.SASLAuthenticateResponse](p, req).ErrorCode
}
