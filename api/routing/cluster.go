package routing

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/backoff"
	"ayder/internal/budget"
	"ayder/internal/remote"
)

const (
	electionPause = 50 * time.Millisecond  // between two rounds over the nodes of a cluster that has no leader
	downFor       = 100 * time.Millisecond // after a request has given up, the next are refused without a try
)

// Cluster is the way to one cluster. It shares no connections and no queue with the others, so its trouble is not
// theirs. Any goroutine may use it.
type Cluster struct {
	Name string
	*counts
	options  *Options
	remote   *remote.Remote
	connsMax int
	proxy    *proxy.Proxy
	answers  *budget.Semaphore // see proxy.Request.Transit
	nodes    []*node

	current   atomic.Int32 // index of the node to try first; a hint, so requests may overwrite each other's
	watchedAt atomic.Int64 // see Watch

	mu           sync.Mutex
	failingSince time.Time // zero once a request has got through
	failedAt     time.Time
	down         error // why the last request has given up, if it has
}

// counts outlast a reload.
type counts struct {
	requests, failures atomic.Uint64
	bodyBytes          atomic.Int64 // of the large requests that are under way
}

// cluster makes a Cluster from its line in the remotes file.
func (r *Router) cluster(name string, connsMax int) (*Cluster, error) {
	o := &r.options
	line, err := o.Remotes.Find(name)
	if err != nil {
		return nil, err
	}
	if line.HasProxy() {
		return nil, fmt.Errorf("remote %q is a cluster, and requests are not forwarded through a proxy", name)
	}
	c := &Cluster{Name: name, counts: new(counts), options: o, remote: line, connsMax: connsMax}
	c.answers = budget.NewSemaphore(2 * o.AnswerBytes) // a token gets half of what is free
	for _, u := range line.URLs {
		if strings.Trim(u.Path, "/") != "" || u.Scheme != line.URLs[0].Scheme {
			return nil, fmt.Errorf("remote %q is a cluster, so its URLs must have the same scheme and no path", name)
		}
		port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
		to := proxy.Target{Addr: net.JoinHostPort(u.Hostname(), port), TLS: u.Scheme == "https"}
		c.nodes = append(c.nodes, &node{Target: to})
	}
	c.proxy = proxy.New(proxy.Options{
		ConnsMax: connsMax, IdleTimeout: o.IdleTimeout, Logger: o.Logger.With("cluster", name),
		TLS: func(host string) *tls.Config {
			config := line.Transport.TLSClientConfig.Clone()
			config.ServerName = host
			return config
		},
	})
	return c, nil
}

// URLs returns those of the cluster's nodes.
func (c *Cluster) URLs() (urls []string) {
	for _, n := range c.nodes {
		urls = append(urls, n.URL())
	}
	return urls
}

// Leader returns the node that most probably leads. A request that came over TLS stays on TLS or is refused.
func (c *Cluster) Leader(secure bool) (proxy.Target, error) {
	to := c.nodes[c.current.Load()].Target
	c.Watch()
	if secure && !to.TLS {
		return to, wire.ErrNoHTTPS.With(
			"This request came over TLS, but --remotes-file has no https URLs for cluster %s", c.Name)
	}
	return to, nil
}

// Do is proxy.Proxy.Do for whichever node serves the request. It waits through an election. With once, the request is
// not sent again after a node may have received it. Errors are fit for the client.
func (c *Cluster) Do(
	ctx context.Context, r *proxy.Request, token any, once bool, stream func(*proxy.Answer),
) (a *proxy.Answer, err error) {
	c.requests.Add(1)
	defer func() {
		if (err != nil && ctx.Err() == nil) || (err == nil && a.Refuses(problem.RoutesDiffer)) {
			c.failures.Add(1)
		}
	}()
	if size := int64(r.UploadBytes); size > 0 {
		defer c.bodyBytes.Add(-size)
		if held := c.bodyBytes.Add(size); held > max(size, c.options.BodyBytes) {
			return nil, problem.Overloaded.With(
				"too many large bodies are on their way to cluster %s; send them there, or see --upload-bytes", c.Name)
		}
	}
	r.Transit, r.TransitMax = c.answers.Claim(token), c.options.AnswerBytes
	var wait electionWait
	for err = c.refusal(); err == nil; {
		a, err = c.round(ctx, r, once, stream)
		if missed, is := err.(unserved); is {
			err = c.awaitElection(ctx, missed.error, &wait)
		} else {
			return a, err
		}
	}
	return nil, err
}

