//go:build !linux

package raftlog

import "net"

// unackedBytes is nothing where the system is not asked: what the socket took counts as arrived.
func unackedBytes(net.Conn) func() int64 { return func() int64 { return 0 } }
