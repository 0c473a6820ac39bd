// Package compact finds the messages of partitions that compaction keeps, in bounded memory. When to look, and what to
// do with the result, is the business of package maintenance.
package compact

import (
	"cmp"
	"errors"
	"hash/maphash"
	"math"
	"slices"
	"sync/atomic"

	"ayder/aof"
	"ayder/internal/record"
)

// None stands for no offset.
const None = math.MaxUint64

// Options describe one scan.
type Options struct {
	// Read is aof.Log.Sweep. Between two calls, only dead messages may vanish.
	Read  func(map[record.Stream]*aof.Cursor)
	Bytes *atomic.Uint64 // counts what is read, for a metric

	// Scratch takes the keys that do not fit in memory. If it is nil or fails, partitions are read several times.
	Scratch Scratch
	// Apply is given lists that have filled their memory, and removes their dead messages from the files. The next
	// lists go on where these end.
	Apply func(map[record.Stream]*List) error

	KeysMax      int // held at once
	ListBytesMax int
}

// Range is what is scanned of a partition.
type Range struct {
	Stream   record.Stream
	From, To uint64
	Horizon  uint64 // tombstones below it have stayed long enough
	ListFrom uint64 // an earlier scan has listed what is below it
	UnseenMs uint64 // the messages from To on were stored then or later; None if there are none
}

// Result is what a scan has found in a range.
type Result struct {
	Err  error  // it could not be read, or Apply has failed; the rest means nothing
	List *List  // of what Apply was not given. Without a scratch file it may end before End, for lack of memory
	End  uint64 // after the last message
	Dead bool   // some of the messages are

	EndsDeleted bool // the last message stays, although a tombstone in another partition has deleted it

	Tombstone uint64 // the first that is live and not below the horizon, or None
	// Clear is the first tombstone that may hide a dead message, or else End.
	Clear        uint64
	BlockedBytes uint64 // of all those tombstones, if one of them hides something
}

// part is a range that is being scanned.
type part struct {
	Range
	Result
	index          uint16 // in scanner.parts
	topic          *topic
	cursor         aof.Cursor
	listed         uint64 // all that is live below it has been put in a list
	tombstoneBytes uint64
}

// topic is what its parts have in common.
type topic struct {
	first, end int    // its parts in scanner.parts
	filled     int    // how many of those have messages
	unseenMs   uint64 // a tombstone that was stored then or later may hide a value that the scan has not read
}

type scanner struct {
	Options
	parts     []*part
	seeds     [2]maphash.Seed
	keys      table
	listBytes int
	applyErr  error

	values, tombstones []*entry // of the key that is judged
}

