package aof

import (
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
)

// entryList is some consecutive index entries of a span.
type entryList struct {
	entries []format.Entry
	summed  bool
	space   [entriesPerScan]format.Entry
	sums    [entriesPerScan]format.Sum // theirs, if summed
}

// list fills dst from the entry that may hold offset on, from the heap or the sidecar.
func (r *Reader) list(dst *entryList, st *stream, sp span, offset uint64, block bool) (err error) {
	space := dst.space[:0:entriesPerLock]
	var hot bool
	dst.entries, hot = st.hotEntries(sp.run, offset, space)
	dst.summed = !hot
	if hot {
		return nil
	}
	if !block {
		return ErrCold
	}
	if r.scan != nil {
		space = dst.space[:0]
		r.log.fetcher.Await(r.fetchSidecar(sp.seg))
	}
	return r.log.files.withSidecar(sp.seg, func(side *format.Sidecar) (err error) {
		dst.entries, err = side.From(sp.run, offset, space, dst.sums[:])
		return err
	})
}

func (l *entryList) sum(i int) format.Sum {
	if !l.summed {
		return format.Sum{}
	}
	return l.sums[i]
}

// withKnownEnd returns how many entries are known to be followed by another in the list, or by none in the span.
func (l *entryList) withKnownEnd() int {
	return min(len(l.entries), cap(l.entries)-1)
}

// behind returns the offset at which the next entry begins, or the span ends.
func (l *entryList) behind(sp span, i int) uint64 {
	if i+1 < len(l.entries) {
		return l.entries[i+1].Base
	}
	return sp.run.Next
}

// place returns what is read of a file for an entry: its section if that has a sum, and else its frame. The index does
// not have the size of a frame, so that is an estimate, and 0 for an entry without a known end.
func (l *entryList) place(sp span, i int) pacing.Range {
	e := l.entries[i]
	run, end := sp.run, sp.seg.End
	from := int64(e.Frame)
	if size := int64(l.sum(i).Size); size != 0 {
		from += int64(e.Pos())
		return pacing.Range{From: from, To: min(from+size, end)}
	}
	if i >= l.withKnownEnd() {
		return pacing.Range{From: from, To: from}
	}
	if i+1 < len(l.entries) && l.entries[i+1].Frame > e.Frame {
		end = min(end, int64(l.entries[i+1].Frame))
	}
	if int64(run.Bytes) > sp.seg.End/2 { // there is little else
		return pacing.Range{From: from, To: end}
	}
	size := int64(float64(run.Bytes) * float64(l.behind(sp, i)-e.Base) / float64(max(run.Next-run.First, 1)))
	return pacing.Range{From: from, To: min(from+int64(e.Pos())+size+size/4+frameRestBytes, end)}
}

// joinedBytes returns how much to read at once for entry i: its place, and the next ones below end while they lie close
// together and make no more than most.
func (l *entryList) joinedBytes(sp span, i int, end uint64, most int64) int {
	all := l.place(sp, i)
	if all.To-all.From > joinedBytesMax/8 { // if its size was underestimated, all of it would be read twice
		return 0
	}
	for i++; i < len(l.entries) && l.entries[i].Base < end; i++ {
		next := l.place(sp, i)
		if next.From > all.To+joinedGapMax || next.To-all.From > most || next.To <= next.From {
			break
		}
		all.To = max(all.To, next.To)
	}
	return int(max(all.To-all.From, 0))
}
