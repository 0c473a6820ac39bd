package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof"
	"ayder/broker"
	"ayder/broker/brokertest"
	"ayder/broker/problem"
	"ayder/raftlog"
	"ayder/test/testkit"
	"ayder/test/testkit/kafkawire"
)

func mustAsk[A kmsg.Response](t *testing.T, conn net.Conn, req kmsg.Request) A {
	t.Helper()
	resp, err := kafkawire.Ask[A](conn, req)
	testkit.Must(t, err)
	return resp
}

// withTopic is serveUnaware with the topic t. Its epoch is logged too, so the next write is the test's.
func withTopic(t *testing.T, election time.Duration) (*unaware, net.Conn) {
	cluster, conn := serveUnaware(t, election)
	mustAsk[kmsg.Response](t, conn, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
	return cluster, conn
}

// codeOfBatch writes a batch of an idempotent producer.
func codeOfBatch(t *testing.T, conn net.Conn, producer int64, sequence int32) int16 {
	t.Helper()
	batch := kafkawire.EncodeBatch(kmsg.RecordBatch{ProducerID: producer, FirstSequence: sequence}, kmsg.Record{})
	topic := kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}
	req := &kmsg.ProduceRequest{Version: 9, Acks: acksAll, Topics: []kmsg.ProduceRequestTopic{topic}}
	return mustAsk[*kmsg.ProduceResponse](t, conn, req).Topics[0].Partitions[0].ErrorCode
}

// stalledSince reports whether the machine has been so slow that a time limit of the server may have passed.
func stalledSince(start time.Time, limit time.Duration) bool { return time.Since(start) >= limit }

// It refuses writes, so a client that is sent back to it would have asked in vain.
func TestALeaderThatHandsOverIsNotNamed(t *testing.T) {
	t.Parallel()
	cluster, conn := serveUnaware(t, time.Hour)
	for _, req := range []kmsg.Request{
		&kmsg.MetadataRequest{}, &kmsg.FindCoordinatorRequest{}, &kmsg.DescribeClusterRequest{},
	} {
		name, start := kmsg.Key(req.Key()).Name(), time.Now()
		cluster.log.Set(func(l *brokertest.Log) { l.Refusal = broker.ErrNotLeader })
		relayed := append([]byte{0, 0}, kafkawire.Encode(req)[sizeBytes:]...)
		if _, err := cluster.server.ServeRelayed(relayed); err != broker.ErrNotLeader {
			t.Errorf("a follower's %s: %v", name, err)
		}
		_, err := conn.Write(kafkawire.Encode(req))
		testkit.Must(t, err)
		testkit.Must(t, conn.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
		_, err = conn.Read(make([]byte, 1))
		if stalledSince(start, electionWaitMax) {
			return
		}
		if !os.IsTimeout(err) {
			t.Fatalf("%s was not held: %v", name, err)
		}
		testkit.Must(t, conn.SetReadDeadline(time.Now().Add(testkit.HangGuard)))
		cluster.log.Set(func(l *brokertest.Log) { l.Refusal = nil })
		cluster.server.broker.LeaderChanged() // the attempt has failed
		_, err = kafkawire.Receive[kmsg.Response](conn, req)
		testkit.Must(t, err)
	}
}

func TestAnUnknownOutcomeIsNoRefusal(t *testing.T) {
	t.Parallel()
	for failure, code := range map[error]int16{
		raftlog.ErrLeadershipLost: requestTimedOut, aof.ErrFailed: requestTimedOut,
		raftlog.ErrNotProposed: notLeaderOrFollower,
	} {
		cluster, conn := withTopic(t, 0)
		cluster.log.Set(func(l *brokertest.Log) { l.Failure = failure })
		if got := codeOfBatch(t, conn, 1, 0); got != code {
			t.Errorf("%v: error %d, want %d", failure, got, code)
		}
	}

	cluster, conn := withTopic(t, 0)
	cluster.log.Set(func(l *brokertest.Log) { l.Failure = raftlog.ErrLeadershipLost })
	topics := []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1}}
	if resp, err := kafkawire.Ask[kmsg.Response](conn, &kmsg.CreateTopicsRequest{Topics: topics}); err != io.EOF {
		t.Errorf("a topic that may have been created: %+v, %v", resp, err)
	}
}

