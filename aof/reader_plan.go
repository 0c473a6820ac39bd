package aof

import (
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
)

// Reads of files are planned (docs/decisions/0045-cold-reads-are-planned.md). Once the system's cache has lacked
// something that a scan needed, the index gives the scan's next places, and the log's Fetcher brings them into that
// cache. When the scan comes to one plan, the next is made, twice as large. A plan is only advice: the Reader still
// reads and verifies its own sections, and nothing else.

// beginScan is called before a Read or ReadSince turns to a span's file.
func (r *Reader) beginScan(sp span, offset, end uint64) {
	if r.scan == nil && !r.unplanned && end-offset > 1 { // one record, such as a key's value, is no scan
		r.scan = r.log.scans.take(sp.run.Stream, offset)
	}
	if c := r.scan; c != nil && c.segment != sp.seg.First {
		r.log.scans.enter(c, sp.seg)
	}
}

// endRead ends a Read or ReadSince that has come to next.
func (r *Reader) endRead(next uint64) {
	r.served, r.unjoined = 0, false
	if r.scan != nil {
		r.log.scans.put(r.scan, next)
		r.scan = nil
	}
}

// plannedFile is a segment's file as a Reader reads it.
type plannedFile struct {
	File
	reader *Reader
	path   string
}

// ReadAt waits for what is planned of p. If the system's cache still lacks some of it, it goes to the disk by itself.
func (f plannedFile) ReadAt(p []byte, off int64) (int, error) {
	fetcher, c := f.reader.log.fetcher, f.reader.scan
	f.reader.setReadAhead(f.File, c == nil)
	if c != nil {
		fetcher.Await(f.path, pacing.Range{From: off, To: off + int64(len(p))})
	}
	cached, known := disk.ReadCached(f.File, p, off)
	if cached {
		return len(p), nil
	}
	if c != nil && (known || !c.planning) {
		c.missed = true
	}
	began := time.Now()
	n, err := f.File.ReadAt(p, off)
	if known && len(p) <= pacing.ReadCostBytes && (c == nil || c.planCost == 0) {
		fetcher.NoteRead(time.Since(began))
	}
	return n, err
}

// setReadAhead leaves reading ahead to the system where there is no scan. Single records may well follow each other in
// the file, as the appends of a Durable Stream do. Under r.mu.
func (r *Reader) setReadAhead(f File, on bool) {
	if r.readsAhead != on {
		disk.SetReadAhead(f, on)
		r.readsAhead = on
	}
}

// readPlan collects the places of a file that are to be fetched.
type readPlan struct {
	ranges []pacing.Range
	from   int64 // what lies before it is in the last plan
	left   int64 // of the cost that it may have
	gapMax int64 // bytes between two places that cost less than another read
}

// add takes the next place, and reports whether there is room for more.
func (p *readPlan) add(place pacing.Range) bool {
	if place.To <= p.from {
		return true
	}
	place.From = max(place.From, p.from)
	if last := &p.ranges[len(p.ranges)-1]; last.To > 0 && place.From >= last.From && place.From-last.To <= p.gapMax {
		p.left -= max(place.To-last.To, 0)
		last.To = max(last.To, place.To)
	} else {
		p.left -= place.Cost()
		p.ranges = append(p.ranges, place)
	}
	return p.left > 0
}

// fillHugePage extends a long last range to the end of its huge page, and reports whether there is such a range.
func (p *readPlan) fillHugePage(fileBytes int64) bool {
	last := &p.ranges[len(p.ranges)-1]
	if last.To-last.From < disk.HugePageBytes {
		return false
	}
	last.To = min(pacing.HugePageEnd(last.To-1), fileBytes)
	return true
}

