package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// A relay carries a client's request to another node's program, and its response back. The transport reads neither.
//
//	relay:   | request …          answer: | error text | size 8 |, then a bulk transfer of the response

// Relay has the node id serve a request, and waits for the response until ctx ends, which it must. The request is sent
// at most once.
func (t *Transport) Relay(
	ctx context.Context, id raft.ServerID, addr raft.ServerAddress, request []byte,
) (response []byte, err error) {
	if len(request) > relayBodyMax {
		return nil, fmt.Errorf("raftlog: relay: a request of %d bytes, the limit is %d", len(request), relayBodyMax)
	}
	c := t.takeIdle(id, addr)
	if c != nil && !c.wire.isIdle() { // unlike raft's calls, this one cannot be repeated if the peer has restarted
		t.disconnect(c)
		t.disconnectIdle(addr, time.Now())
		c = nil
	}
	if c == nil {
		if c, err = t.dial(ctx, id, addr, time.Now().Add(t.o.Timeout)); err != nil {
			return nil, err
		}
	}
	forget := context.AfterFunc(ctx, func() { t.disconnect(c) })
	if response, err = askRelay(c.wire, request, t.o.Timeout); forget() && err == nil {
		t.putIdle(c)
		return response, nil
	}
	t.disconnect(c)
	return nil, fmt.Errorf("raftlog: relay to %s: %w", id, errors.Join(ctx.Err(), err))
}

// isIdle reports that nothing has arrived on an idle connection, in particular not its end.
func (w *wire) isIdle() bool {
	_, _, err := w.receiveBy(time.Now().Add(idleProbeTimeout), smallBodyMax)
	return isTimeout(err) && w.conn.SetReadDeadline(time.Time{}) == nil
}

func askRelay(w *wire, request []byte, timeout time.Duration) ([]byte, error) {
	if err := w.sendInSteps(append(begin(nil, kindRelay), request...), timeout); err != nil {
		return nil, err
	}
	k, body, err := w.receive(smallBodyMax)
	if err != nil {
		return nil, err
	}
	response := bulkTransfer{w: w, timeout: timeout}
	if err := decodeAnswer(k, kindRelayed, body, func(f *codec.Reader) {
		response.left = int64(f.Uint64())
		f.Require(0 <= response.left && response.left <= relayedBytesMax)
	}); err != nil {
		return nil, err
	}
	return io.ReadAll(&response)
}

// serveRelay answers a relay, on the goroutine that answers this connection.
func (c *inbound) serveRelay(request []byte) error {
	o := &c.t.o
	response, err := []byte(nil), errors.New("nothing is served here")
	if o.Relayed != nil {
		response, err = o.Relayed(c.peer, request)
	}
	c.out = binary.LittleEndian.AppendUint64(appendError(begin(c.out, kindRelayed), err), uint64(len(response)))
	if sendErr := c.wire.send(c.out, time.Now().Add(o.Timeout)); sendErr != nil || err != nil {
		return sendErr
	}
	c.out, err = sendBulk(c.wire, c.out, bytes.NewReader(response), int64(len(response)), o.Timeout)
	return err
}
