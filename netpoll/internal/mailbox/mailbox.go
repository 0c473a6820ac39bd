// Package mailbox is a bounded queue from many goroutines to one loop.
//
// It is two slices under one mutex. Producers append to one; the consumer swaps it for the other, empty one and
// processes it without the lock. So the lock is held only for an append or a swap, and a turn of the loop takes it
// once, however many messages arrived. The mailbox wakes nobody: the producer follows a Push with uring.Waker.Wake or
// an equivalent, which coalesces wake-ups.
//
// Both slices grow to what the traffic needs, at most the capacity each, and never shrink, so in the steady state
// nothing is allocated. Messages are zeroed once handled, so the queue keeps nothing alive.
//
// Rejected: a Go channel (its wake-up goes through the scheduler, 25-75 µs against 2-3 µs for an eventfd, and
// draining takes its lock once per message); lock-free rings (a slot per message with a sequence number costs an
// atomic read-modify-write per message as the mutex does, and a producer that is descheduled halfway blocks the
// consumer unseen).
package mailbox

import (
	"sync"
	"sync/atomic"
)

// Queue carries messages of type T, in order per producer. Make it with New.
type Queue[T any] struct {
	capacity int

	mu sync.Mutex
	in []T // being filled; under mu. Invariant: len(in) <= capacity

	// waiting is len(in), so that an empty queue is seen without the lock; written under mu, read anywhere.
	waiting atomic.Int64

	out []T // being drained; the consumer's alone
}

// New makes a queue that holds at most capacity (> 0) messages which no Drain has begun to hand out.
func New[T any](capacity int) *Queue[T] {
	if capacity <= 0 {
		panic("bug: mailbox without capacity")
	}
	return &Queue[T]{capacity: capacity}
}

// Push appends m and reports true, or false when the queue is full. For any goroutine.
func (q *Queue[T]) Push(m T) bool {
	q.mu.Lock()
	if len(q.in) == q.capacity {
		q.mu.Unlock()
		return false
	}
	q.in = append(q.in, m)
	q.waiting.Store(int64(len(q.in)))
	q.mu.Unlock()
	return true
}

// PushAll is Push for several messages: all of them, or none.
func (q *Queue[T]) PushAll(ms []T) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.in)+len(ms) > q.capacity {
		return false
	}
	q.in = append(q.in, ms...)
	q.waiting.Store(int64(len(q.in)))
	return true
}

// Drain hands every message that is there to fn, oldest first, and returns how many there were. What is pushed
// meanwhile, also by fn, is for the next Drain. Only the consumer may call it, and not from fn.
func (q *Queue[T]) Drain(fn func(T)) int {
	if q.waiting.Load() == 0 {
		return 0
	}
	if len(q.out) != 0 {
		panic("bug: mailbox drained inside its own drain, or after one that panicked")
	}
	q.mu.Lock()
	q.in, q.out = q.out, q.in
	q.waiting.Store(0)
	q.mu.Unlock()
	for i := range q.out {
		fn(q.out[i])
	}
	n := len(q.out)
	clear(q.out)
	q.out = q.out[:0]
	return n
}

// Len is how many messages wait for the next Drain. For any goroutine; it may be old by the time it is read.
func (q *Queue[T]) Len() int { return int(q.waiting.Load()) }
