package netpoll

import (
	"net"
	"strconv"

	"golang.org/x/sys/unix"
)

// peerName returns the peer address of socket fd, or "" if it has none.
func peerName(fd int) string {
	sa, err := unix.Getpeername(fd)
	if err != nil {
		return ""
	}
	return addressText(sa)
}

func addressText(sa unix.Sockaddr) string {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return net.JoinHostPort(net.IP(sa.Addr[:]).String(), strconv.Itoa(sa.Port))
	case *unix.SockaddrInet6:
		host := net.IP(sa.Addr[:]).String()
		if sa.ZoneId != 0 {
			host += "%" + strconv.Itoa(int(sa.ZoneId))
		}
		return net.JoinHostPort(host, strconv.Itoa(sa.Port))
	case *unix.SockaddrUnix:
		return sa.Name
	}
	return ""
}

// hasBacklog reports whether a connection waits to be accepted.
func hasBacklog(listener int) bool {
	p := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0 && p[0].Revents&unix.POLLIN != 0
}

// openFilesMax is the process's limit of descriptors.
func openFilesMax() int {
	const none = 1 << 30
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil || limit.Cur > none {
		return none
	}
	return int(limit.Cur)
}

// fitConnsMax keeps descriptors below the process's limit free for the loops and for files: a log that cannot open
// its next file stops. Under a very low limit connections still get an eighth.
func (s *Server) fitConnsMax() {
	open := openFilesMax()
	s.opts.ConnsReserve = min(s.opts.ConnsReserve, max(open/reserveDivisor, 2))
	others := len(s.loops)*descriptorsPerLoop + descriptorsReserved + s.opts.OwnFiles + s.opts.ConnsReserve
	allowed := max(open-others, open/8, 1)
	if allowed < s.opts.ConnsMax {
		s.log.Warn(
			"the open file limit caps the number of connections", "open_files", open, "asked_for", s.opts.ConnsMax,
			"connections", allowed)
		s.opts.ConnsMax, s.admission.byFiles = allowed, true
	}
}
