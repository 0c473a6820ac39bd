package main

import (
	"net"
	"strconv"
)

// consoleURL is where a browser on this machine finds the console of a server that listens at addr.
func consoleURL(addr net.Addr) string {
	host := addr.String()
	if tcp, is := addr.(*net.TCPAddr); is && (tcp.IP == nil || tcp.IP.IsUnspecified()) {
		host = net.JoinHostPort("localhost", strconv.Itoa(tcp.Port))
	}
	return "http://" + host + "/console"
}
