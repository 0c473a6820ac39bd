package netpoll

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"ayder/internal/uring"
)

// receiveGroup numbers the provided buffers of a loop's ring.
const receiveGroup = 1

// newRing is replaced by tests, because not every kernel counts rings as locked memory.
var newRing = uring.New

// uringLoop is the system below one Loop.
//
// A connection has at most two requests under way: a multishot receive, which completes once per arrival with a
// buffer of the group, and a send. Both carry the connection's id as payload. drop cancels them and the socket is
// closed, by a third request, only when both are complete: so neither a buffer in flight nor a descriptor number can
// be reused under the kernel's feet. Cancellations themselves complete into kind 0, nobody.
//
// Everything queued in a turn goes to the kernel with the wait that ends it. Received buffers are given back just
// before (Publish), so a receive that starved is armed again into a filled group.
type uringLoop struct {
	l      *Loop
	engine *uringEngine
	ring   *uring.Ring
	bufs   *uring.BufRing
	waker  *uring.Waker

	acceptors []*acceptor // of loop 0 only

	yieldedAt int64
	lastTurn  int64 // from one wake-up to the next
	backoff   pollBackoff

	kindRecv, kindSend, kindClose, kindAccept uring.Kind
}

// uringEngine is all loops.
type uringEngine struct {
	srv   *Server
	loops []*uringLoop
	next  atomic.Uint32 // spreads adopted connections; any goroutine

	polling atomic.Bool // taken by the loop that polls, so that polling costs one core at most

	wg  sync.WaitGroup
	mu  sync.Mutex
	err error // first failure of a loop; under mu
}

// newUringEngine sets up every loop on its thread. When locked memory runs out it goes on with smaller rings, and then
// makes do with the loops that it has.
func newUringEngine(s *Server) (engine, error) {
	e := &uringEngine{srv: s}
	want := s.fitLoops()
	var err error
	for entries := uring.FairEntries(want); len(e.loops) < want && entries >= uring.EntriesMin; {
		if err = e.addLoop(entries); errors.Is(err, unix.ENOMEM) {
			entries /= 2
		} else if err != nil {
			e.abandon()
			return nil, uring.Explain(err)
		}
	}
	if len(e.loops) == 0 {
		return nil, uring.Explain(err)
	}
	if err != nil {
		s.log.Warn("fewer loops: locked memory (ulimit -l) is too low", "asked_for", want, "loops", len(e.loops))
	}
	return e, nil
}

// fitLoops is how many loops the server can have, if they may take half of the process's descriptors.
func (s *Server) fitLoops() int {
	open := openFilesMax()
	loops := min(s.opts.Loops, max(open/2/descriptorsPerLoop, 1))
	if loops < s.opts.Loops {
		s.log.Warn("fewer loops: the open file limit (ulimit -n) is too low",
			"open_files", open, "asked_for", s.opts.Loops, "loops", loops)
	}
	return loops
}

// addLoop starts one more loop, which waits at the server's gate.
func (e *uringEngine) addLoop(entries uint32) error {
	u := &uringLoop{l: newLoop(e.srv, len(e.loops)), engine: e}
	u.l.sys = u
	ready := make(chan error)
	e.wg.Go(func() { u.run(entries, ready) })
	if err := <-ready; err != nil {
		return err
	}
	e.loops, e.srv.loops = append(e.loops, u), append(e.srv.loops, u.l)
	return nil
}

func (e *uringEngine) listen() error {
	u := e.loops[0]
	for i, addr := range e.srv.opts.plainAddrs() {
		listener, bound, err := listenTCP(addr)
		if err != nil {
			return err
		}
		u.acceptors = append(u.acceptors, &acceptor{index: uint64(i), listener: listener})
		e.srv.addrs = append(e.srv.addrs, bound)
	}
	return nil
}

func (u *uringLoop) eachAcceptor(do func(*acceptor, *uringLoop)) {
	for _, a := range u.acceptors {
		do(a, u)
	}
}

// abandon lets the loops end without having begun, and leaves the server fit for another engine.
func (e *uringEngine) abandon() {
	close(e.srv.gate)
	e.wg.Wait()
	e.srv.gate, e.srv.loops = make(chan struct{}), nil
}

// run is the thread of a loop.
func (u *uringLoop) run(entries uint32, ready chan<- error) {
	// Never unlocked: the thread ends with the goroutine, and takes the kernel's side of the ring along.
	runtime.LockOSThread()
	defer u.eachAcceptor(func(a *acceptor, u *uringLoop) {
		if a.listening() {
			a.close()
			u.l.srv.listenerClosed()
		}
	})
	err := u.setUp(entries)
	ready <- err
	if err != nil {
		return
	}
	defer func() { u.engine.fail(u.ring.Close()) }()
	<-u.l.srv.gate
	if !u.l.srv.served {
		return
	}
	u.engine.fail(u.serve())
}

