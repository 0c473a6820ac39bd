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
	limit    int64        // bytes; 0: none
	stored   func() int64 // set before the loops and Raft start
	logIndex func() int64 // likewise
	forced   func() bool  // Options.MemoryFull
	logger   *slog.Logger

	countAt atomic.Int64 // by netpoll.Now; whoever moves it on makes the count
	reached atomic.Bool  // as of the last count
	crowded atomic.Bool  // likewise; see countLogIndex
}

// full is cheap and does not block. Any goroutine may ask.
func (m *memoryLimit) full() bool {
	if at, now := m.countAt.Load(), netpoll.Now(); now >= at && m.countAt.CompareAndSwap(at, now+countPauseNs) {
		m.count()
	}
	return m.reached.Load() || m.crowded.Load() || m.forced()
}

// fullForMessages is asked for every produce. While the log's index is small, it costs one load.
func (m *memoryLimit) fullForMessages() bool {
	return m.blamesLogIndex() && m.full() && m.crowded.Load()
}

func (m *memoryLimit) blamesLogIndex() bool { return m.limit > 0 && m.logIndex() >= m.limit/5 }

// count keeps the memory full until a tenth is free, so that writes and alerts do not alternate with every deletion.
func (m *memoryLimit) count() {
	if m.limit == 0 {
		return
	}
	stored := m.stored()
	m.countLogIndex(stored)
	switch {
	case stored >= m.limit && !m.reached.Swap(true):
		m.logger.Warn("memory is full: writes that need more are refused", "stored_bytes", stored, "limit", m.limit)
	case stored <= m.limit-m.limit/10 && m.reached.Swap(false):
		m.logger.Info("memory is available again", "stored_bytes", stored)
	}
}

// countLogIndex finds out whether messages must be refused too. The log's index grows with every segment, by a run for
// each partition that was written in it. It may use what clients leave free, and half of their limit besides.
func (m *memoryLimit) countLogIndex(stored int64) {
	most := m.limit + m.limit/2
	if m.crowded.Load() {
		most -= most / 10
	}
	switch crowded := m.blamesLogIndex() && stored+m.logIndex() >= most; {
	case m.crowded.Swap(crowded) == crowded:
	case crowded:
		m.logger.Warn("memory is full: the log's index has no room for more messages",
			"stored_bytes", stored, "index_bytes", m.logIndex())
	default:
		m.logger.Info("the log's index has room for messages again")
	}
}

// queryLimit gives queries half of the heap, less what clients have stored, but at least an eighth. So they take
// nothing from what may be stored.
func (s *Server) queryLimit() int64 {
	heap := s.o.Config.HeapBytes()
	return max(heap/2-s.storedBytes(), heap/8)
}

// cacheLimit gives the cache of records the memory that clients could still fill and queries do not use, and an eighth
// of the clients' limit besides.
func (s *Server) cacheLimit() int64 {
	limit := s.store.memory.limit
	if limit == 0 {
		return recordcache.BytesMax
	}
	return max(limit-s.storedBytes()-s.broker.QueryBytes(), 0) + limit/8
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