// Scan reads partitions together, because they share their files. It must be given all of a topic, one after the other.
// It returns the results of the first topics, which with a scratch file are all.
//
// Live are the newest message of each key, those without a key, and the last one, which readers need in order to reach
// the end. A tombstone is dead once it is below the horizon and hides nothing: segments are rewritten in no order, so
// the older message would otherwise come back.
func Scan(o Options, ranges []Range) (results []Result) {
	s := &scanner{Options: o, keys: table{limit: o.KeysMax + 1}}
	s.seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	s.begin(ranges)
	if o.Scratch == nil || s.scanOnce() != nil {
		s.begin(ranges)
		s.scanInPasses()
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

func (s *scanner) begin(ranges []Range) {
	s.keys.empty()
	s.parts = nil
	for rest := ranges; len(rest) > 0; rest = ranges[len(s.parts):] {
		n := 1
		for n < len(rest) && rest[n].Stream.Topic == rest[0].Stream.Topic {
			n++
		}
		if len(s.parts)+n > math.MaxUint16 {
			return
		}
		s.addTopic(rest[:n])
	}
}

func (s *scanner) addTopic(ranges []Range) {
	t := &topic{first: len(s.parts), end: len(s.parts) + len(ranges), unseenMs: None}
	for _, x := range ranges {
		list := &List{From: max(x.From, x.ListFrom), To: x.To}
		found := Result{List: list, End: x.From, Tombstone: None, Clear: None}
		s.parts = append(s.parts, &part{Range: x, Result: found, index: uint16(len(s.parts)), topic: t})
		if x.From < x.To {
			t.filled++
		}
	}
}

// isSplit reports whether a key can be in several partitions.
func (t *topic) isSplit() bool { return t.end-t.first > 1 }

// scanOnce reads each message once, and spills the table whenever it is full. Its errors are the scratch file's.
func (s *scanner) scanOnce() (err error) {
	defer s.Scratch.Remove()
	file := spill{file: s.Scratch}
	s.sweep(func(p *part, e entry, _ bool) {
		if len(s.keys.entries) == s.KeysMax {
			if err = file.add(s.keys.entries); err != nil {
				s.endSweep()
			}
			s.keys.empty()
		}
		p.Dead = s.keys.put(e) || p.Dead
	})
	switch {
	case err != nil:
	case file.runs != nil:
		err = s.listSpilled(&file)
	default:
		s.judgeTable()
		s.list(s.keys.entries)
	}
	s.endLists()
	return err
}

func (s *scanner) listSpilled(file *spill) error {
	memory := s.keys.entries
	if err := file.add(memory); err != nil {
		return err
	}
	if err := file.merge(memory, s.judge); err != nil {
		return err
	}
	for i := 0; i < len(file.runs) && s.mayApply(); i++ {
		entries, err := file.load(file.runs[i], memory)
		if err != nil {
			return err
		}
		s.list(entries)
	}
	return nil
}

// sweep calls note for each message, in ascending order within a partition.
func (s *scanner) sweep(note func(p *part, e entry, hasKey bool)) {
	cursors, m := map[record.Stream]*aof.Cursor{}, new(record.Record)
	for _, p := range s.parts {
		next := p.From
		p.cursor = aof.Cursor{Next: p.From, End: p.To, Visit: func(sec record.Section) {
			s.Bytes.Add(uint64(len(sec.Body)))
			it := sec.Records()
			for offset := sec.Base; offset < p.cursor.End && it.Read(m); offset++ {
				if offset >= next {
					next, p.End = offset+1, max(p.End, offset+1)
					note(p, s.entryOf(p, offset, sec.FrameMs, m), m.HasKey)
				}
			}
			p.Err = cmp.Or(p.Err, it.Err())
		}}
		cursors[p.Stream] = &p.cursor
	}
	s.Read(cursors)
	for _, p := range s.parts {
		p.Err = cmp.Or(p.cursor.Err, p.Err)
		p.To, p.List.To = p.End, min(p.List.To, p.End) // what the first pass has not seen is never judged
		if p.Err != nil {
			p.UnseenMs = 0
		}
		if p.topic.isSplit() {
			p.topic.unseenMs = min(p.topic.unseenMs, p.UnseenMs)
		}
	}
}

func (s *scanner) endSweep() {
	for _, p := range s.parts {
		p.cursor.End = 0
	}
}

// entryOf gives a message without a key one of its own.
func (s *scanner) entryOf(p *part, offset, storedMs uint64, m *record.Record) entry {
	e := entry{offset: offset, storedMs: storedMs, size: uint32(m.Size()), part: p.index}
	if !m.HasKey {
		e.hash = keyHash{offset, maphash.Comparable(s.seeds[0], [2]uint64{offset, uint64(p.index)})}
		return e
	}
	// In another topic, it is another key.
	inTopic := maphash.Comparable(s.seeds[1], p.Stream.Topic)
	e.hash = keyHash{maphash.Bytes(s.seeds[0], m.Key), maphash.Bytes(s.seeds[1], m.Key) + inTopic}
	if m.Null {
		e.flags = isTombstone
	}
	if m.Null && m.Everywhere && p.topic.isSplit() {
		e.flags |= deletesEverywhere
	}
	return e
}

// list adds a table of judged entries to the lists. Tables come in the order of the log, so lists that fill their
// memory cover a stretch of it for all partitions, and a segment is not copied once for each.
func (s *scanner) list(entries []entry) {
	entries = slices.DeleteFunc(entries, func(e entry) bool { return !s.parts[e.part].needsList() })
	slices.SortFunc(entries, byPosition)
	for _, e := range entries {
		if s.listBytes >= s.ListBytesMax {
			s.apply()
		}
		p := s.parts[e.part]
		p.listed = e.offset + 1
		if !e.has(isDead) {
			before := p.List.Bytes()
			p.List.add(e.offset, math.MaxInt)
			s.listBytes += p.List.Bytes() - before
		}
	}
}

func (p *part) needsList() bool { return p.Dead && p.Err == nil }

// apply hands the lists over, as far as they are complete, and begins new ones.
func (s *scanner) apply() {
	lists := map[record.Stream]*List{}
	for _, p := range s.parts {
		if p.listed > p.List.From {
			p.List.To = p.listed
			lists[p.Stream], p.List = p.List, &List{From: p.listed, To: p.End}
		}
	}
	s.listBytes = 0
	if s.mayApply() {
		s.applyErr = cmp.Or(s.Apply(lists), s.applyErr)
	}
}

// mayApply is true after damage too, which must not keep the other segments from being freed.
func (s *scanner) mayApply() bool { return s.applyErr == nil || errors.Is(s.applyErr, aof.ErrDamaged) }

func (s *scanner) endLists() {
	if s.applyErr != nil {
		s.apply()
	}
	for _, p := range s.parts {
		if p.needsList() {
			p.List, p.Err = p.List.with(nil, math.MaxInt), s.applyErr // without spare capacity, since it is kept
		} else {
			p.List.To = p.List.From
		}
	}
}
