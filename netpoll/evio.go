package netpoll

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/evio"
	"golang.org/x/sys/unix"
)

const tokenBytes = 16

type token [tokenBytes]byte

// evioEngine is this backend's single loop and its supporting state. Its methods are evio's callbacks.
//
// It is the portable backend, built on github.com/tidwall/evio v1.0.8 (epoll, kqueue). evio accepts, polls, reads and
// closes; we do the writing. evio's limitations force that split:
//
//   - It writes what Data returns, but a Wake discards pending output. So Data never returns output, and we write to
//     the descriptor directly, either right after Data or at the end of the turn.
//   - It cannot wait for a full socket to become writable. We use our own poll for that (evio_writable.go).
//   - It cannot pause reading, and it closes a connection as soon as the peer sends EOF, even if responses are pending.
//     So while a connection is paused or owes a response we take it off the poll (evio_poll_*.go), before the current
//     callback returns, and evio does not see the EOF. See Loop.closesOnEOF.
//   - It has no end-of-turn hook, timer or message queue. The waker, a connection from the loop to itself, provides all
//     three: writing a byte to its far end makes evio call us. (evio's own Wake can stall for 100 ms on Linux, because
//     it resets the eventfd after taking its notes and so loses any wake-up in between.)
//   - Its loop exits when accept runs out of descriptors, so ConnsMax is capped by the process's limit.
//   - It closes its listeners too late, and twice. So they are ours (evio_listener.go).
//   - It serves only sockets that it has accepted. So for a TLS connection we dial it, and put the TLS socket in the
//     place of the one that it accepts. See adopt.
//
// The waker and those stand-ins arrive on a second, private Unix socket that only this user can use. Each
// identifies itself with a random 16-byte token, registered before it dials.
type evioEngine struct {
	srv *Server
	l   *Loop

	dir      string // of the private socket, see privateDir
	started  bool   // Handler.Start was called
	stopping bool   // Handler.Stop was called, evio is to end; until it does, it goes on with what it has read

	listeners       []*evioListener // the last is the private one
	listenerClosed  bool            // the others are closed
	closeListenerBy int64           // when they are closed in any case, 0: not draining yet

	// far is the other end of the waker; nil before Serve, closed after the end. Set once, used by anybody.
	far     atomic.Pointer[net.UnixConn]
	woken   atomic.Bool // a wake-up is under way; set by anybody, cleared by the loop
	wakerID token       // written before evio's loop begins

	mu     sync.Mutex
	expect map[token]adoption // connections that were dialled, by token; under mu

	adopting chan struct{} // has a place for each adoption that may be under way

	timer   *time.Timer // wakes at timerAt
	timerAt int64

	writable *writePoll
	full     map[int]*Conn // connections that wait for their socket to be writable, by descriptor

	stopped chan struct{} // evio was asked to end
	ended   chan struct{} // evio has returned
	err     error         // why, if it was not asked to; written before ended is closed
}

// evioConn is what this backend keeps in a connection.
type evioConn struct {
	poll    int  // the descriptor of evio's epoll or kqueue
	closing bool // evio shall close it
	gone    bool // evio has closed it
}

// adoption is a socket that waits to replace a connection of the private listener.
type adoption struct {
	fd   int
	from origin
}

// privateConn is a connection of the private listener that has not named itself yet.
type privateConn struct{ got []byte }

func newEvioEngine(s *Server) engine {
	if s.opts.Loops > 1 {
		s.log.Info("using one loop: the evio backend supports no more", "asked_for", s.opts.Loops)
	}
	e := &evioEngine{
		srv: s, l: newLoop(s, 0), full: make(map[int]*Conn), expect: make(map[token]adoption),
		stopped: make(chan struct{}), ended: make(chan struct{}),
		adopting: make(chan struct{}, min(adoptionsMax, 1+openFilesMax()/descriptorsReserved)),
	}
	e.l.sys, e.l.closesOnEOF = e, true
	s.loops = []*Loop{e.l}
	return e
}

