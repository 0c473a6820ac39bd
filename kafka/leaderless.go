package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/slow"
	"ayder/netpoll"
)

// overtakingFor is how long a producer's batches may reach a new leader out of order.
const overtakingFor = 2 * time.Second

// Clients ask for the leader wherever they are connected, and stay there for as long as they get answers. So a node
// that cannot lead them to the leader hangs up. It needs to do that only after the requests that any node may get:
// the end of a term refuses every produce, fetch, join and heartbeat, also those that wait, and clients then ask.

// serve returns the response to req. With leave, the client must be disconnected after it, and it may be nil.
func (c *call) serve(a *api, req kmsg.Request) (resp kmsg.Response, leave bool) {
	if a.anyNode() {
		if resp, leave = c.askLeader(a, req); resp != nil {
			return resp, false
		}
	}
	if c.uncertain || (leave && c.wouldMislead(a)) {
		c.auditUnanswered(a, req)
		return nil, true
	}
	// A client that must leave gets its response too: it may know no other node yet.
	resp = req.ResponseKind()
	c.serveAudited(a, req, resp)
	if c.uncertain {
		return nil, true
	}
	return resp, leave
}

// askLeader returns the leader's response to req, or nil if this node is to serve it.
//
// Clients ask for the leader as soon as it has failed, which is before this node has noticed. Some then ask no more for
// seconds. So a leader is named only once it has confirmed that it leads, or if no other has followed in good time.
func (c *call) askLeader(a *api, req kmsg.Request) (resp kmsg.Response, leave bool) {
	for {
		st, change := c.awaitElection()
		leader := c.clusterOf(st).leader
		if leader == nil {
			return nil, true
		}
		var err error
		forwards := !leader.self && c.forwards(req, st)
		patience, cancel := context.WithTimeout(change, min(2*c.server.options.Election, electionWaitMax))
		switch {
		case forwards:
			c.timings.Forwarded = true
			c.YieldTurn(func() { resp, err = c.forward(change, req) })
		case !a.namesLeader():
		case leader.self:
			err = c.ConfirmLeading()
		default:
			c.timings.Forwarded = true
			c.YieldTurn(func() { _, _, err = c.relay(patience, kmsg.NewPtrDescribeClusterRequest()) })
		}
		if err != nil {
			c.server.options.Logger.Debug("cannot ask the leader for a Kafka client", "to", st.Leader, "error", err)
			c.uncertain = !a.namesLeader() && a.key != kmsg.DescribeConfigs
		}
		again := err != nil && !c.uncertain
		if again {
			c.awaitLeader(patience.Done())
		}
		cancel()
		if !again || change.Err() == nil {
			return resp, forwards && err != nil
		}
	}
}

// wouldMislead reports whether a response would show a cluster without topics and nodes, because this node has never
// had the log. librdkafka would then try no other node.
func (c *call) wouldMislead(a *api) bool {
	describesCluster := a.key == kmsg.Metadata || a.key == kmsg.DescribeCluster
	return describesCluster && errors.Is(c.server.broker.CheckHasLog(), problem.NoLeader)
}

// awaitElection returns the cluster's status, once this node knows a leader or has known none for Options.Election. So
// a short election disconnects nobody, and clients hear of its winner at once.
func (c *call) awaitElection() (*broker.Status, *broker.ChangeSignal) {
	for s := c.server; ; {
		change := s.broker.NextLeaderChange()
		st := s.broker.Status()
		left := min(s.options.Election, electionWaitMax) - time.Duration(netpoll.Now()-change.Began)
		if st.Leader != "" || left <= 0 {
			return st, change
		}
		election, cancel := context.WithTimeout(change, left)
		c.awaitLeader(election.Done())
		cancel()
	}
}

// awaitLeader waits until over is closed, and counts that as a wait for the leader.
func (c *call) awaitLeader(over <-chan struct{}) {
	c.YieldTurn(func() { <-over })
	c.timings.Queued, c.timings.Started = slow.ForLeader, netpoll.Now()
}

// isFranzGo reports whether an ApiVersions request names that client's software.
func isFranzGo(request []byte) bool {
	var req kmsg.ApiVersionsRequest
	_, body, ok := splitRequest(request, &req)
	return ok && req.ReadFrom(body) == nil && req.ClientSoftwareName == "kgo"
}

const leaderlessReason = "this node cannot reach a leader"

// leaveUnanswered ends a connection whose request for metadata gets no response. If franz-go has not logged in, it
// would take a hang-up for a missing login, and fail its records. So it is left to time out, as it is by a Kafka broker
// that is not ready.
func (c *conn) leaveUnanswered() {
	if !c.franzGo || c.step == loggedIn {
		c.disconnectSoon()
		return
	}
	c.step = rejected
	c.warn(leaderlessReason, leaderlessReason)
}

// disconnectSoon serves nothing more, and disconnects the client a moment later. librdkafka reads the response on
// another thread, and must have learned of the other nodes first: otherwise it reports that all are down, at which kcat
// exits.
func (c *conn) disconnectSoon() {
	l := c.loop
	c.step = rejected
	l.broker.SetTimer(&c.pause, l.net.Now()+int64(disconnectDelay), func(int64) {
		c.disconnect(leaderlessReason)
	})
}
