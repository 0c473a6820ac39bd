package expand

import (
	"bytes"
	"slices"

	"ayder/internal/record"
)

// A consumer takes a few records from each of its partitions in turn. If their batches do not all fit, dropping the
// least recently used would drop each just before it is needed, and every page would decompress all of them. So a
// section that is still being read is cropped to its share of the cache, and keeps the records that come next.
//
// Its readers divide that share. When one of them has used up its piece, the section is decompressed again and all get
// new ones. So n readers cost n times as much as one, and not n times as much each.

const (
	croppedBytesMin = 2 << 10
	croppedBytesMax = 1 << 20 // they are copied under the lock
	pieceBytesMax   = 256 << 10

	positionsMax = 64   // of a section
	removedMax   = 1024 // sections whose positions are remembered
)

// positions are the offsets at which a section's readers last began to read, in ascending order. They are a guess,
// because reads do not say whose they are: a wrong one costs a decompression, or a part of the section's share.
type positions []uint64

// note takes a read for the next one of the nearest reader behind it, or else for a new reader's.
func (p positions) note(from uint64) positions {
	switch i, found := slices.BinarySearch(p, from); {
	case found:
	case i > 0:
		p[i-1] = from
	default:
		return slices.Insert(p[:min(len(p), positionsMax-1)], 0, from)
	}
	return p
}

// makeRoom brings the cache back within its limit. Under mu.
func (c *Cache) makeRoom() {
	for c.stats.Bytes > c.limit && c.recent.Len() > 1 {
		share := min(c.limit/(2*c.recent.Len()), croppedBytesMax) // the other half is for whole sections
		if e := c.victim(share); e == nil {
			c.remove(c.oldest())
		} else if e.passed || !c.crop(e, e.usable(share)) {
			c.remove(e)
		}
	}
}

// usable is how much of a share the entry's readers may have.
func (e *entry) usable(share int) int { return min(share, len(e.positions)*pieceBytesMax) }

// victim returns the oldest entry that a reader has passed, or that is well over its share; or else nil.
func (c *Cache) victim(share int) *entry {
	for at := c.recent.Back(); at != nil && share >= croppedBytesMin; at = at.Prev() {
		if e := at.Value.(*entry); e.users == 0 && (e.passed || e.size > e.usable(share)*3/2) {
			return e
		}
	}
	return nil
}

// crop keeps up to so many bytes, in a piece for each position. It returns false if not even one record fits.
func (c *Cache) crop(e *entry, most int) bool {
	var kept []piece
	// Readers at the section's end need little, and leave the rest to those behind them.
	for i, p := range slices.Backward(e.cutAtPositions()) {
		if p = p.prefix(most/(i+1) - pieceBytes); len(p.body) > 0 {
			p.body = bytes.Clone(p.body)
			kept, most = append(kept, p), most-pieceBytes-len(p.body)
		}
	}
	if len(kept) == 0 {
		return false
	}
	c.free(e)
	e.pieces = kept
	c.resize(e, e.bytes())
	return true
}

// cutAtPositions returns the records that the entry has from each position on, up to the next one.
func (e *entry) cutAtPositions() (cut []piece) {
	for _, offset := range e.positions {
		if n := len(cut) - 1; n >= 0 && cut[n].has(offset) {
			rest := cut[n].from(offset)
			cut[n].next, cut[n].body = offset, cut[n].body[:len(cut[n].body)-len(rest.body)]
			cut = append(cut, rest)
		} else if p, ok := e.pieceWith(offset); ok {
			cut = append(cut, p.from(offset))
		}
	}
	return cut
}

// prefix returns the first records, in up to so many bytes.
func (p piece) prefix(most int) piece {
	size, next := 0, p.first
	for {
		n, ok := record.SkipRecords(p.body[size:], 1)
		if !ok || size+n > most {
			return piece{p.first, next, p.body[:size]}
		}
		size, next = size+n, next+1
	}
}
