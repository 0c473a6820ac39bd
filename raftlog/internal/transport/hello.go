package transport

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// Hello is a node's description of itself.
//
// The hello is the first message in each direction on every connection. The dialer sends first. The other node replies
// with its own hello, or with a refusal that gives the reason and ends the connection. The dialer may still find that
// it reached the wrong node.
//
//	| "ayder-ha" 8 | version 4 | cluster 16 | incarnation 16 | flags 1 | priority 4 |
//	| id text | raft address text | HTTP address text |
//	| HTTPS address text | patience 4 | lease 4 |
//	| clock 8 | configuration 8 | count 4 | count × (id text, incarnation 16) |
//	| Kafka address text | Kafka TLS address text | Kafka internal address text | rack text | …
//
// The upper half of version is the major version, which must match. The lower half is the minor version: a newer node
// may append fields, and an older one ignores them. That allows rolling upgrades (version.go).
// Patience (the heartbeat timeout) and lease are in milliseconds, and the clock is in
// Unix milliseconds. The configuration is the index of the newest one that the node knows to be committed,
// followed by the members' incarnations as the node knows them.
//
// Under TLS (tls.go) the certificate must name the node that the hello claims to come from, so a node with a valid
// certificate cannot pose as another.
type Hello struct {
	Cluster [16]byte // zero: it belongs to none yet
	// Incarnation tells one data directory from another under the same node id.
	Incarnation [16]byte
	Founding    bool // it founds the cluster, which has committed nothing yet; if Cluster is zero, it only probes
	NodeID      string
	RaftAddr    string // host:port
	HTTPAddr    string // host:port
	HTTPSAddr   string // host:port, empty for none
	Priority    int
	Version     uint32 // major<<16 | minor
	Times       Times

	ClockMs       uint64
	Configuration uint64
	Members       []Incarnation

	KafkaAddr, KafkaTLSAddr string // host:port, empty for none
	KafkaInternalAddr       string
	KafkaRack               string
}

// Incarnation is a member's data directory, as a node knows it.
type Incarnation struct {
	ID  string
	Dir [16]byte
}

// Times are the settings of a node that leases depend on.
type Times struct{ HeartbeatTimeout, Lease time.Duration }

const helloMagic = "ayder-ha"

// tlsBegins is how a TLS client begins: a handshake record.
const tlsBegins = "\x16\x03"

var errTLSHere = fmt.Errorf("%w: the peer uses TLS, but this node does not", errMalformed)

// ErrRefused means that one of the two nodes will not speak with the other.
var ErrRefused = errors.New("refused")

func encodeHello(b []byte, h *Hello) []byte {
	b = append(begin(b, kindHello), helloMagic...)
	b = binary.LittleEndian.AppendUint32(b, h.Version)
	b = append(b, h.Cluster[:]...)
	b = append(b, h.Incarnation[:]...)
	b = append(b, helloFlags(h))
	b = binary.LittleEndian.AppendUint32(b, uint32(int32(h.Priority)))
	b = appendText(b, h.NodeID)
	b = appendText(b, h.RaftAddr)
	b = appendText(b, h.HTTPAddr)
	b = appendText(b, h.HTTPSAddr)
	b = binary.LittleEndian.AppendUint32(b, uint32(h.Times.HeartbeatTimeout.Milliseconds()))
	b = binary.LittleEndian.AppendUint32(b, uint32(h.Times.Lease.Milliseconds()))
	b = binary.LittleEndian.AppendUint64(b, h.ClockMs)
	b = binary.LittleEndian.AppendUint64(b, h.Configuration)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(h.Members)))
	for _, m := range h.Members {
		b = append(appendText(b, m.ID), m.Dir[:]...)
	}
	b = appendText(appendText(b, h.KafkaAddr), h.KafkaTLSAddr)
	return appendText(appendText(b, h.KafkaInternalAddr), h.KafkaRack)
}

// Minor returns the minor version.
func (h *Hello) Minor() uint32 { return h.Version & 0xffff }

// flagFounding is the hello's flag Founding.
const flagFounding = 1

func helloFlags(h *Hello) byte {
	if h.Founding {
		return flagFounding
	}
	return 0
}

func decodeHello(body []byte) (Hello, error) {
	f := new(codec.NewReader(body))
	if string(f.Bytes(uint64(len(helloMagic)))) != helloMagic {
		return Hello{}, fmt.Errorf("%w: not a hello", errMalformed)
	}
	var h Hello
	h.Version = f.Uint32()
	copy(h.Cluster[:], f.Bytes(16))
	copy(h.Incarnation[:], f.Bytes(16))
	h.Founding = f.Uint8()&flagFounding != 0
	h.Priority = int(int32(f.Uint32()))
	h.NodeID = string(readText(f))
	f.Require(h.NodeID != "")
	if h.Minor() < OldestMinor { // it may end earlier, and is refused by name
		return h, bodyError(f, kindHello)
	}
	h.RaftAddr = string(readText(f))
	h.HTTPAddr, h.HTTPSAddr = string(readText(f)), string(readText(f))
	h.Times.HeartbeatTimeout = time.Duration(f.Uint32()) * time.Millisecond
	h.Times.Lease = time.Duration(f.Uint32()) * time.Millisecond
	h.ClockMs, h.Configuration = f.Uint64(), f.Uint64()
	for count := f.Uint32(); count > 0 && !f.Failed(); count-- {
		m := Incarnation{ID: string(readText(f))}
		copy(m.Dir[:], f.Bytes(16))
		h.Members = append(h.Members, m)
	}
	h.KafkaAddr, h.KafkaTLSAddr = string(readText(f)), string(readText(f))
	h.KafkaInternalAddr, h.KafkaRack = string(readText(f)), string(readText(f))
	return h, bodyError(f, kindHello)
}

