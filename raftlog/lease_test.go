package raftlog

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ayder/raftlog/internal/transport"
	"ayder/test/testkit"
)

const ms = time.Millisecond

func times(heartbeatMs, leaseMs int) transport.Times {
	return transport.Times{HeartbeatTimeout: time.Duration(heartbeatMs) * ms, Lease: time.Duration(leaseMs) * ms}
}

// A leader counts on each voter for what that voter's heartbeat timeout allows, and on one that did not say it not at
// all.
func TestTheLeaseIsAsLongAsTheOthersTimeoutAllows(t *testing.T) {
	own := times(300, 200)
	for _, c := range []struct {
		peer transport.Times
		want time.Duration
	}{
		{times(300, 200), 200 * ms},
		{times(4000, 4000), 200 * ms},
		{times(150, 100), 100 * ms},
		{transport.Times{}, 0},
	} {
		if got := leaseFrom(own, c.peer); got != c.want {
			t.Errorf("%v: %v, want %v", c.peer, got, c.want)
		}
	}
	if got := leaseFrom(times(4000, 4000), times(300, 200)); got > 300*ms {
		t.Errorf("a lease of %v counts on a patience of 300ms", got)
	}
}

// What differs is logged with both values, once.
func TestDifferentTimesAreLogged(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		var log bytes.Buffer
		m.opts = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) }
		m.start(true)
		c.leader()
		said := transport.Hello{
			Cluster: m.node.identity.clusterID(), Version: transport.Version,
		}
		patient := said
		hasty := said
		same := said
		patient.NodeID, patient.Times = "patient", times(4000, 3900)
		hasty.NodeID, hasty.Times = "hasty", times(90, 60)
		same.NodeID, same.Times = "same", m.node.leases.times()
		for _, h := range []transport.Hello{patient, hasty, same, patient, hasty, same} {
			if err := m.node.accept(h); err != nil {
				t.Fatal(err)
			}
		}
		for id, want := range map[raft.ServerID]time.Duration{
			"patient": leaseDefault, "hasty": 60 * ms, "same": leaseDefault,
			"never met": 0, "n1": leaseDefault,
		} {
			if got := m.node.leases.durationFor(id); got != want {
				t.Errorf("%s is counted on for %v, want %v", id, got, want)
			}
		}
		m.stop()
		for _, line := range []string{
			`peer=patient "its raft-lease-ms"=3900 "raft-heartbeat-ms here"=300`,
			`peer=hasty "its raft-heartbeat-ms"=90 "raft-heartbeat-ms here"=300`,
		} {
			if n := strings.Count(log.String(), line); n != 1 {
				t.Errorf("%d times %s in\n%s", n, line, log.String())
			}
		}
		if strings.Contains(log.String(), "peer=same") {
			t.Error("equal times are nothing to log")
		}
	})
}

// A node that comes back with less heartbeat timeout keeps what it had promised.
func TestARestartKeepsTheOldPromise(t *testing.T) {
	onCluster(t, 1, func(t *testing.T, c *testCluster) {
		m := c.members[0]
		m.opts = func(o *Options) { o.Heartbeat, o.Election = 700*ms, 700*ms }
		m.start(true)
		c.leader()
		if got := m.node.stable.get().HeartbeatTimeoutMs; got != 700 {
			t.Fatal(got)
		}
		m.stop()
		m.opts = nil
		began := time.Now()
		m.start(true)
		if took := time.Since(began); took < 700*ms {
			t.Errorf("it listened after %v", took)
		}
		if got := m.node.stable.get().HeartbeatTimeoutMs; got != heartbeatDefault.Milliseconds() {
			t.Error(got)
		}
	})
}

// Leases work between nodes of this version, and not where a majority does not say its heartbeat timeout.
func TestNoLeaseFromNodesThatDoNotSayTheirTimeout(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		testkit.Eventually(t, "a lease", func() bool { return c.leader().node.Leased() })
		testkit.Eventually(t, "a read that asks the others", func() bool {
			// A peer that connects anew says its heartbeat timeout again.
			l := c.leader()
			l.node.leases.mu.Lock()
			for id, p := range l.node.leases.peers {
				p.lease = 0
				l.node.leases.peers[id] = p
			}
			l.node.leases.mu.Unlock()
			return !l.node.Leased() && l.node.ReadBarrier(t.Context()) == nil
		})
	})
}

// Only the node that leads, as far as one knows, can have one stand for election: a word of an earlier leader may have
// been long under way.
func TestWhoMayBeSucceeded(t *testing.T) {
	onCluster(t, 3, func(t *testing.T, c *testCluster) {
		c.startAll()
		c.agree(c.write(0, 3))
		testkit.Eventually(t, "a follower's word without effect", func() bool {
			leader := c.leader()
			term, followers := leader.node.raft.CurrentTerm(), c.others(leader)
			to := followers[1]
			err := followers[0].node.transport.SendTimeoutNow(raft.ServerID(to.id), raft.ServerAddress(to.addr), 0)
			return err != nil && strings.Contains(err.Error(), "cannot take over") &&
				c.leader() == leader && leader.node.raft.CurrentTerm() == term
		})
		testkit.Eventually(t, "the leader's word", func() bool {
			leader := c.leader()
			return leader.node.Transfer(t.Context(), c.others(leader)[0].node.o.NodeID) == nil
		})
	})
}
