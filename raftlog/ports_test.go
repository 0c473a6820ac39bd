package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// reserveAddr returns a loopback address that stays the test's until it ends. A port that was merely free a moment ago
// may go to any other socket on the machine while its node is down. So a socket stays bound to it without listening:
// the kernel hands the port to nobody else, and dials are refused, as they are when a process has died.
func reserveAddr(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), sharePort(fd)); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", bound.(*unix.SockaddrInet4).Port)
}

// listenReserved listens on an address from reserveAddr.
func listenReserved(addr string) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var shared error
		err := c.Control(func(fd uintptr) { shared = sharePort(int(fd)) })
		return errors.Join(err, shared)
	}}
	return config.Listen(context.Background(), "tcp", addr)
}

func sharePort(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) }

func TestAStoppedMemberKeepsItsPort(t *testing.T) {
	m := newCluster(t, 1).members[0]
	for range 2 {
		if l, err := net.Listen("tcp", m.addr); err == nil {
			_ = l.Close()
			t.Fatal("another socket took the port")
		}
		m.start(true)
		m.stop()
	}
}
