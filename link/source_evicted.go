package link

import (
	"sync"

	"ayder/broker"
	"ayder/internal/record"
)

// knownSumsMax bounds knownSums, which takes an entry for each partition of each link of a tiered topic.
const knownSumsMax = 1 << 15

// knownSums has the sums of positions in tiered topics that this node has handed out or checked. Without them every
// page would download a row group for each partition, to check a message that cannot have changed.
type knownSums struct {
	mu   sync.Mutex
	sums map[place]uint32
}

type place struct {
	stream record.Stream
	next   uint64
}

func (k *knownSums) has(s record.Stream, at Position) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	sum, has := k.sums[place{s, at.Next}]
	return has && sum == at.Sum
}

// move notes that a link has come from an offset to a position.
func (k *knownSums) move(s record.Stream, from uint64, to Position) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.sums == nil || len(k.sums) >= knownSumsMax {
		k.sums = map[place]uint32{}
	}
	delete(k.sums, place{s, from})
	k.sums[place{s, to.Next}] = to.Sum
}

func (s *scan) isTiered() bool { return s.call.Engine.Manifest(s.topic.ID()) != nil }

// isKnown reports that the message before a position is evicted, and need not be fetched to be checked.
func (s *scan) isKnown(stream record.Stream, at Position) bool {
	return s.call.Broker().IsEvicted(stream, at.Next-1, at.Next) && s.known.has(stream, at)
}

// fillWithEvicted makes a page of what is local or already fetched. It waits for the tier store only if that page is
// empty, or to check a position, which no page may leave out.
func (s *scan) fillWithEvicted(r broker.Reader) error {
	b, waits := s.call.Broker(), false
	s.impatient = b.WaitingOnlyIf(r, func() bool { return s.checking || (waits && s.page.Bytes == 0) })
	s.leftOut = false
	err := s.readPartitions(r)
	if waits = s.leftOut && s.page.Parts == nil && s.page.Diverged == nil; waits && err == nil {
		s.leftOut = false
		err = s.readPartitions(r)
	}
	s.page.More = s.page.More || s.leftOut
	return err
}