func (u *uringLoop) setUp(entries uint32) (err error) {
	if u.ring, err = newRing(uring.Config{Entries: entries}); err != nil {
		return err
	}
	buffers := uint32(u.l.srv.opts.ReceiveBuffers)
	if u.bufs, err = u.ring.NewBufRing(buffers, ReceiveBufferBytes, receiveGroup); err != nil {
		return errors.Join(err, u.ring.Close())
	}
	if u.waker, err = u.ring.NewWaker(func() {}); err != nil {
		return errors.Join(err, u.ring.Close())
	}
	u.kindRecv = u.ring.Handle(u.onRecv)
	u.kindSend = u.ring.Handle(u.onSend)
	u.kindClose = u.ring.Handle(u.onClose)
	u.kindAccept = u.ring.Handle(u.onAccept)
	u.l.ring = u.ring
	return nil
}

// serve is the turns of a loop.
func (u *uringLoop) serve() error {
	l := u.l
	l.start()
	u.eachAcceptor((*acceptor).arm)
	for {
		u.ring.Dispatch()
		u.eachAcceptor((*acceptor).rearm)
		l.endTurn()
		if l.done() && !slices.ContainsFunc(u.acceptors, (*acceptor).listening) {
			break
		}
		u.bufs.Publish()
		u.yield()
		if err := u.wait(); err != nil {
			u.ringFailed(err)
			return fmt.Errorf("netpoll: loop %d: %w", l.index, err)
		}
		before := l.now
		l.awake()
		if u.lastTurn = l.now - before; u.lastTurn >= int64(yieldEvery) { // an idle loop has no need to
			u.yieldedAt = l.now
		}
	}
	l.stop()
	return nil
}

// yieldEvery is a little less than the time slice of Go's scheduler.
const yieldEvery = 8 * time.Millisecond

// yield passes through Go's scheduler now and then, once the kernel has the turn's work. A goroutine that never does
// looks like one that has overrun its slice: the runtime's monitor then takes its processor during a wait, and after
// that wakes every 20 µs. If the next turn comes as late as the last, it must not be too late.
func (u *uringLoop) yield() {
	if u.lastTurn < int64(yieldEvery) && u.l.now+u.lastTurn-u.yieldedAt >= int64(yieldEvery) {
		u.yieldedAt = u.l.now
		u.submit()
		runtime.Gosched()
	}
}

// ringFailed ends a loop whose ring has failed: nothing can be sent or received any more, but the handler learns of
// every end, and the other loops are not kept waiting for these connections.
func (u *uringLoop) ringFailed(err error) {
	l := u.l
	l.killAll(err)
	l.reap()
	for _, c := range l.slots.conns {
		if c != nil {
			_ = unix.Close(c.fd)
			l.freeSlot(c)
		}
	}
	l.stop()
}

// sleep is the timeout of the wait.
func (u *uringLoop) sleep() time.Duration {
	d := u.l.sleepFor()
	if d != 0 {
		for _, a := range u.acceptors {
			d = a.limit(u.l.now, d)
		}
	}
	if d != 0 && u.l.Draining() {
		d = limit(d, ms(drainTickMs))
	}
	return time.Duration(d)
}

func (u *uringLoop) wake() { u.waker.Wake() }

func (u *uringLoop) receive(c *Conn, on bool) {
	switch {
	case on && !c.io.armed:
		u.arm(c)
	case !on && c.io.armed && !c.io.cancelling:
		u.cancelRecv(c)
	}
}

func (u *uringLoop) arm(c *Conn) {
	s := u.ring.SQE()
	s.PrepRecvMultishot(c.fd, receiveGroup)
	s.UserData = u.kindRecv.UserData(c.id)
	c.io.armed = true
	c.io.outstanding++
}

func (u *uringLoop) cancelRecv(c *Conn) {
	c.io.cancelling = true
	u.ring.SQE().PrepCancel(u.kindRecv.UserData(c.id))
}

func (u *uringLoop) onRecv(id uint64, res int32, flags uint32) {
	c := u.l.slots.at(id)
	if buf, ok := uring.BufferID(flags); ok {
		if c != nil && res > 0 {
			u.l.received(c, u.bufs.Bytes(buf)[:res])
		}
		u.bufs.Put(buf)
	}
	if c != nil && !uring.More(flags) {
		u.recvEnded(c, res)
	}
}

// recvEnded is called when a multishot receive has made its last completion.
func (u *uringLoop) recvEnded(c *Conn, res int32) {
	c.io.armed, c.io.cancelling = false, false
	c.io.outstanding--
	switch errno := syscall.Errno(-res); {
	case res > 0 || errno == unix.ECANCELED || errno == unix.EINTR || errno == unix.EAGAIN:
	case res == 0:
		u.l.receivedEOF(c)
	case errno == unix.ENOBUFS:
		u.l.stats.Starved++
	default:
		u.l.failed(c, fmt.Errorf("netpoll: receive: %w", errno))
	}
	if c.receiving && !c.eof && !c.ended {
		u.arm(c)
	}
	if c.moving() {
		u.l.markDirty(c)
	}
	u.closeIfQuiet(c)
}

func (u *uringLoop) send(c *Conn) {
	s := u.ring.SQE()
	s.PrepSend(c.fd, c.nextSend(), 0)
	s.UserData = u.kindSend.UserData(c.id)
	c.io.sending = true
	c.io.outstanding++
}

