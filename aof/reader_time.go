package aof

import (
	"math"
	"slices"
	"sort"

	"ayder/internal/record"
)

// readStoredSince is ReadSince, but leaves compressed sections as they are.
//
// Clients may set a record's time to anything: out of order, years ago, or in the future. So finding the first record
// at or after T means checking record by record, but two facts rule out most of them:
//
//   - A frame's time never decreases along the log, and sidecars have every segment's first and last.
//   - A record is never newer than its frame, unless its section is flagged (record.FlagSectionAhead), and the index
//     has that flag for every section.
//
// In a segment whose last time is before T, only flagged sections are visited. In the segment that contains T, a binary
// search finds the first frame at or after T, and every section from there on is visited. If clients set no times, the
// first section visited holds the record, however long the log is.
func (r *Reader) readStoredSince(
	s record.Stream, offset, end, sinceMs uint64, fn func(record.Section) bool,
) (next uint64, err error) {
	defer func() { r.endRead(next) }()
	offset = r.skipLostFront(s, offset, end, sinceMs)
	for offset < end {
		offset = r.log.skipOlder(s, offset, end, sinceMs)
		st, sp, err := r.log.locate(s, offset, end, true)
		if st == nil || offset >= end {
			return offset, err
		}
		if sp.seg.partlyIndexed { // the times of what it lacks are unknown
			return offset, sp.seg.damage.Load()
		}
		if sp.seg.img.Load() == nil {
			r.beginScan(sp, offset, end)
		}
		last := st.endOf(sp)
		young, more := last, true
		if sp.seg.Cold() { // its directory has the times
			offset, more, err = r.readBlocks(sp, offset, end, sinceMs, fn)
			young = min(young, max(offset, end))
		} else if young, err = r.firstOffsetSince(st, sp, last, sinceMs); err == nil {
			offset, more, err = r.readFlagged(st, sp, offset, min(end, young), fn)
		}
		if err != nil && sp.seg.removed.Load() {
			continue // what the index has now is elsewhere
		}
		if err != nil || !more {
			return offset, r.log.reportDamage(sp.seg, err)
		}
		offset = max(offset, young)
		if young < last {
			return r.readStored(s, offset, end, true, fn)
		}
	}
	return offset, nil
}

// skipOlder passes the segments and summaries that are known to have no record from sinceMs on, without opening a file.
func (l *Log) skipOlder(id record.Stream, offset, end, sinceMs uint64) uint64 {
	for offset < end {
		st, _ := l.streamAt(id, offset)
		if st == nil {
			break
		}
		sp, ok := st.find(offset)
		if !ok || !sp.olderThan(sinceMs) {
			break
		}
		offset = sp.run.Next
	}
	return offset
}

func (sp span) olderThan(ms uint64) bool {
	y := sp.seg.proxyOf
	if y == nil {
		return sp.seg.olderThan(ms)
	}
	return !slices.ContainsFunc(y.Holders(sp.run.Stream), func(i int) bool { return !y.members[i].olderThan(ms) })
}

func (s *segment) olderThan(ms uint64) bool {
	before := s.allBeforeMs.Load()
	// A run that was made up may cover the offsets of a younger neighbour.
	return before != 0 && before <= min(ms, math.MaxUint64-1) && s.tableLost.Load() == nil
}

// firstOffsetSince is the first offset of the run, which ends at next, whose frame is no older than sinceMs; next if
// there is none.
func (r *Reader) firstOffsetSince(st *stream, sp span, next, sinceMs uint64) (offset uint64, err error) {
	first := sp.run.First
	switch oldest, youngest := r.times(sp.seg); {
	case oldest >= sinceMs:
		return first, nil
	case youngest < sinceMs:
		return next, nil
	}
	n := sort.Search(int(next-first), func(i int) bool {
		if err != nil {
			return true
		}
		var timeMs uint64
		timeMs, err = r.timeAt(st, sp, first+uint64(i))
		return timeMs >= sinceMs
	})
	return first + uint64(n), err
}

// times are those of a segment's first and last frame.
func (r *Reader) times(s *segment) (oldest, youngest uint64) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return s.MinTime, s.MaxTime
}

// endOf is the end of a run, which grows as long as its segment is being written.
func (st *stream) endOf(sp span) uint64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	return sp.run.Next
}

// timeAt is the time of the frame that holds offset, or of the last one before it where offsets are missing.
func (r *Reader) timeAt(st *stream, sp span, offset uint64) (timeMs uint64, err error) {
	if err := r.list(&r.toVisit, st, sp, offset, true); err != nil || len(r.toVisit.entries) == 0 {
		return 0, err
	}
	e := r.toVisit.entries[0]
	if img := sp.seg.acquireImage(); img != nil {
		defer img.release()
		h, err := record.ReadHeader(img.mem[e.Frame:])
		return h.TimeMs, err
	}
	if sum := r.toVisit.sum(0); sum.Size != 0 {
		return sum.FrameMs, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.open(sp.seg); err != nil {
		return 0, err
	}
	if pos := int64(e.Frame); r.at != pos {
		r.w.Ahead = 0
		if err := r.readFrame(sp.seg, pos); err != nil {
			return 0, err
		}
	}
	return r.frame.TimeMs, nil
}

// readFlagged visits the run's flagged sections that hold offsets of [offset, end). more is false when fn stopped.
func (r *Reader) readFlagged(
	st *stream, sp span, offset, end uint64, fn func(record.Section) bool,
) (next uint64, more bool, err error) {
	img := sp.seg.acquireImage()
	if img != nil {
		defer img.release()
	}
	for from := offset; from < end; {
		if err := r.list(&r.toVisit, st, sp, from, true); err != nil {
			return offset, false, err
		}
		list, behind := r.toVisit.entries, from
		for i, e := range list {
			behind = max(behind, e.Base+1)
			if e.Base >= end || !e.Ahead() {
				continue
			}
			wanted := e.Base + 1
			if img == nil && i > 0 && list[i-1].Ahead() { // then probably all are
				wanted = end
				r.planAhead(sp, e.Base, end)
			}
			sec, err := r.section(sp, img, i, wanted)
			if err != nil {
				return offset, false, err
			}
			if last := sec.Base + uint64(sec.Count); last > offset {
				offset = last
				if !fn(sec) {
					return offset, false, nil
				}
			}
		}
		if behind == from {
			break // the entries end here
		}
		from = behind
	}
	return max(offset, end), true, nil
}
