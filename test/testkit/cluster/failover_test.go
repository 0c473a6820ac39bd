package cluster

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"ayder/test/testkit"
)

// played is a cluster whose nodes redirect to its leader. The leader first responds with the statuses in refusals.
type played struct {
	*Cluster
	servers  []*httptest.Server
	refusals chan int

	leader, requests, connections atomic.Int32
}

func play(t *testing.T) *played {
	p := &played{Cluster: &Cluster{}, refusals: make(chan int, 10)}
	p.Dial = func(addr string) (*testkit.Client, error) { p.connections.Add(1); return testkit.Dial(addr) }
	for i := range int32(3) {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.requests.Add(1)
			switch leader := p.leader.Load(); {
			case leader < 0: // each takes the next one for the leader
				http.Redirect(w, r, "http://"+p.Addrs()[(i+1)%3], http.StatusTemporaryRedirect)
			case leader != i:
				http.Redirect(w, r, "http://"+p.Addrs()[leader], http.StatusTemporaryRedirect)
			case len(p.refusals) > 0:
				w.WriteHeader(<-p.refusals)
			}
		}))
		t.Cleanup(s.Close)
		p.servers = append(p.servers, s)
		node := &Node{Host: testkit.Loopback, HTTPPort: s.Listener.Addr().(*net.TCPAddr).Port}
		p.Change(func() { p.Nodes = append(p.Nodes, node) })
	}
	return p
}

func TestAClientFollowsTheLeader(t *testing.T) {
	p := play(t)
	c := p.NewClient(0)
	c.KeepAlive = true
	defer c.Close()
	want := func(status int) {
		t.Helper()
		if r, err := c.Do(t.Context(), "POST", "/", nil); err != nil || r.Status != status {
			t.Fatalf("%s, %v; want %d", &r, err, status)
		}
	}
	p.leader.Store(2)
	want(200)
	requests, connections := p.requests.Load(), p.connections.Load()
	want(200)
	if p.requests.Load() != requests+1 || p.connections.Load() != connections {
		t.Error("the client has not stayed with the leader")
	}
	p.servers[2].Close()
	p.leader.Store(1)
	for _, status := range []int{503, 429, 504, 400} {
		p.refusals <- status
	}
	want(400)
	want(200)
}

func TestRedirectsInACircleEnd(t *testing.T) {
	p := play(t)
	p.leader.Store(-1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := p.NewClient(0).Do(ctx, "POST", "/", nil); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
