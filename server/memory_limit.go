package server

import (
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"ayder/internal/recordcache"
	"ayder/netpoll"
)

// countPauseNs is how long one count serves. The loops ask for every key that is put, and a count takes a few locks.
const countPauseNs = int64(time.Millisecond)

// memoryLimit decides whether a node's memory is full, by counting what clients have stored. It never looks at the
// heap, where checkpoints, replication and queries would get a write refused that fits a second later.
type memoryLimit struct {
	limit  int64        // bytes; 0: none
	stored func() int64 // set before the loops and Raft start
	forced func() bool  // Options.MemoryFull
	logger *slog.Logger

	countAt atomic.Int64 // by netpoll.Now; whoever moves it on makes the count
	reached atomic.Bool  // as of the last count
}

// full is cheap and does not block. Any goroutine may ask.
func (m *memoryLimit) full() bool {
	if at, now := m.countAt.Load(), netpoll.Now(); now >= at && m.countAt.CompareAndSwap(at, now+countPauseNs) {
		m.count()
	}
	return m.reached.Load() || m.forced()
}

// count keeps the memory full until a tenth is free, so that writes and alerts do not alternate with every deletion.
func (m *memoryLimit) count() {
	if m.limit == 0 {
		return
	}
	switch stored := m.stored(); {
	case stored >= m.limit && !m.reached.Swap(true):
		m.logger.Warn("memory is full: writes that need more are refused", "stored_bytes", stored, "limit", m.limit)
	case stored <= m.limit-m.limit/10 && m.reached.Swap(false):
		m.logger.Info("memory is available again", "stored_bytes", stored)
	}
}

// cacheLimit gives the cache of records the memory that clients could still fill, and an eighth of their limit besides.
func (s *Server) cacheLimit() int64 {
	limit := s.store.memory.limit
	if limit == 0 {
		return recordcache.BytesMax
	}
	return max(limit-s.storedBytes(), 0) + limit/8
}

// storedBytesLeast is below the limit of any node that has the recommended memory.
const storedBytesLeast = 32 << 20

// indexLimit gives the partitions' sparse indexes a quarter of what clients may store. A follower may have less memory
// than its leader, and tells only that it is full. Its limit is then about what is stored.
func (s *Server) indexLimit() int64 {
	limit := s.store.memory.limit
	if limit == 0 {
		limit = math.MaxInt64
	}
	if s.store.memoryFull() {
		limit = min(limit, max(s.storedBytes(), storedBytesLeast))
	}
	return limit / 4
}
