package aof

import "sync"

// PoolSubmitter performs one writer's durable writes with blocking calls on goroutines, for loops without
// io_uring. Each commit costs two hand-offs between threads, 50 to 100 µs. A writer belongs to its loop, which must not
// block, so each result is posted back to the loop.
type PoolSubmitter struct {
	post     func(func())
	complete func(token uint64, n int, err error)
	queue    chan *poolWrite
	workers  sync.WaitGroup

	mu   sync.Mutex
	free []*poolWrite
}

// poolWrite is one write; objects are reused, so that a commit allocates nothing.
type poolWrite struct {
	token uint64
	file  File
	p     []byte
	off   int64
	n     int
	err   error
	done  func() // posted to the loop
}

// NewPoolSubmitter returns a submitter with a goroutine for each write that is in flight at a time. post runs a
// function on the writer's loop, soon, in any order, and never fails. Close ends the goroutines.
func NewPoolSubmitter(post func(func())) *PoolSubmitter {
	return &PoolSubmitter{post: post, queue: make(chan *poolWrite, poolQueueLength)}
}

// Start implements Submitter.
func (s *PoolSubmitter) Start(complete func(token uint64, n int, err error)) { s.complete = complete }

// Write implements Submitter. The queue can hold every write that a writer may have in flight.
func (s *PoolSubmitter) Write(token uint64, f File, p []byte, off int64) {
	w := s.take()
	w.token = token
	w.file = f
	w.p = p
	w.off = off
	s.queue <- w
}

// Close ends the goroutines after the writes that were queued.
func (s *PoolSubmitter) Close() {
	close(s.queue)
	s.workers.Wait()
}

func (s *PoolSubmitter) work() {
	for w := range s.queue {
		w.n, w.err = w.file.WriteAt(w.p, w.off)
		s.post(w.done)
	}
}

func (s *PoolSubmitter) take() *poolWrite {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.free); n > 0 {
		w := s.free[n-1]
		s.free = s.free[:n-1]
		return w
	}
	s.workers.Go(s.work)
	w := &poolWrite{}
	w.done = func() {
		token := w.token
		n := w.n
		err := w.err
		w.file, w.p = nil, nil
		s.mu.Lock()
		s.free = append(s.free, w)
		s.mu.Unlock()
		s.complete(token, n, err)
	}
	return w
}
