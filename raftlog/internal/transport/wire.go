package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"ayder/internal/codec"
)

// The wire format between nodes. A connection carries little-endian messages in both directions:
//
//	0        4        8      9
//	| length | crc32c | kind | body …
//
// length counts the kind and the body, and crc32c (Castagnoli) covers the same bytes. Inside a body, a text has a
// two-byte length prefix and a byte string has a four-byte one. The dialer sends requests and the other node answers
// them in order; the first message in each direction is a hello (hello.go).
//
// Nodes with the same major version are compatible: a body may grow at its end, and a reader ignores anything after the
// fields that it knows. A new kind is sent only to a peer whose hello shows that it supports it.
//
// Every length is checked against the limit for its kind before memory is allocated. Gob and msgpack were measured and
// dropped: they allocate per field, and their cost was a third of a follower's time.

// kind says what a message is. Values are part of the protocol.
type kind uint8

// Requests are below 64, their answers 64 above them.
const (
	kindHello      kind = 1
	kindRefused    kind = 2 // text: why there will be no conversation
	kindAppend     kind = 3 // AppendEntries with entries
	kindAnnounce   kind = 4 // AppendEntries without: the commit index moved
	kindHeartbeat  kind = 5 // AppendEntries that only says who leads; it overtakes what waits for the disk
	kindVote       kind = 6
	kindPreVote    kind = 7
	kindTimeoutNow kind = 8
	kindInstall    kind = 9 // a bulk transfer follows
	kindPull       kind = 10
	kindRelay      kind = 11 // a client's request for the other node's program

	kindChunk  kind = 32 // bytes of a bulk transfer; none: the end
	kindBroken kind = 33 // text: why the transfer ends early
	kindBusy   kind = 34 // an answer takes long and is still to come

	kindAppended  kind = 64 + kindAppend // answers all three
	kindVoted     kind = 64 + kindVote
	kindPreVoted  kind = 64 + kindPreVote
	kindTimedOut  kind = 64 + kindTimeoutNow
	kindInstalled kind = 64 + kindInstall
	kindPulled    kind = 64 + kindPull
	kindRelayed   kind = 64 + kindRelay
)

