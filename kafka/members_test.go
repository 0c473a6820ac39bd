package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/aof/aoftest"
	"ayder/broker"
	"ayder/engine"
	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const noJoinDelay = "--kafka-join-delay=0"

// enter makes a static member the only one of "g", with partition 0 of "t". It returns the member's heartbeat.
func (p peer) enter(sessionMs int32) (*kmsg.HeartbeatRequest, error) {
	req := kafka.Joining("", "t")
	req.InstanceID, req.SessionTimeoutMillis = new("host"), sessionMs
	m := ask[*kmsg.JoinGroupResponse](p, req)
	share := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0}}},
	}
	s := ask[*kmsg.SyncGroupResponse](p, &kmsg.SyncGroupRequest{
		Group: "g", MemberID: m.MemberID, Generation: m.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: m.MemberID, MemberAssignment: share.AppendTo(nil)},
		},
	})
	return &kmsg.HeartbeatRequest{Group: "g", MemberID: m.MemberID, Generation: m.Generation},
		differs("join and sync", [2]int16{m.ErrorCode, s.ErrorCode}, [2]int16{})
}

func (p peer) beat(m *kmsg.HeartbeatRequest) int16 {
	return ask[*kmsg.HeartbeatResponse](p, m).ErrorCode
}

func TestMembersOutlastARestart(t *testing.T) {
	testkit.Slow(t)
	eachSetup(t, func(t *testing.T, o servertest.Options) {
		o.Args = append(o.Args, noJoinDelay)
		s := run(t, o)
		m, err := dial(t, s.kafka).enter(600_000)
		testkit.Must(t, err)
		for _, stop := range []func() error{s.PowerCut, s.Stop} { // the log, and then a checkpoint
			testkit.Must(t, stop())
			s.Start()
			want(t, "a heartbeat", dial(t, s.kafka).beat(m), 0)
		}
		p := dial(t, s.kafka)
		d := ask[*kmsg.DescribeGroupsResponse](p,
			&kmsg.DescribeGroupsRequest{Groups: []string{"g"}, IncludeAuthorizedOperations: true}).Groups[0]
		want(t, "description", fmt.Sprintf("%s %s %b", d.State, d.Protocol, d.AuthorizedOperations),
			"Stable range 101001000")
		ask[*kmsg.LeaveGroupResponse](p,
			&kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}})
		testkit.Must(t, s.PowerCut())
		s.Start()
		want(t, "a heartbeat of who has left", dial(t, s.kafka).beat(m), unknownMemberID)
	})
}

// shortenLoggedSession gives the member of "g" a shorter session than a client may ask for, from the next start on.
func shortenLoggedSession(t *testing.T, b *broker.Broker) {
	t.Helper()
	g := b.Engine().KafkaGroups().Of("g")[0]
	member := *g.Members[0]
	member.SessionMs = 100
	var change engine.KafkaChange
	change.KafkaHead, change.Members = g.KafkaHead, []*engine.KafkaMember{&member}
	c, cancel := b.OwnCall()
	defer cancel()
	testkit.Must(t, c.WriteKafkaGroup(func(open engine.Opener, _ int) error { return change.Write(open) }))
}

// Otherwise they would keep HTTP members out for ever.
func TestSessionsEndWithoutAKafkaListener(t *testing.T) {
	t.Parallel()
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	_, err := dial(t, s.kafka).enter(600_000)
	testkit.Must(t, err)
	shortenLoggedSession(t, s.Broker())
	testkit.Must(t, s.Stop())
	s.Options.Args = nil
	s.Start()
	c := s.Connect(t)
	testkit.Eventually(t, "the group is gone", func() bool {
		r, err := c.Get("/broker/groups/g")
		return err == nil && r.Status == 404
	})
}

func TestEveryNodeKnowsKafkasMembers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.NewCluster(t, 3,
		servertest.Options{Args: []string{"--loops", "4", cluster.IgnorePriorities, patient, noJoinDelay}})
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	c.Produce("t", 0, []byte("v"))
	var m *kmsg.HeartbeatRequest
	shows := func(n *cluster.Node, path, text string) error {
		r, err := c.Ask(n, "GET", path, nil)
		return errors.Join(err, differs(path+" has "+text, strings.Contains(string(r.Body), text), true))
	}
	withLeader(c, func(leader *cluster.Node) (err error) {
		m, err = dial(t, addrs[leader]).enter(600_000)
		return err
	})
	withLeader(c, func(leader *cluster.Node) error {
		follower := c.Others(leader)[0]
		return errors.Join(
			shows(follower, "/broker/groups/g", `"assigned":[{"topic":"t","partition":0}]`),
			shows(follower, "/metrics", `ayder_group_members{group="g"} 1`))
	})

	// Neither of the two that continue has heard of the third since its start.
	both := c.Others(c.Leader())
	c.Crash(c.Nodes...)
	c.Start(both...)
	join := []byte(`{"member":"w","topics":["t"]}`)
	want(t, "an HTTP join", c.Do("POST", "/broker/groups/g/join", join).Status, 409)
	want(t, "a reset", c.Do("POST", "/broker/groups/g/reset", []byte(`{"topic":"t","to":"latest"}`)).Status, 409)
	withLeader(c, func(leader *cluster.Node) error {
		p := dial(t, addrs[leader])
		return errors.Join(
			differs("a heartbeat", p.beat(m), 0),
			differs("a stranger's commit", p.commit("g", "t", 0), unknownMemberID))
	})
}

// A large commit takes several writes, between which the member's successor joins and commits.
func TestACommitUnderWayDoesNotUndoASuccessors(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const partitions, write = 240, 2 * time.Millisecond
	s := run(t, servertest.Options{Args: []string{noJoinDelay}})
	old, next := dial(t, s.kafka), dial(t, s.kafka)
	want(t, "creation", old.create("t", partitions), 0)
	ask[*kmsg.ProduceResponse](old, producing("t", slices.Repeat([][]byte{values("a", "b")}, partitions)...))
	enterAndCommit := func(p peer, offset int64, metadata string, from, to int32) kmsg.Request {
		m, err := p.enter(600_000)
		testkit.Must(t, err)
		req := committing("g", offset, metadata)
		req.MemberID, req.Generation = m.MemberID, m.Generation
		all := slices.Repeat(req.Topics[0].Partitions, int(to-from))
		for i := range all {
			all[i].Partition = from + int32(i)
		}
		req.Topics[0].Partitions = all
		p.send(req)
		return req
	}
	s.Disk().SetSpeed(aoftest.Speed{Latency: write})
	for i := range int32(16) {
		slow := enterAndCommit(old, 1, fmt.Sprintf("%4096d", i), 0, partitions)
		time.Sleep(write)
		receive[*kmsg.OffsetCommitResponse](next, enterAndCommit(next, 2, "", i, i+1))
		receive[*kmsg.OffsetCommitResponse](old, slow)
		got := ask[*kmsg.OffsetFetchResponse](next, &kmsg.OffsetFetchRequest{
			Version: 7, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{i}}},
		})
		want(t, "the offset", got.Topics[0].Partitions[0].Offset, 2)
	}
}
