package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const (
	// IgnorePriorities is a flag that keeps a node with a higher priority from taking leadership back.
	IgnorePriorities = "--raft-priority-hold-ms=1h"
	// Redirecting is a variable that turns forwarding off, so that a test knows which node has responded.
	Redirecting = "RF_HA_FORWARD=0"
)

// LongTimeouts are the flags for processes that must keep their leader on a busy machine. Each start and each failover
// then takes seconds. The nodes of servertest do not need them.
var LongTimeouts = []string{"--raft-heartbeat-ms=2s", "--raft-election-ms=2s", "--raft-lease-ms=2s"}

// Fixture is a Cluster for a test: its methods fail the test instead of returning errors, and wait up to
// testkit.HangGuard. They are for the test's own goroutine.
type Fixture struct {
	*Cluster
	TB testing.TB
}

// Prepare is New for a test whose nodes are processes. They have small segments, and are killed when the test ends.
func Prepare(tb testing.TB, nodes int, o proc.Options) *Fixture {
	tb.Helper()
	c, err := New(nodes, o.ForTest(tb))
	testkit.Must(tb, err)
	c.Launcher = func(n *Node) (Server, error) { return proc.Begin(tb, n.Settings()), nil }
	return &Fixture{c, tb}
}

// Run is Prepare and Start.
func Run(tb testing.TB, nodes int, o proc.Options) *Fixture {
	tb.Helper()
	f := Prepare(tb, nodes, o)
	f.Start(f.Nodes...)
	return f
}

// guarded is the context of one wait.
func guarded(tb testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(tb.Context(), testkit.HangGuard)
	context.AfterFunc(ctx, cancel)
	return ctx
}

// Start starts nodes and waits until they are ready.
func (f *Fixture) Start(nodes ...*Node) {
	f.TB.Helper()
	testkit.Must(f.TB, f.Boot(guarded(f.TB), nodes...))
}

// Begin starts nodes and does not wait.
func (f *Fixture) Begin(nodes ...*Node) {
	f.TB.Helper()
	for _, n := range nodes {
		testkit.Must(f.TB, f.Launch(n))
	}
}

// WaitReady waits for nodes that were started with Begin.
func (f *Fixture) WaitReady(nodes ...*Node) {
	f.TB.Helper()
	testkit.Must(f.TB, f.AwaitReady(guarded(f.TB), nodes...))
}

// Stop asks nodes to stop, all at the same moment, and waits until they have.
func (f *Fixture) Stop(nodes ...*Node) {
	f.TB.Helper()
	errs := make(chan error, len(nodes))
	for _, n := range nodes {
		go func() { errs <- n.Server.Stop() }()
	}
	for range nodes {
		testkit.Must(f.TB, <-errs)
	}
}

// Crash kills nodes.
func (f *Fixture) Crash(nodes ...*Node) {
	f.TB.Helper()
	for _, n := range nodes {
		testkit.Must(f.TB, n.Server.Kill())
	}
}

// WaitLog waits until a node has logged the text since the test last started it.
func (f *Fixture) WaitLog(n *Node, text string) {
	f.TB.Helper()
	testkit.Eventually(f.TB, n.ID+" says "+text, func() bool { return strings.Contains(n.Server.Log(), text) })
}

// Leader is AwaitLeader.
func (f *Fixture) Leader(absent ...*Node) *Node {
	f.TB.Helper()
	leader, err := f.AwaitLeader(guarded(f.TB), absent...)
	testkit.Must(f.TB, err)
	return leader
}

// Follower is a node that runs and does not lead.
func (f *Fixture) Follower() *Node {
	f.TB.Helper()
	others := f.Others(f.Leader())
	i := slices.IndexFunc(others, (*Node).Running)
	if i < 0 {
		f.TB.Fatal("there is no follower")
	}
	return others[i]
}

// Lead makes a node the leader.
func (f *Fixture) Lead(n *Node) {
	f.TB.Helper()
	testkit.Eventually(f.TB, n.ID+" leads", func() bool {
		if f.Leader() == n {
			return true
		}
		f.Do("POST", "/ha/transfer", fmt.Appendf(nil, `{"node_id":%q}`, n.ID))
		return false
	})
}

