package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// What a response says about how far a write has got, and what becomes of a write when a node is missing.

const concernTarget = "/broker/topics/concern/produce?partition=0"

// withConcern sets a cluster's write concern, unless it is 0. Its writes succeed however slow the machine is.
func withConcern(disks int) servertest.Options {
	o := servertest.Options{Env: []string{"RF_COMMIT_TIMEOUT_MS=100000"}}
	if disks > 0 {
		o.Env = append(o.Env, fmt.Sprint("RF_HA_WRITE_CONCERN=", disks))
	}
	return o
}

// writeIsConfirmed writes at a node. The response must be synced, durable or not, and name the nodes that it waited for
// only if that was all of them.
func (c testCluster) writeIsConfirmed(n *cluster.Node, query string, durable bool, acked int) error {
	var a struct {
		Durable, Synced bool
		Acked           int `json:"acked_nodes"`
	}
	r, err := c.Ask(n, "POST", concernTarget+query, []byte("x"))
	if err == nil {
		err = r.JSON(&a)
	}
	if err != nil || r.Status != 200 || !a.Synced || a.Durable != durable || a.Acked != acked {
		return fmt.Errorf("%q: %s, want durable %v and %d nodes: %w", query, &r, durable, acked, err)
	}
	return nil
}

func (c testCluster) mustConfirm(query string, durable bool, acked int) {
	c.t.Helper()
	attempt := 0 // takes the place of "#" in a key, because the response to a duplicate says less
	c.Steadily(func(leader *cluster.Node) error {
		attempt++
		return c.writeIsConfirmed(leader, strings.ReplaceAll(query, "#", fmt.Sprint(attempt)), durable, acked)
	})
}

func TestWriteConcernOfARequest(t *testing.T) {
	t.Parallel()
	c := startThree(t, withConcern(0))
	c.mustConfirm("&concern=async", false, 0)
	c.mustConfirm("", true, 0)
	c.mustConfirm("&concern=sync-majority", true, 0)
	c.mustConfirm("&concern=sync-all", true, 3)
	c.mustConfirm("&concern=async&idempotency_key=a#", true, 0) // a key promises that a retry finds the first try
	c.mustConfirm("&concern=sync-all&idempotency_key=b#", true, 3)
	if r := c.Do("POST", concernTarget+"&concern=some", []byte("x")); r.Status != 400 {
		t.Errorf("an unknown concern: %s", &r)
	}
}

// On a slow machine any write may miss the short timeout, so each is repeated until it has the expected response.
func TestSyncAllWithANodeDown(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{"--commit-timeout=300ms"}})
	down := c.Follower()
	c.powerCut(down)
	testkit.Eventually(t, "the write times out, and says that a majority has it", func() bool {
		r, err := c.Ask(c.Leader(), "POST", concernTarget+"&concern=sync-all", []byte("x"))
		if err != nil || r.Status == 200 {
			t.Fatalf("with a node down: %s, %v", &r, err)
		}
		return r.Status == 504 && r.ErrorCode() == "commit_timeout" && bodyHas(r, `"committed":true`, `"acked_nodes":2`)
	})
	c.MustDo("POST", concernTarget+"&concern=sync-majority", "x")
	c.Start(down)
	testkit.Eventually(t, "all confirm a write", func() bool {
		return c.writeIsConfirmed(c.Leader(), "&concern=sync-all", true, 3) == nil
	})
	c.MustAllHold("concern", 0, c.Holds(c.Leader(), "concern", 0, 3))
}

func TestWriteConcernOfTheCluster(t *testing.T) {
	t.Parallel()
	c := startThree(t, withConcern(1))
	c.mustConfirm("", false, 0)
	c.mustConfirm("&concern=sync-majority", true, 0) // what the request says counts
}

// After a cluster has grown, its oldest and its newest node have different lists in RF_HA_NODES, and one concern: three
// disks are all nodes of three and the majority of four.
func TestWriteConcernDoesNotDependOnWhoLeads(t *testing.T) {
	t.Parallel()
	c, fourth := startThreeOfFour(t, withConcern(3))
	c.mustConfirm("", true, 3)
	c.mustConfirm("&concern=sync-majority", true, 0)
	c.Begin(fourth)
	c.change("add", fourth)
	c.WaitReady(fourth)
	c.change("promote", fourth)
	c.Nodes = append(c.Nodes, fourth)
	for _, n := range []*cluster.Node{c.Nodes[0], fourth} {
		c.Under(n, func() error { return c.writeIsConfirmed(n, "", true, 0) })
		if s, err := c.Status(n); err != nil || s.Concern != 3 {
			t.Errorf("%s: %+v, %v", n.ID, s, err)
		}
	}
}

// A leader without followers confirms async writes as long as it leads, and no longer. Those may be lost, but what it
// has confirmed as durable never is.
func TestAsyncIsNotPromised(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	want := c.more("concern", nil, 2)
	leader := c.Leader()
	c.powerCut(c.Others(leader)...)
	for range 5 {
		r, err := c.Ask(leader, "POST", concernTarget+"&concern=async", []byte("perhaps"))
		if err != nil || (r.Status == 200 && bodyHas(r, `"durable":true`)) {
			t.Errorf("without a majority: %s, %v", &r, err)
		}
	}
	c.powerCut(leader)
	c.Start(c.Others(leader)...)
	c.MustAllHold("concern", 0, want)
	want = c.more("concern", want, 3)
	c.Start(leader) // it takes back what nobody else has seen
	c.MustAllHold("concern", 0, want)
}