// submit ignores an error, which comes again with the wait.
func (u *uringLoop) submit() { _ = u.ring.Submit() }

func (u *uringLoop) onSend(id uint64, res int32, _ uint32) {
	c := u.l.slots.at(id)
	if c == nil {
		panic("bug: connection forgotten with a send under way")
	}
	c.io.sending = false
	c.io.outstanding--
	var again bool
	switch errno := syscall.Errno(-res); {
	case res >= 0:
		again = u.l.sent(c, int(res), nil)
	case errno == unix.EINTR || errno == unix.EAGAIN || errno == unix.ENOBUFS:
		again = u.l.sent(c, 0, nil)
	default:
		again = u.l.sent(c, 0, fmt.Errorf("netpoll: send: %w", errno))
	}
	if again {
		u.l.send(c)
	}
	u.closeIfQuiet(c)
}

// hangUp is a plain system call, because io_uring hands every shutdown to a worker thread. That the peer is gone
// already is no news: its end of stream or reset is on the way.
func (u *uringLoop) hangUp(c *Conn) { _ = unix.Shutdown(c.fd, unix.SHUT_WR) }

func (u *uringLoop) drop(c *Conn) {
	c.io.dropped = true
	if c.io.armed && !c.io.cancelling {
		u.cancelRecv(c)
	}
	if c.io.sending {
		u.ring.SQE().PrepCancel(u.kindSend.UserData(c.id))
	}
	u.closeIfQuiet(c)
}

// closeIfQuiet closes the socket of a dropped connection once nothing is under way on it.
func (u *uringLoop) closeIfQuiet(c *Conn) {
	if !c.io.dropped || c.io.outstanding > 0 || c.fdClosed {
		return
	}
	c.fdClosed = true
	if c.moved != nil {
		u.handOver(c)
		return
	}
	s := u.ring.SQE()
	s.PrepClose(c.fd)
	s.UserData = u.kindClose.UserData(c.id)
}

// handOver gives the socket of c to the loop that it moves to.
func (u *uringLoop) handOver(c *Conn) {
	u.l.freeSlot(c)
	to := c.movesTo.sys.(*uringLoop)
	fd := c.fd
	from := origin{remote: c.remote, tls: c.moved.tls, alt: c.alt, alt2: c.alt2}
	with := c.moved
	to.l.Post(func() {
		if next := to.l.open(fd, from); next != nil {
			to.l.arrive(next, with)
		} else {
			to.refuse(fd)
			to.l.srv.release(nil)
		}
	})
}

func (u *uringLoop) onClose(id uint64, res int32, _ uint32) {
	c := u.l.slots.at(id)
	if c == nil {
		panic("bug: connection closed twice")
	}
	if res < 0 {
		u.l.srv.log.Error("closing a socket failed", "fd", c.fd, "error", syscall.Errno(-res))
	}
	u.l.freeSlot(c)
}

// begin opens a connection on this loop. The caller has admitted it.
func (u *uringLoop) begin(fd int, from origin) {
	c := u.l.open(fd, from)
	if c == nil {
		u.refuse(fd)
		u.l.srv.release(from.place)
		return
	}
	u.l.handler.Open(c)
	u.l.updateReceiving(c)
}

// refuse closes a socket that never became a connection.
func (u *uringLoop) refuse(fd int) {
	u.l.stats.Refused++
	_ = unix.Close(fd)
}

// Inject makes a connection of the connected socket fd, which it takes over. For any goroutine. Under evio and after
// Shutdown it only closes fd.
func (l *Loop) Inject(fd int) {
	u, ok := l.sys.(*uringLoop)
	var from origin
	if !ok || l.Draining() || !l.srv.admit(&from) {
		_ = unix.Close(fd)
		return
	}
	u.adopt(fd, from)
}

// adopt is begin for any goroutine, and for a socket that the ring did not accept.
func (u *uringLoop) adopt(fd int, from origin) {
	// The ring waits by itself; on a non-blocking socket it would return EAGAIN instead.
	_ = unix.SetNonblock(fd, false)
	u.l.Post(func() { u.begin(fd, from) })
}

// roundRobin is the loop for the nth new connection.
func (e *uringEngine) roundRobin(n int) *uringLoop {
	loops := e.loops[min(e.srv.opts.Spared, len(e.loops)-1):]
	return loops[n%len(loops)]
}

func (e *uringEngine) adopt(fd int, from origin) error {
	e.roundRobin(int(e.next.Add(1))).adopt(fd, from)
	return nil
}

func (e *uringEngine) drain() {
	u := e.loops[0]
	u.l.Post(func() { u.eachAcceptor((*acceptor).stop) })
}

// fail notes that a loop has failed, and ends the others: they may wait for it.
func (e *uringEngine) fail(err error) {
	if err == nil {
		return
	}
	e.mu.Lock()
	e.err = errors.Join(e.err, err)
	e.mu.Unlock()
	go func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		_ = e.srv.Shutdown(now)
	}()
}

func (e *uringEngine) wait() error {
	e.wg.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}
