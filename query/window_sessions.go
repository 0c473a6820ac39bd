package query

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"ayder/internal/codec"
)

// closedSessions remembers for one more gap which sessions a pipeline has closed. A message that belongs to one of them
// is late, and must not begin a second session that overlaps it. Older messages are late anyway.
type closedSessions struct {
	guarded bool            // see Windowed.Upgrade
	queue   []closedSession // in the order of closing

	// Only a message behind the watermark asks, so the index is made when one comes.
	latest  map[uint64]int64 // end, by key
	indexed int              // of queue

	earliestMs int64 // see earliestStart
	untilLook  int32
}

type closedSession struct {
	key   uint64 // see hashOfKey
	endMs int64
}

const (
	closedSessionBytes  = 16 // in the queue, and in a saved state
	indexedSessionBytes = 40
)

// hashOfKey is part of saved states, so it must not change.
func hashOfKey(key []byte) uint64 { return xxhash.Sum64(key) }

func (s *closedSessions) add(key uint64, endMs int64) {
	s.queue = append(s.queue, closedSession{key, endMs})
	s.untilLook = max(s.untilLook-1, 0)
}

// endsAfter reports whether a closed session of a group ends after ms.
func (s *closedSessions) endsAfter(key []byte, ms int64) bool {
	if s.latest == nil {
		s.latest = map[uint64]int64{}
	}
	for _, c := range s.queue[s.indexed:] {
		s.latest[c.key] = c.endMs
	}
	s.indexed = len(s.queue)
	endMs, ok := s.latest[hashOfKey(key)]
	return ok && endMs > ms
}

// forget drops those that end at ms or before.
func (s *closedSessions) forget(ms int64) {
	for len(s.queue) > 0 && s.queue[0].endMs <= ms {
		if c := s.queue[0]; s.indexed > 0 {
			if s.latest[c.key] == c.endMs {
				delete(s.latest, c.key)
			}
			s.indexed--
		}
		s.queue = s.queue[1:]
	}
	if s.indexed == 0 {
		s.latest = nil
	}
	if len(s.queue) == 0 {
		s.queue = nil
	}
}

func (s *closedSessions) memoryBytes() int {
	return cap(s.queue)*closedSessionBytes + s.indexed*indexedSessionBytes
}

func (c closedSession) appendTo(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, c.key), uint64(c.endMs))
}

func (s *closedSessions) read(r *codec.Reader) { s.add(r.Uint64(), int64(r.Uint64())) }
