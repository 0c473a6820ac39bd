package kafka

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// forwarder is the client id of a request that a node has forwarded. Such a request is not forwarded again.
const forwarder = "ayder-forward"

var errLeaderAnswer = errors.New("the leader's response is malformed")

// forward has the leader serve what clients ask of any node although it changes something, as Kafka's brokers do with
// their controller. It returns nil if the request is to be served here; a follower then has the client try again.
func (c *call) forward(req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		missing := func(t kmsg.MetadataRequestTopic) bool {
			return t.Topic != nil && c.server.broker.Engine().Topic([]byte(*t.Topic)) == nil
		}
		if !slices.ContainsFunc(req.Topics, missing) { // one may have to be created, or just has been
			return nil
		}
	case *kmsg.DescribeConfigsRequest: // a client expects to see what it has just altered
	case *kmsg.CreateTopicsRequest, *kmsg.DeleteTopicsRequest, *kmsg.CreatePartitionsRequest,
		*kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest:
	default:
		return nil
	}
	view := c.cluster()
	if view.leader == nil || view.leader.self || c.client == forwarder {
		return nil
	}
	select {
	case c.server.forwards <- struct{}{}:
		defer func() { <-c.server.forwards }()
	default:
		return nil
	}
	resp, err := c.askLeader(view.leader, req)
	if err != nil {
		c.server.options.Logger.Debug("cannot forward a Kafka request", "to", view.leader.addr, "error", err)
		return nil
	}
	return resp
}

// askLeader sends req over a connection of its own, in the client's name and as securely as it came.
func (c *call) askLeader(leader *node, req kmsg.Request) (kmsg.Response, error) {
	conn, err := net.DialTimeout("tcp", leader.addr, forwardTimeout/4)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(forwardTimeout)); err != nil {
		return nil, err
	}
	if c.secure {
		conn = tls.Client(conn, c.server.options.LeaderTLS(leader.host))
	}
	if c.password != nil {
		if _, err := exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}); err != nil {
			return nil, err
		}
		login := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: append([]byte("\x00"+forwarder+"\x00"), c.password...)}
		if _, err := exchange(conn, login); err != nil { // after a refusal the leader hangs up
			return nil, err
		}
	}
	return exchange(conn, req)
}

// exchange sends a request and reads its answer.
func exchange(conn io.ReadWriter, req kmsg.Request) (kmsg.Response, error) {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(forwarder))
	if _, err := conn.Write(format.AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	var size [sizeBytes]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	n := int64(binary.BigEndian.Uint32(size[:]))
	answer, err := io.ReadAll(io.LimitReader(conn, min(n, forwardBytesMax)))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	r := reader{rest: answer, flexible: resp.IsFlexible()}
	r.take(4) // the correlation id
	if r.skipTags(); r.failed || int64(len(answer)) != n || resp.ReadFrom(r.rest) != nil {
		return nil, errLeaderAnswer
	}
	return resp, nil
}
