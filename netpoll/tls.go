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

// tlsFront is a TLS listener with its handshakes.
//
// A handshake has a goroutine, because crypto/tls cannot suspend one, and because its public-key work would stall a
// loop. When it is done, a loop takes over the socket and the session.
type tlsFront struct {
	srv      *Server
	listener *net.TCPListener
	alt      bool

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
	s.fronts = append(s.fronts, &tlsFront{
		srv: s, listener: ln.(*net.TCPListener), alt: alt, conns: make(map[net.Conn]bool),
	})
	return nil
}

// serve accepts until the listener is closed, or drain's deadline.
func (f *tlsFront) serve() {
	f.srv.openListeners.Add(1)
	f.wg.Go(func() {
		defer f.srv.listenerClosed()
		for {
			c, err := f.listener.Accept()
			switch {
			case err == nil:
				f.begin(c)
			case errors.Is(err, net.ErrClosed):
				return
			case errors.Is(err, os.ErrDeadlineExceeded):
				_ = f.listener.Close()
				return
			default:
				f.srv.log.Warn("TLS accept failed", "error", err)
				time.Sleep(AcceptPauseMs * time.Millisecond)
			}
		}
	})
}

// begin counts a new connection and gives it a goroutine.
func (f *tlsFront) begin(c net.Conn) {
	if !f.srv.admit() {
		f.srv.refused.Add(1)
		_ = c.Close()
		return
	}
	if !f.track(c) {
		_ = c.Close()
		f.srv.release()
		return
	}
	f.wg.Go(func() {
		if err := f.run(c); err != nil {
			f.srv.refused.Add(1)
			f.warn(c, err)
			f.srv.release()
		}
	})
}

// warn logs why a connection did not begin. Health checks hang up without a word, which is no fault.
func (f *tlsFront) warn(c net.Conn, err error) {
	if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && f.srv.phase.Load() == phaseServing {
		f.srv.refusals.Log(f.srv.log, "TLS connection refused", c.RemoteAddr().String(), "handshake", err.Error())
	}
}

// run shakes hands and gives the connection to a loop, which then releases it.
func (f *tlsFront) run(c net.Conn) error {
	defer c.Close()
	s := newSession(c, f.srv.opts.TLSConfig)
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeMs*time.Millisecond)
	defer cancel()
	err := s.tls.HandshakeContext(ctx)
	if err != nil {
		f.turnAway(c.(*net.TCPConn), err)
	}
	if inTime := f.untrack(c); err != nil || !inTime {
		return cmp.Or(err, ErrShutdown)
	}
	fd, err := detach(c.(*net.TCPConn))
	if err != nil {
		return fmt.Errorf("netpoll: take over the socket: %w", err)
	}
	return f.srv.engine.adopt(fd, origin{remote: c.RemoteAddr().String(), tls: s, alt: f.alt})
}

// turnAway lets the peer learn why its handshake failed. Closing a socket with unread input would reset it.
func (f *tlsFront) turnAway(c *net.TCPConn, why error) {
	_ = c.SetDeadline(time.Now().Add(DrainLastMs * time.Millisecond))
	if e, ok := errors.AsType[tls.RecordHeaderError](why); ok && e.Conn != nil && !f.alt {
		_, _ = io.WriteString(c, f.srv.opts.NotTLS)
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

func (f *tlsFront) track(c net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	f.conns[c] = true
	return true
}

// untrack notes the end of a handshake; false: too late, the server drains.
func (f *tlsFront) untrack(c net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
	return !f.closed
}

// drain stops accepting, and after a while ends handshakes; established connections go on.
func (f *tlsFront) drain() {
	_ = f.listener.SetDeadline(time.Now().Add(LastAcceptMs * time.Millisecond))
	time.AfterFunc(LastHandshakeMs*time.Millisecond, f.abort)
}

// close is abort, and waits for the goroutines.
func (f *tlsFront) close() {
	f.abort()
	f.wg.Wait()
}

// abort closes the listener and ends the handshakes.
func (f *tlsFront) abort() {
	_ = f.listener.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for c := range f.conns {
		_ = c.Close()
	}
}