func (e *evioEngine) listen() (err error) {
	if e.dir, err = privateDir(); err != nil {
		return fmt.Errorf("netpoll: directory of the private socket: %w", err)
	}
	if e.writable, err = newWritePoll(e.onWritable); err != nil {
		removePrivateDir(e.dir)
		return err
	}
	e.timer = time.AfterFunc(time.Hour, e.wake)
	if err := e.bind(); err != nil {
		e.cleanUp()
		return fmt.Errorf("netpoll: %w", err)
	}
	go e.run()
	return nil
}

func (e *evioEngine) bind() error {
	for _, addr := range e.srv.opts.plainAddrs() {
		l, err := listenForEvio("tcp", addr)
		if err != nil {
			return err
		}
		e.listeners, e.srv.addrs = append(e.listeners, l), append(e.srv.addrs, l.addr)
	}
	private, err := listenForEvio("unix", e.socketPath())
	if err == nil {
		e.listeners = append(e.listeners, private)
	}
	return err
}

// abandon has nothing to do: the engine holds nothing before it listens.
func (e *evioEngine) abandon() {}

// run is the goroutine in which evio is set up and torn down; its loop is another one.
func (e *evioEngine) run() {
	defer close(e.ended)
	<-e.srv.gate
	if e.srv.served {
		e.err = e.serve()
	}
	e.cleanUp()
	if e.started && !e.stopping {
		e.err = errors.New("netpoll: evio stopped unexpectedly, probably because accept ran out of file descriptors")
		e.l.killAll(e.err)
		e.l.reap()
		e.l.stop()
	}
}

func (e *evioEngine) serve() error {
	far, id, err := e.dial(adoption{})
	if err != nil {
		return err
	}
	e.wakerID = id
	e.far.Store(far)
	return evioServe(evio.Events{NumLoops: 1, Opened: e.onOpened, Data: e.onData, Closed: e.onClosed}, e.listeners)
}

func (e *evioEngine) socketPath() string { return filepath.Join(e.dir, "s") }

func (e *evioEngine) cleanUp() {
	for _, l := range e.listeners {
		l.close()
	}
	e.timer.Stop()
	if far := e.far.Load(); far != nil {
		_ = far.Close()
	}
	e.writable.close()
	removePrivateDir(e.dir)
}

// dial makes a connection of the private listener.
func (e *evioEngine) dial(a adoption) (*net.UnixConn, token, error) {
	var id token
	_, _ = rand.Read(id[:]) // never fails
	e.mu.Lock()
	e.expect[id] = a
	e.mu.Unlock()
	far, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: e.socketPath(), Net: "unix"})
	if err == nil {
		if _, err = far.Write(id[:]); err != nil {
			_ = far.Close()
		}
	}
	if err != nil {
		return nil, id, fmt.Errorf("netpoll: connect to own loop: %w", err)
	}
	return far, id, nil
}

// claim ends the wait for a token. Whoever gets ok owns the socket.
func (e *evioEngine) claim(id token) (a adoption, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	a, ok = e.expect[id]
	delete(e.expect, id)
	return a, ok
}

func (e *evioEngine) adopt(fd int, from origin) error {
	e.adopting <- struct{}{}
	defer func() { <-e.adopting }()
	far, id, err := e.dial(adoption{fd, from})
	if err == nil {
		_, err = far.Read(make([]byte, 1)) // fails when evio's end is replaced or closed
		_ = far.Close()
	}
	if _, ok := e.claim(id); ok {
		_ = unix.Close(fd)
		return err
	}
	return nil
}

// drain leaves it to the next turns to close the listener.
func (e *evioEngine) drain() { e.wake() }

// wait does not insist on evio's return once our own loop has ended: its signal to itself can get lost (a condition
// variable without a condition) if it is stopped in the very moment of its start. That is no failure,
// because the connections have ended and the listeners were closed while draining.
func (e *evioEngine) wait() error {
	select {
	case <-e.ended:
		return e.err
	case <-e.stopped:
	}
	select {
	case <-e.ended:
		return e.err
	case <-time.After(evioEndMs * time.Millisecond):
		e.srv.log.Warn("evio did not stop; a few descriptors stay open")
		return nil
	}
}

