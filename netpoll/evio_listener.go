package netpoll

import (
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	_ "unsafe" // for go:linkname

	"github.com/tidwall/evio"
)

// evioServe is evio.Serve for listeners that its caller opens and closes. evio.Serve itself cannot stop listening
// before it ends, and then closes each listener's descriptor twice. The second time that may be a socket or a file that
// another goroutine has just opened.
//
//go:linkname evioServe github.com/tidwall/evio.serve
func evioServe(events evio.Events, listeners []*evioListener) error

// evioListener has the layout of evio's type listener. go.mod pins that, and the conformance suite fails on its first
// connection if it ever changes.
type evioListener struct {
	listener net.Listener
	addr     net.Addr
	_        net.PacketConn
	_        struct{ reusePort bool }
	_        *os.File
	fd       int // the listener's own; below 0 once that is closed
	_, _     string
}

func listenForEvio(network, addr string) (*evioListener, error) {
	listener, err := net.Listen(network, addr)
	if err != nil {
		return nil, err
	}
	l := &evioListener{listener: listener, addr: listener.Addr()}
	raw, err := listener.(syscall.Conn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { l.fd = int(fd) })
	}
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return l, nil
}

// close may be repeated. While evio runs, it must be called on its loop. The kernel takes the socket off evio's poll.
func (l *evioListener) close() {
	l.fd = -1
	_ = l.listener.Close()
}

func (l *evioListener) hasBacklog() bool { return hasBacklog(l.fd) }

// closeListeners stops listening for clients once the backlog is empty, or if new connections keep arriving. It returns
// false if evio must accept first, because closing resets the connections in the backlog.
func (e *evioEngine) closeListeners() bool {
	public := e.listeners[:len(e.srv.addrs)]
	if e.closeListenerBy == 0 {
		e.closeListenerBy = e.l.now + ms(LastBacklogMs)
	}
	if slices.ContainsFunc(public, (*evioListener).hasBacklog) && e.l.now < e.closeListenerBy {
		return false
	}
	for _, l := range public {
		l.close()
	}
	return true
}
