package kafka_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/cluster"
)

// withLeader repeats a check until it passes. On a loaded machine, a follower may miss its leader for a moment.
func withLeader(c *servertest.Cluster, check func(leader *cluster.Node) error) {
	c.TB.Helper()
	var err error
	testkit.Within(testkit.HangGuard, func() bool { err = check(c.Leader()); return err == nil })
	testkit.Must(c.TB, err)
}

// Three nodes with TLS and tokens: whatever a client asks of a follower, it ends up at the leader.
func TestCluster(t *testing.T) {
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{
		Env: []string{"RF_BEARER_TOKENS=dev:reader@read"}, Args: []string{cluster.IgnorePriorities, patient},
	})
	ca := certstest.New(t)
	var secure []string
	for _, n := range c.Nodes {
		https, _ := ca.HTTPSFlags("shared")
		n.Options.Args = append(n.Options.Args, https...)
		listen(t, &n.Options.Args, "--kafka-listen")
		secure = append(secure, listen(t, &n.Options.Args, "--kafka-tls-listen"))
	}
	c.Start(c.Nodes...)
	trusting := &tls.Config{ServerName: testkit.Loopback, RootCAs: x509.NewCertPool()}
	root, err := os.ReadFile(ca.File())
	testkit.Must(t, err)
	trusting.RootCAs.AppendCertsFromPEM(root)
	connect := func(n *cluster.Node, token string) peer {
		p := dial(t, secure[slices.Index(c.Nodes, n)])
		p.Conn = tls.Client(p.Conn, trusting)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	for _, n := range c.Nodes {
		p := connect(n, "dev")
		testkit.Eventually(t, "a node names all three by their TLS addresses", func() bool {
			var addrs []string
			for _, b := range p.metadata(false).Brokers {
				addrs = append(addrs, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
			}
			return slices.Equal(addrs, secure)
		})
	}
	id := ask[*kmsg.InitProducerIDResponse](connect(c.Follower(), "dev"), &kmsg.InitProducerIDRequest{}).ProducerID
	first := from(id, 0, values("a", "b"))
	withLeader(c, func(leader *cluster.Node) error {
		one := c.Others(leader)[0]
		follower, p := connect(one, "dev"), connect(leader, "dev")
		refusal, created := connect(one, "reader").create("t", 1), follower.metadata(true, "t").Topics[0]
		if created.ErrorCode != 0 {
			return differs("error of a topic that a follower was asked for", created.ErrorCode, 0)
		}
		return errors.Join(
			differs("a reader creates by a follower", refusal, topicAuthorizationFailed),
			differs("the topic's leader", int(created.Partitions[0].Leader), slices.Index(c.Nodes, leader)+1),
			differs("a write to a follower", follower.produce("t", first).ErrorCode, notLeaderOrFollower),
			differs("a read from it", follower.fetch("t", 0, 0).ErrorCode, notLeaderOrFollower),
			differs("a commit to it", follower.commit("g", "t", 0), notCoordinator),
			differs("a write", p.produce("t", first).ErrorCode, 0),
			differs("a commit", p.commit("g", "t", 1), 0))
	})

	// Neither of the two that continue has heard of the third since its start. They still take a retry and a null.
	both := c.Others(c.Leader())
	c.Crash(c.Nodes...)
	c.Start(both...)
	withLeader(c, func(leader *cluster.Node) error {
		p := connect(leader, "dev")
		retry, null := p.produce("t", first), p.produce("t", from(id, 2, batchOf(record.Record{Null: true})))
		offsets := ask[*kmsg.OffsetFetchResponse](p, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
		if len(offsets.Topics) == 0 {
			return fmt.Errorf("the group has no offsets: error %d", offsets.ErrorCode)
		}
		return errors.Join(
			differs("error and offset of a retry", [2]int64{int64(retry.ErrorCode), retry.BaseOffset}, [2]int64{}),
			differs("a null value", null.ErrorCode, 0),
			differs("records", listed(t, p.fetch("t", 0, 0)), "0:a 1:b 2:null "),
			differs("nodes that the leader names", len(p.metadata(false).Brokers), 2),
			differs("the committed offset", offsets.Topics[0].Partitions[0].Offset, 1))
	})
}

// With acks=1 a client learns of offsets that are not committed yet. Told that they are out of range, it would start
// over at an end of the partition.
func TestFetchAtOffsetsOfAcks1(t *testing.T) {
	t.Parallel()
	const partitions = 8
	args := []string{"--loops", "4", cluster.IgnorePriorities, patient}
	c := servertest.NewCluster(t, 3, servertest.Options{Args: args})
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, listen(t, &n.Options.Args, "--kafka-listen"))
	}
	c.Start(c.Nodes...)
	// A follower hangs up on a Kafka client whose request it cannot forward.
	c.MustDo("POST", "/broker/topics", fmt.Sprintf(`{"name":"t","partitions":%d}`, partitions))
	c.Delay(time.Millisecond) // so that a fetch arrives before the commit
	var peers []peer
	for _, addr := range addrs {
		peers = append(peers, dial(t, addr))
	}
	write := producing("t", slices.Repeat([][]byte{values("v")}, partitions)...)
	write.Acks = acksLeader
	// round reports whether p's node has led throughout.
	round := func(p peer) bool {
		read := fetching("t", 0, 0, 0)
		read.Topics = nil
		for _, r := range ask[*kmsg.ProduceResponse](p, write).Topics[0].Partitions {
			if r.ErrorCode != 0 {
				return false
			}
			read.Topics = append(read.Topics, fetching("t", r.Partition, r.BaseOffset+1, 0).Topics...)
		}
		for _, r := range ask[*kmsg.FetchResponse](p, read).Topics[0].Partitions {
			want(t, "an offset is out of range", r.ErrorCode == offsetOutOfRange, false)
		}
		return true
	}
	rounds, all := 0, testkit.BriefOrLong(30, 200)
	testkit.Eventually(t, "the leader has served all rounds", func() bool {
		for _, p := range peers {
			for rounds < all && round(p) {
				rounds++
			}
		}
		return rounds == all
	})
}

// A batch that is stored but has not reached every voter is not confirmed when it is sent again, either.
func TestARepeatedBatchWaitsForEveryVoter(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.NewCluster(t, 3, servertest.Options{
		Env:  []string{"RF_HA_WRITE_CONCERN=3"},
		Args: []string{cluster.IgnorePriorities, patient, "--commit-timeout=200ms"},
	})
	addrs := map[*cluster.Node]string{}
	for _, n := range c.Nodes {
		addrs[n] = listen(t, &n.Options.Args, "--kafka-listen")
	}
	c.Start(c.Nodes...)
	const producer = 7
	sendUntil := func(sequence int, code int16) {
		withLeader(c, func(leader *cluster.Node) error {
			p := dial(t, addrs[leader])
			p.metadata(true, "t")
			got := p.produce("t", from(producer, sequence, values("v"))).ErrorCode
			want(t, "a batch is confirmed without a voter", got == 0 && code != 0, false)
			return differs("error", got, code)
		})
	}
	sendUntil(0, 0)
	down := c.Follower()
	c.Crash(down)
	sendUntil(1, notOnAllReplicas)
	sendUntil(1, notOnAllReplicas)
	for _, n := range c.Others(down) { // afterwards they know the batch from a checkpoint only
		c.Stop(n)
	}
	c.Start(c.Others(down)...)
	sendUntil(1, notOnAllReplicas)
	c.Start(down)
	sendUntil(1, 0)
}
