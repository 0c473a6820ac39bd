//go:build !linux

package transport

import "net"

// unackedBytes returns 0 on this platform: whatever the socket accepted counts as delivered.
func unackedBytes(net.Conn) func() int64 { return func() int64 { return 0 } }
