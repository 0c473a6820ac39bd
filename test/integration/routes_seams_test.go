package integration

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// crowdSlowCluster replaces cluster a with one that finishes no answer, and sends it requests through main.
func crowdSlowCluster(
	t *testing.T, r *servertest.Routed, count int64, method, target string, body []byte,
	begin func(http.ResponseWriter),
) {
	t.Helper()
	main := firstOf(t, r, "main")
	var placed atomic.Int64 // requests that have reached the slow cluster, or were refused
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.URL.Path != "/leader" {
			begin(w)
			placed.Add(1)
			<-t.Context().Done()
		}
	}))
	t.Cleanup(slow.Close)
	testkit.Must(t, os.WriteFile(r.RemotesFile(), []byte("main http://"+main.addr+"\na "+slow.URL), 0o600))
	r.SetRoutes("shop. a", "main")

	for i := range count {
		go func() {
			_, _ = testkit.Ask(main.addr, method, target, body)
			placed.Add(1)
		}()
		testkit.Eventually(t, "the request", func() bool { return placed.Load() > i })
	}
}

// An atomic request takes room for twice its body, so one that counts as small holds some.
func TestRoutesLeaveUploadRoomWhileAtomicsWaitForASlowCluster(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{Args: []string{"--upload-bytes=2MiB"}})
	main := firstOf(t, r, "main")
	body := fmt.Appendf(nil, `{"ops":[{"produce":{"topic":"shop.t","value":%q}}]}`, strings.Repeat("x", 60<<10))
	crowdSlowCluster(t, r, 24, "POST", "/broker/atomic", body, func(http.ResponseWriter) {})
	main.want(200, `POST /broker/atomic {"ops":[{"produce":{"topic":"t","value":1}}]}`+strings.Repeat(" ", 60<<10))
}

func TestRoutesWaitThroughAnElectionAfterAnEarlierOutage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const election = 600 * time.Millisecond // three rounds of servertest's timeouts
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{ShortTimeouts: true})
	main, a := firstOf(t, r, "main"), r.Clusters["a"]
	a.Crash(a.Nodes...)
	main.want(503, "PUT /kv/shop.n/k v", "cluster_unreachable")
	failed := time.Now()
	a.Start(a.Nodes...)
	testkit.Eventually(t, "the outage to be long over", func() bool {
		return time.Since(failed) > 2*election &&
			strings.Count(string(main.ask("GET /broker/routes?check=1").Body), `"state":"ok"`) == 2
	})

	for _, n := range a.Nodes {
		a.Isolate(n)
	}
	for _, n := range a.Nodes {
		testkit.Eventually(t, "an election", func() bool {
			got := asker{t, n.Addr()}.ask("PUT /kv/shop.n/k v\nAyder-Forward: 0")
			return got.ErrorCode() == "no_leader"
		})
	}
	began := time.Now()
	got := main.ask("PUT /kv/shop.n/k v")
	if time.Since(began) < election/2 {
		t.Errorf("after only %v: %s", time.Since(began), got.String())
	}
}

func TestRoutesComeBeforeTheOwnLeaderWithExpectContinue(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 3, "shop. a", servertest.Options{Args: []string{"--ha-forward=false"}})
	c := testkit.Connect(t, r.Clusters["main"].Follower().Addr())
	defer c.Close()
	c.Header += "Expect: 100-continue\r\n"
	request := c.AppendRequest(nil, "PUT", "/kv/shop.n/k", []byte("v"))
	testkit.Must(t, c.Send(request[:len(request)-1]))
	got, err := http.ReadResponse(bufio.NewReader(c.Conn), nil) // Receive would skip an interim response
	testkit.Must(t, err)
	defer got.Body.Close()
	if got.StatusCode != 100 && got.Header.Get("Ayder-Cluster") != "a" {
		t.Errorf("%s to %s, which is not in the name's cluster", got.Status, got.Header.Get("Location"))
	}
}

// The slow cluster answers probes, and has begun its large answers, as one behind a congested line has.
func TestRoutesLeaveResponseRoomWhileASlowClusterAnswers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{Args: []string{"--memory-limit=256MiB"}})
	main, large := firstOf(t, r, "main"), strings.Repeat("x", 900<<10)
	main.want(200, "POST /broker/topics/t/produce?partition=0 "+large)
	crowdSlowCluster(t, r, 64, "GET", "/broker/consume/shop.t/g/0", nil, func(w http.ResponseWriter) {
		w.Header().Set("Content-Length", fmt.Sprint(len(large)))
		w.(http.Flusher).Flush()
	})
	main.want(200, "GET /broker/consume/t/g/0", `"count":1`)
}
