package clients

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/cluster"
	"ayder/server/servertest"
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
			if door.Start(); secure {
				front.StartTLS()
			} else {
				front.Start()
			}
			s := startScenario(t, right.Fixture, front)
			testkit.Eventually(t, "the programs ask for routes", func() bool { return proxy.count("/routes") >= 3 })
			s.advance()
			s.say("join")
			s.judge()
			if n := stranger.count("/broker/"); n > stranger.count("/routes") || secure && n > 0 {
				t.Errorf("%d requests have gone there", n)
			}
		})
	}
}
