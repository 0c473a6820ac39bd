package cold

import (
	"cmp"
	"math"
	"slices"

	"ayder/aof/internal/disk"
	"ayder/internal/codec"
	"ayder/internal/record"
)

// entry describes a run, in a page of the directory. In the root it describes a page, by the key of its last entry.
type entry struct {
	stream, next uint64 // the key: streamKey, and the offset after the run
	newestMs     uint64 // no record is later
	block        extent
	nth          uint64 // of the block's runs
}

func streamKey(s record.Stream) uint64 { return uint64(s.Topic)<<32 | uint64(s.Partition) }

func compareEntries(a, b entry) int {
	return cmp.Or(cmp.Compare(a.stream, b.stream), cmp.Compare(a.next, b.next))
}

// NewestMs is a time that no record of the section exceeds.
func NewestMs(s *record.Section) uint64 {
	if s.Flags&record.FlagSectionAhead != 0 {
		return math.MaxUint64
	}
	return s.FrameMs
}

func encodeEntries(entries []entry) (b []byte) {
	for _, e := range entries {
		b = appendNumbers(b, e.stream, e.next, e.newestMs, uint64(e.block.pos), uint64(e.block.size), e.nth)
	}
	return b
}

// page is a decoded page or root.
type page struct {
	at      extent
	entries []entry
}

// Reader finds a stream's sections. It keeps the last page and the last block that it has read.
type Reader struct {
	source
	top, leaf   page
	at          extent // of block
	block, temp []byte
}

// Reset turns to a file. onRead, which may be nil, is told the size of each read.
func (r *Reader) Reset(f disk.File, onRead func(n int)) {
	r.source = source{file: f, stored: r.stored, onRead: onRead}
	r.top.at = extent{}
	r.leaf.at = extent{}
	r.at = extent{}
}

// Found is a run, which is valid until the Reader is used again.
type Found struct {
	RunIter
	End     uint64 // the offset after it; 0 if there is no run
	Decoded int    // bytes of its block
}

// Find returns the first run of s that ends after offset, and may have a record from sinceMs on.
func (r *Reader) Find(s record.Stream, offset, sinceMs uint64) (Found, error) {
	e, err := r.entryAfter(streamKey(s), offset)
	for e.next != 0 && e.newestMs < sinceMs {
		e, err = r.entryAfter(e.stream, e.next)
	}
	if e.next == 0 {
		return Found{}, err
	}
	if r.at != e.block {
		r.at = extent{}
		if r.block, err = r.appendBlock(r.block[:0], e.block); err != nil {
			return Found{}, err
		}
		r.at = e.block
	}
	f, runs := Found{End: e.next, Decoded: len(r.block)}, codec.NewReader(r.block)
	for i := uint64(0); i <= e.nth && !runs.Failed(); i++ {
		f.RunIter = nextRun(&runs)
	}
	if runs.Failed() || f.last.Stream != s {
		return Found{}, damaged(e.block.pos, "the directory points to the wrong data")
	}
	return f, nil
}

// Locate returns where in the file the block is that Find would read for an offset, and the offset after its run. That
// is 0 if there is none, or if the directory cannot be read.
func (r *Reader) Locate(s record.Stream, offset uint64) (from, to int64, next uint64) {
	e, _ := r.entryAfter(streamKey(s), offset)
	return int64(e.block.pos), int64(e.block.end()), e.next
}

// AllBeforeMs reads the whole directory for a time that is later than every record's. That is the highest value if some
// may be ahead of their frames, and 0 if the directory cannot be read.
func (r *Reader) AllBeforeMs() (ms uint64) {
	if r.load() != nil || r.readPage(&r.top, r.root) != nil {
		return 0
	}
	for _, p := range r.top.entries {
		if r.readPage(&r.leaf, p.block) != nil {
			return 0
		}
		for _, e := range r.leaf.entries {
			ms = max(ms, min(e.newestMs, math.MaxUint64-1)+1)
		}
	}
	return ms
}

// entryAfter returns the stream's first entry that ends after offset, or a zero one.
func (r *Reader) entryAfter(stream, offset uint64) (entry, error) {
	if err := r.load(); err != nil {
		return entry{}, err
	}
	e := entry{block: r.root}
	for _, p := range [...]*page{&r.top, &r.leaf} {
		if err := r.readPage(p, e.block); err != nil {
			return entry{}, err
		}
		i, _ := slices.BinarySearchFunc(p.entries, entry{stream: stream, next: offset + 1}, compareEntries)
		if i == len(p.entries) {
			return entry{}, nil
		}
		e = p.entries[i]
	}
	if e.stream != stream || e.next <= offset {
		return entry{}, nil
	}
	return e, nil
}

func (r *Reader) readPage(p *page, at extent) (err error) {
	if p.at == at {
		return nil
	}
	if r.temp, err = r.eitherBlock(r.temp, at, r.distance); err != nil {
		return err
	}
	p.at, p.entries = extent{}, p.entries[:0]
	for in := codec.NewReader(r.temp); !in.Done(); {
		p.entries = append(p.entries, entry{
			in.Uvarint(), in.Uvarint(), in.Uvarint(), extent{uint32(in.Uvarint()), uint32(in.Uvarint())}, in.Uvarint(),
		})
		if in.Failed() {
			return damaged(at.pos, "invalid directory")
		}
	}
	p.at = at
	return nil
}
