package integration

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/internal/health"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/reverseproxy"
)

var ownAddress = regexp.MustCompile(`"http_addr":"[^"]+"`)

// publish returns a URL that leads to each of the nodes in turn. The members' addresses that a client learns there lead
// nowhere, like those of containers, while the nodes still reach each other.
func publish(t *testing.T, nodes ...*cluster.Node) string {
	nowhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(nowhere.Close)
	var turn atomic.Int64
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		reverseproxy.New(nodes[int(turn.Add(1))%len(nodes)].Addr()).ServeHTTP(answer, r)
		w.WriteHeader(answer.Code)
		_, _ = w.Write(ownAddress.ReplaceAll(answer.Body.Bytes(),
			[]byte(`"http_addr":"`+nowhere.Listener.Addr().String()+`"`)))
	}))
	t.Cleanup(port.Close)
	return port.URL
}

func TestAClusterBehindForwardedPorts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	options := keepingTheLeader
	options.Env = []string{"AYDER_BEARER_TOKENS=dev:shop@read/shop."}
	c := startThree(t, options)
	c.Lead(c.Nodes[0])
	n1 := publish(t, c.Nodes[0])
	n2 := publish(t, c.Nodes[1])
	n3 := publish(t, c.Nodes[2])
	all, balancer := n1+","+n2+","+n3, publish(t, c.Nodes...)
	doctor := func(servers string, code int, parts ...string) {
		t.Helper()
		clitest.Await(t, servers, []string{"doctor"}, code, parts...)
	}

	clitest.AwaitStatus(t, all, 0, strings.TrimPrefix(n3, "http://")+"  follower", "test\n\nnothing is wrong")
	doctor(all, 0, "Node n1\n  Host", "Node n2\n  Host", "Node n3\n  Host")
	clitest.AwaitStatus(t, balancer, 0, "nothing is wrong")
	doctor(balancer, 0, "\n  Host", "no faults found")

	// The leader is out of reach.
	const note = "note: n1, n3 cannot be reached from here, so another node has asked"
	doctor(n2, 0, "Node n2\n  Host", "the node is running, but cannot be reached", note)
	clitest.Await(t, n2, []string{"cluster", "status", "--nodes-only"}, 0, note)
	clitest.Await(t, n2, []string{"doctor", "--token", "shop"}, 0, note, "the token has a prefix")
	testkit.Eventually(t, "a whole row for the leader", func() bool {
		var got struct{ Nodes []health.Summary }
		out, code := clitest.Run(t, n2, "", "cluster", "status", "-o", "json")
		if code != 0 || json.Unmarshal([]byte(out), &got) != nil {
			return false
		}
		leader := got.Nodes[0]
		return !leader.Direct && got.Nodes[1].Direct && *leader.Role == "leader" && *leader.Version == "test" &&
			leader.Lag != nil
	})

	// What only a hidden node knows is blamed on that node, whichever answers.
	c.Machine(c.Nodes[2]).SetMemoryFull(true)
	for _, servers := range []string{n2, balancer, balancer, balancer} {
		clitest.AwaitStatus(t, servers, 1, "\nn3: ", "faults found: 1")
	}
	c.Machine(c.Nodes[2]).SetMemoryFull(false)

	c.Crash(c.Nodes[2])
	for _, servers := range []string{all, n1, n2} {
		clitest.AwaitStatus(t, servers, 1, "n3: it does not respond", "ayder cluster remove n3", "faults found: 1")
	}
	doctor(n2, 1, "n3: it does not respond", "note: n1 cannot be reached from here", "faults found: 1")

	c.Crash(c.Nodes[0])
	clitest.AwaitStatus(t, n2, 1, "only 1 of 3 voters responded", "n1: it does not", "n3: it does not")
}

// Such nodes make no survey, so only Raft's word is left.
func TestAClusterBehindForwardedPortsThatDoesNotForward(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	options := keepingTheLeader
	options.Env = []string{"AYDER_HA_FORWARD=0"}
	c := startThree(t, options)
	c.Lead(c.Nodes[0])
	n1, n2 := publish(t, c.Nodes[0]), publish(t, c.Nodes[1])
	clitest.AwaitStatus(t, n1, 0, "n2, n3 cannot be reached from here, so only contact", "AYDER_HA_FORWARD=0")
	clitest.AwaitStatus(t, n2, 1, "n3: it cannot be reached from here, so its state is unknown", "faults found: 1")
	c.Crash(c.Nodes[2])
	clitest.AwaitStatus(t, n1, 1, "n3: it does not answer the leader", "faults found: 1")
}
