package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/auth"
	"ayder/netpoll"
)

// A follower has the leader serve what clients ask of any node although it changes something, as Kafka's brokers do
// with their controller. It uses the nodes' own connections, since the advertised addresses are for clients.
//
//	request:   | the client's listener 1 | size of the ticket 1 | ticket | Kafka's request, without its size
//	response:  | the leader's commit index 8 | the body of Kafka's response
//
// The ticket stands in for the client's token in this one request. So the leader decides on the client's rights, and
// the token stays secret even if the nodes have no TLS between them. A client that needs no token has no ticket.
//
// No secret is there to sign for a JWT, but nodes trust each other. So in its ticket's place is
//
//	| 127 | size of the assertion 2 | assertion: see auth.Scope.Assertion

// hasAssertion is a size that no ticket has.
const hasAssertion = 127

var errForwarded = errors.New("a forwarded Kafka request or its response is malformed")

// ticketSubject is what a ticket is made for. No HTTP request begins like this.
func ticketSubject(request []byte) string { return "\x00kafka" + string(request) }

// forwards reports whether a follower asks the leader about req.
func (c *call) forwards(req kmsg.Request, st *broker.Status) bool {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		missing := func(t kmsg.MetadataRequestTopic) bool { // it may have to be created, or just has been
			if asksByID(t) {
				return topicWithID(&c.Request, c.server.broker.Engine(), t.TopicID) == nil
			}
			return c.server.broker.Engine().Topic([]byte(*t.Topic)) == nil
		}
		return c.mayBeStale(st) || c.mayLackEpoch() || slices.ContainsFunc(req.Topics, missing)
	case *kmsg.FindCoordinatorRequest, *kmsg.DescribeClusterRequest:
		return false
	}
	return true
}

// mayLackEpoch reports whether the leader is so new that this node may not have applied its epoch. A client that got
// the one before would be fenced, and some wait for seconds before they ask again.
func (c *call) mayLackEpoch() bool {
	b := c.server.broker
	return len(b.NumberedEpochs()) > 0 && netpoll.Now()-b.NextLeaderChange().Began < int64(followerLagMax)
}

// mayBeStale reports whether this node may lack what a forwarded request has changed or seen.
func (c *call) mayBeStale(st *broker.Status) bool {
	index := c.server.forwarded.Load()
	if index == 0 || !st.CaughtUp {
		return !st.CaughtUp
	}
	if st.AppliedIndex < index || c.OnEachLoop(func(*broker.Loop) {}) != nil { // the loops apply a moment later
		return true
	}
	c.server.forwarded.CompareAndSwap(index, 0)
	return false
}

// forward returns the leader's response to req. This node's later metadata will show what the leader has seen.
func (c *call) forward(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, index, err := c.relay(ctx, req)
	if err != nil {
		return nil, err
	}
	for s := c.server; ; {
		if old := s.forwarded.Load(); old >= index || s.forwarded.CompareAndSwap(old, index) {
			return resp, nil
		}
	}
}

// relay returns the leader's response to req, and its commit index.
func (c *call) relay(ctx context.Context, req kmsg.Request) (kmsg.Response, uint64, error) {
	s := c.server
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	select {
	case s.forwards <- struct{}{}:
		defer func() { <-s.forwards }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.address)) // for the leader's audit line
	request, head := formatter.AppendRequest(nil, req, 0)[sizeBytes:], []byte{byte(c.listener), 0}
	if c.Scope.IsJWT() {
		assertion := c.Scope.Assertion()
		head[1] = hasAssertion
		head = append(binary.BigEndian.AppendUint16(head, uint16(len(assertion))), assertion...)
	} else if c.Scope != nil {
		head = append(head, c.Scope.Ticket(ticketSubject(request), 0)...)
		head[1] = byte(len(head) - 2)
	}
	answer, err := s.options.Relay(ctx, append(head, request...))
	if err != nil {
		return nil, 0, err
	}
	r, resp := reader{rest: answer}, req.ResponseKind()
	committed := r.take(8)
	if r.failed || resp.ReadFrom(r.rest) != nil {
		return nil, 0, errForwarded
	}
	return resp, binary.BigEndian.Uint64(committed), nil
}

// ServeRelayed serves what another node has given to Options.Relay. It blocks; any goroutine may call it.
func (s *Server) ServeRelayed(message []byte) ([]byte, error) {
	r := reader{rest: message}
	from := listener(r.length(1))
	size := r.length(1)
	asserted := size == hasAssertion
	if asserted {
		size = r.length(2)
	}
	ticket := r.take(size)
	if r.failed || from > internalListener || len(r.rest) < headerBytesMin {
		return nil, errForwarded
	}
	h := readHeader(r.rest)
	a, req := findAPI(h), kmsg.RequestForKey(int16(h.key))
	if a == nil || !a.anyNode() {
		return nil, errForwarded
	}
	address, body, ok := splitRequest(r.rest, req)
	if !ok || req.ReadFrom(body) != nil {
		return nil, errForwarded
	}
	var scope *auth.Scope
	tokens := s.options.Tokens.Load()
	if asserted {
		scope = tokens.Assume(ticket)
	} else {
		scope, _, _ = tokens.CheckTicket(ticket, ticketSubject(r.rest))
	}
	if scope == nil && (len(ticket) > 0 || !s.options.TrustLoopback) {
		return nil, errors.New("the leader does not know the client's token")
	}
	s.started.Wait()
	inner, cancel := s.loops[0].broker.NewCall(broker.NewRequest(scope, a.role, a.access))
	defer cancel()
	c, resp := &call{Call: inner, server: s, listener: from}, req.ResponseKind()
	if a.namesLeader() {
		if err := c.ConfirmLeading(); err != nil {
			return nil, err
		}
	}
	c.address = string(address)
	c.host, _, _ = net.SplitHostPort(c.address)
	c.serveAudited(a, req, resp)
	if c.uncertain {
		return nil, problem.LeadershipLost
	}
	return resp.AppendTo(binary.BigEndian.AppendUint64(nil, s.broker.Status().CommitIndex)), nil
}
