package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// outbound is a connection that this node opened. It belongs to one call, pipeline, bulk transfer, or the pool.
type outbound struct {
	wire   *wire
	out    []byte // messages are made here
	addr   raft.ServerAddress
	peer   Hello
	record *peerRecord
	pooled time.Time // when it last went into the pool; zero: never
	gone   atomic.Bool
}

// dial opens a connection and the conversation. id is who should be there, "" for anybody.
func (t *Transport) dial(
	ctx context.Context, id raft.ServerID, addr raft.ServerAddress, deadline time.Time,
) (_ *outbound, err error) {
	defer func() { t.noteVersion(id, err) }()
	limited, cancel := context.WithDeadline(ctx, earlier(deadline, time.Now().Add(helloTimeoutMax)))
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	target := t.dialAddress(id, addr)
	conn, err := t.o.Dial(limited, target)
	if err != nil {
		t.dialFailed(id, addr, target)
		if isRefusal(err) {
			t.noteRefusal(target, err)
		}
		return nil, fmt.Errorf("raftlog: dial %s: %w", target, err)
	}
	if !t.register(conn, false) {
		return nil, ErrStopped
	}
	c := &outbound{wire: newWire(conn), addr: addr}
	if err := t.handshake(limited, c, id); err != nil {
		t.release(conn, false)
		t.dialFailed(id, addr, target)
		t.noteRefusal(target, err)
		return nil, fmt.Errorf("raftlog: connect to %s: %w", target, err)
	}
	c.record = t.peerTable.connected(c.peer)
	t.peerTable.dialed(c.record, target)
	return c, nil
}

// dialAddress is where to dial a node: the first of its addresses, or, after a failure there, the next.
func (t *Transport) dialAddress(id raft.ServerID, addr raft.ServerAddress) string {
	targets := t.AddressesOf(id, addr)
	t.mu.Lock()
	defer t.mu.Unlock()
	return targets[t.dialFailures[id]%len(targets)]
}

// AddressesOf lists where a node may be, likeliest first.
func (t *Transport) AddressesOf(id raft.ServerID, addr raft.ServerAddress) []string {
	if t.o.Addresses == nil || id == "" {
		return []string{string(addr)}
	}
	all := append(t.o.Addresses(id), string(addr))
	return slices.Compact(slices.DeleteFunc(all, func(s string) bool { return s == "" }))
}

// dialFailed has the next attempt go to the next address, unless another one that failed has seen to that.
func (t *Transport) dialFailed(id raft.ServerID, addr raft.ServerAddress, target string) {
	targets := t.AddressesOf(id, addr)
	t.mu.Lock()
	defer t.mu.Unlock()
	if id != "" && targets[t.dialFailures[id]%len(targets)] == target {
		t.dialFailures[id]++
	}
}

