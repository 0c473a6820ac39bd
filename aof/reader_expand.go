package aof

import (
	"ayder/aof/internal/expand"
	"ayder/internal/record"
)

// All that a Reader finds passes through this file, so its callers see a compressed section only if they ask for it.

const (
	// ExpandedBytesDefault is the default of Options.ExpandedBytes.
	ExpandedBytesDefault = 128 << 20

	inlineExpandBytes = 128 << 10 // that one Read decompresses without block, which takes about 0.2 ms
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
	return r.ReadCompressed(s, offset, end, block, nil, fn)
}

// ReadCompressed is Read, but those compressed sections for which keep returns true are visited as they are stored.
// Their heads are well formed.
func (r *Reader) ReadCompressed(
	s record.Stream, offset, end uint64, block bool, keep, fn func(record.Section) bool,
) (next uint64, err error) {
	x := expansion{cache: r.log.expanded, block: block, next: offset}
	return x.result(r.readStored(s, offset, end, block, func(sec record.Section) bool {
		return x.visit(&sec, keep, fn)
	}))
}

// ReadSince is a blocking Read that may skip sections whose records are all known to be older than sinceMs. next has
// the same meaning as in Read; skipped sections count as visited.
func (r *Reader) ReadSince(
	s record.Stream, offset, end, sinceMs uint64, fn func(record.Section) bool,
) (next uint64, err error) {
	x := expansion{cache: r.log.expanded, block: true, next: offset}
	return x.result(r.readStoredSince(s, offset, end, sinceMs, func(sec record.Section) bool {
		return x.visit(&sec, nil, fn)
	}))
}

// expansion expands the sections of one read.
type expansion struct {
	cache *expand.Cache
	block bool
	bytes int    // that it has decompressed
	next  uint64 // after the last section that was visited
	err   error  // why the one after that was not
}

func (x *expansion) visit(sec *record.Section, keep, fn func(record.Section) bool) (more bool) {
	if !sec.IsCompressed() || (keep != nil && sec.PlainBytes() > 0 && keep(*sec)) {
		more = fn(*sec)
	} else {
		var bytes int
		if more, bytes, x.err = x.cache.Visit(*sec, x.effortFor(sec), fn); x.err != nil {
			return false
		}
		x.bytes += bytes
	}
	x.next = sec.Base + uint64(sec.Count)
	return more
}

func (x *expansion) effortFor(sec *record.Section) expand.Effort {
	switch {
	case x.block:
		return expand.Wait
	case x.bytes+sec.PlainBytes() <= inlineExpandBytes:
		return expand.NoWait
	}
	return expand.LookOnly
}

// result corrects that of the read if it has stopped at a section which was not expanded.
func (x *expansion) result(next uint64, err error) (uint64, error) {
	switch x.err {
	case nil:
		return next, err
	case expand.ErrAbsent:
		return x.next, ErrCold
	}
	return x.next, x.err
}

// Expanded returns the figures of the cache of decompressed sections.
func (l *Log) Expanded() expand.Stats { return l.expanded.Stats() }
