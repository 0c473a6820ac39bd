package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/kafka"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/kafkawire"
)

// patient keeps a slow machine from making nodes miss their leader for so long that they disconnect their clients.
const patient = "--raft-election-ms=4s"

// behindNAT is a cluster whose nodes advertise addresses at which nothing listens.
type behindNAT struct {
	*servertest.Cluster
	addrs map[*cluster.Node]string
}

func runBehindNAT(t *testing.T, o servertest.Options) behindNAT {
	o.Args = append(o.Args, cluster.IgnorePriorities)
	c := behindNAT{servertest.NewCluster(t, 3, o), map[*cluster.Node]string{}}
	for _, n := range c.Nodes {
		c.addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
		listen(t, &n.Options.Args, "--kafka-advertise")
	}
	c.Start(c.Nodes...)
	return c
}

func (c behindNAT) dial(n *cluster.Node) peer { return dial(c.TB, c.addrs[n]) }

// try is ask for a request at which the server may hang up.
func try[A kmsg.Response](p peer, req kmsg.Request) (none A, err error) {
	if _, err := p.Write(encode(req)); err != nil {
		return none, err
	}
	return kafkawire.Receive[A](p, req)
}

func TestClientsLeaveANodeThatIsCutOff(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{ShortTimeouts: true})
	c.Produce("t", 0, []byte("x"))
	old := c.Leader()
	consumer, member := c.dial(old), c.dial(old)
	fetch := fetching("t", 0, 1, 60_000)
	join := &kmsg.JoinGroupRequest{
		Version: 3, Group: "g", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "other",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	consumer.send(fetch)
	member.send(join)
	c.Isolate(old)
	c.Leader(old)

	// Whoever waits is refused, asks for the leader, is told of all nodes, and is disconnected.
	got := receive[*kmsg.FetchResponse](consumer, fetch).Topics[0].Partitions[0]
	want(t, "a fetch that waited", got.ErrorCode, notLeaderOrFollower)
	want(t, "nodes that it names", len(consumer.metadata(false, "t").Brokers), 3)
	consumer.wantEnd("a consumer")
	receive[*kmsg.JoinGroupResponse](member, join)
	heartbeat := &kmsg.HeartbeatRequest{Group: "g"}
	want(t, "a heartbeat", ask[*kmsg.HeartbeatResponse](member, heartbeat).ErrorCode, notCoordinator)
	find := &kmsg.FindCoordinatorRequest{Version: 3}
	want(t, "the coordinator", ask[*kmsg.FindCoordinatorResponse](member, find).NodeID, -1)
	member.wantEnd("a member")
	fresh := c.dial(old)
	ask[*kmsg.ApiVersionsResponse](fresh, &kmsg.ApiVersionsRequest{Version: 2})
	want(t, "nodes that a new client is told of", len(fresh.metadata(false).Brokers), 3)
	fresh.wantEnd("a new client")

	c.Heal()
	withLeader(c.Cluster, func(*cluster.Node) error {
		p := c.dial(old)
		_, first := try[*kmsg.MetadataResponse](p, &kmsg.MetadataRequest{})
		_, second := try[*kmsg.MetadataResponse](p, &kmsg.MetadataRequest{})
		return errors.Join(first, second)
	})
}

// Its metadata would show a cluster without topics. The founder's would also have an id that no other node may share.
func TestANodeWithoutTheLogDescribesNoCluster(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{ShortTimeouts: true})
	founder := c.Nodes[0]
	addr := listen(t, &founder.Options.Args, "--kafka-listen")
	c.Begin(founder)
	testkit.Eventually(t, "the node has started", func() bool {
		_, err := c.Status(founder)
		return err == nil
	})
	for _, req := range []kmsg.Request{&kmsg.MetadataRequest{}, &kmsg.DescribeClusterRequest{}} {
		p := dial(t, addr)
		p.send(req)
		p.wantEnd(kmsg.Key(req.Key()).Name())
	}

	p := dial(t, addr)
	ask[kmsg.Response](p, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kgo"})
	p.send(&kmsg.MetadataRequest{})
	testkit.Must(t, p.SetReadDeadline(time.Now().Add(5*kafka.DisconnectDelay)))
	_, err := p.Read(make([]byte, 1))
	want(t, "franz-go gets neither a response nor a hang-up", os.IsTimeout(err), true)
}

