package netpoll

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// listenerFds are the process's descriptors of the listening socket with this address.
func listenerFds(addr net.Addr) (fds []int) {
	for fd := 3; fd < listenerFdsMax && len(fds) < 2; fd++ {
		on, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
		if err == nil && on != 0 && boundName(fd) == addr.String() {
			fds = append(fds, fd)
		}
	}
	return fds
}

// closeListener stops listening once the backlog is empty, or if new connections keep arriving. It returns false if
// evio must accept first.
//
// evio has no call for this. It holds two descriptors for the socket and closes them by number when it exits, so those
// numbers must stay in use. They must also refer to something on which accept finds nothing and does not fail, or
// evio's loop would exit. We find them right after binding, by looking for a listening socket with our address, and
// here replace them with an unpublished listener in the private directory. The kernel removes the old socket from
// evio's poll when its last descriptor closes.
//
// Rejected: shutdown(2) of the listener, which resets the connections in the backlog, leaves evio polling a socket that
// is always readable, and does nothing outside Linux.
func (e *evioEngine) closeListener() bool {
	if len(e.listeners) == 0 {
		return true
	}
	if e.closeListenerBy == 0 {
		e.closeListenerBy = e.l.now + ms(LastBacklogMs)
	}
	if slices.ContainsFunc(e.listeners, hasBacklog) && e.l.now < e.closeListenerBy {
		return false
	}
	if err := e.replaceListener(); err != nil {
		e.srv.log.Warn("the listener stays open until the server stops", "error", err)
	}
	e.listeners = nil
	return true
}

func (e *evioEngine) replaceListener() error {
	placeholder, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return fmt.Errorf("netpoll: socket in place of the listener: %w", err)
	}
	defer func() { _ = unix.Close(placeholder) }()
	unix.CloseOnExec(placeholder)
	err = unix.Bind(placeholder, &unix.SockaddrUnix{Name: filepath.Join(e.dir, "closed")})
	if err == nil {
		err = unix.Listen(placeholder, 1)
	}
	if err == nil {
		err = unix.SetNonblock(placeholder, true)
	}
	for _, fd := range e.listeners {
		if err == nil {
			err = replaceFd(placeholder, fd)
		}
	}
	if err != nil {
		return fmt.Errorf("netpoll: in place of the listener: %w", err)
	}
	return nil
}

// hasBacklog reports whether a connection waits to be accepted.
func hasBacklog(listener int) bool {
	p := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0 && p[0].Revents&unix.POLLIN != 0
}

// decoys are descriptors that are opened just before evio's listeners, and closed just before those. The kernel always
// hands out the lowest free number. So whoever opens a file between evio's two closes of a listener gets a decoy's
// number, and not the one that is about to be closed again.
type decoys struct {
	fds    []int
	locked bool // it holds decoysMu
}

// decoysMu keeps one server of a process from starting while another stops. It would take all the numbers of the
// other's decoys for its own, and then the number that is about to be closed again for its listener.
var decoysMu sync.Mutex

// open takes few or none under a low limit, where the log and the connections need every descriptor. Call unlock once
// the listeners are open.
func (d *decoys) open() {
	d.lock()
	for range min(decoysMax, openFilesMax()/64) {
		if fd, err := unix.Open(os.DevNull, unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil {
			d.fds = append(d.fds, fd)
		}
	}
}

// close may be repeated. Call unlock once the listeners are closed.
func (d *decoys) close() {
	d.lock()
	for _, fd := range d.fds {
		_ = unix.Close(fd)
	}
	d.fds = nil
}

func (d *decoys) lock() {
	if !d.locked {
		decoysMu.Lock()
		d.locked = true
	}
}

func (d *decoys) unlock() {
	d.locked = false
	decoysMu.Unlock()
}
