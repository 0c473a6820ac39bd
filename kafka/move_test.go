package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const policyViolation = 44

func TestAMovedTopicKeepsItsConfigsAndTheOldOneStaysClosed(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	p := dial(t, s.kafka)
	want(t, "creating", p.createWith("t", "flush.ms=1"), 0)
	want(t, "a produce", p.produce("t", values("a")).ErrorCode, 0)
	clitest.Must(t, s.Addr, "", "topic", "move", "t", "u")
	want(t, "the configs", p.configs("u"), "flush.ms=1")
	ask[*kmsg.AlterConfigsResponse](p, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
	}}})
	want(t, "after all were replaced", p.configs("t"), "")
	want(t, "a late produce", p.produce("t", values("b")).ErrorCode, policyViolation)
	want(t, "a late commit", p.commit("g", "t", 1), policyViolation)
}

func TestAGroupWaitsForTheOffsetsOfAnArrivingTopic(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{})
	testkit.Must(t, s.Broker().AsLeader(func(c *broker.Call) error {
		arriving := broker.TopicMove{From: "elsewhere", Arriving: true}
		_, _, err := c.CreateTopic(engine.TopicSpec{Name: "u", Partitions: 1, Configs: arriving.In("")})
		return err
	}))
	got := ask[*kmsg.OffsetFetchResponse](dial(t, s.kafka), &kmsg.OffsetFetchRequest{
		Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "u", Partitions: []int32{0}}},
	})
	const coordinatorLoadInProgress = 14
	want(t, "the answer", got.ErrorCode, coordinatorLoadInProgress)

	// So a member must not be assigned the topic, or it would read no other.
	p := dial(t, s.kafka)
	want(t, "creation", p.create("t", 1), 0)
	want(t, "topics that a pattern can match", len(p.metadata(false).Topics), 1)
	named := p.metadata(true, "u").Topics[0]
	want(t, "the topic by its name", named.ErrorCode, 0)
	want(t, "its partitions", len(named.Partitions), 1)
	joined := ask[*kmsg.ConsumerGroupHeartbeatResponse](p, &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: "m", RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"t", "u"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	want(t, "topics that a consumer is assigned", len(joined.Assignment.Topics), 1)
}

// stepOfMove takes a step in moving the topic "u" here.
func (s server) stepOfMove(t *testing.T, name string) {
	s.Connect(t).MustDo(t, "POST", "/broker/topics/u/move",
		`{"step":"`+name+`","from":"old","settings":{"partitions":1,"own_retention":[{}]},"shifts":[0]}`)
}

// joinAndTakeBoth makes m the only member, which assigns itself "t" and "u". It returns how many topics it gets.
func (p peer) joinAndTakeBoth(m *kmsg.HeartbeatRequest, assignor string) int {
	req := kafka.Joining(m.MemberID, "t", "u")
	req.InstanceID, req.Protocols[0].Name = new("host"), assignor
	joined := ask[*kmsg.JoinGroupResponse](p, req)
	m.MemberID, m.Generation = joined.MemberID, joined.Generation
	share := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{
		{Topic: "t", Partitions: []int32{0}}, {Topic: "u", Partitions: []int32{0}},
	}}
	testkit.Must(p.t, share.ReadFrom(ask[*kmsg.SyncGroupResponse](p, &kmsg.SyncGroupRequest{
		Group: "g", MemberID: m.MemberID, Generation: m.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: m.MemberID, MemberAssignment: share.AppendTo(nil)},
		},
	}).MemberAssignment))
	return len(share.Topics)
}

func TestAClassicMemberGetsAnArrivingTopicAfterTheMove(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	s.stepOfMove(t, "create")
	p, m := dial(t, s.kafka), &kmsg.HeartbeatRequest{Group: "g"}
	want(t, "creation", p.create("t", 1), 0)
	want(t, "its topics during the move", p.joinAndTakeBoth(m, "range"), 1)
	p = s.restart(t)
	want(t, "a heartbeat", p.beat(m), 0)
	s.stepOfMove(t, "finish")
	want(t, "a heartbeat after the move", p.beat(m), rebalanceInProgress)
	want(t, "its topics then", p.joinAndTakeBoth(m, "range"), 2)
	want(t, "a heartbeat after another restart", s.restart(t).beat(m), 0)
}

func TestKafkaStreamsKeepsAnArrivingTopic(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	s.stepOfMove(t, "create")
	want(t, "its topics", dial(t, s.kafka).joinAndTakeBoth(&kmsg.HeartbeatRequest{}, "stream"), 2)
}