// check keeps a hello that nobody could read from being sent.
func (h *Hello) check() error {
	for _, s := range []string{
		h.NodeID, h.RaftAddr, h.HTTPAddr, h.HTTPSAddr, h.KafkaAddr, h.KafkaTLSAddr, h.KafkaInternalAddr, h.KafkaRack,
	} {
		if len(s) > textBytesMax {
			return fmt.Errorf("raftlog: a name of %d bytes, the limit is %d", len(s), textBytesMax)
		}
	}
	return nil
}

// clientHello opens the conversation on a connection that this node dialed. expected is the peer's id, "" for any.
func (t *Transport) clientHello(w *wire, expected raft.ServerID, deadline time.Time) (Hello, error) {
	own := t.o.Self()
	if err := own.check(); err != nil {
		return Hello{}, err
	}
	asked := time.Now()
	if err := w.send(encodeHello(nil, &own), deadline); err != nil {
		return Hello{}, err
	}
	peer, err := readHello(w, deadline)
	if err != nil {
		return Hello{}, err
	}
	if expected != "" && string(expected) != peer.NodeID {
		return peer, fmt.Errorf("%w: the node there is %q, not %q", ErrRefused, peer.NodeID, expected)
	}
	if err := t.checkPeer(w.conn, &own, peer); err != nil {
		return peer, err
	}
	t.noteClock(&peer, asked)
	return peer, nil
}

// serverHello is clientHello's other side.
func (t *Transport) serverHello(w *wire, deadline time.Time) (Hello, error) {
	peer, err := readHello(w, deadline)
	if err != nil {
		return Hello{}, err
	}
	own := t.o.Self()
	if err := t.checkPeer(w.conn, &own, peer); err != nil {
		return peer, errors.Join(err, w.send(appendError(begin(nil, kindRefused), err), deadline))
	}
	t.noteClock(&peer, time.Time{})
	return peer, w.send(encodeHello(nil, &own), deadline)
}

func (t *Transport) noteClock(peer *Hello, asked time.Time) {
	if t.o.OnPeerClock != nil {
		t.o.OnPeerClock(raft.ServerID(peer.NodeID), peer.ClockMs, asked)
	}
}

func readHello(w *wire, deadline time.Time) (Hello, error) {
	k, body, err := w.receiveBy(deadline, smallBodyMax)
	if err != nil {
		if begins, _ := w.r.Peek(len(tlsBegins)); string(begins) == tlsBegins {
			err = errTLSHere
		}
		return Hello{}, err
	}
	switch k {
	case kindHello:
		return decodeHello(body)
	case kindRefused:
		return Hello{}, fmt.Errorf("%w by the peer: %s", ErrRefused, readText(new(codec.NewReader(body))))
	}
	return Hello{}, fmt.Errorf("%w: kind %d instead of a hello", errMalformed, k)
}

// checkPeer decides whether this node speaks with a peer.
func (t *Transport) checkPeer(conn net.Conn, own *Hello, peer Hello) error {
	if own.Version>>16 != peer.Version>>16 {
		return fmt.Errorf("%w: node %q speaks version %d.%d, this node %d.%d", ErrRefused, peer.NodeID,
			peer.Version>>16, peer.Version&0xffff, own.Version>>16, own.Version&0xffff)
	}
	if err := peer.Require(OldestMinor, OldestRelease); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if peer.NodeID == own.NodeID {
		return fmt.Errorf("%w: the peer calls itself %q, which is this node's id", ErrRefused, peer.NodeID)
	}
	if err := checkIdentity(conn, peer.NodeID); err != nil {
		return err
	}
	if t.o.Accept == nil {
		return nil
	}
	if err := t.o.Accept(peer); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

// recheck asks Options.Recheck about a peer that checkPeer has accepted.
func (t *Transport) recheck(peer *Hello, entries bool) error {
	if t.o.Recheck == nil {
		return nil
	}
	if err := t.o.Recheck(peer, entries); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

// tlsHandshake completes the TLS handshake if conn has one, so that its failure is not taken for something else.
func tlsHandshake(ctx context.Context, conn net.Conn) error {
	if c, ok := conn.(*tls.Conn); ok {
		return c.HandshakeContext(ctx)
	}
	return nil
}

// Probe exchanges hellos on conn and closes it. It is for a node that has no transport yet. The error wraps ErrRefused
// if the peer refused.
func Probe(ctx context.Context, conn net.Conn, own Hello) (Hello, error) {
	defer closeNow(conn)
	if err := tlsHandshake(ctx, conn); err != nil {
		return Hello{}, err
	}
	deadline, _ := ctx.Deadline()
	w := newWire(conn)
	if err := w.send(encodeHello(nil, &own), deadline); err != nil {
		return Hello{}, err
	}
	return readHello(w, deadline)
}
