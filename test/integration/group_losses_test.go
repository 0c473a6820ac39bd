package integration

import (
	"bytes"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

func TestEveryNodeCountsAGroupsLoss(t *testing.T) {
	t.Parallel()
	c := startThree(t, servertest.Options{Args: []string{cluster.IgnorePriorities}})
	c.more("t", nil, 5)
	c.MustDo("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	c.MustDo("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":4}`)
	c.MustDo("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":5}`)
	for _, n := range c.Nodes {
		testkit.Eventually(t, "the node shows the loss", func() bool {
			r, err := c.Ask(n, "GET", "/broker/groups/g", nil)
			return err == nil && bytes.Contains(r.Body, []byte(`"lag":0,"lost":3,`))
		})
	}
	if r := c.Do("GET", "/admin/problems", nil); !bytes.Contains(r.Body, []byte(`"group_loss":1`)) {
		t.Errorf("the problem is not listed once: %s", r.Body)
	}
}

func TestAGroupLosesNothingInATopicThatHasMoved(t *testing.T) {
	t.Parallel()
	s, _ := startMoveSite(t)
	s.send("t", 0, "a b c")
	s.commit("t", "g", 1)
	s.move(0, "", "t", "u")
	s.commit("u", "g", 3)
	s.must("POST", "/delete-before", `{"topic":"t","partition":0,"before_offset":3}`)
	if g := s.must("GET", "/groups/g", ""); g["lost"] != 0.0 {
		t.Errorf("it has read everything, in the new topic: %v", g)
	}
}
