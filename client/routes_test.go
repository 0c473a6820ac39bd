package client

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// site is the clusters g, a and b. A host's first letter is its cluster.
type site struct {
	mu     sync.Mutex
	routes string
	silent string // the hosts that never respond
	log    string
}

func (s *site) change(f func()) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) count(text string) (n int) {
	s.change(func() { n = strings.Count(s.log, text) })
	return n
}

func (s *site) serve(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	s.log += r.Host + r.URL.Path + "\n"
	silent, routes := strings.Contains(s.silent, r.Host), s.routes
	s.mu.Unlock()
	switch {
	case silent:
		<-r.Context().Done()
		return nil, io.EOF
	case r.URL.Path == "/broker/routes":
		return respond(200, `{"cluster":"`+r.Host[:1]+`","routes":[`+routes+`{"prefix":"a.","cluster":"a"},
			{"prefix":"a.b","cluster":"b"},{"prefix":"","cluster":"g"}],"clusters":[{"name":"g","urls":["http://g1"]},
			{"name":"a","urls":["http://a1"]},{"name":"b","urls":["http://b1","http://b2"]}]}`)
	case strings.HasSuffix(r.URL.Path, "/dead"):
		return respond(503, `{"error":"cluster_unreachable"}`, clusterHeader, "b")
	case r.Host[0] == 'g' && strings.Contains(r.URL.Path, "a."):
		return respond(200, `{}`, clusterHeader, "a")
	}
	return respond(200, `{}`)
}

// mustReach makes a call, which must go to host without delay.
func (s *site) mustReach(t *testing.T, c *Client, host string, q Request) {
	t.Helper()
	before, start := s.count(host+q.Path), time.Now()
	if _, err := c.Do(t.Context(), q); err != nil || s.count(host+q.Path) != before+1 || time.Since(start) > 0 {
		t.Fatalf("%s has not gone to %s at once: %v, %v\n%s", q.Path, host, time.Since(start), err, s.log)
	}
}

var inA = Request{Path: "/kv/a.x/k"}

func TestCallsGoToTheClusterOfTheirName(t *testing.T) {
	s := &site{silent: "b1"}
	simulate(t, "g0", Options{}, s.serve, func(t *testing.T, c *Client) {
		s.mustReach(t, c, "g0", Request{Path: "/kv/x/k"})
		if s.count("/routes") > 0 {
			t.Error("it has asked for routes before any call was forwarded")
		}
		s.mustReach(t, c, "g0", inA)
		time.Sleep(probeTimeout)
		for path, host := range map[string]string{
			"/kv/a.x/k": "a1", "/broker/topics/a.b/produce": "b2", "/broker/consume/a.x/a.b/0": "a1",
			"/broker/queues/x/a.b": "g1", "/v1/stream/a.b/1": "b2", "/broker/topics": "g0",
		} {
			s.mustReach(t, c, host, Request{Path: path})
		}
		s.mustReach(t, c, "a1", Request{Path: "/broker/groups/x/poll", Header: http.Header{topicHeader: {"a.x"}}})
		s.mustReach(t, c, "b2", Request{Path: "/broker/topics", Header: http.Header{clusterHeader: {"b"}}})
		_, err := c.Atomic(t.Context(), []Op{PutOp("a.x", "k", nil)})
		if err != nil || s.count("a1/broker/atomic") != 1 {
			t.Errorf("an atomic write has not gone to its cluster: %v", err)
		}

		s.change(func() { s.routes = `{"prefix":"extra.","cluster":"a"},` })
		time.Sleep(routesEvery)
		s.mustReach(t, c, "g1", Request{Path: "/kv/extra.x"})
		s.mustReach(t, c, "a1", Request{Path: "/kv/extra.x"})
	})
}

func TestNoRedirectsLearnsNoRoutes(t *testing.T) {
	s := &site{}
	simulate(t, "g0", Options{NoRedirects: true}, s.serve, func(t *testing.T, c *Client) {
		s.mustReach(t, c, "g0", inA)
		s.mustReach(t, c, "g0", inA)
	})
}

func TestSilentURLsDelayOneCall(t *testing.T) {
	s := &site{}
	simulate(t, "g0", Options{}, s.serve, func(t *testing.T, c *Client) {
		s.mustReach(t, c, "g0", inA)
		s.change(func() { s.silent = "a1" })
		if _, err := c.Do(t.Context(), inA); err != nil || s.count("a1/kv") != 1 {
			t.Fatalf("%v\n%s", err, s.log)
		}
		for range 100 {
			s.mustReach(t, c, "g0", inA)
			time.Sleep(routesEvery / 10)
		}
		if fetches, checks := s.count("g0/broker/routes"), s.count("a1/broker/routes"); fetches > 12 || checks > 12 {
			t.Errorf("%d fetches and %d checks in ten periods", fetches, checks)
		}
		time.Sleep(2 * routesEvery)
		s.change(func() { s.silent = "" })
		_, _ = c.Do(t.Context(), inA)
		s.mustReach(t, c, "a1", inA)
	})
}

func TestADeadClusterMovesNoOtherCalls(t *testing.T) {
	s := &site{silent: "a1 b1 b2 g9"}
	simulate(t, "g0,g9", Options{RetryFor: -1}, s.serve, func(t *testing.T, c *Client) {
		s.mustReach(t, c, "g0", inA)
		if _, err := c.Do(t.Context(), Request{Path: "/kv/a.b/dead"}); err == nil {
			t.Error("the call has succeeded")
		}
		s.mustReach(t, c, "g0", inA)
		s.mustReach(t, c, "g0", Request{Path: "/broker/topics"})
	})
}

// A program may close its client right after the first forwarded call.
func TestCloseWhileRoutesAreFetched(t *testing.T) {
	s := &site{}
	slow := func(r *http.Request) (*http.Response, error) {
		time.Sleep(time.Millisecond)
		return s.serve(r)
	}
	simulate(t, "g0", Options{}, slow, func(t *testing.T, c *Client) {
		_, _ = c.Do(t.Context(), inA)
		c.Close()
		time.Sleep(time.Second)
		if s.count("/routes") > s.count("g0/broker/routes") {
			t.Errorf("a closed client has connected to further servers:\n%s", s.log)
		}
	})
}

// Behind NAT, a listed URL may lead to another server, which leads its own cluster.
func TestAURLThatHasMissedItsCheckGetsNoCalls(t *testing.T) {
	s := &site{}
	var down atomic.Bool
	late := func(r *http.Request) (*http.Response, error) {
		switch r.Host + r.URL.Path {
		case "b2/broker/routes":
			return after(2*probeTimeout, r)
		case "b1/leader":
			return respond(503, `{}`)
		case "b1/kv/a.b/k":
			if down.Swap(false) {
				return respond(503, `{"error":"no_leader"}`)
			}
		}
		return s.serve(r)
	}
	simulate(t, "g0", Options{}, late, func(t *testing.T, c *Client) {
		s.mustReach(t, c, "g0", inA)
		for i := range 3 {
			time.Sleep(routesEvery)
			down.Store(i == 2)
			if _, err := c.Do(t.Context(), Request{Method: http.MethodPut, Path: "/kv/a.b/k"}); err != nil {
				t.Fatal(err)
			}
		}
		if s.count("b1/kv") != 3 {
			t.Errorf("not all writes have gone to b1:\n%s", s.log)
		}
	})
}
