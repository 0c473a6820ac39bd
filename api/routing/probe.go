package routing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"ayder/api/proxy"
	"ayder/netpoll"
)

const (
	watchEvery   = time.Second
	probeTimeout = 5 * time.Second             // after which a node counts as silent
	silentFor    = probeTimeout + 2*watchEvery // by then a later probe has ended, if there are requests
	probeBytes   = 1 << 10                     // of an answer's body, that are read to keep the connection
)

// Status is how a cluster is doing, as this node sees it.
type Status struct {
	State  string `json:"state"`
	Leader string `json:"leader,omitempty"`
	Reason string `json:"reason,omitempty"`

	released bool // its leader has the same routes, and has given up what they take from it
}

const (
	stateOK          = "ok"
	stateChanging    = "changing"
	stateDiffers     = "routes_differ"
	stateNoLeader    = "no_leader"
	stateUnreachable = "unreachable"
)

// Report is the header line of GET /leader by which other clusters know this node's routes.
func (r *Router) Report() string {
	v := r.View()
	return fmt.Sprintf("Ayder-Routes: %s %s\r\n", Mark(v.Self, v.Hash), r.stage(v))
}

// Mark names a cluster and its routes. A forwarded request has that of the cluster which it is meant for.
func Mark(cluster, hash string) string { return cluster + " " + hash }

// Watch has the cluster's nodes probed, unless that was just done. Requests call it when they begin and while they
// wait, so an idle cluster is not probed. It does not block.
func (c *Cluster) Watch() {
	last, now := c.watchedAt.Load(), netpoll.Now()
	if (last == 0 || now-last >= int64(watchEvery)) && c.watchedAt.CompareAndSwap(last, now) {
		go c.check(context.Background(), "")
	}
}

// Check tells an operator how c is doing. This cluster is not well while this node's file is not in effect.
func (r *Router) Check(ctx context.Context, v *View, c *Cluster) Status {
	s := c.check(ctx, v.Hash)
	if c.Name != v.Self {
		return s
	}
	c.remote.Transport.CloseIdleConnections() // or a node that is scraped would always be its own client
	if s.State == stateOK {
		if t, err := r.read(); err != nil || t.Hash != v.Hash {
			s.State, s.Reason = stateChanging, "this node has yet to load its file, or has refused it; see its log"
		}
	}
	return s
}

// check asks all nodes at once, and compares the leader's routes with hash. Later requests go to that leader.
func (c *Cluster) check(ctx context.Context, hash string) Status {
	answers := make(chan Status, len(c.nodes))
	for i := range c.nodes {
		go func() { answers <- c.probe(i, hash) }()
	}
	best := Status{State: stateUnreachable, Reason: errSilent.Error()}
	for i := 0; i < len(c.nodes) && best.Leader == ""; i++ {
		select {
		case s := <-answers:
			if s.State != stateUnreachable || best.State == stateUnreachable {
				best = s
			}
		case <-ctx.Done():
		}
	}
	return best
}

func (c *Cluster) probe(i int, hash string) Status {
	n := c.nodes[i]
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/leader", nil)
	if err != nil {
		return Status{State: stateUnreachable, Reason: err.Error()}
	}
	began := time.Now()
	response, err := c.remote.Transport.RoundTrip(request)
	// A node that refuses connections may be stopping, and still answers the requests that it has.
	n.note(began, ctx.Err() != nil || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH))
	if err != nil {
		return Status{State: stateUnreachable, Reason: err.Error()}
	}
	defer response.Body.Close()
	c.proxy.Reached(n.Target)
	_, _ = io.CopyN(io.Discard, response.Body, probeBytes)
	report := response.Header.Get("Ayder-Routes")
	if response.StatusCode == http.StatusOK {
		c.current.Store(int32(i))
	} else if report == "" { // a leader at its limit of connections still reports, but wants no more requests
		return Status{State: stateNoLeader, Reason: errNoLeader.Error()}
	}
	s := c.judge(report, hash)
	s.Leader = n.URL()
	return s
}

// judge reads a leader's Report.
func (c *Cluster) judge(report, hash string) Status {
	switch words := strings.Fields(report); {
	case len(words) < 3:
		return Status{State: stateDiffers, Reason: "its leader has no --routes-file"}
	case words[0] != c.Name:
		return Status{State: stateDiffers, Reason: "its URL leads to cluster " + words[0]}
	case words[1] != hash:
		return Status{State: stateDiffers, Reason: "its leader has other routes; its log says if it has refused these"}
	case words[2] == stageTaking:
		return Status{State: stateChanging, Reason: "it waits for the others to accept the routes", released: true}
	case words[2] != stageDone:
		return Status{State: stateChanging, Reason: "it cannot accept the routes yet; its leader's log says why"}
	}
	return Status{State: stateOK, released: true}
}

var errSilent = errors.New("it does not respond")

// node is one URL of a cluster. Requests have no timeout here, because a node that lives keeps its own. They end when
// a probe finds the node silent, as a frozen process or a dead machine is.
type node struct {
	proxy.Target

	mu                sync.Mutex
	heardAt, silentAt time.Time
	lives             context.Context // ends with the next silence; nil until a request needs it
	end               context.CancelFunc
}

// note takes the outcome of a probe. One that was lost says nothing if a later one has got through.
func (n *node) note(began time.Time, silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !silent {
		n.heardAt, n.silentAt = time.Now(), time.Time{}
	} else if began.After(n.heardAt) {
		n.silentAt = time.Now()
		if n.lives != nil {
			n.end()
			n.lives = nil
		}
	}
}

func (n *node) do(
	ctx context.Context, p *proxy.Proxy, r *proxy.Request, stream func(*proxy.Answer),
) (*proxy.Answer, error) {
	n.mu.Lock()
	if n.lives == nil {
		n.lives, n.end = context.WithCancel(context.Background())
	}
	lives, silent := n.lives, time.Since(n.silentAt) < silentFor
	n.mu.Unlock()
	if silent {
		return nil, fmt.Errorf("%w: %w", proxy.ErrNotSent, errSilent)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(lives, cancel)()
	a, err := p.Do(ctx, n.Target, r, stream)
	if err != nil && ctx.Err() != nil && !errors.Is(err, proxy.ErrNotSent) {
		err = errSilent
	}
	return a, err
}