func TestABatchMayOvertakeAnotherAtANewLeader(t *testing.T) {
	t.Parallel()
	cluster, conn := withTopic(t, 0)
	start := time.Now()
	cluster.server.broker.LeaderChanged()
	for _, step := range []struct {
		sequence int32
		code     int16
	}{{1, notEnoughReplicas}, {0, 0}, {2, notEnoughReplicas}, {1, 0}, {2, 0}} {
		if got := codeOfBatch(t, conn, 1, step.sequence); got != step.code && !stalledSince(start, overtakingFor) {
			t.Errorf("batch %d: error %d, want %d", step.sequence, got, step.code)
		}
	}
	testkit.Eventually(t, "a lasting gap is reported", func() bool {
		return codeOfBatch(t, conn, 1, 9) == outOfOrderSequenceNumber
	})
	start = time.Now()
	cluster.server.broker.LeaderChanged()
	if got := codeOfBatch(t, conn, 1, 9); got != notEnoughReplicas && !stalledSince(start, overtakingFor) {
		t.Errorf("a gap after the next change: error %d", got)
	}
}

func TestLibrdkafkaIsMadeToAskForOffsetsAgain(t *testing.T) {
	t.Parallel()
	cluster, conn := withTopic(t, 0)
	cluster.replaced.Store(true)
	topics := []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}
	for version, want := range map[int16][3]int64{
		8: {notCoordinator, notCoordinator, none}, 9: {notCoordinator, unstableOffsetCommit, storedOffset},
	} {
		g := mustAsk[*kmsg.OffsetFetchResponse](t, conn, &kmsg.OffsetFetchRequest{
			Version: version, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", Topics: topics}},
		}).Groups[0]
		p := g.Topics[0].Partitions[0]
		if got := [3]int64{int64(g.ErrorCode), int64(p.ErrorCode), p.Offset}; got != want {
			t.Errorf("version %d: the two errors and the offset are %v, want %v", version, got, want)
		}
	}
}

func TestARepeatedHeartbeatWaitsForTheElection(t *testing.T) {
	t.Parallel()
	cluster, conn := serveUnaware(t, time.Hour)
	start := time.Now()
	cluster.replaced.Store(true)
	cluster.leaderless.Store(true)
	cluster.server.broker.LeaderChanged()
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 1, RebalanceTimeoutMillis: none}
	want(t, "the first", mustAsk[*kmsg.ConsumerGroupHeartbeatResponse](t, conn, req).ErrorCode, notCoordinator)

	req.RebalanceTimeoutMillis = 1000
	req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	_, err := conn.Write(kafkawire.Encode(req))
	testkit.Must(t, err)
	testkit.Must(t, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	_, err = conn.Read(make([]byte, 1))
	if stalledSince(start, electionWaitMax) {
		return
	}
	if !os.IsTimeout(err) {
		t.Fatalf("the second was not held: %v", err)
	}
	testkit.Must(t, conn.SetReadDeadline(time.Now().Add(testkit.HangGuard)))
	cluster.leaderless.Store(false)
	cluster.server.broker.LeaderChanged()
	resp, err := kafkawire.Receive[*kmsg.ConsumerGroupHeartbeatResponse](conn, req)
	testkit.Must(t, err)
	want(t, "the second", resp.ErrorCode, notCoordinator)
}

func TestFranzGoGetsAnOrdinaryResponseWithoutALeader(t *testing.T) {
	t.Parallel()
	cluster, conn := serveUnaware(t, 0)
	cluster.leaderless.Store(true)
	cluster.server.broker.LeaderChanged()
	mustAsk[kmsg.Response](t, conn, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kgo"})
	request := kafkawire.Encode(&kmsg.MetadataRequest{})
	_, err := conn.Write(request)
	testkit.Must(t, err)
	var head struct{ Size, Correlation int32 }
	testkit.Must(t, binary.Read(conn, binary.BigEndian, &head))
	want(t, "the correlation id", head.Correlation, readHeader(request[sizeBytes:]).correlation)
}

func TestAClientThatMustLeaveHasTimeToReadTheResponse(t *testing.T) {
	t.Parallel()
	cluster, conn := serveUnaware(t, 0)
	cluster.leaderless.Store(true)
	start := time.Now()
	mustAsk[kmsg.Response](t, conn, &kmsg.MetadataRequest{})
	_, err := conn.Read(make([]byte, 1))
	want(t, "the end of the connection", err, io.EOF)
	want(t, "it has come after the delay", time.Since(start) >= disconnectDelay, true)
}

func TestOnlyANewLeaderItselfNamesItsEpoch(t *testing.T) {
	t.Parallel()
	cluster, _ := withTopic(t, 0)
	b, start := cluster.server.broker, time.Now()
	b.LeaderChanged()
	c := &call{server: cluster.server}
	if !c.forwards(&kmsg.MetadataRequest{}, b.Status()) && !stalledSince(start, followerLagMax) {
		t.Error("a follower would answer by itself")
	}
}

func TestAFetchGetsOnlyErrorsThatJavaRetries(t *testing.T) {
	t.Parallel()
	for _, err := range []error{problem.Overloaded, problem.CommitTimeout, problem.RoutesDiffer} {
		if code := partitionCode(err, true); code != notLeaderOrFollower {
			t.Errorf("%v: error %d", err, code)
		}
	}
}
