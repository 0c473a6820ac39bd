package kafka_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/kafkawire"
)

const longSession = "--kafka-session=30m"

// consuming is the heartbeat with which a member of the newer protocol joins "g".
func consuming(id string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: id, RebalanceTimeoutMillis: 600_000, SubscribedTopicNames: topics,
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

// consumerHeartbeat sends m, and turns it into the next heartbeat: that of a member which has done as it was told.
func (p peer) consumerHeartbeat(m *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	p.t.Helper()
	got := ask[*kmsg.ConsumerGroupHeartbeatResponse](p, m)
	if got.ErrorCode != 0 {
		return got
	}
	*m = kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.Group, MemberID: *got.MemberID, MemberEpoch: got.MemberEpoch, RebalanceTimeoutMillis: -1,
	}
	if got.Assignment != nil {
		m.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range got.Assignment.Topics {
			m.Topics = append(m.Topics,
				kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return got
}

// consumers describes "g" after a few heartbeats of its members.
func (p peer) consumers(members ...*kmsg.ConsumerGroupHeartbeatRequest) string {
	p.t.Helper()
	for range 3 {
		for _, m := range members {
			want(p.t, "a heartbeat", p.consumerHeartbeat(m).ErrorCode, 0)
		}
	}
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}
	g := ask[*kmsg.ConsumerGroupDescribeResponse](p, req).Groups[0]
	text := fmt.Sprint(g.ErrorCode, " ", g.State)
	for _, m := range g.Members {
		text += " " + m.MemberID + ":"
		for _, t := range m.Assignment.TopicPartitions {
			text += fmt.Sprint(t.Topic, t.Partitions)
		}
	}
	return text
}

func (p peer) commitAs(m *kmsg.ConsumerGroupHeartbeatRequest, topic string, offset int64) int16 {
	p.t.Helper()
	return ask[*kmsg.OffsetCommitResponse](p, &kmsg.OffsetCommitRequest{
		Group: m.Group, MemberID: m.MemberID, Generation: m.MemberEpoch, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
		},
	}).Topics[0].Partitions[0].ErrorCode
}

func TestConsumersOutlastARestart(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		o.Args = append(o.Args, longSession)
		s := run(t, o)
		p := dial(t, s.kafka)
		a := consuming("a", "t")
		b := consuming("b", "t")
		want(t, "before the topic exists", p.consumers(a), "0 Stable a:")
		p.create("t", 3)
		want(t, "the group", p.consumers(a, b), "0 Stable a:t[0 1] b:t[2]")
		for _, stop := range []func() error{s.PowerCut, s.Stop} { // the log, and then a checkpoint
			testkit.Must(t, stop())
			s.Start()
			p = dial(t, s.kafka)
			for _, m := range []*kmsg.ConsumerGroupHeartbeatRequest{a, b} {
				epoch := m.MemberEpoch
				got := p.consumerHeartbeat(m)
				want(t, "error, epoch, news", [3]any{got.ErrorCode, got.MemberEpoch, got.Assignment != nil},
					[3]any{int16(0), epoch, false})
			}
		}
		b.MemberEpoch = -1
		p.consumerHeartbeat(b)
		testkit.Must(t, s.PowerCut())
		s.Start()
		want(t, "after a leave", dial(t, s.kafka).consumers(a), "0 Stable a:t[0 1 2]")
	})
}

