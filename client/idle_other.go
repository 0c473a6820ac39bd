//go:build !unix

package client

import "net"

// stillOpen cannot tell without waiting here. A closed connection costs a retry.
func stillOpen(net.Conn) bool { return true }
