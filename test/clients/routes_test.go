package clients

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

// startRouted gives the scenario's topics to a cluster of their own. The names of its groups stay with the other.
func startRouted(t *testing.T, nodes int) (right, wrong *servertest.Cluster) {
	begin(t)
	o := servertest.Options{Args: []string{cluster.IgnorePriorities}}
	r := servertest.StartRouted(t, nodes, "go a\npython a\ntypescript a", o)
	return r.Clusters["a"], r.Clusters["main"]
}

// newFront returns a proxy for addr, whose routes have one address replaced with another.
func newFront(t *testing.T, addr string, replace ...string) (*faultyProxy, *httptest.Server) {
	p := newFaultyProxy(addr)
	p.ModifyResponse = func(r *http.Response) error {
		if r.Request.URL.Path != "/broker/routes" {
			return nil
		}
		body, err := io.ReadAll(r.Body)
		replaceBody(r, strings.NewReplacer(replace...).Replace(string(body)))
		return err
	}
	front := httptest.NewUnstartedServer(p)
	t.Cleanup(front.Close)
	return p, front
}

// bypass waits until all parts of all programs get on without a request to the front.
func (s *scenario) bypass(front *faultyProxy) {
	testkit.Eventually(s, "the programs go straight to their cluster", func() bool {
		before := front.count("/broker/")
		s.advance()
		return front.count("/broker/") == before
	})
}

func TestRoutesLeadToTheClusterThroughAFailover(t *testing.T) {
	right, wrong := startRouted(t, 3)
	proxy, front := newFront(t, wrong.Leader().Addr())
	front.Start()
	s := startScenario(t, right.Fixture, front)
	s.bypass(proxy)
	s.survive("alone", func() {
		wrong.Crash(wrong.Nodes...)
		right.Crash(right.Leader())
		s.say("join")
	})
	s.judge()
}

func TestRoutesThatStopLeadingAnywhere(t *testing.T) {
	right, wrong := startRouted(t, 1)
	_, door := newFront(t, right.Addrs()[0])
	proxy, front := newFront(t, wrong.Addrs()[0], right.Addrs()[0], door.Listener.Addr().String())
	door.Start()
	front.Start()
	s := startScenario(t, right.Fixture, front)
	s.bypass(proxy)
	s.survive("relayed", func() {
		_ = door.Config.Close()
		s.say("join")
	})
	s.judge()
}

func TestRoutesThatMustNotBeFollowed(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]bool{"to another server": false, "from https to http": true} {
		t.Run(name, func(t *testing.T) {
			right, wrong := startRouted(t, 1)
			stranger, door := newFront(t, servertest.Start(t, servertest.Options{}).Addr)
			proxy, front := newFront(t, wrong.Addrs()[0], right.Addrs()[0], door.Listener.Addr().String())
			door.Start()
			if secure {
				front.StartTLS()
			} else {
				front.Start()
			}
			s := startScenario(t, right.Fixture, front)
			testkit.Eventually(t, "the programs ask for routes", func() bool { return proxy.count("/routes") >= 3 })
			s.advance()
			s.say("join")
			s.judge()
			if n := stranger.count("/broker/"); n > stranger.count("/routes") || (secure && n > 0) {
				t.Errorf("%d requests have gone there", n)
			}
		})
	}
}

// One URL is a follower's, and the other leads to a server outside the routes, which says that it is a leader.
func TestRoutesWithOneURLOfAnotherServer(t *testing.T) {
	right, wrong := startRouted(t, 1)
	stranger, door := newFront(t, servertest.Start(t, servertest.Options{}).Addr)
	node, follower := newFront(t, right.Addrs()[0])
	follower.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/leader" {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else {
			node.ServeHTTP(w, r)
		}
	})
	door.Start()
	follower.Start()
	_, front := newFront(t, wrong.Addrs()[0], "http://"+right.Addrs()[0], follower.URL+`","`+door.URL)
	front.Start()
	s := startScenario(t, right.Fixture, front)
	testkit.Eventually(t, "the programs check the URLs", func() bool { return node.count("/routes") >= 3 })
	s.advance()
	s.say("join")
	s.advance()
	if stranger.count("/broker/") > stranger.count("/routes") {
		t.Fatalf("calls have gone there: %d of Go, %d of Python, %d of TypeScript",
			stranger.count("/go/"), stranger.count("/python/"), stranger.count("/typescript/"))
	}
	s.judge()
}

// A node that was removed still tells its cluster's name, and forwards nothing that would renew the routes.
func TestRoutesToANodeThatWasReplaced(t *testing.T) {
	right, wrong := startRouted(t, 1)
	node, door := newFront(t, right.Addrs()[0])
	proxy, front := newFront(t, wrong.Addrs()[0], right.Addrs()[0], door.Listener.Addr().String())
	var replaced atomic.Bool
	door.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if replaced.Load() && r.URL.Path != "/broker/routes" {
			http.Error(w, `{"error":"node_removed"}`, http.StatusServiceUnavailable)
		} else {
			node.ServeHTTP(w, r)
		}
	})
	listDoor := proxy.ModifyResponse
	proxy.ModifyResponse = func(r *http.Response) error {
		if replaced.Load() {
			return nil
		}
		return listDoor(r)
	}
	door.Start()
	front.Start()
	s := startScenario(t, right.Fixture, front)
	s.bypass(proxy)
	s.survive("replaced", func() {
		replaced.Store(true)
		s.say("join")
	})
	s.judge()
}