// wake makes evio call onData for the waker. One byte at a time is under way, so the write never blocks. Before the
// waker is there the flag is enough: its first turn comes by itself. After the end the write fails, which is right.
func (e *evioEngine) wake() {
	if far := e.far.Load(); far != nil && !e.woken.Swap(true) {
		_, _ = far.Write(wakeByte)
	}
}

var wakeByte = []byte{0}

func (e *evioEngine) start() {
	if !e.started {
		e.started = true
		runtime.LockOSThread() // never unlocked: the thread ends with evio's loop
		e.l.start()
	}
}

func (e *evioEngine) onOpened(ec evio.Conn) ([]byte, evio.Options, evio.Action) {
	e.start()
	opts := evio.Options{ReuseInputBuffer: true, TCPKeepAlive: keepAliveSeconds * time.Second}
	if e.stopping {
		return nil, opts, evio.Close
	}
	if ec.AddrIndex() == len(e.srv.addrs) {
		if fd, _ := descriptors(ec); !sameUser(fd) {
			return nil, opts, evio.Close
		}
		ec.SetContext(&privateConn{})
		return nil, opts, evio.None
	}
	from := e.srv.opts.originAt(ec.AddrIndex())
	if !e.srv.admit(&from) {
		e.l.stats.Refused++
		e.wake()
		return nil, opts, evio.Close
	}
	e.open(ec, from)
	return nil, opts, evio.None
}

// open makes a Conn of a connection of evio's. The poll has it for reading already.
func (e *evioEngine) open(ec evio.Conn, from origin) {
	fd, poll := descriptors(ec)
	unix.CloseOnExec(fd)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	c := e.l.open(fd, from)
	if c == nil {
		panic("bug: more connections than slots")
	}
	c.receiving = true
	c.io.evio = &evioConn{poll: poll}
	ec.SetContext(c)
	e.l.awake()
	e.l.handler.Open(c)
	e.wake()
}

// onData is called with bytes that were read.
func (e *evioEngine) onData(ec evio.Conn, in []byte) ([]byte, evio.Action) {
	switch ctx := ec.Context().(type) {
	case *Conn:
		return nil, e.data(ctx, in)
	case *privateConn:
		return nil, e.identify(ec, ctx, in)
	default: // the waker
		return nil, e.turn()
	}
}

func (e *evioEngine) data(c *Conn, in []byte) evio.Action {
	if c.io.evio.closing {
		return evio.Close
	}
	if c.ended {
		return evio.None
	}
	e.l.awake()
	e.l.received(c, in)
	// Written at once, so that a connection which was answered need not be taken off the poll.
	e.l.flushConn(c)
	e.wake()
	return evio.None
}

// identify gathers the token of a private connection and makes it what it is.
func (e *evioEngine) identify(ec evio.Conn, p *privateConn, in []byte) evio.Action {
	n := min(len(in), tokenBytes-len(p.got))
	p.got = append(p.got, in[:n]...)
	if len(p.got) < tokenBytes {
		return evio.None
	}
	id := token(p.got)
	a, ok := e.claim(id)
	switch {
	case !ok:
		return evio.Close
	case id == e.wakerID:
		ec.SetContext(nil)
		return e.turn()
	}
	fd, poll := descriptors(ec)
	err := errors.Join(replacePolled(poll, a.fd, fd), unix.Close(a.fd))
	if err != nil {
		e.srv.log.Error("cannot take over a TLS connection", "error", err)
		e.srv.release(a.from.place)
		return evio.Close
	}
	e.open(ec, a.from)
	return evio.None
}

