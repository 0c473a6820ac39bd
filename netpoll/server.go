package netpoll

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"ayder/internal/budget"
	"ayder/internal/warn"
)

const (
	phaseServing = iota
	phaseDraining
	phaseEnding
	phaseAborting
)

// Server listens and runs the loops.
//
// It goes through four phases:
//
//	serving ──Drain──▶ draining ──Shutdown──▶ ending ──its context done──▶ aborting
//
// Loops check the phase once per turn. From ending on, they exit on their own when no loop has a connection left;
// nothing stops them from outside. A graceful shutdown therefore loses no pending reply, and Handler.Stop finds the
// loop idle.
type Server struct {
	opts         Options
	log          *slog.Logger
	backend      string
	reason       string
	addrs        []net.Addr // of Options.plainAddrs
	loops        []*Loop
	engine       engine
	tlsListeners []*tlsListener
	handshakes   handshakeSlots
	uploads      *budget.Buffers // for input of more than largeInputBytes

	phase         atomic.Int32 // only ever grows; written by Drain and Shutdown, read by the loops
	refusals      warn.Refusals
	admission     admission
	conns         atomic.Int64  // admitted and not released; changed by loops and TLS goroutines
	refused       atomic.Int64  // TLS connections refused or failed; changed by TLS goroutines
	openListeners atomic.Int32  // listeners that are open
	empty         chan struct{} // closed when draining, no listener is open and no connection is left
	emptied       sync.Once
	abortAt       atomic.Int64 // when the phase became aborting, monotonic ns; written before the phase

	gate   chan struct{} // closed when the loops may begin, or must end without having begun
	gated  atomic.Bool   // gate is closed or about to be
	served bool          // Serve was called; written before gate is closed, read after
	done   chan struct{} // closed when all loops have ended
	err    error         // the first failure of a loop; written before done is closed
}

// Serve runs until Shutdown has ended, and returns why a loop failed, if one did. Call it once.
func (s *Server) Serve() error {
	if s.gated.CompareAndSwap(false, true) {
		s.served = true
		s.eachTLSListener((*tlsListener).serve)
		close(s.gate)
	}
	<-s.done
	s.eachTLSListener((*tlsListener).close)
	return s.err
}

// Drain stops accepting and waits until the handler has ended all connections or ctx is done. The loops keep running
// and still serve other goroutines. Shutdown must follow.
//
// Closing a listening socket resets the connections in its backlog, along with any requests they have sent. To avoid
// that, each listener accepts its backlog before it closes, and those connections are admitted while draining. (A
// connection that arrives in the few microseconds between is still lost.)
func (s *Server) Drain(ctx context.Context) error {
	s.beginDrain()
	select {
	case <-s.empty:
	case <-s.done:
	case <-ctx.Done():
		return fmt.Errorf("netpoll: %d connections are left: %w", s.Conns(), ctx.Err())
	}
	return nil
}

func (s *Server) beginDrain() {
	if s.phase.CompareAndSwap(phaseServing, phaseDraining) {
		s.eachTLSListener((*tlsListener).drain)
		s.engine.drain()
		s.wakeAll()
	}
}

// listenerClosed is called once for every listener when it has closed.
func (s *Server) listenerClosed() {
	s.openListeners.Add(-1)
	s.noteEmpty()
}

// noteEmpty is called when the last listener or the last connection may have gone.
func (s *Server) noteEmpty() {
	if s.phase.Load() == phaseServing || s.openListeners.Load() > 0 || s.conns.Load() > 0 {
		return
	}
	s.emptied.Do(func() { close(s.empty) })
	s.wakeAll()
}

// Shutdown stops accepting and lets the loops end when the connections have. If ctx is done first, all connections
// are aborted and its error is returned. After that only Loop.Busy can hold it up, at most StopGraceMs.
func (s *Server) Shutdown(ctx context.Context) error {
	if s.gated.CompareAndSwap(false, true) {
		close(s.gate) // never served: the loops end without having begun
		s.eachTLSListener((*tlsListener).close)
	}
	s.beginDrain()
	s.phase.CompareAndSwap(phaseDraining, phaseEnding)
	s.wakeAll()
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
	}
	s.abortAt.CompareAndSwap(0, Now())
	s.phase.Store(phaseAborting)
	s.eachTLSListener((*tlsListener).abort)
	s.wakeAll()
	<-s.done
	return fmt.Errorf("netpoll: connections aborted by shutdown: %w", ctx.Err())
}

// graceOver reports that not even Busy may hold up a loop any more.
func (s *Server) graceOver(now int64) bool {
	at := s.abortAt.Load()
	return at != 0 && now > at+ms(StopGraceMs)
}

func (s *Server) eachTLSListener(do func(*tlsListener)) {
	for _, l := range s.tlsListeners {
		do(l)
	}
}

func (s *Server) wakeAll() {
	for _, l := range s.loops {
		l.sys.wake()
	}
}

// Addr is where the server listens, with the port the system chose.
func (s *Server) Addr() net.Addr { return s.addrs[0] }

// TLSAddr is where it listens for TLS, nil if it does not.
func (s *Server) TLSAddr() net.Addr {
	if s.opts.TLSAddr == "" {
		return nil
	}
	return s.tlsListeners[0].listener.Addr()
}

// Backend is the backend in use, BackendUring or BackendEvio.
func (s *Server) Backend() string { return s.backend }

// Reason says why that one.
func (s *Server) Reason() string { return s.reason }

// Loops are all loops, by index.
func (s *Server) Loops() []*Loop { return s.loops }

// Conns is how many connections there are on all loops, TLS handshakes included.
func (s *Server) Conns() int { return int(s.conns.Load()) }

// RefusedTLS is how many TLS connections were refused or failed their handshake.
func (s *Server) RefusedTLS() int { return int(s.refused.Load()) }

// lingerNs is how long input is thrown away after the last byte was sent to a peer.
func (s *Server) lingerNs() int64 {
	if s.phase.Load() == phaseServing {
		return ms(DrainMs)
	}
	return ms(DrainLastMs)
}
