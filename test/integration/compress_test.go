package integration

import (
	"crypto/rand"
	"testing"
	"time"

	"ayder/aof"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/tenant"
)

// isCold reports whether the oldest segment is compressed.
func isCold(s *servertest.Server) bool {
	const versionAt, cold = 8, 3
	data, _ := s.Disk().Get(filesLike(s, "0*.aof")[0])
	return len(data) > versionAt && data[versionAt] == cold
}

func TestWhenSegmentsAreCompressed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		setting, retention string
		cold               bool
		writes             bool // its producer goes on
	}{
		"by default":       {setting: "auto", cold: true},
		"turned on":        {setting: "1h", cold: true},
		"turned off":       {setting: "off"},
		"about to expire":  {setting: "auto", retention: `"ttl_ms":6000000`},
		"about to go over": {setting: "auto", retention: `"max_bytes":9900000`, writes: true},
		"kept for long":    {setting: "auto", retention: `"ttl_ms":60000000,"max_bytes":99000000`, cold: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSingle(t, servertest.Options{Args: []string{"--compress-after", c.setting}})
			const messages = 24
			for i := range messages {
				s.c.MustProduce(t, "t", 0, testkit.Counted(i, 400_000))
			}
			if c.retention != "" {
				s.must("POST", "/broker/retention", `{"topic":"t",`+c.retention+`}`)
			}
			testkit.Must(t, s.Stop())
			s.start()
			s.c.MustProduce(t, "t", 0, []byte("for a second checkpoint"))
			testkit.Must(t, s.Stop())
			s.HoldBackground()
			s.Start()
			s.Pass(50 * time.Minute)
			if isCold(s.Server) {
				t.Error("compressed too early")
			}
			client := s.Connect(t)
			if c.writes {
				client.MustProduce(t, "t", 0, []byte("still here"))
			}
			s.Pass(15 * time.Minute)
			client = s.Connect(t) // the other has been idle for too long
			none := bodyHas(client.MustDo(t, "GET", "/metrics", ""), "\nayder_log_compressed_bytes 0\n")
			if isCold(s.Server) != c.cold || (c.cold && none) {
				t.Errorf("compressed: %v; by the metrics: %v", isCold(s.Server), !none)
			}
			for i := range messages {
				client.MustFind(t, "t", 0, uint64(i), testkit.Counted(i, 400_000))
			}
		})
	}
}

// A follower gets its entries from the leader's cold segments, and later a block of its own from there.
func TestAClusterWithColdSegments(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	o := servertest.Options{Args: []string{cluster.IgnorePriorities, "--compress-after=1ms"}}
	c := &slabCluster{testCluster: startThree(t, o)}
	coolDown := func(nodes ...*cluster.Node) {
		for _, n := range nodes {
			testkit.Eventually(t, n.ID+" compresses", func() bool {
				c.add(5)
				c.Pass(time.Second)
				return isCold(c.Machine(n))
			})
		}
	}
	away := c.Follower()
	c.powerCut(away)
	c.add(3 * slabsPerSegment)
	coolDown(c.Others(away)...)
	c.powerCut(c.Others(away)...) // or the entries would still be in their memory
	c.Start(c.Nodes...)
	coolDown(away)
	c.Stop(away)
	disk, path := c.Machine(away).Disk(), filesLike(c.Machine(away), "0*.aof")[0]
	data, _ := disk.Get(path)
	data[aof.BlockBytes+1000] ^= 1
	disk.Put(path, data)
	c.Start(away)
	c.mustRefill(away)
	c.Stop(away)
	if !isCold(c.Machine(away)) {
		t.Error("the refilled segment is not compressed")
	}
	mustPassCheck(t, c.Machine(away))
}

func TestCompressionFreesAFullDisk(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := startSingle(t, servertest.Options{Args: []string{"--compress-after=1m"}})
	s.HoldBackground()
	s.Disk().SetSpace(6 * smallSegment)
	stored := 0
	produce := func() int {
		r, err := s.Connect(t).Post("/broker/topics/t/produce?partition=0", testkit.Counted(stored, 400_000))
		testkit.Must(t, err)
		if r.Status == 200 {
			stored++
		}
		return r.Status
	}
	testkit.Eventually(t, "the disk is full", func() bool { return produce() == 507 })
	s.Disk().SetSpace(0)
	testkit.Eventually(t, "writes resume", func() bool { s.Pass(time.Minute); return produce() == 200 })
	client := s.Connect(t)
	for i := range stored {
		client.MustFind(t, "t", 0, uint64(i), testkit.Counted(i, 400_000))
	}
}

// After the deletion the leader's log fits the follower's disk, but only as long as it is compressed.
func TestWayOutOfAFullFollowerWithColdSegments(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	c := newThree(t, servertest.Options{Args: []string{"--compress-after=1ms"}})
	small := c.Nodes[2]
	c.Machine(small).Disk().SetSpace(nodeDisk)
	c.Start(c.Nodes...)
	c.Lead(c.Nodes[0])
	u := &tenant.Tenant{TB: t, Addr: c.Nodes[0].Addr(), AwaitReclaim: func() { c.Pass(time.Second) }}
	fill := func(topic string, body []byte) {
		for range nodeDisk / len(body) {
			testkit.Eventually(t, "the majority takes a message", func() bool {
				return u.Write("/broker/topics/"+topic+"/produce?partition=0", body)
			})
		}
		testkit.Eventually(t, "the majority takes a message", u.Keep)
		u.AwaitReclaim()
	}
	fill("zeros", tenant.Slab)
	c.MustAllHold("kept", 0, u.Kept)
	noise := make([]byte, len(tenant.Slab))
	rand.Read(noise)
	fill("a", noise)
	u.MustBeUnready(small.Addr())
	u.DeleteTopic()
	c.await(small, "/ready", 200)
	c.MustAllHold("kept", 0, u.Kept)
}
