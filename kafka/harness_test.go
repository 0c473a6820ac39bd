package kafka_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/internal/recordbatch"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
	"ayder/test/testkit/proc"
)

// These tests speak the protocol to whole nodes, request by request. Real clients are in tools/kafka.

func TestMain(m *testing.M) {
	testkit.RunAtOnce(8)
	os.Exit(proc.Main(m))
}

// Values of the protocol, by their names in it.
const (
	acksAll    = -1
	acksNone   = 0
	acksLeader = 1

	offsetOutOfRange         = 1
	corruptMessage           = 2
	unknownTopicOrPartition  = 3
	notLeaderOrFollower      = 6
	messageTooLarge          = 10
	notCoordinator           = 16
	notEnoughReplicas        = 19
	notOnAllReplicas         = 20
	invalidRequiredAcks      = 21
	rebalanceInProgress      = 27
	topicAuthorizationFailed = 29
	groupAuthorizationFailed = 30
	outOfOrderSequenceNumber = 45
	saslAuthenticationFailed = 58
	unknownProducerID        = 59
	unknownTopicID           = 100
)

func want[T comparable](t testing.TB, what string, got, wanted T) {
	t.Helper()
	testkit.Must(t, differs(what, got, wanted))
}

func differs[T comparable](what string, got, wanted T) error {
	if got != wanted {
		return fmt.Errorf("%s: %v, want %v", what, got, wanted)
	}
	return nil
}

// listen adds a flag with a free address to a node's, and returns the address. Unless the test says otherwise, a
// connection may be silent for as long as a slow machine takes.
func listen(t testing.TB, args *[]string, flag string) string {
	addr := testkit.MustFreeAddr(t)
	*args = append([]string{flag, addr, "--head-timeout=1h"}, *args...)
	return addr
}

// server is a node with a listener for Kafka's clients.
type server struct {
	*servertest.Server
	kafka string
}

func run(t testing.TB, o servertest.Options) server {
	addr := listen(t, &o.Args, "--kafka-listen")
	return server{servertest.Start(t, o), addr}
}

// eachSetup runs a test on each backend, and on io_uring with four loops too, side by side.
func eachSetup(t *testing.T, test func(*testing.T, servertest.Options)) {
	t.Parallel()
	with := func(name string, o servertest.Options) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, o)
		})
	}
	for _, backend := range servertest.Backends() {
		with(backend, servertest.Options{Backend: backend})
		if backend == "uring" {
			with("four loops", servertest.Options{Args: []string{"--loops", "4"}})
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
	testkit.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	testkit.Must(t, conn.SetDeadline(time.Now().Add(3*testkit.HangGuard)))
	return peer{conn, t}
}

// encode frames a request, in the highest version that is served and can express it, unless it has one.
func encode(req kmsg.Request) []byte {
	if f, ok := req.(*kmsg.FetchRequest); ok && f.Version == 0 && f.Topics[0].TopicID == [16]byte{} {
		f.Version = 12
	}
	if req.GetVersion() == 0 {
		req.SetVersion(kafka.VersionMax(req))
	}
	return kafkawire.Encode(req)
}

func (p peer) send(req kmsg.Request) {
	p.t.Helper()
	_, err := p.Write(encode(req))
	testkit.Must(p.t, err)
}

func receive[A kmsg.Response](p peer, req kmsg.Request) A {
	p.t.Helper()
	resp, err := kafkawire.Receive[A](p, req)
	testkit.Must(p.t, err)
	return resp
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

// from makes a batch that of an idempotent producer.
func from(producer int64, sequence int, batch []byte) []byte {
	binary.BigEndian.PutUint64(batch[43:], uint64(producer))
	binary.BigEndian.PutUint16(batch[51:], 0)
	binary.BigEndian.PutUint32(batch[53:], uint32(sequence))
	return kafkawire.Seal(batch)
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
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20
	req.MinBytes, req.MaxWaitMillis = 1, waitMs
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (p peer) fetch(topic string, partition int32, offset int64) kmsg.FetchResponseTopicPartition {
	p.t.Helper()
	return ask[*kmsg.FetchResponse](p, fetching(topic, partition, offset, 0)).Topics[0].Partitions[0]
}

func recordsOf(t testing.TB, batches []byte) []kafkawire.Record {
	t.Helper()
	all, err := kafkawire.DecodeBatches(batches)
	testkit.Must(t, err)
	return all
}

// valuesIn reads a whole partition.
func (p peer) valuesIn(topic string, partition int32) (all []string) {
	p.t.Helper()
	for {
		got := p.fetch(topic, partition, int64(len(all)))
		want(p.t, "error of a fetch", got.ErrorCode, 0)
		for _, r := range recordsOf(p.t, got.RecordBatches) {
			want(p.t, "offset", int(r.Offset), len(all))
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
	handshake := &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}
	want(p.t, "handshake", ask[*kmsg.SASLHandshakeResponse](p, handshake).ErrorCode, 0)
	req := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00anybody\x00" + password)}
	return ask[*kmsg.SASLAuthenticateResponse](p, req).ErrorCode
}
