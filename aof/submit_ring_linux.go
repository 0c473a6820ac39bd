package aof

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"ayder/aof/internal/disk"
	"ayder/internal/uring"
)

// RingSubmitter submits one writer's durable writes to its loop's ring: one entry per commit, O_DIRECT with RWF_DSYNC,
// and no thread in between. If the write would block, the kernel hands it to one of its own worker threads; the
// completion is the same.
type RingSubmitter struct {
	ring     *uring.Ring
	kind     uring.Kind
	paused   uring.Kind // the pause before another attempt is over
	complete func(token uint64, n int, err error)
	pending  [inFlightMaxLimit]ringWrite // by token, modulo: to submit again what the kernel did not take
}

type ringWrite struct {
	fd  int
	p   []byte
	off int64
}

// NewRingSubmitter registers its kinds of completion on the loop's ring. Call it on the loop's thread.
func NewRingSubmitter(ring *uring.Ring) *RingSubmitter {
	s := &RingSubmitter{ring: ring}
	s.kind = ring.Handle(s.handle)
	s.paused = ring.Handle(func(token uint64, _ int32, _ uint32) { s.submit(token) })
	return s
}

// Start implements Submitter.
func (s *RingSubmitter) Start(complete func(token uint64, n int, err error)) { s.complete = complete }

// Write implements Submitter. The entry goes to the kernel at once: together with the turn's sends, the block layer
// would hold it back until the last of them is done.
func (s *RingSubmitter) Write(token uint64, f File, p []byte, off int64) {
	s.pending[token%inFlightMaxLimit] = ringWrite{disk.Descriptor(f), p, off}
	s.submit(token)
	_ = s.ring.Submit() // an error comes again with the loop's next wait
}

func (s *RingSubmitter) submit(token uint64) {
	w := &s.pending[token%inFlightMaxLimit]
	e := s.ring.SQE()
	e.PrepWriteDSync(w.fd, w.p, w.off)
	e.UserData = s.kind.UserData(token)
}

// workerPause is the wait before a write that got no worker thread is submitted again.
var workerPause = unix.NsecToTimespec(int64(10 * time.Millisecond))

// handle takes a completion. EINTR and EAGAIN mean that nothing was begun: the same write is submitted again. So does
// ECANCELED: we never cancel a write, and the kernel only does when it cannot start a worker for it (RLIMIT_NPROC,
// pids.max). A write that has run reports its own result, so no failed sync is repeated here.
func (s *RingSubmitter) handle(token uint64, res int32, _ uint32) {
	switch errno := unix.Errno(-res); {
	case res >= 0:
		s.complete(token, int(res), nil)
	case errno == unix.EINTR || errno == unix.EAGAIN:
		s.submit(token)
	case errno == unix.ECANCELED:
		e := s.ring.SQE()
		e.PrepTimeout(&workerPause)
		e.UserData = s.paused.UserData(token)
	default:
		s.complete(token, 0, fmt.Errorf("io_uring write: %w", errno))
	}
}
