//go:build sim

package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	_ "unsafe" // for go:linkname

	"ayder/test/testkit/simnet"
)

// The ports of outgoing connections, and of listeners that ask for any.
const (
	portMin   = 40_000
	portCount = 20_000
)

var (
	// Net carries all TCP. To programs every address is on loopback, and its port tells the machine.
	Net = simnet.New(Seed)

	// Taps are by the ports that they watch.
	Taps = map[int]Tap{}

	machines  = map[int]string{} // by the ports at which they have listened
	portsUsed int

	// With SIM_DUMP, each write is logged with its checksum and so many of its bytes.
	dumpBytes, errNoDump = strconv.Atoi(os.Getenv("SIM_DUMP"))
	dump                 = simnet.Dump{To: os.Stdout, Bytes: dumpBytes}
)

// connect is in the overlay of package net.
//
//go:linkname connect net.simConnect
func connect(dial func(context.Context, string) (net.Conn, error), listen func(string) (net.Listener, error))

func portOf(address string) (int, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}

func freePort() int {
	portsUsed++
	return portMin + portsUsed%portCount
}

func loopback(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

func listen(address string) (net.Listener, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	if port == 0 {
		port = freePort()
	}
	p := Current()
	l, err := p.host.Listen(fmt.Sprint(p.Machine, ":", port))
	if err != nil {
		return nil, err
	}
	machines[port] = p.Machine
	return listener{l, port}, nil
}

// dial fails with the errors of package net, by which clients tell that nothing was sent.
func dial(ctx context.Context, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	p := Current()
	machine := cmp.Or(machines[port], p.Machine) // which refuses it
	c, err := p.host.Dial(ctx, fmt.Sprint(machine, ":", port))
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: loopback(port), Err: cmp.Or(errors.Unwrap(err), err)}
	}
	return &conn{c.(socket), freePort(), port, nil}, nil
}

type listener struct {
	net.Listener
	port int
}

func (l listener) Addr() net.Addr { return loopback(l.port) }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{c.(socket), l.port, freePort(), Taps[l.port]}, nil
}

// Tap sees the server's side of connections. It is called in the server's process, and must not block or keep p.
type Tap interface {
	Received(c net.Conn, p []byte)
	// Answered is called when the server writes to the connection, or closes it.
	Answered(c net.Conn)
}

// socket is a connection of simnet.
type socket interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
	Quiet() bool
}

type conn struct {
	socket
	local, remote int
	tap           Tap // may be nil
}

func (c *conn) LocalAddr() net.Addr  { return loopback(c.local) }
func (c *conn) RemoteAddr() net.Addr { return loopback(c.remote) }

// SetReadBuffer does nothing: every connection has the same small window.
func (c *conn) SetReadBuffer(int) error { return nil }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.socket.Read(p)
	if c.tap != nil && n > 0 {
		c.tap.Received(c, p[:n])
	}
	return n, err
}

func (c *conn) Close() error {
	if c.tap != nil {
		c.tap.Answered(c)
	}
	return c.socket.Close()
}

func (c *conn) Write(p []byte) (int, error) {
	if c.tap != nil {
		c.tap.Answered(c)
	}
	if errNoDump == nil {
		if err := dump.Log(Current().Machine, c.local, c.remote, p); err != nil {
			panic(err)
		}
	}
	return c.socket.Write(p)
}
