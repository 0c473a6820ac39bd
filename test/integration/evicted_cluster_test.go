package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The topic never reaches its limit, and the leader's own disk gives it no reason to evict.
func TestEvictionEmptiesTheFullDiskOfAFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	o := notForwarding
	o.Args = slices.Concat(o.Args, tierArgs)
	c, u := startOnDisksWith(t, o, noLimit, noLimit, nodeDisk)
	testkit.Eventually(t, "the rule is taken", func() bool {
		rule := []byte(`{"upload_ms":1000,"local_bytes":1000000000}`)
		return testkit.Succeeded(c.Ask(c.Leader(), "PUT", "/broker/topics/a*/tier", rule)) == nil
	})
	overfill(u, nodeDisk)
	small, last := c.Nodes[2], fmt.Sprint("/broker/consume/kept/g/0?offset=", len(u.Kept)-1)
	testkit.Eventually(t, "the follower has caught up, and has room", func() bool {
		c.Pass(time.Second)
		r, err := c.Ask(small, "GET", last, nil)
		return err == nil && bodyHas(r, `"count":1`) && testkit.Succeeded(c.Ask(small, "GET", "/ready", nil)) == nil
	})
	c.awaitOffset("a", 0, small)
}

func TestTieringCanBeginOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	s, u := startOnDisk(t, servertest.Options{Args: tierArgs}, 32<<20)
	u.FillTopic("a")
	s.Connect(t).MustDo(t, "PUT", "/broker/topics/a/tier", `{"local_bytes":4000000}`)
	testkit.Eventually(t, "a write", func() bool {
		s.Pass(time.Second)
		return u.Keep()
	})
}
