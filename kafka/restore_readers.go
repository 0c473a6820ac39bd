package kafka

import (
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"ayder/engine"
	"ayder/internal/record"
)

// readerID stands for a client's host and id, which is all that its fetches and its commits have in common: a fetch
// names no group, and comes on another connection. Zero is no client.
type readerID uint64

var readerSeed = maphash.MakeSeed()

func newReaderID(host, client string) readerID {
	return readerID(maphash.Comparable(readerSeed, [2]string{host, client}) | 1)
}

// readerStarts remembers, after a restore, where clients have begun to read. That tells a consumer of the restored log
// from one that has brought its position from the lost writes.
type readerStarts struct {
	mu   sync.Mutex
	all  map[readerAt]*readerStart
	size int // pairs, and their connections
}

type readerAt struct {
	reader readerID
	stream record.Stream
}

// readerStart keeps connections apart, because programs on one host often share their library's default client id. A
// connection's start is the lowest offset that it has fetched, or 0 if its first was one that this log had given out.
type readerStart struct {
	given  []uint64 // the last offsets from ListOffsets and OffsetFetch
	conns  map[*readerConn]uint64
	lowest uint64 // also of connections that are closed
}

// readerConn stands for a connection, without keeping it in memory.
type readerConn struct {
	closed atomic.Bool // Its loop sets it, and commits read it.
}

func (s *readerStarts) noteGiven(reader readerID, p *engine.Partition, offset uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.findOrAdd(reader, p); !slices.Contains(r.given, offset) {
		r.given = append(r.given[max(0, len(r.given)+1-givenOffsetsMax):], offset)
	}
}

func (s *readerStarts) noteFetch(reader readerID, on *readerConn, p *engine.Partition, offset uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.findOrAdd(reader, p)
	start, known := r.conns[on]
	if !known {
		s.size++
		if !slices.Contains(r.given, offset) {
			start = offset
		}
	}
	start = min(start, offset)
	r.conns[on], r.lowest = start, min(r.lowest, start)
}

// findOrAdd forgets all clients when there are too many. That only delays their groups' first commits.
func (s *readerStarts) findOrAdd(reader readerID, p *engine.Partition) *readerStart {
	if s.all == nil || s.size >= readerStartsMax {
		s.all, s.size = map[readerAt]*readerStart{}, 0
	}
	at := readerAt{reader, p.Stream()}
	if s.all[at] == nil {
		s.all[at] = &readerStart{conns: map[*readerConn]uint64{}, lowest: math.MaxUint64}
		s.size++
	}
	return s.all[at]
}

// readsRestoredLog reports whether a client has a start in p at the restored end or before, and no open connection
// with a later one.
func (s *readerStarts) readsRestoredLog(reader readerID, p *engine.Partition, end uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.all[readerAt{reader, p.Stream()}]
	if r == nil {
		return false
	}
	for on, start := range r.conns {
		if start > end && !on.closed.Load() {
			return false
		}
	}
	return r.lowest <= end
}
