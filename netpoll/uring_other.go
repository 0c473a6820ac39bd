//go:build !linux

package netpoll

import "golang.org/x/sys/unix"

// This platform has no io_uring; uring.Probe reports that before an engine is requested.
func newUringEngine(*Server) (engine, error) { return nil, ErrUnsupported }

// Inject closes fd: only the io_uring backend can take over a socket.
func (l *Loop) Inject(fd int) { _ = unix.Close(fd) }

// Yield does nothing here: it works around Linux's scheduler.
func Yield() {}