// unserved says why no node has served a request. It may be sent again.
type unserved struct{ error }

var errNoLeader = errors.New("none of its listed nodes leads")

// round offers the request to one node after the other. A follower passes it on to its leader, if it can.
func (c *Cluster) round(
	ctx context.Context, r *proxy.Request, once bool, stream func(*proxy.Answer),
) (*proxy.Answer, error) {
	var why error
	var noRoom *proxy.Answer
	first := int(c.current.Load())
	for i := range c.nodes {
		at := (first + i) % len(c.nodes)
		a, err := c.nodes[at].do(ctx, c.proxy, r, stream)
		unsent := errors.Is(err, proxy.ErrNotSent)
		switch {
		case err == nil && (a.Status == wire.ErrRedirect.Status || a.Refuses(problem.NodeRemoved)):
			why = errNoLeader
		case err == nil && a.RefusesConn():
			noRoom = a
		case err == nil:
			c.current.CompareAndSwap(int32(first), int32(at))
			c.mu.Lock()
			c.failingSince = time.Time{}
			c.mu.Unlock()
			return a, nil
		case errors.Is(err, proxy.ErrFull), errors.Is(err, proxy.ErrBusy):
			return nil, problem.Overloaded.With("cluster %s: %v", c.Name, err)
		case r.Write && !unsent:
			return nil, problem.LeadershipLost.With("The write was forwarded to cluster %s, which did not respond: "+
				"it may or may not have been committed; retry with the same idempotency_key", c.Name)
		case ctx.Err() != nil, once && !unsent, a != nil && a.Stream:
			return nil, c.unreachable(err)
		default:
			why = cmp.Or(why, err)
		}
	}
	if noRoom != nil { // the cluster is not down, and the connections that are open still serve
		return noRoom, nil
	}
	return nil, unserved{why}
}

func (c *Cluster) unreachable(why error) error {
	return problem.ClusterUnreachable.With("cluster %s cannot be reached: %v", c.Name, why)
}

// refusal spares this node a round for every request while the cluster is down.
func (c *Cluster) refusal() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.failedAt) < downFor {
		return c.down
	}
	return nil
}

// electionWait bounds one request's wait. The cluster's clock cannot: slow rounds and others' answers restart it.
type electionWait struct {
	since, failedAt time.Time
	renewed         bool
}

// over notes a failed round, and reports whether the request has waited for longer than an election. A long round
// begins the wait anew, because a leader may have held a poll. It does so once, because the nodes may just be slow.
func (w *electionWait) over(election time.Duration) bool {
	now := time.Now()
	if w.since.IsZero() {
		w.since = now
	} else if !w.renewed && now.Sub(w.failedAt) > election {
		w.since, w.renewed = now, true
	}
	w.failedAt = now
	return now.Sub(w.since) > election
}

// awaitElection pauses if another round may succeed, and otherwise returns the refusal. The time counts from the
// cluster's first failure, so one that has long been without a leader holds no requests.
func (c *Cluster) awaitElection(ctx context.Context, why error, wait *electionWait) error {
	over := wait.over(c.options.Election)
	c.mu.Lock()
	if c.failingSince.IsZero() || time.Since(c.failedAt) > c.options.Election { // the last outage may be long over
		c.failingSince = time.Now()
	}
	c.failedAt, c.down = time.Now(), nil
	if why != errNoLeader || over || time.Since(c.failingSince) > c.options.Election {
		defer c.mu.Unlock()
		c.down = c.unreachable(why)
		return c.down
	}
	c.mu.Unlock()
	if !backoff.Sleep(ctx, electionPause) {
		return c.unreachable(why)
	}
	return nil
}
