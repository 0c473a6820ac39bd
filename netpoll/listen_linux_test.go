package netpoll

import (
	"testing"

	"golang.org/x/sys/unix"

	"ayder/internal/uring"
	"ayder/test/testkit"
)

// Descriptors run out among the loops, after the probe has worked. A server that then counts no listener does not wait
// for its backlog when it stops.
func TestListenerIsCountedAfterAFallback(t *testing.T) {
	needUring(t)
	limitDescriptors(t, 4*descriptorsReserved)
	used := useUpDescriptors(t)
	closeAll(used[:32])
	defer closeAll(used[32:])
	s := start(t, Options{Loops: LoopsMax}, &script{})
	if s.Backend() != BackendEvio || len(s.Loops()) != 1 || s.openListeners.Load() != 1 {
		t.Errorf("%s with %d loops and %d listeners", s.Backend(), len(s.Loops()), s.openListeners.Load())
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
				t.Errorf("%d loops leave %d descriptors, of which connections may take %d",
					len(s.Loops()), len(free), conns)
			}
		})
	}
}

func TestRingsFitTheLockedMemory(t *testing.T) {
	needUring(t)
	defer func() { newRing = uring.New }()
	for _, tt := range []struct {
		entries uint32 // that there is memory for
		backend string
		loops   int
	}{
		{0, BackendEvio, 1},
		{uring.EntriesMin, BackendUring, 1},
		{3 * uring.EntriesMin, BackendUring, 2},
		{15 * uring.EntriesMin, BackendUring, 4},
	} {
		t.Run("", func(t *testing.T) {
			newRing = func(c uring.Config) (*uring.Ring, error) { // loops are set up one after the other
				if c.Entries > tt.entries {
					return nil, unix.ENOMEM
				}
				tt.entries -= c.Entries
				return uring.New(c)
			}
			s := start(t, Options{Loops: 4}, &script{})
			if s.Backend() != tt.backend || len(s.Loops()) != tt.loops {
				t.Errorf("%s with %d loops, want %s with %d", s.Backend(), len(s.Loops()), tt.backend, tt.loops)
			}
			clients := make([]*client, 2*uring.EntriesMin*uring.CQEntriesPerEntry)
			for i := range clients {
				clients[i] = dial(t, s)
			}
			testkit.Eventually(t, "all connections", func() bool { return s.Conns() == len(clients) })
			stall := make(chan bool)
			s.Loops()[0].Post(func() { <-stall }) // more gathers than the smallest ring holds
			for _, c := range clients {
				c.send("hello\n")
			}
			close(stall)
			for _, c := range clients {
				c.want("hello\n")
			}
		})
	}
}

// startTimer notes the time that a loop starts with.
type startTimer struct {
	script
	at chan int64
}

func (h *startTimer) Start(l *Loop) {
	h.script.Start(l)
	h.at <- l.Now()
}

func TestLoopStartsWithTheTimeOfServe(t *testing.T) {
	backends(t, func(t *testing.T, backend string) {
		h := &startTimer{at: make(chan int64, 1)}
		s, err := listen(t, Options{Backend: backend}, h)
		if err != nil {
			t.Fatal(err)
		}
		before := Now()
		go func() { _ = s.Serve() }()
		if at := <-h.at; at < before {
			t.Errorf("its clock is %d ns behind", before-at)
		}
		_ = s.Shutdown(t.Context())
	})
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}