func (t *Transport) handshake(ctx context.Context, c *outbound, id raft.ServerID) error {
	deadline, _ := ctx.Deadline()
	err := tlsHandshake(ctx, c.wire.conn)
	if err == nil {
		c.peer, err = t.clientHello(c.wire, id, deadline)
	}
	return err
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// register registers a connection, so that Close finds it. false: it was closed instead, too late or too many.
func (t *Transport) register(conn net.Conn, inbound bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || (inbound && t.inbound == inboundMax) {
		closeNow(conn)
		return false
	}
	if c, ok := rawConn(conn).(*net.TCPConn); ok {
		_ = c.SetNoDelay(true) // Go's default; whoever dialed may have thought otherwise
	}
	t.open[conn] = struct{}{}
	if inbound {
		t.inbound++
	}
	return true
}

// rawConn is the connection below TLS.
func rawConn(conn net.Conn) net.Conn {
	if c, ok := conn.(*tls.Conn); ok {
		return c.NetConn()
	}
	return conn
}

// closeNow closes a connection without a word. TLS would say goodbye first, and wait for a peer that does not read.
func closeNow(conn net.Conn) { _ = rawConn(conn).Close() }

// release closes a connection. It may be called twice.
func (t *Transport) release(conn net.Conn, inbound bool) {
	closeNow(conn)
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.open[conn]; !ok {
		return
	}
	delete(t.open, conn)
	if inbound {
		t.inbound--
	}
}

// disconnect ends a connection that this node opened. It may be called twice, and by several goroutines.
func (t *Transport) disconnect(c *outbound) {
	t.release(c.wire.conn, false)
	t.peerTable.disconnected(c.record, &c.gone)
}

// errUnsent means that a request could not be made. That is not the peer's fault.
var errUnsent = errors.New("raftlog: cannot make the request")

// exchange is one request and what becomes of its answer.
type exchange struct {
	request func(b []byte) ([]byte, error) // makes the message, once there is a connection
	answer  kind
	decode  func(*codec.Reader) // nil: the answer says nothing more
}

// call sends one request to the node id at addr and reads the response. An error from the peer's raft is a remoteError.
//
// An idle connection may be dead because the peer restarted. So a call that fails on one, other than by a timeout, is
// repeated once on a new connection; otherwise the first vote request to a restarted node would be lost. Raft's
// requests may safely arrive twice. A failure also closes the idle connections to that address, except those that have
// worked since the call began: a peer that waits for its disk still answers heartbeats, and stays connected.
func (t *Transport) call(id raft.ServerID, addr raft.ServerAddress, timeout time.Duration, x exchange) error {
	began := time.Now()
	deadline := began.Add(timeout)
	c := t.takeIdle(id, addr)
	for {
		if c == nil {
			var err error
			if c, err = t.dial(t.ctx, id, addr, deadline); err != nil {
				return err
			}
		}
		if err := t.recheck(&c.peer, false); err != nil {
			t.disconnect(c)
			return err
		}
		connected := time.Now()
		message, err := x.request(c.out)
		if err != nil {
			t.putIdle(c)
			return fmt.Errorf("%w: %w", errUnsent, err)
		}
		deadline = deadline.Add(time.Since(connected)) // this node's disk is not the peer's delay
		err = c.exchange(message, x, timeout, deadline)
		var remote remoteError
		if err == nil || errors.As(err, &remote) {
			t.putIdle(c)
			return err
		}
		t.disconnect(c)
		t.disconnectIdle(addr, began)
		if c.pooled.IsZero() || isTimeout(err) {
			return fmt.Errorf("raftlog: call %s at %s: %w", id, addr, err)
		}
		c = nil
	}
}

// exchange ends at the deadline, or, if the request is large, when it has made no progress for a timeout.
func (c *outbound) exchange(message []byte, x exchange, timeout time.Duration, deadline time.Time) error {
	large, err := len(message) > sendStepBytes, error(nil)
	if large {
		err = c.wire.sendInSteps(message, timeout)
	} else {
		err = c.wire.send(message, deadline)
	}
	if cap(message) <= sendStepBytes { // idle connections are many, so they keep no large buffer
		c.out = message
	}
	if err != nil {
		return err
	}
	k, body, err := c.wire.receiveAnswer(large, deadline, timeout)
	if err != nil {
		return err
	}
	c.record.touch()
	return decodeAnswer(k, x.answer, body, x.decode)
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// takeIdle takes a connection out of the pool, nil if there is none. One to a node that is no longer meant is closed.
func (t *Transport) takeIdle(id raft.ServerID, addr raft.ServerAddress) *outbound {
	for {
		t.mu.Lock()
		idle := t.idle[addr]
		if len(idle) == 0 {
			t.mu.Unlock()
			return nil
		}
		c := idle[len(idle)-1]
		t.idle[addr] = idle[:len(idle)-1]
		t.mu.Unlock()
		if c.peer.NodeID == string(id) {
			return c
		}
		t.disconnect(c)
	}
}

// putIdle puts a connection into the pool unless that is full.
func (t *Transport) putIdle(c *outbound) {
	c.pooled = time.Now()
	t.mu.Lock()
	fits := !t.closed && len(t.idle[c.addr]) < idlePerPeer
	if fits {
		t.idle[c.addr] = append(t.idle[c.addr], c)
	}
	t.mu.Unlock()
	if !fits {
		t.disconnect(c)
	}
}

// disconnectIdle closes the idle connections to an address that have not been used after an instant.
func (t *Transport) disconnectIdle(addr raft.ServerAddress, after time.Time) {
	t.mu.Lock()
	idle := t.idle[addr]
	delete(t.idle, addr)
	if i := slices.IndexFunc(idle, func(c *outbound) bool { return c.pooled.After(after) }); i >= 0 {
		idle, t.idle[addr] = idle[:i], idle[i:]
	}
	t.mu.Unlock()
	for _, c := range idle {
		t.disconnect(c)
	}
}

// ExchangeHellos opens a connection for the sake of its hellos. A node that is down says hello itself when it is back.
func (t *Transport) ExchangeHellos(s raft.Server) {
	if c, err := t.dial(t.ctx, s.ID, s.Address, time.Now().Add(helloTimeoutMax)); err == nil {
		t.disconnect(c)
	}
}
