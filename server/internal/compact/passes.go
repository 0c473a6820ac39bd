package compact

import (
	"math"
	"slices"
	"sort"
)

// passScanner is for a disk that has no space for a scratch file, which is when compaction is needed most. It scans as
// many of the first topics as fit in memory. If not even one does, it reads that several times, each time for a
// part of the keys' hashes.
type passScanner struct {
	*scanner
	keyless     int    // messages, which take memory in the lists
	first, last uint64 // the hashes of this pass
}

func (s *scanner) scanInPasses() {
	ps := &passScanner{scanner: s, last: math.MaxUint64}
	for ps.pass(); ps.last != math.MaxUint64 && slices.ContainsFunc(s.parts, isSound); ps.pass() {
		ps.first, ps.last = ps.last+1, ps.last+1+ps.last-ps.first
	}
}

func isSound(p *part) bool { return p.Err == nil }

// listBytesMax is a partition's share of the memory for lists.
func (s *passScanner) listBytesMax(p *part) int { return max(s.ListBytesMax/max(p.topic.filled, 1), 1) }

func (s *passScanner) pass() {
	s.sweep(s.note)
	s.judgeTable()
	live := slices.DeleteFunc(s.keys.entries, func(e entry) bool { return e.has(isDead) })
	slices.SortFunc(live, byPosition)
	for _, p := range s.parts {
		n := sort.Search(len(live), func(i int) bool { return live[i].part > p.index })
		p.List, live = p.List.with(live[:n], s.listBytesMax(p)), live[n:]
	}
	s.keys.empty()
}

func (s *passScanner) note(p *part, e entry, hasKey bool) {
	switch {
	case hasKey && e.hash[0] >= s.first && e.hash[0] <= s.last:
		p.Dead = s.keys.put(e) || p.Dead
	case !hasKey && s.first == 0:
		p.List.add(e.offset, s.listBytesMax(p))
		s.keyless++
	}
	s.fit()
}

// fit leaves topics to another scan while memory is short, and in the end hashes to another pass.
func (s *passScanner) fit() {
	for len(s.parts) > s.parts[0].topic.end && len(s.keys.entries)+s.keyless > s.KeysMax {
		n := max(s.parts[len(s.parts)/2].topic.first, s.parts[0].topic.end)
		for _, p := range s.parts[n:] {
			s.keyless -= len(p.List.low)
			p.cursor.End, p.List = 0, nil
		}
		s.parts = s.parts[:n]
		s.keys.deleteFunc(func(e entry) bool { return int(e.part) >= n })
	}
	// The width stays a power of two, so the passes add up to all hashes.
	for len(s.keys.entries) > s.KeysMax && s.first < s.last {
		s.last = s.first + (s.last-s.first)/2
		s.keys.deleteFunc(func(e entry) bool { return e.hash[0] > s.last })
	}
}