// planAhead is called before the section or the block with offset is read from a file.
func (r *Reader) planAhead(sp span, offset, end uint64) {
	c, l := r.scan, r.log
	if c == nil || (!c.missed && (!c.planning || offset < c.planAt)) {
		return
	}
	wants, continued := 2*c.planCost, !c.missed
	if c.missed && c.planning { // the cache may be too small for what was fetched
		wants = c.planCost / 4
	}
	if c.missed || c.planned < offset {
		c.planned, c.plannedTo = offset, 0
	}
	c.planAt = max(c.planned, offset+1)

	// A gap is worth more if other scans will find their sections in it.
	sharing := l.scans.beginPlan(c, wants, l.o.plansCostMax(), l.firstOfSegmentBefore(sp.seg))
	p := readPlan{
		ranges: []pacing.Range{{From: c.plannedTo, To: c.plannedTo}}, from: c.plannedTo, left: c.planCost,
		gapMax: min(sharing*pacing.ReadCostBytes, planGapMax),
	}
	if sp.seg.Cold() {
		r.planBlocks(&p, sp, end)
	} else {
		r.planSections(&p, sp, end)
	}
	// Asking the cache may begin to read a small page, so with huge pages that is left to the span's last plan.
	huge := p.left <= 0 && p.fillHugePage(sp.seg.FileBytes())
	c.missed, c.plannedTo = false, p.ranges[len(p.ranges)-1].To
	if p.ranges[0].From == p.ranges[0].To {
		p.ranges = p.ranges[1:]
	}
	long := continued && c.planCost >= planCostLong
	if long && !huge && len(p.ranges) > 0 && r.isCached(sp.seg, c.plannedTo-1) {
		l.scans.stopPlanning(c)
		return
	}
	l.fetcher.Add(&c.queue, sp.seg.Path(), p.ranges...)
	if p.left > 0 { // the span has no more
		c.planned = max(c.planned, min(end, sp.run.Next))
		c.planAt = c.planned
		if long {
			r.fetchNextSidecar(sp, end)
		}
	}
}

// planSections adds the places of a plain segment. An error ends the plan, and the Reader meets it when it gets there.
func (r *Reader) planSections(p *readPlan, sp span, end uint64) {
	c, list := r.scan, &r.toPlan
	st := r.log.index.get(sp.run.Stream)
	for c.planned < min(end, sp.run.Next) {
		before := c.planned
		if r.list(list, st, sp, c.planned, true) != nil {
			return
		}
		for i := range list.withKnownEnd() {
			c.planned = max(c.planned, list.behind(sp, i))
			if !p.add(list.place(sp, i)) || c.planned >= end {
				return
			}
		}
		if c.planned == before {
			return
		}
	}
}

// planBlocks is planSections for a cold segment.
func (r *Reader) planBlocks(p *readPlan, sp span, end uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open(sp.seg) != nil {
		return
	}
	for c := r.scan; c.planned < min(end, sp.run.Next); {
		from, to, next := r.blocks.Locate(sp.run.Stream, c.planned)
		if next == 0 {
			return
		}
		c.planned = next
		if !p.add(pacing.Range{From: from, To: to}) {
			return
		}
	}
}

// isCached reports whether the system's cache is known to have a byte of a segment's file.
func (r *Reader) isCached(s *segment, pos int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open(s) != nil {
		return false
	}
	cached, _ := disk.ReadCached(r.file, make([]byte, 1), pos)
	return cached
}

// fetchNextSidecar queues the index that the scan needs after a span. It leaves out a segment that is in a summary,
// because finding that takes reads of stream tables, which the scan would then make again.
func (r *Reader) fetchNextSidecar(sp span, end uint64) {
	if st, next, _ := r.log.locate(sp.run.Stream, sp.run.Next, end, false); st != nil {
		r.fetchSidecar(next.seg)
	}
}

// fetchSidecar queues a sidecar that is about to be opened, which reads all of it. Left to itself, the system would ask
// the disk for megabytes at once.
func (r *Reader) fetchSidecar(s *segment) (path string, all pacing.Range) {
	if s.side.Load() != nil || s.img.Load() != nil || s.Cold() {
		return "", all
	}
	path = format.SidecarPath(r.log.dir, s.First)
	if info, err := r.log.o.FS.Stat(path); err == nil { // whoever opens it deals with an error
		all.To = info.Size()
		r.log.fetcher.Add(&r.scan.queue, path, all)
	}
	return path, all
}

// firstOfSegmentBefore returns the first index of the segment before s, or that of s if there is none.
func (l *Log) firstOfSegmentBefore(s *segment) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before := l.segmentOf(s.First - 1); before != nil {
		return before.First
	}
	return s.First
}

// plansCostMax bounds the last plans of all scans together. Twice that may be in the system's cache and still unread.
func (o *Options) plansCostMax() int64 {
	if o.LowMemory {
		return plansCostLowMemory
	}
	return plansCostMax
}
