package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sipBytes = 4 << 10 // what a slow reader takes at a time,
	sipEvery = 100 * time.Millisecond
	drainMax = 2 * time.Minute
)

// crowd is many clients that one goroutine serves. With a goroutine each, they would delay the producer in this
// process, and the server would be blamed.
type crowd struct {
	clients []*client
	kafka   bool
	buf     []byte
}

type client struct {
	fd   int
	head []byte // the first bytes of its response
	got  int
	done bool
}

func (c *crowd) connectClients(addr string, n int) error {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return err
	}
	for range n {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err != nil {
			return err
		}
		c.clients = append(c.clients, &client{fd: fd})
		// The kernel would otherwise take megabytes for a client that reads nothing.
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 128<<10); err != nil {
			return err
		}
		if err := connect(fd, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}); err != nil {
			return &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
	}
	return nil
}

// connect goes on after a signal of the runtime has interrupted it.
func connect(fd int, to unix.Sockaddr) error {
	for {
		switch err := unix.Connect(fd, to); err {
		case unix.EINTR, unix.EALREADY:
		case unix.EISCONN:
			return nil
		default:
			return err
		}
	}
}

func (c *crowd) close() {
	for _, k := range c.clients {
		_ = unix.Close(k.fd)
	}
}

func (c *crowd) send(request func(i int) []byte) error {
	for i, k := range c.clients {
		if _, err := unix.Write(k.fd, request(i)); err != nil {
			return err
		}
	}
	return nil
}

// readSlowly has every client read a little now and then.
func (c *crowd) readSlowly(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(sipEvery) {
		for _, k := range c.clients {
			c.read(k, sipBytes)
		}
	}
}

// drain has every client read the rest of its response at full speed.
func (c *crowd) drain() error {
	for end := time.Now().Add(drainMax); ; {
		open := slices.DeleteFunc(slices.Clone(c.clients), func(k *client) bool { return k.done })
		if len(open) == 0 {
			return nil
		} else if time.Now().After(end) {
			return fmt.Errorf("%d clients have no response after %v", len(open), drainMax)
		}
		fds := make([]unix.PollFd, len(open))
		for i, k := range open {
			fds[i] = unix.PollFd{Fd: int32(k.fd), Events: unix.POLLIN}
		}
		if _, err := unix.Poll(fds, 1000); err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		for i, k := range open {
			for fds[i].Revents != 0 && c.read(k, len(c.buf)) {
			}
		}
	}
}

// read reports whether anything came. An HTTP response ends with its connection, and Kafka's begins with its size.
func (c *crowd) read(k *client, most int) bool {
	n, _, err := unix.Recvfrom(k.fd, c.buf[:most], unix.MSG_DONTWAIT)
	if err != nil || n == 0 {
		k.done = k.done || (err != unix.EAGAIN && err != unix.EINTR)
		return false
	}
	k.head = append(k.head, c.buf[:min(n, len(success)-len(k.head))]...)
	k.got += n
	if c.kafka && k.got >= 4 && k.got == 4+int(binary.BigEndian.Uint32(k.head)) {
		k.done = true
	}
	return true
}

var success = []byte("HTTP/1.1 200")

// served counts the clients that have had at least so many bytes of a successful response, and the bytes of all.
func (c *crowd) served(least int) (n, total int) {
	for _, k := range c.clients {
		total += k.got
		if k.got >= least && (c.kafka || bytes.Equal(k.head, success)) {
			n++
		}
	}
	return n, total
}
