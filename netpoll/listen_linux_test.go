package netpoll

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Descriptors run out among the loops, after the probe has worked. A server that then counts no listener does not wait for its
// backlog when it stops.
func TestListenerIsCountedAfterAFallback(t *testing.T) {
	needUring(t)
	limitDescriptors(t, 4*descriptorsReserved)
	used := useUpDescriptors(t)
	closeAll(used[:32])
	defer closeAll(used[32:])
	s := start(t, Options{Loops: LoopsMax}, &script{})
	if s.Backend() != BackendEvio || len(s.Loops()) != 1 || s.ears.Load() != 1 {
		t.Errorf("%s with %d loops and %d listeners", s.Backend(), len(s.Loops()), s.ears.Load())
	}
	c := dial(t, s)
	c.send("hello\n")
	c.want("hello\n")
}

func TestLoopsLeaveDescriptorsForFiles(t *testing.T) {
	needUring(t)
	for _, limit := range []int{descriptorsReserved, 8 * descriptorsReserved} {
		t.Run("", func(t *testing.T) {
			limitDescriptors(t, limit)
			s := start(t, Options{Backend: BackendUring, Loops: LoopsMax}, &script{})
			free := useUpDescriptors(t)
			closeAll(free)
			if conns := s.opts.ConnsMax; conns < 10 || len(free)-conns < descriptorsReserved/2 {
				t.Errorf("%d loops leave %d descriptors, of which connections may take %d", len(s.Loops()), len(free), conns)
			}
		})
	}
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}
