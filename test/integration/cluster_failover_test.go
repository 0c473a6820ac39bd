package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Nodes that die, leave and come back, and what outlives a leader.

func TestLeaderLosesPowerUnderLoad(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{})
	load := c.Load("cut", 4)
	for range testkit.BriefOrLong(2, 10) {
		load.More(10)
		leader := c.Leader()
		c.powerCut(leader)
		load.More(10)
		c.Start(leader)
	}
	load.Stop()
}

func TestFollowerCatchesUp(t *testing.T) {
	testkit.Bulky(t)
	t.Parallel()
	c := startThree(t, servertest.Options{})
	early := c.more("early", nil, 10)
	away := c.Follower()
	c.powerCut(away)
	missed := c.ProduceCounted("missed", 0, testkit.BriefOrLong(100, 500), 20_000) // the long form fills segments
	c.Start(away)
	c.MustAllHold("early", 0, early)
	c.MustAllHold("missed", 0, missed)
}

func TestAStoppingLeaderHandsOver(t *testing.T) {
	t.Parallel()
	c := startThree(t, notForwarding)
	want := c.more("term", nil, 5)
	// On a loaded machine, nobody may be fit to take over in time.
	testkit.Eventually(t, "leadership is handed over", func() bool {
		leader := c.Leader()
		before, err := c.Status(leader)
		testkit.Must(t, err)
		c.Stop(leader)
		said := leader.Server.Log()
		if after, err := c.Status(c.Leader()); err != nil || after.Term < before.Term {
			t.Errorf("before %+v, after %+v, %v", before, after, err)
		}
		want = c.more("term", want, 5)
		c.Start(leader)
		c.MustAllHold("term", 0, want)
		return !strings.Contains(said, "leadership transfer failed")
	})
}

func TestTransferOnDemand(t *testing.T) {
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	want := c.more("demand", nil, 3)
	for range 2 {
		next := c.Follower()
		testkit.Eventually(t, "transfer to "+next.ID, func() bool { // 409 while it lags behind
			return c.Do("POST", "/ha/transfer", []byte(naming(next))).Status == 200 && c.Leader() == next
		})
		want = c.more("demand", want, 3)
	}
	if r := c.Do("POST", "/ha/transfer", []byte(`{"node_id":"nobody"}`)); r.Status/100 != 4 {
		t.Errorf("transfer to nobody: %s", &r)
	}
	c.MustAllHold("demand", 0, want)
}

// The node with the highest priority leads in the end, whoever led before it came.
func TestHighestPriorityLeadsInTheEnd(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{"--raft-priority-hold-ms", "200"}})
	highest := c.Nodes[0]
	testkit.Eventually(t, "n1 leads", func() bool { return c.Leader() == highest })
	c.Crash(highest)
	want := c.more("rank", nil, 3)
	c.Start(highest)
	testkit.Eventually(t, "n1 leads again", func() bool { return c.Leader() == highest })
	c.MustAllHold("rank", 0, want)
}

// A rocket topic's messages are in its leader's memory. They are gone with that leader, and no offset is given twice: a
// reader that was somewhere in what is gone is told so, and never shown another message at the same offset.
func TestRocketOffsetsAreNotReusedByTheNextLeader(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, notForwarding)
	c.MustDo("POST", "/broker/topics", `{"name":"r","partitions":1,"mode":"rocket"}`)
	next := uint64(0)
	produce := func(value string) {
		r := c.MustDo("POST", "/broker/topics/r/produce?partition=0", value)
		var a testkit.Append
		if err := r.JSON(&a); err != nil || a.Durable || a.Sealed || a.Mode != "rocket" || a.BatchID != 0 {
			t.Fatal(&r, err)
		}
		if a.Offset < next {
			t.Fatalf("offset %d after %d", a.Offset, next-1)
		}
		next = a.Offset + 1
	}
	for round := range 3 {
		c.Steadily(func(leader *cluster.Node) error {
			for i := range 20 {
				produce(fmt.Sprint(round, "/", i))
			}
			follower := c.NewClient(slices.Index(c.Nodes, leader) + 1)
			r, err := follower.Try("GET", fmt.Sprint("/broker/consume/r/g/0?offset=", next-1), nil)
			if err != nil || !bodyHas(r, `"count":1,`, fmt.Sprintf(`"value":"%d/19"`, round)) {
				return fmt.Errorf("the last message, through a follower: %s, %w", &r, err)
			}
			return nil
		})
		leader := c.Leader()
		if round == 1 {
			c.Lead(c.Others(leader)[0]) // once without a crash
		} else {
			c.powerCut(leader)
			c.Start(leader)
		}
	}
	produce("after")
	if r := c.Do("GET", "/broker/consume/r/g/0?offset=0", nil); r.Status != 410 {
		t.Errorf("what is gone: %s", &r)
	}
}

func TestRepeatsAreFoundAfterGrowthAndAChangeOfLeaders(t *testing.T) {
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	write := func() (stored int) {
		for i := range 10 {
			r := c.MustDo("POST", fmt.Sprint("/broker/topics/t/produce?idempotency_key=", i), "x")
			if !bodyHas(r, `"duplicate":true`) {
				stored++
			}
		}
		return stored
	}
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":2}`)
	write()
	c.MustDo("POST", "/broker/topics/t/partitions", `{"partitions":7}`)
	c.Lead(c.Follower())
	if n := write(); n > 0 {
		t.Errorf("%d were stored again", n)
	}
}
