package netpoll

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tlsFront is a TLS listener with its connections.
//
// Package crypto/tls needs a net.Conn and a goroutine, and loops have neither. So each TLS connection gets two
// goroutines, one per direction, which pass the plaintext to a loop through a local socket. The loop treats it like any
// other connection:
//
//	peer ══TLS══ goroutines ──local socket── loop
//
// This costs two copies and the goroutines' wake-ups, which is small next to the cipher and does not affect the plain
// listener. EOF propagates separately in each direction: close_notify becomes SHUT_WR on the local socket, and vice
// versa. Any unclean end closes both sides.
//
// Rejected: kernel TLS (still needs the handshake in user space, and OpenSSL-like care for rekeying); crypto/tls over
// memory buffers on the loop (a handshake's public-key work would stall every connection).
type tlsFront struct {
	srv      *Server
	listener *net.TCPListener
	alt      bool
	stall    time.Duration // see stallLimit

	mu     sync.Mutex
	conns  map[net.Conn]bool // true while shaking hands; under mu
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
		stall: CloseFlushMs * time.Millisecond,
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
		defer f.srv.release()
		defer f.untrack(c)
		if err := f.run(c); err != nil {
			f.srv.refused.Add(1)
			f.warn(c, err)
		}
	})
}

// warn logs why a connection did not begin. Health checks hang up without a word, which is no fault.
func (f *tlsFront) warn(c net.Conn, err error) {
	if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && f.srv.phase.Load() == phaseServing {
		f.srv.refusals.Log(f.srv.log, "TLS connection refused", c.RemoteAddr().String(), "handshake", err.Error())
	}
}

// run is the life of one connection; the error is one of its beginning.
func (f *tlsFront) run(c net.Conn) error {
	defer c.Close()
	if raw, err := c.(*net.TCPConn).SyscallConn(); err == nil {
		// Otherwise a write waits until megabytes have left, and a slow reader looks like a stalled one.
		_ = raw.Control(func(fd uintptr) { limitUnsent(int(fd), unsentBytes) })
	}
	outer := tls.Server(c, f.srv.opts.TLSConfig)
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeMs*time.Millisecond)
	defer cancel()
	if err := outer.HandshakeContext(ctx); err != nil {
		return err
	}
	if !f.handshakeDone(c) {
		return ErrShutdown
	}
	inner, err := f.srv.engine.bridge(origin{remote: c.RemoteAddr().String(), secure: true, alt: f.alt})
	if err != nil {
		return err
	}
	f.splice(outer, inner)
	return nil
}

// halfCloser is what both sides of a splice can do.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// splice copies in both directions until both have ended, then closes both sides.
func (f *tlsFront) splice(outer *tls.Conn, innerConn net.Conn) {
	inner := innerConn.(halfCloser) // a Unix socket in both engines
	peer := &stallLimit{Conn: outer, inner: innerConn.(syscall.Conn), stall: f.stall}
	peer.timer = time.AfterFunc(f.stall, peer.stalled)
	defer peer.timer.Stop()
	var in sync.WaitGroup
	in.Go(func() {
		if forward(inner, peer) != nil {
			_ = inner.Close() // the loop sees its peer gone
		}
	})
	if forward(peer, inner) != nil {
		_ = outer.Close()
	}
	// The loop has hung up, perhaps closed. It bounds a peer that goes on sending; a silent one is ours to give up.
	peer.limitSilence(2 * f.srv.lingerNs())
	in.Wait()
	_ = inner.Close()
	_ = outer.Close()
}

// forward copies from src to dst until the orderly end of src, which it passes on.
func forward(dst, src halfCloser) error {
	buf := make([]byte, 16<<10) // one TLS record
	for {
		n, err := src.Read(buf)
		if n > 0 {
			if _, err := dst.Write(buf[:n]); err != nil {
				return err
			}
		}
		switch {
		case err == io.EOF:
			return dst.CloseWrite()
		case err != nil:
			return err
		}
	}
}

// stallLimit bounds how long to wait for a peer after the loop has closed its side, which a goroutine blocked in Read
// or Write would not notice. Until then the loop enforces its own timeouts, as on a plain connection.
type stallLimit struct {
	*tls.Conn
	inner     syscall.Conn
	stall     time.Duration
	timer     *time.Timer  // calls stalled
	writing   atomic.Bool  // read by the timer's function
	silenceNs atomic.Int64 // longest wait of a Read, 0: no limit; set by the writing goroutine
}

// limitSilence bounds the Read that is under way and every later one.
func (s *stallLimit) limitSilence(ns int64) {
	s.silenceNs.Store(ns)
	_ = s.SetReadDeadline(time.Now().Add(time.Duration(ns)))
}

func (s *stallLimit) Read(p []byte) (int, error) {
	if ns := s.silenceNs.Load(); ns != 0 {
		s.limitSilence(ns)
	}
	return s.Conn.Read(p)
}

func (s *stallLimit) Write(p []byte) (int, error) {
	s.writing.Store(true)
	defer s.writing.Store(false)
	s.timer.Reset(s.stall)
	return s.Conn.Write(p)
}

// stalled ends a Write that has taken too long, or looks again later if the loop still holds the connection.
func (s *stallLimit) stalled() {
	switch {
	case !s.writing.Load():
	case hungUp(s.inner):
		_ = s.NetConn().Close() // close_notify would only wait for the peer again
	default:
		s.timer.Reset(s.stall)
	}
}

// hungUp tells that a local socket is closed at either end, even if there is still something to read.
func hungUp(c syscall.Conn) bool {
	fds := []unix.PollFd{{Events: unix.POLLIN}}
	raw, err := c.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			fds[0].Fd = int32(fd)
			_, _ = unix.Poll(fds, 0)
		})
	}
	return err != nil || fds[0].Revents&unix.POLLHUP != 0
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

// handshakeDone notes the end of a handshake; false: too late, the server drains.
func (f *tlsFront) handshakeDone(c net.Conn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c] = false
	return !f.closed
}

func (f *tlsFront) untrack(c net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
}

// drain stops accepting, and after a while ends handshakes; established connections go on.
func (f *tlsFront) drain() {
	_ = f.listener.SetDeadline(time.Now().Add(LastAcceptMs * time.Millisecond))
	time.AfterFunc(LastHandshakeMs*time.Millisecond, func() { f.end(func(shaking bool) bool { return shaking }) })
}

// abort ends everything. The goroutines may take until the loops have ended their side.
func (f *tlsFront) abort() { f.end(func(bool) bool { return true }) }

// close ends everything and waits for the goroutines.
func (f *tlsFront) close() {
	f.abort()
	f.wg.Wait()
}

func (f *tlsFront) end(which func(shaking bool) bool) {
	_ = f.listener.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for c, shaking := range f.conns {
		if which(shaking) {
			_ = c.Close()
		}
	}
}
