package main

import (
	"fmt"
	"math/bits"
	"unsafe"

	"golang.org/x/sys/unix"
)

// uringTransport moves bytes by io_uring: one system call per turn of the loop submits
// every send and collects every answer. Receives are multishot, so after connecting no
// request costs a receive of its own. It takes about a quarter less processor time per
// request than epoll, which on few cores is the server's gain.
//
// A send borrows memory until it completes, so each connection has a mapped buffer
// that the request is copied to. What comes while it is lent waits in conn.out.
// MSG_WAITALL leaves the continuation of short sends to the kernel.
//
// The number given to the kernel with a submission comes back with its completion:
//
//	| kind 8 | generation 24 | connection 32 |
//
// A broken connection is replaced under the same number; completions which still
// belong to the old one are known by their generation.
type uringTransport struct {
	ring  *ring
	to    inbox
	slots []slot
}

// slot is what a connection has to do with the ring.
type slot struct {
	c          *conn
	generation uint32
	lent       []byte // mapped; the kernel reads it while sending
	sending    int    // bytes of the send under way; 0: none
}

const (
	kindRecv uint64 = 1 + iota
	kindSend

	generationMask = 1<<24 - 1
)

// newUringTransport sets the ring up; the error is errNoRing where that is impossible.
func newUringTransport(connections int, to inbox) (*uringTransport, error) {
	r, err := newRing()
	if err != nil {
		return nil, err
	}
	return &uringTransport{ring: r, to: to, slots: make([]slot, connections)}, nil
}

func (m *uringTransport) name() string { return "uring" }

// add arms the receive. The socket stays blocking: on a non-blocking one the ring
// would answer EAGAIN instead of waiting.
func (m *uringTransport) add(c *conn) error {
	m.slots[c.index].c = c
	return m.receive(c)
}

func (m *uringTransport) mark(kind uint64, c *conn) uint64 {
	return kind<<56 | uint64(m.slots[c.index].generation)<<32 | uint64(c.index)
}

func (m *uringTransport) receive(c *conn) error {
	s, err := m.ring.submission()
	if err != nil {
		return err
	}
	s.opcode = opRecv
	s.fd = int32(c.fd)
	s.flags = sqeBufferSelect
	s.ioPrio = recvMultishot
	s.userData = m.mark(kindRecv, c)
	return nil
}

// send queues p; it goes out with the next wait.
func (m *uringTransport) send(c *conn, p []byte) error {
	at := &m.slots[c.index]
	if at.sending > 0 {
		c.out = append(c.out, p...)
		return nil
	}
	if err := at.lend(p); err != nil {
		return err
	}
	s, err := m.ring.submission()
	if err != nil {
		return err
	}
	s.opcode = opSend
	s.fd = int32(c.fd)
	s.opFlags = unix.MSG_NOSIGNAL | unix.MSG_WAITALL
	s.addr, s.size = uint64(uintptr(unsafe.Pointer(&at.lent[0]))), uint32(len(p))
	s.userData = m.mark(kindSend, c)
	return nil
}

// lend copies p to memory that stays where it is, made larger if need be.
func (at *slot) lend(p []byte) error {
	if len(p) > len(at.lent) {
		if at.lent != nil {
			_ = unix.Munmap(at.lent)
		}
		size := max(1<<bits.Len(uint(len(p)-1)), unix.Getpagesize())
		var err error
		at.lent, err = unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			at.lent = nil
			return fmt.Errorf("map %d bytes to send from: %w", size, err)
		}
	}
	at.sending = copy(at.lent, p)
	return nil
}

// wait submits, sleeps, and hands over what completed.
func (m *uringTransport) wait(ns int64) error {
	least := uint32(1)
	if ns <= 0 {
		least = 0
	}
	if err := m.ring.enter(least, max(ns, 0)); err != nil {
		return err
	}
	for {
		e, ok := m.ring.next()
		if !ok {
			m.ring.publishBuffers()
			return nil
		}
		if err := m.complete(e); err != nil {
			return err
		}
	}
}

// complete finds the connection of a completion and acts on it.
func (m *uringTransport) complete(e cqe) error {
	at := &m.slots[uint32(e.userData)]
	stale := uint32(e.userData>>32)&generationMask != at.generation
	switch {
	case e.userData>>56 == kindRecv:
		return m.received(at, e, stale)
	case stale:
		return nil
	default:
		return m.sent(at, e)
	}
}

// received passes input on. The buffer goes back in any case.
func (m *uringTransport) received(at *slot, e cqe, stale bool) error {
	if e.res <= 0 {
		return m.receiveEnded(at, e, stale)
	}
	id := uint16(e.flags >> cqeBufferShift)
	var err error
	if !stale {
		err = m.to.input(at.c, m.ring.buffer(id)[:e.res])
		stale = uint32(e.userData>>32)&generationMask != at.generation // input may have replaced it
	}
	m.ring.recycleBuffer(id)
	if err == nil && !stale && e.flags&cqeMore == 0 {
		return m.receive(at.c)
	}
	return err
}

// receiveEnded tells a lack of buffers, after which the receive is armed again, from
// the end of a connection.
func (m *uringTransport) receiveEnded(at *slot, e cqe, stale bool) error {
	switch {
	case stale:
		return nil
	case unix.Errno(-e.res) == unix.ENOBUFS:
		m.ring.publishBuffers()
		return m.receive(at.c)
	default:
		return m.to.broken(at.c)
	}
}

// sent takes the memory back and sends what came meanwhile.
func (m *uringTransport) sent(at *slot, e cqe) error {
	whole := int(e.res) == at.sending
	at.sending = 0
	if !whole {
		return m.to.broken(at.c)
	}
	if len(at.c.out) == 0 {
		return nil
	}
	p := at.c.out
	at.c.out = p[:0] // send copies p before anything can be added
	return m.send(at.c, p)
}

// drop forgets a connection. If a send of it is still under way the kernel may yet
// read the lent memory, so it is left to it, mapped until the process ends; that
// happens on errors only.
func (m *uringTransport) drop(c *conn) {
	at := &m.slots[c.index]
	at.generation = (at.generation + 1) & generationMask
	if at.sending > 0 {
		at.lent, at.sending = nil, 0
	}
	_ = unix.Shutdown(c.fd, unix.SHUT_RDWR) // ends the receive, which holds the socket open
	_ = unix.Close(c.fd)
}

func (m *uringTransport) close() { m.ring.close() }
