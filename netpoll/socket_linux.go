package netpoll

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// socketQueued returns the number of unacknowledged bytes in socket fd, or 0 if it cannot tell.
func socketQueued(fd int) int {
	n, _ := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	return n
}

// limitUnsent makes writes to the TCP socket fd wait while n bytes are unsent, where the kernel can do that.
func limitUnsent(fd, n int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) }

// tickNs is the step in which the kernel counts the age of input.
var tickNs = func() int64 {
	var step unix.Timespec
	_ = unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &step)
	return step.Nano()
}()

// inputAgeNs returns how long ago, at least, the TCP socket fd last received data; 0 if it cannot tell.
func inputAgeNs(fd int) int64 {
	// The wrapper in package unix would allocate. The kernel writes at most size bytes, and keeps no pointer.
	var info unix.TCPInfo
	size := uint32(unsafe.Sizeof(info))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_TCP, unix.TCP_INFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return max(ms(int64(info.Last_data_recv))-tickNs, 0)
}

// peerHungUp reports that the peer of socket fd has closed its end, even if some of its data is still unread.
func peerHungUp(fd int) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	for {
		n, err := unix.Poll(p, 0)
		if err != unix.EINTR {
			return err == nil && n > 0
		}
	}
}
