// Package compact finds the messages of a partition that compaction keeps, in bounded memory. When to look, and what to
// do with the result, is the business of the server's cleaner.
package compact

import (
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"ayder/internal/record"
)

// KeyBytes is the memory that a scan needs for each key that it holds.
const KeyBytes = 72

// None stands for no offset.
const None = math.MaxUint64

// Options describe one scan.
type Options struct {
	// Read visits the sections that hold offsets of [From, To). Between two calls, only dead messages may vanish.
	Read     func(visit func(record.Section)) error
	From, To uint64
	Horizon  uint64 // tombstones below it have stayed long enough

	KeysMax      int // held at once. With more, it takes several passes, each over a part of the keys' hashes
	ListBytesMax int // beyond it, the list ends before End
}

// Result is what a scan has found.
type Result struct {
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
	tombstone bool
	hides     bool // there is an older one
}

type scanner struct {
	Options
	Result
	seeds          [2]maphash.Seed // random, so that no producer can make keys collide
	keys           map[[2]uint64]newest
	first, last    uint64 // the hashes of this pass
	tombstoneBytes uint64
	err            error
}

func newSeeds() [2]maphash.Seed { return [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()} }

// Scan reads a partition. Live are the newest message of each key, those without a key, and the last one, which readers
// need in order to reach the end. A tombstone is dead once it is below the horizon and hides nothing: segments are
// rewritten in no order, so the older message would otherwise come back.
func Scan(o Options) (Result, error) {
	s := scanner{Options: o, seeds: newSeeds(), last: math.MaxUint64}
	s.Result = Result{List: &List{From: o.From, To: o.To}, End: o.From, Tombstone: None, Clear: None}
	s.keys = map[[2]uint64]newest{}
	for {
		if err := o.Read(s.visit); err != nil {
			return Result{}, err
		}
		if s.err != nil {
			return Result{}, s.err
		}
		s.To, s.List.To = s.End, min(s.List.To, s.End) // what the first pass has not seen is never judged
		s.List = s.List.with(s.survivors(), o.ListBytesMax)
		if s.last == math.MaxUint64 {
			break
		}
		clear(s.keys)
		s.first, s.last = s.last+1, s.last+1+s.last-s.first
	}
	if s.Clear != None {
		s.BlockedBytes = s.tombstoneBytes
	}
	s.Clear = min(s.Clear, s.End)
	return s.Result, nil
}

func (s *scanner) visit(sec record.Section) {
	var m record.Record
	it := sec.Records()
	for offset := sec.Base; offset < s.To && it.Read(&m); offset++ {
		if offset < s.From {
			continue
		}
		s.End = max(s.End, offset+1)
		if m.HasKey {
			s.note(offset, &m)
		} else if s.first == 0 {
			s.List.add(offset, s.ListBytesMax)
		}
	}
	if it.Err() != nil {
		s.err = it.Err()
	}
}

func (s *scanner) note(offset uint64, m *record.Record) {
	hash := [2]uint64{maphash.Bytes(s.seeds[0], m.Key)}
	if hash[0] < s.first || hash[0] > s.last {
		return
	}
	hash[1] = maphash.Bytes(s.seeds[1], m.Key)
	_, hides := s.keys[hash]
	s.keys[hash], s.Dead = newest{offset, uint32(m.Size()), m.Null, hides}, s.Dead || hides
	for len(s.keys) > s.KeysMax { // the width stays a power of two, so the parts add up to all hashes
		s.last = s.first + (s.last-s.first)/2
		maps.DeleteFunc(s.keys, func(hash [2]uint64, _ newest) bool { return hash[0] > s.last })
	}
}

// survivors is the live offsets of this pass's keys, sorted.
func (s *scanner) survivors() []uint64 {
	live := make([]uint64, 0, len(s.keys))
	for _, n := range s.keys {
		if n.tombstone && n.hides {
			s.Clear = min(s.Clear, n.offset)
		}
		switch {
		case !n.tombstone:
		case n.offset >= s.Horizon:
			s.Tombstone, s.tombstoneBytes = min(s.Tombstone, n.offset), s.tombstoneBytes+uint64(n.size)
		case !n.hides && n.offset+1 < s.End:
			s.Dead = true
			continue
		}
		live = append(live, n.offset)
	}
	slices.Sort(live)
	return live
}
