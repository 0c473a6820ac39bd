package testkit

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
)

// The ports lie below the range that the kernel gives to outgoing connections, where one of thousands of clients may
// sit on any.
const (
	portMin   = 10_000
	portMax   = 32_000
	portBlock = 200 // ports that a process takes at once
)

// Ports are allocated in blocks, each owned by one process until it exits, through a file lock. So another package's
// tests cannot take a port that has been handed out but is not bound yet, or is between two runs of a server.
var ports struct {
	mu        sync.Mutex
	next, end int
	held      []*os.File // open as long as the process lives
}

// portsDir holds the files. A test may have a directory for temporary files of its own later.
var portsDir = filepath.Join(os.TempDir(), "ayder-test-ports")

var errNoPorts = errors.New("no free ports")

// Loopback is where servers listen unless they are told otherwise.
const Loopback = "127.0.0.1"

// FreeAddr is host:port of a FreePort.
func FreeAddr() (string, error) {
	port, err := FreePort()
	return net.JoinHostPort(Loopback, strconv.Itoa(port)), err
}

// FreePort finds a loopback port that nothing listens on and that neither this process nor another has been given.
func FreePort() (int, error) { return FreePorts(1) }

// FreePorts finds n such ports in a row and returns the first.
func FreePorts(n int) (first int, err error) {
	ports.mu.Lock()
	defer ports.mu.Unlock()
	for {
		if ports.next+n > ports.end {
			if err := nextBlock(); err != nil {
				return 0, err
			}
		}
		first, ports.next = ports.next, ports.next+n
		if allFree(first, n) {
			return first, nil
		}
	}
}

func allFree(first, n int) bool {
	for port := first; port < first+n; port++ {
		if TryListen(net.JoinHostPort(Loopback, strconv.Itoa(port))) != nil {
			return false
		}
	}
	return true
}

// TryListen returns the reason why a server cannot listen at addr, and otherwise leaves the address free.
func TryListen(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	// A process that another goroutine is starting has a copy of the socket until its exec, so closing alone may leave
	// the port taken. On Linux a shutdown ends the listening of all copies. Other systems refuse it.
	if socket, ok := l.(syscall.Conn); ok { // a simulated listener has none
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
		}
	}
	return l.Close()
}

// nextBlock takes a block that nobody has.
func nextBlock() error {
	const blocks = (portMax - portMin) / portBlock
	if err := os.MkdirAll(portsDir, 0o755); err != nil {
		return err
	}
	for _, i := range rand.Perm(blocks) {
		first := portMin + i*portBlock
		f, err := os.OpenFile(filepath.Join(portsDir, strconv.Itoa(first)), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
			_ = f.Close()
			continue
		}
		ports.held = append(ports.held, f)
		ports.next, ports.end = first, first+portBlock
		return nil
	}
	return fmt.Errorf("%w: all %d blocks of %d are taken", errNoPorts, blocks, portBlock)
}
