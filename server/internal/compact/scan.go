// Package compact finds the messages of partitions that compaction keeps, in bounded memory. When to look, and what to
// do with the result, is the business of package maintenance.
package compact

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"ayder/aof"
	"ayder/internal/record"
)

// KeyBytes is the memory that a scan needs for each key that it holds.
const KeyBytes = 72

// None stands for no offset.
const None = math.MaxUint64

// Options describe one scan.
type Options struct {
	// Read is aof.Log.Sweep. Between two calls, only dead messages may vanish.
	Read  func(map[record.Stream]*aof.Cursor)
	Bytes *atomic.Uint64 // counts what is read, for a metric

	KeysMax      int // held at once
	ListBytesMax int // beyond it, a list ends before End
}

// Range is what is scanned of a partition.
type Range struct {
	Stream   record.Stream
	From, To uint64
	Horizon  uint64 // tombstones below it have stayed long enough
}

// Result is what a scan has found in a range.
type Result struct {
	Err  error // it could not be read, and the rest means nothing
	List *List
	End  uint64 // after the last message
	Dead bool   // some of the messages are

	Tombstone uint64 // the first that is live and not below the horizon, or None
	// Clear is the first tombstone that hides an older message, or else End. No earlier one is needed for these files.
	Clear        uint64
	BlockedBytes uint64 // of all those tombstones, if one of them hides something
}

// newest is the last message of a key.
type newest struct {
	offset    uint64
	size      uint32
	part      uint16 // its index in scanner.parts
	tombstone bool
	hides     bool // there is an older one
}

// part is a range that is being scanned.
type part struct {
	Range
	Result
	cursor         aof.Cursor
	live           []uint64 // of this pass's keys
	tombstoneBytes uint64
}

type scanner struct {
	Options
	parts       []*part
	seeds       [2]maphash.Seed // random, so that no producer can make keys collide
	keys        map[[2]uint64]newest
	keyless     int    // messages, which take memory in the lists
	first, last uint64 // the hashes of this pass
}

func newScanner(o Options, ranges []Range) *scanner {
	s := &scanner{Options: o, keys: map[[2]uint64]newest{}, last: math.MaxUint64}
	s.seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	for _, x := range ranges[:min(len(ranges), math.MaxUint16)] {
		found := Result{List: &List{From: x.From, To: x.To}, End: x.From, Tombstone: None, Clear: None}
		s.parts = append(s.parts, &part{Range: x, Result: found})
	}
	return s
}

// Scan reads partitions together, because they share their files. It returns the results of as many of the first as
// fit in memory. If not even one does, that takes several passes, each over a part of the keys' hashes.
//
// Live are the newest message of each key, those without a key, and the last one, which readers need in order to reach
// the end. A tombstone is dead once it is below the horizon and hides nothing: segments are rewritten in no order, so
// the older message would otherwise come back.
func Scan(o Options, ranges []Range) (results []Result) {
	s := newScanner(o, ranges)
	for s.pass(); s.last != math.MaxUint64 && s.parts[0].Err == nil; s.pass() {
		clear(s.keys)
		s.first, s.last = s.last+1, s.last+1+s.last-s.first
	}
	for _, p := range s.parts {
		if p.Clear != None {
			p.BlockedBytes = p.tombstoneBytes
		}
		p.Clear = min(p.Clear, p.End)
		results = append(results, p.Result)
	}
	return results
}

func (s *scanner) pass() {
	cursors := map[record.Stream]*aof.Cursor{}
	for i, p := range s.parts {
		p.cursor = aof.Cursor{Next: p.From, End: p.To, Visit: func(sec record.Section) { s.visit(i, p, sec) }}
		cursors[p.Stream] = &p.cursor
	}
	s.Read(cursors)
	for _, n := range s.keys {
		s.parts[n.part].judge(n)
	}
	for _, p := range s.parts {
		p.Err = cmp.Or(p.cursor.Err, p.Err)
		p.To, p.List.To = p.End, min(p.List.To, p.End) // what the first pass has not seen is never judged
		slices.Sort(p.live)
		p.List, p.live = p.List.with(p.live, s.ListBytesMax), p.live[:0]
	}
}

func (s *scanner) visit(i int, p *part, sec record.Section) {
	s.Bytes.Add(uint64(len(sec.Body)))
	var m record.Record
	it := sec.Records()
	for offset := sec.Base; offset < p.cursor.End && it.Read(&m); offset++ {
		if offset < p.From {
			continue
		}
		p.End = max(p.End, offset+1)
		if m.HasKey {
			s.note(i, offset, &m)
		} else if s.first == 0 {
			p.List.add(offset, s.ListBytesMax)
			s.keyless++
		}
		s.fit()
	}
	p.Err = cmp.Or(p.Err, it.Err())
}

func (s *scanner) note(i int, offset uint64, m *record.Record) {
	hash := [2]uint64{maphash.Bytes(s.seeds[0], m.Key)}
	if hash[0] < s.first || hash[0] > s.last {
		return
	}
	hash[1] = maphash.Bytes(s.seeds[1], m.Key) + uint64(i) // in another partition, it is another key
	_, hides := s.keys[hash]
	s.keys[hash] = newest{offset, uint32(m.Size()), uint16(i), m.Null, hides}
	s.parts[i].Dead = s.parts[i].Dead || hides
}

// fit leaves partitions to another scan while memory is short, and in the end hashes to another pass.
func (s *scanner) fit() {
	for len(s.parts) > 1 && len(s.keys)+s.keyless > s.KeysMax {
		n := len(s.parts) / 2
		for _, p := range s.parts[n:] {
			s.keyless -= len(p.List.low)
			p.cursor.End, p.List = 0, nil
		}
		s.parts = s.parts[:n]
		maps.DeleteFunc(s.keys, func(_ [2]uint64, last newest) bool { return int(last.part) >= n })
	}
	for len(s.keys) > s.KeysMax { // the width stays a power of two, so the passes add up to all hashes
		s.last = s.first + (s.last-s.first)/2
		maps.DeleteFunc(s.keys, func(hash [2]uint64, _ newest) bool { return hash[0] > s.last })
	}
}

// judge decides whether the last message of a key stays.
func (p *part) judge(n newest) {
	if n.tombstone && n.hides {
		p.Clear = min(p.Clear, n.offset)
	}
	switch {
	case !n.tombstone:
	case n.offset >= p.Horizon:
		p.Tombstone, p.tombstoneBytes = min(p.Tombstone, n.offset), p.tombstoneBytes+uint64(n.size)
	case !n.hides && n.offset+1 < p.End:
		p.Dead = true
		return
	}
	p.live = append(p.live, n.offset)
}
