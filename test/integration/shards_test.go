package integration

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const shardPartitions = 7

// Both the log and a checkpoint open with another number of shards than they were written with.
func TestShardsMayChangeAtARestart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.New(t, servertest.Options{})
	key := func(n, p int) string { return fmt.Sprintf("/kv/n%d/k%d", p, n) }
	for round, shards := range []string{"1", "4", "2", "0", "3"} {
		s.Args = []string{"--loops=4", "--shards=" + shards}
		s.Start()
		if round == 0 {
			testkit.Must(t, s.Connect(t).CreateTopic("t", shardPartitions))
		}
		for p := range shardPartitions {
			c := s.Connect(t) // to each loop in turn
			c.MustProduce(t, "t", p, testkit.Counted(round, 10+p))
			c.MustDo(t, "POST", key(round, p), "v")
			for n := range round + 1 {
				c.MustFind(t, "t", p, uint64(n), testkit.Counted(n, 10+p))
				c.MustDo(t, "GET", key(n, p), "")
			}
		}
		testkit.Must(t, []func() error{s.PowerCut, s.Stop}[round%2]())
	}
}

// A leader with many shards joins their batches into one entry, which nodes with fewer apply and lead on from.
func TestNodesDifferInTheirShards(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.NewCluster(t, 3, servertest.Options{})
	for i, shards := range []string{"--shards=7", "--shards=1", "--shards=3"} {
		g.Nodes[i].Options.Args = []string{cluster.IgnorePriorities, "--loops=7", shards}
	}
	g.Start(g.Nodes...)
	g.MustDo("POST", "/broker/topics", fmt.Sprintf(`{"name":"t","partitions":%d}`, shardPartitions))
	var sent [][]byte
	writeToAll := func() (entries int) {
		message, indexes := testkit.Counted(len(sent), 10+len(sent)), make([]uint64, shardPartitions)
		sent = append(sent, message)
		var clients sync.WaitGroup
		for p := range shardPartitions {
			clients.Go(func() {
				a, err := g.NewClient(0).Produce(t.Context(), "t", p, message)
				indexes[p] = a.BatchID
				if err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		slices.Sort(indexes)
		return len(slices.Compact(indexes))
	}
	var delay time.Duration
	testkit.Eventually(t, "two entries under way, and one for all that waited", func() bool {
		g.Delay(0)
		g.Lead(g.Nodes[0])
		// All writes must arrive within one round trip, also on a busy machine.
		delay = min(2*delay+5*time.Millisecond, time.Second)
		g.Delay(delay)
		return writeToAll() <= 3
	})
	g.Delay(0)
	for _, n := range g.Nodes[1:] {
		g.Lead(n)
		writeToAll()
	}
	for p := range shardPartitions {
		g.MustAllHold("t", p, sent)
	}
}
