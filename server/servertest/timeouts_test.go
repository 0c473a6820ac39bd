package servertest

import (
	"slices"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// The nodes hear nothing of each other, as when the machine stalls.
func TestALeaderOutlastsASilence(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 3, Options{Args: []string{cluster.IgnorePriorities}})
	leader := c.Leader()
	began := time.Now()
	for _, other := range c.Others(leader) { // c.health is not told
		c.net.Block(machineOf(leader.RaftAddr()), machineOf(other.RaftAddr()))
	}
	testkit.Eventually(t, "a node gives up on the leader", func() bool {
		return slices.ContainsFunc(c.Nodes, func(n *cluster.Node) bool {
			s, err := c.Status(n)
			return err != nil || s.Leader == nil || s.Leader.NodeID != leader.ID
		})
	})
	if took := time.Since(began); took < extraTimeout/2 {
		t.Errorf("that took only %v", took)
	}
}

func TestTimeoutsAreLongOnlyUnderAHealthyLeader(t *testing.T) {
	a, b, c := &node{}, &node{}, &node{}
	for name, test := range map[string]struct {
		happen           func(*health)
		leader, follower bool // whose timeouts are long: those of a and of b
	}{
		"nothing":                     {func(*health) {}, true, true},
		"another follower ends":       {func(h *health) { h.remove(c) }, true, true},
		"the leader ends":             {func(h *health) { h.remove(a) }, false, false},
		"the leader steps down":       {func(h *health) { h.extraTimeout(a, "") }, true, false},
		"the follower is cut off":     {func(h *health) { h.block("b", "a") }, true, false},
		"the leader loses a majority": {func(h *health) { h.remove(c); h.block("a", "b") }, false, false},
		"a cut heals":                 {func(h *health) { h.block("a", "b"); h.heal() }, true, true},
	} {
		h := newHealth()
		for id, n := range map[string]*node{"a": a, "b": b, "c": c} {
			h.add(n, member{id: id, machine: id, clusterSize: 3, leader: "a"})
		}
		test.happen(h)
		follower := h.extraTimeout(b, "a") > 0
		leader := h.extraTimeout(a, "a") > 0
		if leader != test.leader || follower != test.follower {
			t.Errorf("%s: long for the leader: %v, for the follower: %v", name, leader, follower)
		}
	}
}
