package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/internal/certs/authority"
	"ayder/internal/record"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// Three nodes with TLS and tokens: whatever a client asks of a follower, it ends up at the leader.
func TestCluster(t *testing.T) {
	t.Parallel()
	layout, err := proc.LocalCluster(3)
	must(t, err)
	dir := t.TempDir()
	ca, err := authority.Create(dir, time.Hour, false)
	must(t, err)
	_, err = ca.Issue(authority.Node{
		ID: "shared", Hosts: []string{testkit.Loopback}, From: time.Now(), Valid: time.Hour,
	})
	must(t, err)
	cert, key := authority.CertFile(dir, "shared"), authority.KeyFile(dir, "shared")
	trusting := &tls.Config{ServerName: testkit.Loopback, RootCAs: x509.NewCertPool()}
	root, err := os.ReadFile(authority.CAFile(dir))
	must(t, err)
	trusting.RootCAs.AppendCertsFromPEM(root)
	nodes, secure := make([]server, 3), make([]string, 3)
	launch := func(i int, o proc.Options) {
		s, err := proc.Launch(o)
		must(t, err)
		t.Cleanup(func() { must(t, s.End(t)) })
		nodes[i].Server = s
	}
	for i := range nodes {
		https, err := testkit.FreeAddr()
		must(t, err)
		secure[i], err = testkit.FreeAddr()
		must(t, err)
		var o proc.Options
		o, nodes[i].kafka = withListener(t, proc.Options{
			Bin: proc.Binary(t), Dir: dir, Env: []string{"RF_BEARER_TOKENS=root:reader@read"},
			Args: []string{
				"--tls-cert", cert, "--tls-key", key, "--tls-listen", https, "--kafka-tls-listen", secure[i],
				"--raft-priority-hold-ms", "1h",
			},
		})
		launch(i, layout.Options(i, o))
	}
	connect := func(i int, token string) peer {
		must(t, nodes[i].WaitReady(testkit.HangGuard))
		p := dial(t, secure[i])
		p.Conn = tls.Client(p.Conn, trusting)
		want(t, "login", p.logIn(token), 0)
		return p
	}
	leader := 0
	for i := range nodes {
		p := connect(i, "root")
		testkit.Eventually(t, "a node names all three by their TLS addresses", func() bool {
			var addrs []string
			m := p.metadata(false)
			for _, b := range m.Brokers {
				addrs = append(addrs, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
			}
			leader = int(m.ControllerID) - 1
			return slices.Equal(addrs, secure) && leader >= 0
		})
	}
	one, other := (leader+1)%3, (leader+2)%3
	follower := connect(one, "root")
	want(t, "a reader creates by a follower", connect(one, "reader").create("t", 1), topicAuthorizationFailed)
	created := follower.metadata(true, "t").Topics[0]
	want(t, "the leader of a topic that a follower was asked for", int(created.Partitions[0].Leader), leader+1)
	want(t, "a write to a follower", follower.produce("t", values("v")).ErrorCode, notLeaderOrFollower)
	want(t, "a read from it", follower.fetch("t", 0, 0).ErrorCode, notLeaderOrFollower)
	want(t, "a commit to it", follower.commit("g", "t", 0), notCoordinator)

	id := ask[*kmsg.InitProducerIDResponse](follower, &kmsg.InitProducerIDRequest{}).ProducerID
	p := connect(leader, "root")
	want(t, "a write", p.produce("t", from(id, 0, values("a", "b"))).ErrorCode, 0)
	want(t, "a commit", p.commit("g", "t", 1), 0)

	// Neither of the two that go on has heard of the third since its start. They take a retry and a null all the same.
	for i := range nodes {
		must(t, nodes[i].Kill())
	}
	launch(one, nodes[one].Options)
	launch(other, nodes[other].Options)
	both := []peer{connect(one, "root"), connect(other, "root")}
	testkit.Eventually(t, "a retry is answered", func() bool {
		slices.Reverse(both)
		got := both[0].produce("t", from(id, 0, values("a", "b")))
		return got.ErrorCode == 0 && got.BaseOffset == 0
	})
	want(t, "a null value", both[0].produce("t", from(id, 2, batchOf(record.Record{Null: true}))).ErrorCode, 0)
	want(t, "values", fmt.Sprint(both[0].valuesIn("t", 0)), "[a b ]")
	want(t, "nodes that the leader names", len(both[0].metadata(false).Brokers), 2)
	offsets := ask[*kmsg.OffsetFetchResponse](both[0], &kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
	want(t, "the committed offset", offsets.Topics[0].Partitions[0].Offset, 1)
}

// With acks=1 a client learns of offsets that are not committed yet. Told that they are out of range, it would start
// over at an end of the partition.
func TestFetchAtOffsetsOfAcks1(t *testing.T) {
	t.Parallel()
	const partitions = 8
	layout, err := proc.LocalCluster(3)
	must(t, err)
	var nodes []server
	for i := range 3 {
		o, addr := withListener(t, proc.Options{
			Bin: proc.Binary(t), Dir: t.TempDir(), Args: []string{"--loops", "4", "--raft-priority-hold-ms", "1h"},
		})
		s, err := proc.Launch(layout.Options(i, o))
		must(t, err)
		t.Cleanup(func() { must(t, s.End(t)) })
		nodes = append(nodes, server{s, addr})
	}
	var peers []peer
	for _, s := range nodes {
		must(t, s.WaitReady(testkit.HangGuard))
		peers = append(peers, dial(t, s.kafka))
	}
	write := producing("t", slices.Repeat([][]byte{values("v")}, partitions)...)
	write.Acks = acksLeader
	// round tells whether p's node has led throughout.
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
	rounds := 0
	testkit.Eventually(t, "the leader has served all rounds", func() bool {
		for _, p := range peers {
			for p.create("t", partitions); rounds < 200 && round(p); {
				rounds++
			}
		}
		return rounds == 200
	})
}
