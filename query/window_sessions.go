package query

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"ayder/internal/codec"
)

// closedSessions remembers for one more gap which sessions a pipeline has closed. A message that belongs to one of them
// is late, and must not begin a second session that overlaps it. Older messages are late anyway.
type closedSessions struct {
	guarded   bool            // see Windowed.Upgrade
	queue     []closedSession // in the order of closing
	forgotten int             // at its head

	// Only a message behind the watermark asks, so the index is made when one comes.
	latest  map[uint64]int64 // end, by key
	indexed int              // of queue

	earliestMs int64 // no session that is open, or still to come, starts before: see earliestStart
	untilLook  int32 // sessions that close before earliestMs is found anew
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
func hashOfKey(key []byte) uint64 {
	h := fnv.New64a()
	h.Write(key)
	return h.Sum64()
}

func (s *closedSessions) add(key uint64, endMs int64) {
	s.queue = append(s.queue, closedSession{key, endMs})
}

// noteClosed is told of each session of a pipeline that closes.
func (a *aggregation) noteClosed(g *group) {
	s := &a.sessions
	s.untilLook = max(s.untilLook-1, 0)
	if s.guarded && g.end > a.horizon-a.q.window.size {
		s.add(hashOfKey(a.keys.get(g.key)), g.end)
	}
}

// missesSession reports whether a message of the group at hand may belong to a closed session. c is the first open one
// that ends after ts, or none.
func (a *aggregation) missesSession(c int32, ts int64) bool {
	if !a.sessions.guarded || ts >= a.horizon || (c != none && ts >= a.cells.at(c).first) {
		return false
	}
	return ts+a.q.window.size <= a.horizon || a.sessions.endsAfter(a.key, ts)
}

// remembered are those that were not forgotten.
func (s *closedSessions) remembered() []closedSession { return s.queue[s.forgotten:] }

// endsAfter reports whether a closed session of a group ends after ms, which is later than all that were forgotten.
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

// forget drops those that end at ms or before. Their memory is used again when they are half of the queue.
func (s *closedSessions) forget(ms int64) {
	for s.forgotten < len(s.queue) && s.queue[s.forgotten].endMs <= ms {
		s.forgotten++
	}
	if 2*s.forgotten > len(s.queue) {
		s.keepOnly(slices.Delete(s.queue, 0, s.forgotten))
	}
}

func (s *closedSessions) keepOnly(queue []closedSession) {
	s.queue, s.forgotten = queue, 0
	s.latest, s.indexed = nil, 0
}

func (s *closedSessions) shrink() {
	if kept := s.remembered(); (footprint{s.memoryBytes(), len(kept) * closedSessionBytes}).isSparse() {
		s.keepOnly(append([]closedSession(nil), kept...))
	}
}

func (s *closedSessions) memoryBytes() int {
	return cap(s.queue)*closedSessionBytes + len(s.latest)*indexedSessionBytes
}

func (c closedSession) appendTo(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, c.key), uint64(c.endMs))
}

func (s *closedSessions) read(r *codec.Reader) { s.add(r.Uint64(), int64(r.Uint64())) }
