package compact

import (
	"math"
	"slices"
	"sort"

	"ayder/internal/record"
)

// passScanner is for a disk that has no space for a scratch file, which is when compaction is needed most. It scans as
// many of the first partitions as fit in memory. If not even one does, it reads that several times, each time for a
// part of the keys' hashes.
type passScanner struct {
	*scanner
	keyless     int    // messages, which take memory in the lists
	first, last uint64 // the hashes of this pass
}

func (s *scanner) scanInPasses() {
	ps := &passScanner{scanner: s, last: math.MaxUint64}
	for ps.pass(); ps.last != math.MaxUint64 && s.parts[0].Err == nil; ps.pass() {
		ps.first, ps.last = ps.last+1, ps.last+1+ps.last-ps.first
	}
}

func (s *passScanner) pass() {
	s.sweep(s.note)
	for i := range s.keys.entries {
		s.judge(&s.keys.entries[i])
	}
	live := slices.DeleteFunc(s.keys.entries, func(e entry) bool { return e.has(isDead) })
	slices.SortFunc(live, byPosition)
	for _, p := range s.parts {
		n := sort.Search(len(live), func(i int) bool { return live[i].part > p.index })
		p.List, live = p.List.with(live[:n], s.ListBytesMax), live[n:]
	}
	s.keys.empty()
}

func (s *passScanner) note(p *part, offset uint64, m *record.Record) {
	if m.HasKey {
		if e := s.entryOf(p, offset, m); e.hash[0] >= s.first && e.hash[0] <= s.last {
			p.Dead = s.keys.put(e) || p.Dead
		}
	} else if s.first == 0 {
		p.List.add(offset, s.ListBytesMax)
		s.keyless++
	}
	s.fit()
}

// fit leaves partitions to another scan while memory is short, and in the end hashes to another pass.
func (s *passScanner) fit() {
	for len(s.parts) > 1 && len(s.keys.entries)+s.keyless > s.KeysMax {
		n := len(s.parts) / 2
		for _, p := range s.parts[n:] {
			s.keyless -= len(p.List.low)
			p.cursor.End, p.List = 0, nil
		}
		s.parts = s.parts[:n]
		s.keys.deleteFunc(func(e entry) bool { return int(e.part) >= n })
	}
	for len(s.keys.entries) > s.KeysMax { // the width stays a power of two, so the passes add up to all hashes
		s.last = s.first + (s.last-s.first)/2
		s.keys.deleteFunc(func(e entry) bool { return e.hash[0] > s.last })
	}
}
