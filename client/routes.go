package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	clusterHeader = "Ayder-Cluster"
	topicHeader   = "Ayder-Topic"
)

// namedPaths are followed by the name of a topic, a namespace or a stream.
var namedPaths = []string{"/broker/topics/", "/broker/consume/", "/broker/queues/", "/kv/", "/v1/stream/"}

// routes say which cluster has which names. They only save a hop, since any server passes a call on.
type routes struct {
	Cluster  string // of the server that was asked
	Routes   []struct{ Prefix, Cluster string }
	Clusters []struct {
		Name string
		URLs []string
	}
	byName map[string]*cluster
}

// cluster has two clients of its own, so that its failures move no other cluster's calls.
type cluster struct {
	name      string
	urls      []string
	own       *Client     // of its nodes
	relayed   *Client     // of the given servers
	reachable atomic.Bool // a hint: one of its nodes has answered the last check
	checking  backgroundTask
}

// clientFor returns the client that is to make a call's next attempt.
func (c *Client) clientFor(q *Request) *Client {
	known := c.routes.Load()
	if known == nil {
		return c
	}
	to := known.byName[known.clusterOf(q)]
	if to == nil {
		return c
	}
	to.checking.start(routesEvery, to.check)
	if to.reachable.Load() {
		return to.own
	}
	return to.relayed
}

func (r *routes) clusterOf(q *Request) string {
	cluster := q.Header.Get(clusterHeader)
	name := q.routedBy()
	longest := -1
	if cluster != "" || name == "" {
		return cluster
	}
	for _, route := range r.Routes {
		if len(route.Prefix) > longest && strings.HasPrefix(name, route.Prefix) {
			cluster, longest = route.Cluster, len(route.Prefix)
		}
	}
	return cluster
}

// routedBy returns the name that decides on q's cluster, or "" if only the server can tell.
func (q *Request) routedBy() string {
	if q.name != "" {
		return q.name
	}
	for _, path := range namedPaths {
		if name, ok := strings.CutPrefix(q.Path, path); ok {
			if path != "/v1/stream/" {
				name, _, _ = strings.Cut(name, "/")
			}
			name, _ = url.PathUnescape(name)
			return name
		}
	}
	return q.Header.Get(topicHeader)
}

// learnFrom has the routes of s fetched in the background, unless they are recent.
func (c *Client) learnFrom(s *server) {
	if !c.options.NoRedirects {
		c.root.closed.Store(false)
		c.root.learning.start(routesEvery, func() { c.root.learn(s) })
	}
}

// learn takes the routes of s. After a failure, a later call tries again.
func (c *Client) learn(s *server) {
	fresh, err := s.askRoutes(c.options.Timeout)
	if c.closed.Load() {
		s.client.closeIdle()
		return
	} else if err != nil {
		return
	}
	secure := slices.ContainsFunc(c.servers, func(s *server) bool { return s.Scheme == "https" })
	old := c.routes.Load()
	fresh.byName = map[string]*cluster{}
	for _, listed := range fresh.Clusters {
		if old != nil && old.byName[listed.Name] != nil && slices.Equal(old.byName[listed.Name].urls, listed.URLs) {
			fresh.byName[listed.Name] = old.byName[listed.Name]
			continue
		}
		urls, _ := ParseServers(strings.Join(listed.URLs, ","))
		urls = slices.DeleteFunc(urls, func(u *url.URL) bool { return secure && u.Scheme != "https" })
		if len(urls) > 0 {
			fresh.byName[listed.Name] = c.newCluster(listed.Name, listed.URLs, urls)
		}
	}
	c.routes.Store(fresh)
}

func (c *Client) newCluster(name string, listed []string, usable []*url.URL) *cluster {
	var given []*url.URL
	for s := c.current.Load(); len(given) < len(c.servers); s = s.next {
		given = append(given, s.baseURL())
	}
	to := &cluster{name: name, urls: listed, own: newClient(usable, c.options), relayed: newClient(given, c.options)}
	for _, part := range []*Client{to.own, to.relayed} {
		part.root, part.tokens = c, c.tokens
		part.cluster = to
		part.options.FailFast = false
	}
	for _, s := range to.own.servers {
		s.unproven.Store(true)
	}
	to.checking.start(0, to.check) // The given servers may be gone by the time of its first call.
	return to
}

// check finds out whether the cluster's URLs lead to it from here. Behind NAT they lead nowhere, or to another server.
// Such a stranger would take calls if it leads, so a URL is used only after it has named the cluster.
func (to *cluster) check() {
	found, before := make(chan *server, len(to.own.servers)), to.reachable.Load()
	var stranger atomic.Bool // set before its probe reports
	for _, s := range to.own.servers {
		go func() {
			switch says, err := s.askRoutes(probeTimeout); {
			case err == nil && says.Cluster == to.name:
				s.unproven.Store(false)
				found <- s
				return
			case before && errors.Is(err, Code("rate_limited")):
				found <- s
				return
			case err == nil || errors.Is(err, ErrUnauthorized) || errors.Is(err, Code("not_found")):
				stranger.Store(true)
				s.unproven.Store(true)
				to.own.failOver(s)
			}
			found <- nil
		}()
	}
	var s *server
	for i := 0; i < len(to.own.servers) && (s == nil || !before); i++ {
		s = cmp.Or(s, <-found)
	}
	if s != nil && !before {
		to.own.current.Store(s)
	}
	to.reachable.Store(s != nil && !stranger.Load())
}

// failed reconsiders the way to the cluster. A relayed call does not wait for URLs that may never answer.
func (to *cluster) failed(ctx context.Context) {
	done := to.checking.start(probeGrace, to.check)
	if to.reachable.Load() {
		to.own.learnFrom(to.relayed.servers[rand.N(len(to.relayed.servers))]) // Its nodes may have been replaced.
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

func (s *server) askRoutes(limit time.Duration) (*routes, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	resp, err := s.client.send(ctx, s.client.probeRequest(), s.baseURL().String()+"/broker/routes")
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, readError(resp)
	}
	defer resp.Body.Close()
	r := new(routes)
	return r, json.NewDecoder(io.LimitReader(resp.Body, routesBytesMax)).Decode(r)
}

// backgroundTask is work in the background that many calls may ask for.
type backgroundTask struct {
	mu      sync.Mutex
	running bool
	endedAt time.Time
	done    chan struct{}
}

// start runs work, unless it is running or has ended less than rest ago. The channel closes when the latest run ends.
func (c *backgroundTask) start(rest time.Duration, work func()) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running && time.Since(c.endedAt) >= rest {
		c.running, c.done = true, make(chan struct{})
		go func() {
			work()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.running, c.endedAt = false, time.Now()
			close(c.done)
		}()
	}
	return c.done
}
