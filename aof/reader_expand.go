package aof

import (
	"time"

	"ayder/aof/internal/expand"
	"ayder/internal/record"
)

// All that a Reader finds passes through this file, so its callers see a compressed section only if they ask for it.

const (
	// ExpandedBytesDefault is the default of Options.ExpandedBytes.
	ExpandedBytesDefault = 128 << 20

	// A loop decompresses so many bytes at once, which takes about 0.2 ms, and as many again after a rest. That is for
	// all its reads together, because one page may read thousands of partitions.
	inlineExpandBytes = 128 << 10
	inlineExpandRest  = time.Millisecond
)

// Read calls fn, in offset order, for each section of s that holds offsets in [offset, end). end must not be past the
// durable end. A section may start below offset or extend past end; the caller skips the excess. It is valid only
// during the call of fn, which returns false to stop and must not use this Reader. Offsets may be missing where dead
// records were removed by a rewrite.
//
// next is the offset after the last section visited, or offset if there was none. With block=false only memory is read,
// and ErrCold means that the section at next, or the one after it, is in a file or takes long to decompress. A nil
// error without a stop means that the log has nothing more below end: continue from end, even if next is lower.
func (r *Reader) Read(
	s record.Stream, offset, end uint64, block bool, fn func(record.Section) bool,
) (next uint64, err error) {
	return KeepingReader{Reader: r}.Read(s, offset, end, block, fn)
}

// KeepingReader is a Reader whose Read visits some compressed sections as they are stored. Their heads are well formed.
type KeepingReader struct {
	*Reader
	Keep func(record.Section) bool
}

// Read is Reader's.
func (r KeepingReader) Read(
	s record.Stream, offset, end uint64, block bool, fn func(record.Section) bool,
) (next uint64, err error) {
	x := expansion{reader: r.Reader, block: block, from: offset, next: offset, end: end}
	return x.result(r.readStored(s, offset, end, block, func(sec record.Section) bool {
		return x.visit(&sec, r.Keep, fn)
	}))
}

// ReadSince is a blocking Read that may skip sections whose records are all known to be older than sinceMs. next has
// the same meaning as in Read; skipped sections count as visited.
func (r *Reader) ReadSince(
	s record.Stream, offset, end, sinceMs uint64, fn func(record.Section) bool,
) (next uint64, err error) {
	x := expansion{reader: r, block: true, from: offset, next: offset, end: end}
	return x.result(r.readStoredSince(s, offset, end, sinceMs, func(sec record.Section) bool {
		return x.visit(&sec, nil, fn)
	}))
}

// expansion expands the sections of one read.
type expansion struct {
	reader    *Reader
	block     bool
	from, end uint64
	next      uint64 // after the last section that was visited
	err       error  // why the one after that was not

	inSection bool // next is within a stored section
}

func (x *expansion) visit(sec *record.Section, keep, fn func(record.Section) bool) (more bool) {
	behind := sec.Base + uint64(sec.Count)
	if !sec.IsCompressed() || (keep != nil && sec.PlainBytes() > 0 && keep(*sec)) {
		x.next = behind
		return fn(*sec)
	}
	for more = true; more && x.next < min(behind, x.end); {
		want := expand.Want{From: x.from, Next: x.next, Effort: x.effortFor(sec)}
		v, err := x.reader.log.expanded.Visit(*sec, want, fn)
		if err != nil {
			x.err = err
			return false
		}
		if want.Effort == expand.NoWait && v.Expanded > 0 {
			x.reader.inline.spend(v.Expanded)
		}
		more, x.next = v.More, v.Next
	}
	x.inSection = x.next < behind
	return more
}

// inlineBudget limits what a loop decompresses.
type inlineBudget struct {
	spent int // bytes
	since time.Time
}

func (b *inlineBudget) allows(bytes int) bool {
	now := time.Now()
	rested := min(now.Sub(b.since), inlineExpandRest)
	b.spent, b.since = max(b.spent-int(inlineExpandBytes*rested/inlineExpandRest), 0), now
	return b.spent+bytes <= inlineExpandBytes
}

func (b *inlineBudget) spend(bytes int) { b.spent, b.since = b.spent+bytes, time.Now() }

func (x *expansion) effortFor(sec *record.Section) expand.Effort {
	switch {
	case x.block || x.reader.OffLoop:
		return expand.Wait
	case x.reader.inline.allows(sec.PlainBytes()):
		return expand.NoWait
	}
	return expand.LookOnly
}

// result corrects that of the read if it has stopped before the end of a compressed section.
func (x *expansion) result(next uint64, err error) (uint64, error) {
	switch {
	case x.err == nil && !x.inSection:
		return next, err
	case x.err == expand.ErrAbsent:
		return x.next, ErrCold
	}
	return x.next, x.err
}

// Expanded returns the figures of the cache of decompressed sections.
func (l *Log) Expanded() expand.Stats { return l.expanded.Stats() }
