package netpoll

import (
	"bytes"

	"golang.org/x/sys/unix"
)

// scheduler reads how long the calling thread has been kept waiting.
type scheduler struct {
	fd   int // below 0 if there is no /proc, or the kernel keeps no such statistics
	text [80]byte
}

func (s *scheduler) open() {
	s.fd, _ = unix.Open("/proc/thread-self/schedstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
}

func (s *scheduler) close() {
	if s.fd >= 0 {
		_ = unix.Close(s.fd)
	}
}

// waits returns the thread's time without a core, and its page faults that needed the disk. It allocates nothing.
func (s *scheduler) waits() (runnableNs, majorFaults int64) {
	var used unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &used)
	n, _ := unix.Pread(s.fd, s.text[:], 0)
	_, second, _ := bytes.Cut(s.text[:max(n, 0)], []byte(" "))
	second, _, _ = bytes.Cut(second, []byte(" "))
	for _, digit := range second {
		runnableNs = 10*runnableNs + int64(digit-'0')
	}
	return runnableNs, int64(used.Majflt)
}
