package netpoll

import "golang.org/x/sys/unix"

// socketQueued returns the number of unacknowledged bytes in socket fd, or 0 if it cannot tell.
func socketQueued(fd int) int {
	n, _ := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	return n
}

// limitUnsent makes writes to the TCP socket fd wait while n bytes are unsent, where the kernel can do that.
func limitUnsent(fd, n int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) }
