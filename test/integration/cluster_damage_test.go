package integration

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"ayder/aof"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// A disk that gives back other bytes than it was given, on a node of a cluster. If a start must replay the damaged
// part, the node puts it aside, gets it again from the others, byte for byte, and is not ready before that. Damage in
// what a checkpoint covers is refilled while the node runs (cluster_refill_test.go).

const (
	slabBytes       = 120_000
	slabsPerSegment = 35
)

// slabCluster is a cluster with the messages of its topic "slabs".
type slabCluster struct {
	testCluster
	slabs [][]byte
}

// startWithSlabs starts three nodes, which all have some full segments and the start of another.
func startWithSlabs(t *testing.T, segments int) *slabCluster {
	t.Helper()
	t.Parallel()
	c := &slabCluster{testCluster: startThree(t, keepingTheLeader)}
	c.add(segments*slabsPerSegment + 5)
	c.awaitOffset("slabs", len(c.slabs)-1, c.Nodes...)
	return c
}

func (c *slabCluster) add(count int) {
	c.t.Helper()
	c.slabs = append(c.slabs, c.ProduceCounted("slabs", len(c.slabs), count, slabBytes)...)
}

// rot changes a byte of one message on a node's disk.
func (c *slabCluster) rot(n *cluster.Node, number int) {
	c.t.Helper()
	disk := c.Machine(n).Disk()
	for _, path := range filesLike(c.Machine(n), "0*.aof") {
		data, _ := disk.Get(path)
		if at := bytes.Index(data, c.slabs[number][:20]); at >= 0 {
			data[at+slabBytes/2] ^= 0x40
			disk.Put(path, data)
			return
		}
	}
	c.t.Fatal("the message is in no segment")
}

// mustHeal waits until nodes have put their damage aside, and are whole and ready. They then have everything, and the
// cluster takes more.
func (c *slabCluster) mustHeal(nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.WaitLog(n, "the damaged log has been repaired")
		if len(filesLike(c.Machine(n), "quarantine/*.aof")) == 0 {
			c.t.Errorf("%s has put nothing aside", n.ID)
		}
		c.await(n, "/metrics_ha", 200, "\nramforge_ha_lost_index 0\n", "\nramforge_ha_caught_up 1\n")
		c.WaitReady(n)
		r, err := c.Ask(n, "GET", "/metrics", nil)
		if !bodyHas(r, "\nayder_log_quarantine_bytes ") || bodyHas(r, "ayder_log_quarantine_bytes 0\n") {
			c.t.Errorf("%s does not say how much it has put aside: %v", n.ID, err)
		}
	}
	c.add(3)
	c.awaitOffset("slabs", len(c.slabs)-1, c.Nodes...)
	for _, n := range nodes {
		if got := c.Holds(n, "slabs", 0, len(c.slabs)); !slices.EqualFunc(got, c.slabs, bytes.Equal) {
			c.t.Errorf("%s holds other messages than were written", n.ID)
		}
	}
}

func TestADamagedFollowerHealsWhileTheClusterGoesOn(t *testing.T) {
	testkit.Slow(t)
	c := startWithSlabs(t, 2)
	n := c.Follower()
	c.powerCut(n)
	c.add(5)
	c.rot(n, 2*slabsPerSegment)
	c.Begin(n)
	c.mustHeal(n)
	if aside := filesLike(c.Machine(n), "quarantine/*.aof"); len(aside) != 1 {
		t.Error("more than the tail was put aside:", aside)
	}
	c.Stop(n)
	mustPassCheck(t, c.Machine(n))
}

// All restart, and one or two of them are damaged.
func TestDamagedNodesAmongRestartingOnes(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	for damaged := 1; damaged <= 2; damaged++ {
		t.Run(fmt.Sprint(damaged), func(t *testing.T) {
			c := startWithSlabs(t, 2)
			c.powerCut(c.Nodes...)
			for i, n := range c.Nodes[:damaged] {
				c.rot(n, 2*slabsPerSegment+i)
			}
			c.Begin(c.Nodes...)
			c.mustHeal(c.Nodes[:damaged]...)
		})
	}
}

// Two are damaged, and the third lacks what they had confirmed. Nobody leads, and each says why.
func TestAClusterThatLostWhatItConfirmedSaysSo(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 2)
	late := c.Follower()
	c.powerCut(late)
	c.add(3)
	c.powerCut(c.Others(late)...)
	for i, n := range c.Others(late) {
		c.rot(n, 2*slabsPerSegment+i)
	}
	c.Begin(c.Nodes...)
	for _, n := range c.Others(late) {
		c.await(n, "/ready", 503, "was damaged", "no leader is known")
	}
	c.awaitNoLeader(late)
}

// On a full disk, the segment that ends at the older checkpoint may be reclaimed when only one entry follows. If the
// newer checkpoint is lost then, and nothing else says that this entry is committed, the log opens, but lacks the entry
// that Raft starts from.
func TestNodeHealsWithoutTheEntryAtItsCheckpoint(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 1)
	n := c.Follower()
	s := c.Machine(n)
	testkit.Eventually(t, "a checkpoint at the end of a segment", func() bool { return len(filesLike(s, "*.ckp")) > 0 })
	c.Stop(n)
	for _, newer := range slices.Concat(filesLike(s, "*.ckp")[1:], filesLike(s, "committed-*")) {
		s.Disk().Delete(newer)
	}
	index, _, err := aof.LoadCheckpoint(s.Disk(), servertest.Dir, nil)
	testkit.Must(t, err)
	log, err := aof.Open(aof.Options{
		FS: s.Disk(), Dir: servertest.Dir, SegmentBytes: 4 << 20, FrameBytesMax: 1 << 20, ReplayAfter: index,
	}, nil)
	testkit.Must(t, err)
	empty := engine.EncodeCaptures([]*engine.Capture{engine.New(engine.Config{}).Shard(0).Capture()})
	testkit.Must(t, errors.Join(log.Truncate(index+1), log.WriteCheckpoint(index, empty), log.Close()))
	last := slices.Max(filesLike(s, "0*.aof"))
	for _, path := range filesLike(s, "0*") {
		if path < last {
			s.Disk().Delete(path)
		}
	}
	c.Start(n)
	c.mustHeal(n)
}

// What was acknowledged is never cut off, and wrong bytes are never shown. The node gets the damaged part from the
// others, and a read that comes before it has noticed is told of the damage.
func TestAFollowerNeverShowsItsDamage(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	for part, number := range map[string]int{"a full segment": 5, "the newest part": slabsPerSegment + 3} {
		t.Run(part, func(t *testing.T) {
			c := startWithSlabs(t, 1)
			n := c.Follower()
			c.Crash(n)
			c.rot(n, number)
			c.Start(n)
			testkit.Eventually(t, "the node has the message from the others", func() bool {
				r, err := c.Ask(n, "GET", fmt.Sprintf("/broker/consume/slabs/g/0?offset=%d&limit=1", number), nil)
				switch {
				case err != nil || r.Status == 503 || r.Status == 416 || r.Status == 404: // it restarts, or catches up
				case r.Status == 200 && bodyHas(r, `"count":0`):
				case r.Status == 500 && r.ErrorCode() == "storage_damaged":
				case r.Status != 200 || !bytes.Contains(r.Body, c.slabs[number]):
					t.Fatalf("the message is shown as %s", &r)
				default:
					return true
				}
				return false
			})
			c.powerCut(n)
			c.add(5)
			c.awaitOffset("slabs", len(c.slabs)-1, c.Others(n)...)
		})
	}
}
