package remote

import (
	"slices"
	"time"

	"ayder/broker"
	"ayder/internal/record"
)

// A reader that merges partitions by time needs a row group of each at once. If those do not fit and were dropped, it
// would download them all again for every page. So the cache keeps an equal piece of each, from where its reader is. A
// row group is then downloaded once for each of its pieces.

const (
	// spareShare is the part of the cache that pieces leave for whole row groups to come.
	spareShare = 8

	// pieceBytesMin bounds the number of pieces. The smallest cache has room for one of each partition of a topic.
	pieceBytesMin = 8 << 10
)

// shrink cuts down the open row groups that exceed their share and have been unused for so long. It stops when there is
// room for bytes and spare, and reports whether there is for bytes. It unlocks mu while it copies.
func (r *Reader) shrink(unused time.Duration, bytes, spare int) (fits bool) {
	share := (r.limit - max(r.limit/spareShare, bytes)) / max(r.open.Len(), 1)
	keep := share - share/4 // or each new row group would have all pieces copied again
	if keep < pieceBytesMin {
		return r.evict(&r.open, unused, bytes)
	}
	var large []*group
	for e, now := r.open.Front(), r.now(); e != nil && now.Sub(e.Value.(*group).usedAt) >= unused; e = e.Next() {
		if g := e.Value.(*group); g.bytes > share && g.pins == 0 {
			large = append(large, g)
		}
	}
	for _, g := range large {
		if r.fits(bytes + spare) {
			break
		}
		from := g.entered
		r.mu.Unlock()
		p := g.piece(from, keep)
		r.mu.Lock()
		if g.in == &r.open && g.pins == 0 && g.entered == from {
			r.replace(g, p)
		}
	}
	return r.fits(bytes)
}

// piece copies the messages from an offset on that fit so many bytes. It returns nil if the first does not.
func (g *group) piece(from uint64, bytes int) *group {
	p := &group{
		partition: g.partition, first: from, next: from, newestMs: g.newestMs, file: g.file, loaded: g.loaded,
		entered: from, wanted: true, bytes: overheadBytes, omits: g.omits,
	}
	for _, sec := range g.sectionsFrom(from) {
		end := sec.Base + uint64(sec.Count)
		sec = broker.CutSection(sec, from, end)
		p.next += countWithin(sec, bytes-p.bytes-sectionBytes)
		if p.next > sec.Base {
			sec = broker.CutSection(sec, from, p.next)
			sec.Body = slices.Clone(sec.Body)
			p.sections = append(p.sections, sec)
			p.bytes += sectionBytes + cap(sec.Body)
		}
		if p.next < end {
			break
		}
	}
	if p.sections == nil {
		return nil
	}
	p.omitted = g.omitted / int(g.next-g.first) * int(p.next-p.first)
	p.sections = slices.Clone(p.sections) // without the spare capacity
	return p
}

// countWithin returns how many of a section's first messages fit so many bytes.
func countWithin(sec record.Section, bytes int) (count uint64) {
	for it := sec.Records(); count < uint64(sec.Count); count++ {
		it.Skip(1)
		if len(sec.Body)-it.Left() > bytes {
			break
		}
	}
	return count
}

// replace drops an open row group, and gives its place to a piece of it, unless that is nil.
func (r *Reader) replace(g, piece *group) {
	if piece == nil {
		r.drop(g)
		return
	}
	piece.in, piece.element = &r.open, r.open.InsertAfter(piece, g.element)
	piece.usedAt = g.usedAt
	r.add(piece)
}