func TestAPatternFollowsTheTopicsOfItsToken(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{longSession}})
	p := s.as("shop")
	root := s.as("root")
	a := consuming("a")
	b := consuming("b")
	a.SubscribedTopicRegex, b.SubscribedTopicRegex = new(`.*\.[ab]`), new(`.*\.[ab]`)
	want(t, "at first", p.consumers(a, b), "0 Stable a:shop.a[0] b:")
	for _, topic := range []string{"shop.b", "shop.bb", "bank.b"} {
		root.create(topic, 3)
	}
	p.consumerHeartbeat(a)
	want(t, "after one has found a new topic", p.consumers(), "0 Reconciling a:shop.a[0]shop.b[1] b:")
	want(t, "and the other", p.consumers(a, b), "0 Stable a:shop.a[0]shop.b[1] b:shop.b[0 2]")
	s.joinHTTP("shop", 409, "w", "shop.b")
	s.http("root", 200, "DELETE", "/topics/shop.b", "")
	want(t, "without it", p.consumers(a, b), "0 Stable a:shop.a[0] b:")
	want(t, "for another tenant", s.as("bank").consumers(), "69 ")
	want(t, "a foreign topic", p.consumerHeartbeat(consuming("c", "bank.a")).ErrorCode, topicAuthorizationFailed)
}

func TestAConsumersOffsetsStayOutOfATopicThatIsMadeAnew(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{longSession}})
	p, a := s.as("root"), consuming("a", "shop.a")
	p.consumers(a)
	s.http("root", 200, "DELETE", "/topics/shop.a", "")
	p.create("shop.a", 1)
	p.produce("shop.a", values("x"))
	want(t, "a commit in the old topic", p.commitAs(a, "shop.a", 1), unknownTopicOrPartition)
	want(t, "the group", p.consumers(a), "0 Stable a:shop.a[0]")
	want(t, "a commit in the new one", p.commitAs(a, "shop.a", 1), 0)
}

func TestAGroupChangesItsProtocolOnlyWhileEmpty(t *testing.T) {
	t.Parallel()
	s := runTenants(t, servertest.Options{Args: []string{longSession, noJoinDelay}})
	p, a := s.as("root"), consuming("a", "shop.a")
	refused := func(what, reason string) {
		t.Helper()
		got := p.consumerHeartbeat(a)
		want(t, what, got.ErrorCode, inconsistentGroupProtocol)
		want(t, "its message names "+reason, strings.Contains(*got.ErrorMessage, reason), true)
	}
	leave := func(m kmsg.LeaveGroupRequestMember) {
		t.Helper()
		req := &kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{m}}
		want(t, "a leave", ask[*kmsg.LeaveGroupResponse](p, req).Members[0].ErrorCode, 0)
	}
	listed := func(kind string) string {
		groups := ask[*kmsg.ListGroupsResponse](p, &kmsg.ListGroupsRequest{TypesFilter: []string{kind}}).Groups
		described := ask[*kmsg.DescribeGroupsResponse](p, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}})
		want(t, "groups of type "+kind, len(groups), 1)
		return groups[0].GroupState + " " + described.Groups[0].State
	}
	p.produce("shop.a", values("x", "y"))
	want(t, "a commit", p.commit("g", "shop.a", 1), 0)
	classic := s.joinKafka("root", "shop.a")
	refused("beside a classic member", "group.protocol=classic")
	want(t, "the log says why", strings.Contains(s.Log(), "members with group.protocol=classic"), true)
	leave(kmsg.LeaveGroupRequestMember{MemberID: classic.MemberID})
	s.joinHTTP("root", 200, "w", "shop.a")
	refused("beside an HTTP member", "HTTP")
	s.http("root", 200, "POST", "/groups/g/leave", `{"member":"w"}`)

	want(t, "alone", p.consumers(a), "0 Stable a:shop.a[0]")
	fetch := &kmsg.OffsetFetchRequest{
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: &a.MemberID, MemberEpoch: a.MemberEpoch}},
	}
	want(t, "its offset", ask[*kmsg.OffsetFetchResponse](p, fetch).Groups[0].Topics[0].Partitions[0].Offset, 1)
	want(t, "its commit, and a stranger's", [2]int16{p.commitAs(a, "shop.a", 2), p.commit("g", "shop.a", 0)},
		[2]int16{0, unknownMemberID})
	want(t, "listed and described", listed("Consumer"), "Stable Dead")
	want(t, "a classic join", s.joinKafka("root", "shop.a").ErrorCode, inconsistentGroupProtocol)
	s.joinHTTP("root", 409, "w", "shop.a")
	s.http("root", 409, "DELETE", "/groups/g", "")

	leave(kmsg.LeaveGroupRequestMember{MemberID: "a"})
	want(t, "the commit of who was removed", p.commitAs(a, "shop.a", 0), unknownMemberID)
	want(t, "once it is empty", listed("Classic"), "Empty Empty")
	want(t, "a classic join then", s.joinKafka("root", "shop.a").ErrorCode, 0)
}

