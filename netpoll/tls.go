package netpoll

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tlsListener accepts TLS connections and runs their handshakes.
//
// A handshake has a goroutine, because crypto/tls cannot suspend one, and because its public-key work would stall a
// loop. When it is done, a loop takes over the socket and the session.
type tlsListener struct {
	srv      *Server
	listener *net.TCPListener
	alt      bool
	open     context.Context // ends with abort, for the handshakes that wait for a slot
	endOpen  context.CancelFunc

	mu     sync.Mutex
	conns  map[net.Conn]bool // that are shaking hands; under mu
	closed bool              // no new ones, and no handshake that is not done; under mu

	wg sync.WaitGroup
}

func (s *Server) listenTLS(addr string, alt bool) error {
	if addr == "" {
		return nil
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("netpoll: TLS: %w", err)
	}
	if s.handshakes == nil {
		s.handshakes = newHandshakeSlots(len(s.loops))
	}
	l := &tlsListener{srv: s, listener: ln.(*net.TCPListener), alt: alt, conns: make(map[net.Conn]bool)}
	l.open, l.endOpen = context.WithCancel(context.Background())
	s.tlsListeners = append(s.tlsListeners, l)
	return nil
}

// serve accepts until the listener is closed, or drain's deadline.
func (l *tlsListener) serve() {
	l.srv.openListeners.Add(1)
	l.wg.Go(func() {
		defer l.srv.listenerClosed()
		for {
			c, err := l.listener.Accept()
			switch {
			case err == nil:
				l.begin(c)
			case errors.Is(err, net.ErrClosed):
				return
			case errors.Is(err, os.ErrDeadlineExceeded):
				_ = l.listener.Close()
				return
			default:
				l.srv.log.Warn("TLS accept failed", "error", err)
				time.Sleep(AcceptPauseMs * time.Millisecond)
			}
		}
	})
}

// begin counts a new connection and gives it a goroutine.
func (l *tlsListener) begin(c net.Conn) {
	from := origin{alt: l.alt}
	if !l.srv.admit(&from) {
		l.srv.refused.Add(1)
		_ = c.Close()
		return
	}
	if !l.track(c) {
		_ = c.Close()
		l.srv.release(from.place)
		return
	}
	if from.place != nil {
		l.srv.admission.own(from.place, func() { go c.Close() }) // Close waits for a read that is under way
	}
	l.wg.Go(func() {
		if err := l.run(c, from); err != nil {
			l.srv.refused.Add(1)
			l.warn(c, err)
			l.srv.release(from.place)
		}
	})
}

// warn logs why a connection did not begin. Health checks hang up without a word, which is no fault.
func (l *tlsListener) warn(c net.Conn, err error) {
	hungUp, evicted := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET), errors.Is(err, net.ErrClosed)
	if !hungUp && !evicted && l.srv.phase.Load() == phaseServing {
		l.srv.refusals.Log(l.srv.log, "TLS connection refused", c.RemoteAddr().String(), "handshake", err.Error())
	}
}

// run shakes hands and gives the connection to a loop, which then releases it.
func (l *tlsListener) run(c net.Conn, from origin) error {
	defer c.Close()
	s := newSession(c, l.srv.opts.TLSConfig)
	ctx, cancel := context.WithTimeout(l.open, HandshakeMs*time.Millisecond)
	defer cancel()
	s.slot = handshakeSlot{of: l.srv.handshakes, ctx: ctx}
	err := s.tls.HandshakeContext(ctx)
	s.slot.end()
	if err != nil {
		l.reject(c.(*net.TCPConn), err)
	}
	if inTime := l.untrack(c); err != nil || !inTime {
		return cmp.Or(err, ErrShutdown)
	}
	fd, err := detach(c.(*net.TCPConn))
	if err != nil {
		return fmt.Errorf("netpoll: take over the socket: %w", err)
	}
	from.remote, from.tls = c.RemoteAddr().String(), s
	return l.srv.engine.adopt(fd, from)
}

// reject lets the peer learn why its handshake failed. Closing a socket with unread input would reset it.
func (l *tlsListener) reject(c *net.TCPConn, why error) {
	_ = c.SetDeadline(time.Now().Add(DrainLastMs * time.Millisecond))
	if e, ok := errors.AsType[tls.RecordHeaderError](why); ok && e.Conn != nil && !l.alt {
		_, _ = io.WriteString(c, l.srv.opts.NotTLS)
	}
	_ = c.CloseWrite()
	_, _ = io.CopyN(io.Discard, c, DrainBytes)
}

// detach closes c, and returns a descriptor of its socket that Go's poller does not know.
func detach(c *net.TCPConn) (fd int, err error) {
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	closed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, cmp.Or(closed, err)
}

func (l *tlsListener) track(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.conns[c] = true
	return true
}

// untrack notes the end of a handshake; false: too late, the server drains.
func (l *tlsListener) untrack(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	return !l.closed
}

// drain stops accepting, and after a while ends handshakes; established connections go on.
func (l *tlsListener) drain() {
	_ = l.listener.SetDeadline(time.Now().Add(LastAcceptMs * time.Millisecond))
	time.AfterFunc(LastHandshakeMs*time.Millisecond, l.abort)
}

// close is abort, and waits for the goroutines.
func (l *tlsListener) close() {
	l.abort()
	l.wg.Wait()
}

// abort closes the listener and ends the handshakes.
func (l *tlsListener) abort() {
	_ = l.listener.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.endOpen()
	for c := range l.conns {
		_ = c.Close()
	}
}
