package netpoll

import "sync"

// LoopStats are one loop's counters since it started; Conns is the current count.
type LoopStats struct {
	Conns        int64 // open now
	Accepted     int64 // connections opened
	Closed       int64 // connections ended
	Refused      int64 // accepted and closed at once: ConnsMax reached, or shutting down
	AcceptErrors int64 // failures of accept, for instance for want of descriptors
	BytesIn      int64 // with TLS, of the records after the handshake, as is BytesOut
	BytesOut     int64 // taken by the kernel
	Sends        int64 // sends begun
	Starved      int64 // receives that found no free buffer and were repeated (uring)
	Turns        int64
	Polls        int64 // waits that began by polling (uring)
}

// sharedStats is where a loop publishes its counters once per turn. A lock per turn is cheaper than an atomic per
// event.
type sharedStats struct {
	mu  sync.Mutex
	now LoopStats // under mu
}

func (b *sharedStats) publish(s *LoopStats) {
	b.mu.Lock()
	b.now = *s
	b.mu.Unlock()
}

func (b *sharedStats) read() LoopStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now
}
