package kafka

import (
	"hash/maphash"
	"sync"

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
	mu  sync.Mutex
	all map[readerAt]readerStart
}

type readerAt struct {
	reader readerID
	stream record.Stream
}

type readerStart struct {
	offset  uint64 // the lowest that it has fetched; before its first fetch, the last that ListOffsets has given it
	fetched bool
	listed  bool // its first fetch was at the offset from ListOffsets
}

func (s *readerStarts) noteListed(reader readerID, p *engine.Partition, offset uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := (readerAt{reader, p.Stream()}); !s.all[at].fetched {
		s.set(at, readerStart{offset: offset})
	}
}

func (s *readerStarts) noteFetch(reader readerID, p *engine.Partition, offset uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := readerAt{reader, p.Stream()}
	switch start, known := s.all[at]; {
	case !start.fetched:
		s.set(at, readerStart{offset, true, known && offset == start.offset})
	case offset < start.offset:
		s.set(at, readerStart{offset, true, start.listed})
	}
}

// set forgets all clients when there are too many. That only delays their groups' first commits.
func (s *readerStarts) set(at readerAt, start readerStart) {
	if s.all == nil || len(s.all) >= readerStartsMax {
		s.all = map[readerAt]readerStart{}
	}
	s.all[at] = start
}

// readsRestoredLog reports whether a client has fetched p from its restored end or before, or has begun where this log
// told it to.
func (s *readerStarts) readsRestoredLog(reader readerID, p *engine.Partition, end uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	start := s.all[readerAt{reader, p.Stream()}]
	return start.fetched && (start.listed || start.offset <= end)
}
