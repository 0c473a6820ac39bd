package servertest

import (
	"context"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/simnet"
)

// Cluster is a cluster.Fixture whose nodes run in this process. They share one clock, from which
// Server.SkewClock sets one apart.
type Cluster struct {
	*cluster.Fixture
	clock    *testClock
	net      *simnet.Network
	leaders  *leaderWatch
	machines map[*cluster.Node]*Server
	tier     tierSite

	shortTimeouts bool
}

// NewCluster prepares nodes with empty disks, and starts none.
func NewCluster(tb testing.TB, nodes int, o Options) *Cluster {
	tb.Helper()
	prepared, err := cluster.New(nodes, proc.Options{Backend: o.Backend, Args: o.Args, Env: o.Env})
	if err != nil {
		tb.Fatal(err)
	}
	c := &Cluster{
		Fixture: &cluster.Fixture{Cluster: prepared, TB: tb},
		clock:   &testClock{}, net: simnet.New(testkit.Random(tb).Uint64()), leaders: newLeaderWatch(),
		machines: map[*cluster.Node]*Server{}, shortTimeouts: o.ShortTimeouts,
	}
	for _, n := range c.Nodes {
		c.net.Boot(machineOf(n.RaftAddr())) // a machine that has power refuses connections, instead of ignoring them
	}
	c.Delay(0)
	c.Launcher = c.launch
	return c
}

// StartCluster starts nodes on empty disks, and waits until all are ready.
func StartCluster(tb testing.TB, nodes int, o Options) *Cluster {
	tb.Helper()
	c := NewCluster(tb, nodes, o)
	c.Start(c.Nodes...)
	return c
}

func (c *Cluster) launch(n *cluster.Node) (cluster.Server, error) {
	s, o := c.Machine(n), n.Settings()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Options = Options{
		Backend: o.Backend, Args: slices.Concat(shortRaft, o.Args), Env: o.Env, ShortTimeouts: c.shortTimeouts,
	}
	s.Addr, s.raftAddr = n.Addr(), n.RaftAddr()
	s.member = member{id: n.ID, machine: machineOf(s.raftAddr), clusterSize: len(n.Members)}
	s.log.Reset()
	return s, s.launch()
}

// Machine is what a node runs on. Start nodes through the Cluster, which knows their settings.
func (c *Cluster) Machine(n *cluster.Node) *Server {
	if c.machines[n] == nil {
		c.machines[n] = newServer(c.TB, c.clock, c.net, c.leaders)
		c.machines[n].tier = &c.tier
	}
	return c.machines[n]
}

// Pass is Server.Pass for all nodes. Raft's timeouts are not affected.
func (c *Cluster) Pass(d time.Duration) { pass(d, c.clock, slices.Collect(maps.Values(c.machines))...) }

// Block stops Raft's traffic from one node to another, in that direction only.
func (c *Cluster) Block(from, to *cluster.Node) {
	c.net.Block(machineOf(from.RaftAddr()), machineOf(to.RaftAddr()))
	c.leaders.block(machineOf(from.RaftAddr()), machineOf(to.RaftAddr()))
}

// Isolate stops Raft's traffic between a node and all others. Its clients still reach it.
func (c *Cluster) Isolate(n *cluster.Node) {
	for _, other := range c.Others(n) {
		c.Block(n, other)
		c.Block(other, n)
	}
}

// Heal undoes Block and Isolate.
func (c *Cluster) Heal() {
	c.net.Heal()
	c.leaders.heal()
}

// Delay sets how long Raft's messages travel, one way. At first they take no time.
func (c *Cluster) Delay(d time.Duration) { c.net.SetDelay(d, d) }

// SlowLine puts a node at another site, with a delay each way and a limit on the bytes per second that reach it.
func (c *Cluster) SlowLine(n *cluster.Node, delay time.Duration, perSecond int) {
	c.net.SetLine(machineOf(n.RaftAddr()), delay, perSecond)
}

// SentTo counts the bytes of Raft's traffic that the others have sent to a node.
func (c *Cluster) SentTo(n *cluster.Node) int64 { return c.net.SentTo(machineOf(n.RaftAddr())) }

// DialRaft connects to a node's Raft port, from a machine of the simulated network that is no node.
func (c *Cluster) DialRaft(n *cluster.Node) net.Conn {
	c.TB.Helper()
	conn, err := peers{c.net.Boot("visitor")}.Dial(c.TB.Context(), n.RaftAddr())
	testkit.Must(c.TB, err)
	return conn
}

// machineOf names a machine in the simulated network by its Raft port, because all nodes share the loopback address.
func machineOf(raftAddr string) string {
	_, port, _ := net.SplitHostPort(raftAddr)
	return port
}

// peers implements server.Network.
type peers struct{ host *simnet.Host }

func (p peers) Listen(addr string) (net.Listener, error) {
	return p.host.Listen(machineOf(addr) + ":raft")
}

func (p peers) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return p.host.Dial(ctx, machineOf(addr)+":raft")
}
