package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// server is one of the addresses that the client was given or has learned.
type server struct {
	*url.URL
	client     *Client // whose ring it is in
	idle       connPool
	next       *server
	alive      atomic.Bool // it has responded since it last failed
	rechecking atomic.Bool
	unproven   atomic.Bool // it is a learned address that has not answered as its cluster, so it gets no calls

	takesBinary atomic.Bool // it has said so; a gateway or a mock that does not gets only lines

	pathChecked atomic.Bool // it is known whether a proxy takes the URL's path off
	pathDropped atomic.Bool // none does; set before pathChecked

	probing  chan struct{} // a lock, held during a probe, so that the requests that wait for this server share it
	probedAt time.Time
	leader   *server
	silent   bool

	asking atomic.Pointer[leaderRequest] // the one in flight
}

// leaderRequest is one GET /leader.
type leaderRequest struct {
	done   chan struct{}
	status int
}

// failOver switches to the server after s, unless another call already has.
func (c *Client) failOver(s *server) {
	s.alive.Store(false)
	next := s.next
	for next != s && next.unproven.Load() {
		next = next.next
	}
	if c.current.CompareAndSwap(s, next) {
		c.checked.Store(nil)
	}
}

// checkHealth returns an error unless s responds within limit.
func (c *Client) checkHealth(ctx context.Context, s *server, limit time.Duration) error {
	w := c.watch(ctx, s, 0, 0, limit)
	defer w.stop()
	_, err := c.status(w.ctx, s, "/health")
	if err == nil {
		s.alive.Store(true)
	}
	return err
}

// recheck looks into s in the background after a caller has stopped waiting for it. Otherwise calls that always end
// before their watchdogs act would stay with a dead server for good.
func (c *Client) recheck(s *server) {
	if len(c.servers) == 1 || s.rechecking.Swap(true) {
		return
	}
	go func() {
		defer s.rechecking.Store(false)
		if leader, _ := c.successor(s); leader != nil {
			c.current.CompareAndSwap(s, leader)
		} else if c.checkHealth(context.Background(), s, c.options.Timeout/healthShare) != nil {
			c.failOver(s)
		}
	}()
}

// prefer switches from s to the server of a URL, if that is listed.
func (c *Client) prefer(s *server, target string) {
	for _, other := range c.servers {
		if strings.HasPrefix(target+"/", other.baseURL().String()+"/") {
			c.current.CompareAndSwap(s, other)
		}
	}
}

// preferLeader switches from s to the leader if that is among the servers, which saves writes a hop through a follower.
// It never delays a request.
//
// Asking for a redirect would find any leader, but from behind a load balancer its address may be unreachable.
func (c *Client) preferLeader(s *server) {
	last := c.checked.Load()
	if len(c.servers) == 1 || (last != nil && time.Since(*last) < leaderEvery) {
		return
	}
	if c.checked.CompareAndSwap(last, new(time.Now())) {
		go func() {
			if leader, _ := c.successor(s); leader != nil {
				c.current.CompareAndSwap(s, leader)
			}
		}()
	}
}

// successor returns the server that leads instead of s, if any, and whether s is silent even when asked about that.
func (c *Client) successor(s *server) (leader *server, silent bool) {
	s.probing <- struct{}{}
	defer func() { <-s.probing }()
	if time.Since(s.probedAt) >= probeGrace {
		s.leader, s.silent = c.probe(s)
		s.probedAt = time.Now()
	}
	return s.leader, s.silent
}

// probe asks all servers at once. A node claims to lead only while no other can.
func (c *Client) probe(s *server) (leader *server, silent bool) {
	own, others := make(chan int, 1), make(chan *server, len(c.servers))
	start := time.Now()
	for _, asked := range c.servers {
		go func() {
			switch status := c.leaderStatus(asked); {
			case asked == s:
				own <- status
			case status == http.StatusOK && !asked.unproven.Load():
				others <- asked
			default:
				others <- nil
			}
		}()
	}
	for i := 1; i < len(c.servers) && leader == nil; i++ {
		leader = <-others
	}
	if leader == nil {
		return nil, false
	}
	select {
	case status := <-own:
		if status == http.StatusOK { // They are not one cluster, or two addresses lead to one node.
			return nil, false
		}
		return leader, status == 0
	case <-time.After(probeGrace + time.Since(start)):
		return leader, true
	}
}

// leaderStatus returns the status of GET /leader, or 0 without an answer in time.
func (c *Client) leaderStatus(s *server) int {
	r := c.askLeader(s)
	select {
	case <-r.done:
		return r.status
	case <-time.After(probeTimeout):
		return 0
	}
}

// askLeader returns the request that is in flight, or a new one. It outlives its callers' patience, because each new
// one would leave another connection in a frozen server's accept queue.
func (c *Client) askLeader(s *server) *leaderRequest {
	r := &leaderRequest{done: make(chan struct{})}
	for !s.asking.CompareAndSwap(nil, r) {
		if other := s.asking.Load(); other != nil {
			return other
		}
	}
	go func() {
		defer close(r.done)
		defer s.asking.Store(nil)
		ctx, cancel := context.WithTimeout(context.Background(), probeLifetime)
		defer cancel()
		r.status, _ = c.status(ctx, s, "/leader")
	}()
	return r
}
