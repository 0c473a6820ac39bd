package integration

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// testCluster is a servertest.Cluster with what several subjects need of it.
type testCluster struct {
	*servertest.Cluster
	t *testing.T
}

var (
	// keepingTheLeader is for a test that chooses the leader.
	keepingTheLeader = servertest.Options{Args: []string{cluster.IgnorePriorities}}
	// notForwarding is for a test that must know which node has responded.
	notForwarding = servertest.Options{Args: keepingTheLeader.Args, Env: []string{cluster.Redirecting}}
)

// newThree prepares three nodes.
func newThree(t *testing.T, o servertest.Options) testCluster {
	t.Helper()
	return testCluster{servertest.NewCluster(t, 3, o), t}
}

// startThree starts three nodes.
func startThree(t *testing.T, o servertest.Options) testCluster {
	t.Helper()
	return testCluster{servertest.StartCluster(t, 3, o), t}
}

// startThreeOfFour starts three nodes that know nothing of a fourth, which is prepared.
func startThreeOfFour(t *testing.T, o servertest.Options) (c testCluster, fourth *cluster.Node) {
	t.Helper()
	c = testCluster{servertest.NewCluster(t, 4, o), t}
	c.Nodes, fourth = c.Nodes[:3], c.Nodes[3]
	cluster.Introduce(c.Nodes...)
	c.Start(c.Nodes...)
	return c, fourth
}

// powerCut cuts the power of nodes.
func (c testCluster) powerCut(nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		testkit.Must(c.t, c.Machine(n).PowerCut())
	}
}

// more appends small messages after those that a topic has, and returns them all.
func (c testCluster) more(topic string, has [][]byte, count int) [][]byte {
	c.t.Helper()
	return append(has, c.ProduceCounted(topic, len(has), count, 50)...)
}

// await asks one node until it responds with that status and a body that has all parts.
func (c testCluster) await(n *cluster.Node, target string, status int, parts ...string) {
	c.t.Helper()
	testkit.Eventually(c.t, fmt.Sprintf("%s of %s is %d %q", target, n.ID, status, parts), func() bool {
		r, err := c.Ask(n, "GET", target, nil)
		return err == nil && r.Status == status && bodyHas(r, parts...)
	})
}

// awaitOffset waits until nodes serve the message at an offset of partition 0.
func (c testCluster) awaitOffset(topic string, offset int, nodes ...*cluster.Node) {
	c.t.Helper()
	for _, n := range nodes {
		c.await(n, fmt.Sprintf("/broker/consume/%s/g/0?offset=%d&limit=1", topic, offset), 200, `"count":1`)
	}
}

func bodyHas(r testkit.Response, parts ...string) bool { return hasAll(string(r.Body), parts...) }

func hasAll(text string, parts ...string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// filesLike returns the paths in a server's data directory that match a pattern, sorted.
func filesLike(s *servertest.Server, pattern string) []string {
	return slices.DeleteFunc(s.Disk().Paths(), func(p string) bool {
		matches, _ := path.Match(path.Join(servertest.Dir, pattern), p)
		return !matches
	})
}

// mustPassCheck does what "ayder check" does, on the disk of a server that has ended.
func mustPassCheck(t *testing.T, s *servertest.Server) {
	t.Helper()
	var out strings.Builder
	if sound, err := (backup.Repair{FS: s.Disk()}).Run(servertest.Dir, &out); !sound || err != nil {
		t.Errorf("check of %s: %v\n%s", s.Addr, err, &out)
	}
}