// A client that asks during an election hears of the winner, and stays.
func TestAnElectionDisconnectsNobody(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{Args: []string{patient}})
	withLeader(c.Cluster, func(leader *cluster.Node) error { // again, if the machine was too slow
		follower := c.Others(leader)[0]
		p, req := c.dial(follower), &kmsg.MetadataRequest{}
		c.Isolate(follower)
		testkit.Eventually(t, "the follower misses its leader", func() bool {
			st, err := c.Status(follower)
			return err == nil && st.Leader == nil
		})
		p.send(req)
		testkit.Must(t, p.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
		_, early := p.Read(make([]byte, 1))
		testkit.Must(t, p.SetReadDeadline(time.Now().Add(testkit.HangGuard)))
		c.Heal()
		if !os.IsTimeout(early) {
			return errors.New("the request was not held")
		}
		named := receive[*kmsg.MetadataResponse](p, req).ControllerID
		_, err := try[*kmsg.MetadataResponse](p, req)
		return errors.Join(err, differs("the leader", int(named), slices.Index(c.Nodes, leader)+1))
	})
}

// Clients ask as soon as the leader has failed, which is before its followers have noticed.
func TestAFollowerNamesNoLeaderThatHasFailed(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{Args: []string{patient}})
	old := c.Leader()
	follower, id := c.Others(old)[0], int32(slices.Index(c.Nodes, old)+1)
	producer, member := c.dial(follower), c.dial(follower)
	metadata, find := &kmsg.MetadataRequest{}, &kmsg.FindCoordinatorRequest{Version: 3}
	c.Crash(old)
	producer.send(metadata)
	member.send(find)
	want(t, "Metadata names it", receive[*kmsg.MetadataResponse](producer, metadata).ControllerID == id, false)
	want(t, "FindCoordinator names it", receive[*kmsg.FindCoordinatorResponse](member, find).NodeID == id, false)
}

// A follower forwards with the client's rights, and shows what it has forwarded in its next metadata.
func TestForwardingBehindNAT(t *testing.T) {
	t.Parallel()
	c := runBehindNAT(t, servertest.Options{
		Env: []string{"RF_BEARER_TOKENS=dev:shop@write+admin/shop."}, Args: []string{patient},
	})
	c.Delay(5 * time.Millisecond) // a follower learns of a commit well after the leader
	round := 0
	c.Steadily(func(leader *cluster.Node) error {
		p := c.dial(c.Others(leader)[0])
		want(t, "login", p.logIn("shop"), 0)
		round++
		name := fmt.Sprint("shop.", round)
		var wrong []error
		step := func(req kmsg.Request, count int) {
			_, err := try[kmsg.Response](p, req)
			all, nextErr := try[*kmsg.MetadataResponse](p, &kmsg.MetadataRequest{})
			got := 0
			for i := 0; nextErr == nil && i < len(all.Topics); i++ {
				if *all.Topics[i].Topic == name {
					got = len(all.Topics[i].Partitions)
				}
			}
			wrong = append(wrong, err, nextErr, differs("partitions after "+kmsg.Key(req.Key()).Name(), got, count))
		}
		topics := []kmsg.MetadataRequestTopic{{Topic: &name}}
		step(&kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: topics}, 8)
		step(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 9}}}, 9)
		step(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}}, 0)
		if err := errors.Join(wrong...); err != nil {
			return err
		}
		return differs("a topic outside the token's prefix", p.create("other", 1), topicAuthorizationFailed)
	})
}

// The leader serves no forwarded request of a client that it would not let in itself.
func TestForwardingOfAnUnknownToken(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{Env: []string{"RF_BEARER_TOKENS=dev"}})
	var addr string
	for _, n := range c.Nodes {
		addr = listen(t, &n.Options.Args, "--kafka-listen")
	}
	last := c.Nodes[2]
	last.Options.Env = append(last.Options.Env, "RF_BEARER_TOKENS=dev:revoked")
	c.Start(c.Nodes...)
	c.Under(c.Nodes[0], func() error {
		p := dial(t, addr)
		want(t, "login", p.logIn("revoked"), 0)
		_, err := try[kmsg.Response](p, &kmsg.CreateTopicsRequest{
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: -1}},
		})
		return differs("it is disconnected", err != nil, true)
	})
}
