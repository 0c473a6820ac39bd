package kafka

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/slow"
	"ayder/netpoll"
)

// Clients ask for the leader wherever they are connected, and stay there for as long as they get answers. So a node
// that cannot lead them to the leader hangs up. It needs to do that only after the requests that any node may get:
// the end of a term refuses every produce, fetch, join and heartbeat, also those that wait, and clients then ask.

// serve returns the response to req. With leave, the client must be disconnected after it, and it may be nil.
func (c *call) serve(a *api, req kmsg.Request) (resp kmsg.Response, leave bool) {
	for a.anyNode() {
		st, change := c.awaitElection()
		leader := c.clusterOf(st).leader
		if leave = leader == nil; leave || leader.self || !c.forwards(req, st) {
			break
		}
		var err error
		c.timings.Forwarded = true
		c.YieldTurn(func() { resp, err = c.forward(change, req) })
		if err == nil {
			return resp, false
		}
		c.server.options.Logger.Debug("cannot forward a Kafka request", "to", st.Leader, "error", err)
		if a.key != kmsg.Metadata && a.key != kmsg.DescribeConfigs {
			return nil, true // the leader may have done it, and a refusal would say that it has not
		}
		if leave = change.Err() == nil; leave { // otherwise the next leader is asked
			break
		}
	}
	if describes := a.key == kmsg.Metadata || a.key == kmsg.DescribeCluster; leave && describes {
		if errors.Is(c.server.broker.CheckHasLog(), problem.NoLeader) {
			return nil, true // these responses have no place for an error, and would show a cluster without topics
		}
	}
	// A client that must leave gets its response too: it may know no other node yet.
	resp = req.ResponseKind()
	a.serve(c, req, resp)
	return resp, leave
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
		c.YieldTurn(func() {
			select {
			case <-change.Done():
			case <-time.After(left):
			}
		})
		c.timings.Queued, c.timings.Started = slow.ForLeader, netpoll.Now()
	}
}

// disconnectSoon serves nothing more, and disconnects the client a moment later. librdkafka reads the response on
// another thread, and must have learned of the other nodes first: otherwise it reports that all are down, at which kcat
// exits.
func (c *conn) disconnectSoon() {
	l := c.loop
	c.step = rejected
	l.broker.SetTimer(&c.pause, l.net.Now()+int64(disconnectDelay), func(int64) {
		c.disconnect("this node cannot reach a leader")
	})
}
