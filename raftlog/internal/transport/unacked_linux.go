package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// unackedBytes returns the number of bytes written to conn that the peer's machine has not acknowledged, or 0 if conn
// is not a socket.
func unackedBytes(conn net.Conn) func() int64 {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return func() int64 { return 0 }
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return func() int64 { return 0 }
	}
	return func() int64 {
		queued := 0
		// closed: nothing is under way
		_ = raw.Control(func(fd uintptr) { queued, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
		return int64(queued)
	}
}