func TestBadConsumerHeartbeatsAreRefused(t *testing.T) {
	t.Parallel()
	const (
		invalidRequest      = 42
		unsupportedAssignor = 112
		invalidPattern      = 128
	)
	type heartbeat = kmsg.ConsumerGroupHeartbeatRequest
	p := dial(t, run(t, servertest.Options{}).kafka)
	for i, bad := range []struct {
		code  int16
		spoil func(*heartbeat)
	}{
		{invalidRequest, func(m *heartbeat) { m.MemberID = "" }},
		{invalidRequest, func(m *heartbeat) { m.MemberID = strings.Repeat("m", 256) }},
		{invalidRequest, func(m *heartbeat) { m.InstanceID = new("") }},
		{invalidRequest, func(m *heartbeat) { m.MemberEpoch = -2 }},
		{invalidRequest, func(m *heartbeat) { m.MemberEpoch = -3 }},
		{invalidRequest, func(m *heartbeat) { m.SubscribedTopicNames = nil }},
		{invalidRequest, func(m *heartbeat) { m.Topics = nil }},
		{unsupportedAssignor, func(m *heartbeat) { m.ServerAssignor = new("sticky") }},
		{invalidPattern, func(m *heartbeat) { m.SubscribedTopicRegex = new("(") }},
		{unknownMemberID, func(m *heartbeat) { m.MemberEpoch = 1 }},
	} {
		m := consuming("a", "t")
		bad.spoil(m)
		want(t, fmt.Sprint("case ", i), p.consumerHeartbeat(m).ErrorCode, bad.code)
	}
	nameless := consuming("", "t") // in version 0
	_, err := p.Write(kafkawire.Encode(nameless))
	testkit.Must(t, err)
	want(t, "it is given an id", *receive[*kmsg.ConsumerGroupHeartbeatResponse](p, nameless).MemberID != "", true)
}

func TestEveryNodeKnowsConsumers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.NewCluster(t, 3,
		servertest.Options{Args: []string{"--loops", "4", cluster.IgnorePriorities, patient, longSession}})
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	c.Produce("t", 0, []byte("v"))
	a, b := consuming("a", "t"), consuming("b", "t")
	heartbeat := func(m *kmsg.ConsumerGroupHeartbeatRequest) {
		withLeader(c, func(leader *cluster.Node) error {
			return differs("a heartbeat", dial(t, addrs[leader]).consumerHeartbeat(m).ErrorCode, 0)
		})
	}
	shows := func(path string, texts ...string) {
		withLeader(c, func(leader *cluster.Node) error {
			r, err := c.Ask(c.Others(leader)[0], "GET", path, nil)
			for _, text := range texts {
				err = errors.Join(err, differs(path+" has "+text, strings.Contains(string(r.Body), text), true))
			}
			return err
		})
	}
	heartbeat(a)
	heartbeat(b)
	heartbeat(a)
	shows("/broker/groups/g", `"state":"rebalancing"`, `"member":"b"`, `"revoked":[{"topic":"t","partition":`)
	shows("/metrics", `ayder_group_members{group="g"} 2`)

	// Neither of the two that continue has heard of the third since its start.
	both := c.Others(c.Leader())
	c.Crash(c.Nodes...)
	c.Start(both...)
	heartbeat(b)
	want(t, "partitions before their owner has let go", len(b.Topics), 0)
	heartbeat(a)
	heartbeat(b)
	want(t, "and after", len(b.Topics), 1)
	heartbeat(consuming("c", "u"))
}