// Steadily makes a check that needs one leader throughout. What it finds counts only if no election came in between.
// Otherwise it is made again, so it must not mind what an earlier attempt has done.
func (f *Fixture) Steadily(check func(leader *Node) error) {
	f.TB.Helper()
	for began := time.Now(); ; {
		leader := f.Leader()
		before, errBefore := f.Status(leader)
		err := check(leader)
		if err == nil {
			return
		}
		after, errAfter := f.Status(leader)
		if (errBefore == nil && errAfter == nil && before.Term == after.Term && after.Role == "leader") ||
			time.Since(began) > testkit.HangGuard {
			f.TB.Fatal(err)
		}
		f.TB.Logf("once more, there was an election: %v", err)
	}
}

// Under is Steadily with a certain leader.
func (f *Fixture) Under(n *Node, check func() error) {
	f.TB.Helper()
	f.Steadily(func(leader *Node) error {
		if leader != n {
			f.Lead(n)
			return fmt.Errorf("%s led", leader.ID) // it leads no more, so Steadily begins anew
		}
		return check()
	})
}

// Do is Client.Do.
func (f *Fixture) Do(method, target string, body []byte) testkit.Response {
	f.TB.Helper()
	r, err := f.NewClient(0).Do(guarded(f.TB), method, target, body)
	testkit.Must(f.TB, err)
	return r
}

// MustDo is Do for a request that must succeed.
func (f *Fixture) MustDo(method, target, body string) testkit.Response {
	f.TB.Helper()
	r := f.Do(method, target, []byte(body))
	if r.Status/100 != 2 {
		f.TB.Fatalf("%s %s %.200s: %s", method, target, body, &r)
	}
	return r
}

// Produce is Client.Produce.
func (f *Fixture) Produce(topic string, partition int, body []byte) testkit.Append {
	f.TB.Helper()
	a, err := f.NewClient(0).Produce(guarded(f.TB), topic, partition, body)
	testkit.Must(f.TB, err)
	return a
}

// ProduceCounted appends testkit.Counted messages of one size to partition 0, checks that each has its number as its
// offset, and returns them.
func (f *Fixture) ProduceCounted(topic string, from, count, size int) (all [][]byte) {
	f.TB.Helper()
	for i := from; i < from+count; i++ {
		body := testkit.Counted(i, size)
		if a := f.Produce(topic, 0, body); a.Offset != uint64(i) {
			f.TB.Fatalf("message %d is at offset %d", i, a.Offset)
		}
		all = append(all, body)
	}
	return all
}

// Holds waits until a node serves at least count messages of a partition by itself, and returns them.
func (f *Fixture) Holds(n *Node, topic string, partition, count int) (all [][]byte) {
	f.TB.Helper()
	testkit.Eventually(f.TB, fmt.Sprintf("%s holds %d messages of %s/%d", n.ID, count, topic, partition), func() bool {
		c, err := f.Dial(n.Addr())
		if err != nil {
			return false
		}
		defer c.Close()
		_, err = c.Each(topic, partition, uint64(len(all)), func(m *testkit.Message) error {
			all = append(all, m.ValueB64)
			return nil
		})
		return err == nil && len(all) >= count // a node keeps what it has shown, so the next attempt continues there
	})
	return all
}

// MustAllHold checks that every node that runs has exactly these messages.
func (f *Fixture) MustAllHold(topic string, partition int, want [][]byte) {
	f.TB.Helper()
	for _, n := range f.Nodes {
		if !n.Running() {
			continue
		}
		got := f.Holds(n, topic, partition, len(want))
		if len(got) != len(want) {
			f.TB.Errorf("%s holds %d messages of %s/%d, want %d", n.ID, len(got), topic, partition, len(want))
			continue
		}
		for i := range want {
			if !bytes.Equal(got[i], want[i]) {
				f.TB.Errorf("%s has %.40q at %s/%d/%d, want %.40q", n.ID, got[i], topic, partition, i, want[i])
				break
			}
		}
	}
}
