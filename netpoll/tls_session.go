package netpoll

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

var errKeyUpdates = errors.New("too many key updates are unanswered")

// session is the TLS state of a connection, and the net.Conn that crypto/tls reads and writes: the socket during the
// handshake, and the loop's buffers afterwards.
//
// crypto/tls is given one whole record at a time, and its plaintext is taken at once. So it never holds input that the
// loop does not know of, and pausing, back pressure and moving work as they do without TLS.
type session struct {
	net.Conn
	tls  *tls.Conn
	left int           // bytes of the handshake's current record that are still in the socket
	pool *bufPool      // of the loop; nil during the handshake
	slot handshakeSlot // of the handshake

	record *bytes.Buffer // what crypto/tls is to decrypt next, see private
	plain  *bytes.Reader // its view of the last plaintext
	part   []byte        // the start of a record whose rest has not come
	out    []byte        // records that must precede whatever is encrypted next
}

func newSession(socket net.Conn, config *tls.Config) *session {
	s := &session{Conn: socket}
	s.tls = tls.Server(s, config)
	s.record, s.plain = private[bytes.Buffer](s.tls, "rawInput"), private[bytes.Reader](s.tls, "input")
	return s
}

// knownTLS is true for the release of Go whose crypto/tls was read for private. Tests run both ways.
var knownTLS = strings.HasPrefix(runtime.Version(), "go1.27")

// private returns a field of c, so that records can be decrypted where they lie. Left to itself, crypto/tls allocates
// for every read, and keeps a buffer of the largest record for as long as the connection lasts. With another release of
// Go the result is a value of our own, and records take that slower way, through session.Read.
func private[T any](c *tls.Conn, name string) *T {
	if f := reflect.ValueOf(c).Elem().FieldByName(name); knownTLS && f.IsValid() && f.Type() == reflect.TypeFor[T]() {
		return (*T)(f.Addr().UnsafePointer())
	}
	return new(T)
}

// Read never reads beyond a record, so that what follows the handshake stays in the socket for the loop.
func (s *session) Read(p []byte) (n int, err error) {
	s.slot.release()
	switch {
	case s.pool != nil && s.record.Len() == 0:
		return 0, os.ErrDeadlineExceeded // the one error after which crypto/tls can go on
	case s.pool != nil:
		return s.record.Read(p)
	case s.left == 0:
		n, err = io.ReadFull(s.Conn, p[:recordHeaderBytes])
		s.left = recordBytes(p[:n]) - n
	default:
		n, err = s.Conn.Read(p[:min(len(p), s.left)])
		s.left -= n
	}
	if err == nil && s.left == 0 {
		err = s.slot.acquire()
	}
	return n, err
}

func (s *session) Write(p []byte) (int, error) {
	if s.pool == nil {
		s.slot.end()
		return s.Conn.Write(p)
	}
	s.out = append(s.pool.grow(s.out, len(p)), p...)
	return len(p), nil
}

// recordBytes is the size of the record that b begins with, as far as b tells. Of an oversized record it is the header,
// which is enough for crypto/tls to refuse it.
func recordBytes(b []byte) int {
	if len(b) >= recordHeaderBytes {
		if n := int(binary.BigEndian.Uint16(b[3:])); n <= recordBodyMax {
			return recordHeaderBytes + n
		}
	}
	return recordHeaderBytes
}

// decrypt appends the plaintext of the records that p completes to plain, which has capacity for it, and keeps the rest
// of p. It overwrites p. The error is io.EOF for close_notify.
func (s *session) decrypt(plain, p []byte) (_ []byte, err error) {
	for len(p) > 0 && err == nil {
		n := min(len(p), recordBytes(s.part)-len(s.part))
		if whole := recordBytes(p); s.part == nil && whole <= len(p) {
			n = whole
			plain, err = s.open(plain, p[:n])
		} else if s.part = append(s.pool.grow(s.part, n), p[:n]...); len(s.part) == recordBytes(s.part) {
			plain, err = s.open(plain, s.part)
			s.pool.put(s.part)
			s.part = nil
		}
		p = p[n:]
	}
	return plain, err
}

// open appends the plaintext of one record, if it has any.
func (s *session) open(plain, record []byte) ([]byte, error) {
	*s.record = *bytes.NewBuffer(slices.Clip(record))
	n, err := s.tls.Read(plain[len(plain):cap(plain)])
	*s.record, *s.plain = bytes.Buffer{}, bytes.Reader{}
	if len(s.out) > keyUpdateBytesMax {
		err = errKeyUpdates
	} else if err == os.ErrDeadlineExceeded {
		err = nil
	}
	return plain[:len(plain)+n], err
}

// receivedRecords is received for a TLS connection.
func (l *Loop) receivedRecords(c *Conn, p []byte) {
	l.plain = slices.Grow(l.plain, len(c.tls.part)+len(p))
	plain, err := c.tls.decrypt(l.plain, p)
	if len(plain) > 0 {
		l.receivedPlain(c, plain)
	}
	switch {
	case c.ended:
	case err == io.EOF:
		c.receiving = false // the socket's own end may follow, at which evio would close it
		l.sys.receive(c, false)
		l.receivedEOF(c)
	case err != nil:
		l.kill(c, fmt.Errorf("netpoll: TLS: %w", err))
	case len(c.tls.out) > 0:
		l.markDirty(c)
	}
}

// endSession ends the TLS of a connection that has ended. If the socket is writable, the peer gets the alert that says
// why, or close_notify unless output is lost.
func (c *Conn) endSession() {
	s := c.tls
	if c.Queued() == 0 {
		_ = s.tls.CloseWrite()
	}
	if len(s.out) > 0 && c.sending.buf == nil && !c.fdClosed {
		_ = unix.Send(c.fd, s.out, unix.MSG_DONTWAIT)
	}
	s.pool.put(s.part)
	s.pool.put(s.out)
	s.part, s.out = nil, nil
}

// seal replaces the send buffer with the records of its next piece, and puts the rest back at the head of the chain.
//
// A peer that does not read keeps its piece in memory, even if the plaintext is shared with others. So once a loop's
// pieces take half as much as its pool may, further ones are a single record.
func (l *Loop) seal(c *Conn) error {
	s := c.tls
	k := c.sending
	size := sealBytesMax
	if l.sealedBytes >= l.srv.opts.PoolBytes/2 {
		size = sealBytesMin
	}
	piece := c.nextSend()
	piece = piece[:min(len(piece), size-size/32)] // with the records' overhead it fits a buffer of that size
	if len(piece) > 0 {
		s.out = l.pool.grow(s.out, len(piece)+len(piece)/64)
		if _, err := s.tls.Write(piece); err != nil {
			return fmt.Errorf("netpoll: TLS: %w", err)
		}
	}
	k.start = c.sentBytes + len(piece)
	c.sending = link{buf: s.out, sealed: true}
	c.sentBytes = 0
	s.out = nil
	l.sealedBytes += cap(c.sending.buf)
	if rest := len(k.buf) - k.start; rest > 0 {
		c.chain, c.chainBytes = slices.Insert(c.chain, 0, k), c.chainBytes+rest
	} else {
		c.sending.after, k.after = k.after, nil
		c.free(k)
	}
	return nil
}
