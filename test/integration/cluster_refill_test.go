package integration

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// Damage in old segments. A server finds it by itself, and a cluster node refills it from the others while it runs.

// mustRefill waits until nodes have refilled a segment, without having given up a part of their log. They then have
// everything, and the cluster takes more.
func (c *slabCluster) mustRefill(nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.WaitLog(n, "a damaged segment has been refilled")
		c.await(n, "/metrics", 200, "\nayder_log_damaged_segments 0\n", "\nayder_log_refilled_segments_total 1\n")
		if log := n.Server.Log(); strings.Count(log, "log opened") != 1 || strings.Contains(log, "the log is damaged") {
			c.t.Errorf("%s has restarted, or put its log aside:\n%s", n.ID, log)
		}
	}
	c.add(2)
	for _, n := range nodes {
		if got := c.Holds(n, "slabs", 0, len(c.slabs)); !slices.EqualFunc(got, c.slabs, bytes.Equal) {
			c.t.Errorf("%s holds other messages than were written", n.ID)
		}
	}
}

// Each node is damaged in another way, one of them in the segment that it was writing.
func TestEveryNodeIsDamaged(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 2)
	c.Stop(c.Nodes...)
	c.rot(c.Nodes[0], 8)
	c.rot(c.Nodes[1], 2*slabsPerSegment)
	third := c.Machine(c.Nodes[2])
	third.Disk().Delete(filesLike(third, "0*.aof")[0])
	c.Start(c.Nodes...)
	c.mustRefill(c.Nodes...)
	c.Stop(c.Nodes...)
	for _, n := range c.Nodes {
		mustPassCheck(t, c.Machine(n))
	}
}

// The two that are left are both damaged, in the same segment, and have just started.
func TestDamageWithTheThirdNodeGone(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 2)
	c.powerCut(c.Nodes...)
	for i, n := range c.Nodes[:2] {
		c.rot(n, 8+i)
	}
	c.Start(c.Nodes[:2]...)
	c.mustRefill(c.Nodes[:2]...)
}

// The others have reclaimed the part that is damaged, and kept the rest of the segment.
func TestRefillFromNodesThatHaveReclaimed(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	c := startWithSlabs(t, 5)
	n := c.Follower()
	c.Stop(n)
	c.rot(n, 8)
	c.MustDo("POST", "/broker/delete-before", `{"topic":"slabs","partition":0,"before_offset":20}`)
	for _, other := range c.Others(n) {
		c.WaitLog(other, "disk space reclaimed")
	}
	c.Start(n)
	c.WaitLog(n, "a damaged segment has been refilled")
	for range 2 {
		client := c.Machine(n).Connect(t)
		for offset := 20; offset < slabsPerSegment+2; offset++ {
			client.MustFind(t, "slabs", 0, uint64(offset), c.slabs[offset])
		}
		c.powerCut(n)
		c.Start(n)
	}
	c.Stop(n)
	mustPassCheck(t, c.Machine(n))
}

// withOldSegments starts a single server that has some, and has verified them.
func withOldSegments(t *testing.T, segments int) *servertest.Server {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Args: []string{"--compress-after=off"}})
	client := s.Connect(t)
	for i := range segments*slabsPerSegment + 5 {
		client.MustProduce(t, "slabs", 0, testkit.Counted(i, slabBytes))
	}
	testkit.Must(t, s.Stop())
	s.HoldBackground()
	s.Start()
	s.Pass(time.Hour)
	return s
}

func flipBit(s *servertest.Server, path string) {
	data, _ := s.Disk().Get(path)
	data[len(data)/2] ^= 1
	s.Disk().Put(path, data)
}

func TestASingleServerFindsDamageWithinDays(t *testing.T) {
	testkit.Bulky(t)
	s := withOldSegments(t, 2)
	before := s.Disk().Traffic()
	s.Pass(7 * 24 * time.Hour)
	if read := s.Disk().Traffic().Sub(before).ReadBytes >> 20; read < 4*8 || read > 8*8 {
		t.Errorf("%d MiB were read in a week, of 8", read)
	}
	flipBit(s, filesLike(s, "0*.aof")[0])
	s.Pass(49 * time.Hour)
	client := s.Connect(t)
	if !strings.Contains(s.Log(), "a segment is damaged") ||
		!bodyHas(client.MustDo(t, "GET", "/metrics", ""), "\nayder_log_damaged_segments 1\n") {
		t.Error("it does not tell")
	}
	client.Header += "Accept: application/json\r\n"
	if r := client.MustDo(t, "GET", "/metrics_ha", ""); !bodyHas(r, `"damaged_segments":1`) {
		t.Error(&r)
	}
	client.MustProduce(t, "slabs", 0, []byte("it goes on"))
}

// Without either checkpoint, a log that has reclaimed space would not start again.
func TestDamagedCheckpointsAreWrittenAgain(t *testing.T) {
	testkit.Bulky(t)
	s := withOldSegments(t, 1)
	for _, path := range filesLike(s, "*.ckp") {
		flipBit(s, path)
	}
	s.Pass(25 * time.Hour)
	testkit.Must(t, s.PowerCut())
	mustPassCheck(t, s)
	s.Start()
	if strings.Contains(s.Log(), "checkpoint skipped") {
		t.Error(s.Log())
	}
	s.Connect(t).MustFind(t, "slabs", 0, slabsPerSegment+4, testkit.Counted(slabsPerSegment+4, slabBytes))
}