const (
	wireHeadBytes = 9
	wireCovered   = 8 // where length and crc32c begin to count
	anyBody       = appendBodyMax
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errMalformed: the peer sent something that no node of ours sends. The connection is of no use any more.
var errMalformed = errors.New("malformed message")

// bodyMax is the longest body of a kind, -1 for a kind that does not exist.
func bodyMax(k kind) int {
	switch k {
	case kindAppend:
		return appendBodyMax
	case kindInstall:
		return installBodyMax
	case kindRelay:
		return relayBodyMax
	case kindChunk:
		return chunkBytes
	case kindRelayed:
		return smallBodyMax
	case kindHello, kindRefused, kindAnnounce, kindHeartbeat, kindVote, kindPreVote, kindTimeoutNow, kindPull,
		kindBroken, kindBusy, kindAppended, kindVoted, kindPreVoted, kindTimedOut, kindInstalled, kindPulled:
		return smallBodyMax
	}
	return -1
}

// wire is a connection that messages are read from, by one goroutine. Others may send.
type wire struct {
	conn    net.Conn
	r       *bufio.Reader
	in      []byte       // the body of the last message, unless it was a kindAppend
	unused  []byte       // of the memory that the last small kindAppend lies in
	written atomic.Int64 // bytes that the connection took
	unacked func() int64 // of these, what the peer's machine has not confirmed
}

func newWire(conn net.Conn) *wire {
	return &wire{conn: conn, r: bufio.NewReaderSize(conn, receiveBufferBytes), unacked: unackedBytes(rawConn(conn))}
}

// receive waits for a message whose body has at most limit bytes. The body belongs to the caller until the next
// receive; that of a kindAppend for ever, because raft keeps the entries that lie in it. Errors: io.EOF between two
// messages, wrapped errMalformed, the connection's.
func (w *wire) receive(limit int) (kind, []byte, error) {
	head, err := w.r.Peek(wireHeadBytes)
	if err != nil {
		if errors.Is(err, io.EOF) && len(head) > 0 {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	k := kind(head[wireCovered])
	length := binary.LittleEndian.Uint32(head)
	want := binary.LittleEndian.Uint32(head[4:])
	if most := min(limit, bodyMax(k)); most < 0 || length == 0 || length-1 > uint32(most) {
		return 0, nil, fmt.Errorf("%w: kind %d with %d bytes", errMalformed, k, length)
	}
	sum := crc32.Checksum(head[wireCovered:], castagnoli)
	if _, err := w.r.Discard(wireHeadBytes); err != nil {
		return 0, nil, err
	}
	body := w.buffer(k, int(length-1))
	if _, err := io.ReadFull(w.r, body); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	if got := crc32.Update(sum, castagnoli, body); got != want {
		return 0, nil, fmt.Errorf("%w: kind %d: crc32c is %08x, not %08x", errMalformed, k, got, want)
	}
	return k, body, nil
}

func (w *wire) buffer(k kind, n int) []byte {
	switch {
	case k != kindAppend:
		w.in = slices.Grow(w.in[:0], n)
		return w.in[:n]
	case n > sharedBodyMax:
		return make([]byte, n)
	case n > len(w.unused):
		w.unused = make([]byte, sharedBodiesBytes)
	}
	body := w.unused[:n:n]
	w.unused = w.unused[n:]
	return body
}

// await waits until a message begins to arrive, or until the deadline, which it leaves set.
func (w *wire) await(deadline time.Time) error {
	if err := w.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	_, err := w.r.Peek(1)
	return err
}

// receiveBy is receive with a deadline, which it removes.
func (w *wire) receiveBy(deadline time.Time, limit int) (kind, []byte, error) {
	if err := w.conn.SetReadDeadline(deadline); err != nil {
		return 0, nil, err
	}
	k, body, err := w.receive(limit)
	if err == nil {
		err = w.conn.SetReadDeadline(time.Time{})
	}
	return k, body, err
}

// send writes the message in b, made by begin and what appends to it, in one Write.
func (w *wire) send(b []byte, deadline time.Time) error {
	if err := w.conn.SetWriteDeadline(deadline); err != nil {
		return err
	}
	_, err := w.conn.Write(seal(b))
	return err
}

// sendInSteps sends a message that may be large. Each piece has timeout to be taken, so that a slow link is no failure.
func (w *wire) sendInSteps(b []byte, timeout time.Duration) error {
	for rest := seal(b); len(rest) > 0; {
		if err := w.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		n, err := w.conn.Write(rest[:min(len(rest), sendStepBytes)])
		w.written.Add(int64(n))
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// deliveredBytes is how many bytes of what was pushed have reached the peer's machine. Any goroutine.
func (w *wire) deliveredBytes() int64 { return w.written.Load() - w.unacked() }

// receiveAnswer receives the answer to a message by the deadline. One to a large message, which another goroutine may
// still be sending, has a timeout from when the last bytes of it reached the peer's machine.
func (w *wire) receiveAnswer(large bool, deadline time.Time, timeout time.Duration) (kind, []byte, error) {
	if !large {
		return w.receiveBy(deadline, smallBodyMax)
	}
	for before := w.deliveredBytes(); ; {
		deadline = time.Now().Add(timeout)
		err := w.await(deadline)
		now := w.deliveredBytes()
		if !isTimeout(err) || now <= before {
			break
		}
		before = now
	}
	return w.receiveBy(deadline, smallBodyMax)
}

// begin starts a message in the memory of b.
func begin(b []byte, k kind) []byte {
	return append(b[:0], 0, 0, 0, 0, 0, 0, 0, 0, byte(k))
}

// seal fills in what can be known only at the end.
func seal(b []byte) []byte {
	if most := bodyMax(kind(b[wireCovered])); len(b)-wireHeadBytes > most {
		panic(fmt.Sprintf("bug: message of kind %d with %d bytes, limit %d",
			b[wireCovered], len(b)-wireHeadBytes, most))
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-wireCovered))
	binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[wireCovered:], castagnoli))
	return b
}

// reusable is b as the memory of the next message, unless it grew too large to keep.
func reusable(b []byte) []byte {
	if cap(b) > encodeBytesKept {
		return nil
	}
	return b[:0]
}

func appendText(b []byte, s string) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(s)))
	return append(b, s...)
}

// appendError appends a text that may have to be cut.
func appendError(b []byte, err error) []byte {
	if err == nil {
		return appendText(b, "")
	}
	s := err.Error()
	return appendText(b, s[:min(len(s), textBytesMax)])
}

// readText reads what appendText wrote. The result aliases the body.
func readText(f *codec.Reader) []byte {
	n := f.Uint16()
	f.Require(n <= textBytesMax)
	return f.Bytes(uint64(n))
}

// bodyError returns nil unless reading a body of kind k has failed.
func bodyError(f *codec.Reader, k kind) error {
	if f.Failed() {
		return fmt.Errorf("%w: body of kind %d", errMalformed, k)
	}
	return nil
}