// turn is the end of a turn, run by the waker.
func (e *evioEngine) turn() evio.Action {
	if e.stopping {
		return evio.Shutdown
	}
	e.woken.Store(false)
	l := e.l
	l.awake()
	l.endTurn()
	if l.Draining() && !e.listenerClosed && e.closeListeners() {
		e.listenerClosed = true
		for range e.srv.addrs {
			e.srv.listenerClosed()
		}
	}
	if l.done() {
		e.stopping = true
		l.stop()
		close(e.stopped)
		return evio.Shutdown
	}
	e.sleep(l.sleepFor())
	return evio.None
}

// sleep arranges for the next turn if nothing happens before.
func (e *evioEngine) sleep(d int64) {
	if e.l.Draining() {
		d = limit(d, ms(drainTickMs))
		if !e.listenerClosed {
			d = limit(d, ms(1))
		}
	}
	e.l.stalls.beforeWait(d)
	switch at := e.l.now + d; {
	case d == 0:
		e.wake()
	case d > 0 && (at < e.timerAt || e.timerAt <= e.l.now): // a timer that is too early only costs a turn
		e.timerAt = at
		e.timer.Reset(time.Duration(d))
	}
}

// onClosed is called after evio has closed the descriptor, for whatever reason.
func (e *evioEngine) onClosed(ec evio.Conn, err error) evio.Action {
	c, ok := ec.Context().(*Conn)
	if !ok {
		return evio.None
	}
	ev := c.io.evio
	ev.gone, c.fdClosed = true, true
	delete(e.full, c.fd)
	switch {
	case ev.closing:
		e.l.freeSlot(c)
	case err != nil:
		e.l.failed(c, fmt.Errorf("netpoll: receive: %w", err))
	default:
		e.l.kill(c, nil)
	}
	e.wake()
	return evio.None
}

func (e *evioEngine) receive(c *Conn, on bool) {
	ev := c.io.evio
	if ev.gone || ev.closing {
		return
	}
	if err := setReading(ev.poll, c.fd, on); err != nil {
		e.l.kill(c, fmt.Errorf("netpoll: poll: %w", err))
	}
}

func (e *evioEngine) send(c *Conn) {
	for {
		n, err := unix.Write(c.fd, c.nextSend())
		switch {
		case err == nil:
			if e.l.sent(c, n, nil) {
				e.awaitWritable(c)
			}
			return
		case err == unix.EAGAIN:
			e.awaitWritable(c)
			return
		case err != unix.EINTR:
			e.l.sent(c, 0, fmt.Errorf("netpoll: send: %w", err))
			return
		}
	}
}

// awaitWritable has the rest sent when the socket is writable. The connection is off evio's poll meanwhile, because
// something is owed.
func (e *evioEngine) awaitWritable(c *Conn) {
	if err := e.writable.watch(c.fd); err != nil {
		e.l.sent(c, 0, fmt.Errorf("netpoll: wait for a slow reader: %w", err))
		return
	}
	e.full[c.fd] = c
}

// onWritable is called on the goroutine of the write poll. A descriptor may be another connection's by the time the
// loop hears of it; that costs one write that finds the socket full.
func (e *evioEngine) onWritable(fds []int) {
	e.l.Post(func() {
		for _, fd := range fds {
			if c := e.full[fd]; c != nil && !c.ended {
				delete(e.full, fd)
				e.l.send(c)
			}
		}
	})
}

// submit has nothing to do, because send writes at once.
func (e *evioEngine) submit() {}

func (e *evioEngine) hangUp(c *Conn) {
	if !c.io.evio.gone {
		_ = unix.Shutdown(c.fd, unix.SHUT_WR)
	}
}

// drop has evio close the descriptor: back on the poll and shut down, it reads as ended.
func (e *evioEngine) drop(c *Conn) {
	ev := c.io.evio
	ev.closing = true
	if ev.gone {
		e.l.freeSlot(c)
		return
	}
	_ = unix.Shutdown(c.fd, unix.SHUT_RDWR)
	if err := setReading(ev.poll, c.fd, true); err != nil {
		e.srv.log.Error("cannot close connection", "fd", c.fd, "error", err)
	}
}
