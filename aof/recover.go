package aof

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/uring"
)

// recovery is the state of one Open. It follows the chain of indexes from segment to segment. Where the chain ends, it
// searches the remaining data for a witness: evidence that acknowledged data is missing. Only if there is none does it
// change anything but sidecars. It removes the files after the end, then zeroes the stale bytes in the last segment,
// and syncs both before the first append. So an unacknowledged frame cannot reappear when its index is reused. After a
// crash in between, recovery finds the same end, because nothing was appended.
type recovery struct {
	l     *Log
	files *format.Inventory
	apply func(record.Frame) error

	chain      []*segment     // the log
	end        format.ScanEnd // of the chain
	open       bool           // the chain's last segment was scanned, not attached: it can be appended to
	timeMs     uint64
	headless   *format.Segment   // its name continues the chain, but its first frame is missing
	pastEnd    []*format.Segment // segments after the end
	residue    format.Residue    // of the last segment
	empty      map[*format.Segment]bool
	unreadable map[uint64]*Damage // segments without a header or a file, by first index (placeholder.go)
	replayed   uint64
	scanned    int
}

// run is recovery as FORMAT.md numbers it.
func (r *recovery) run() error {
	l, started := r.l, time.Now()
	v, err := r.readInventory() // 2
	if err != nil {
		return err
	}
	r.files = v
	l.id = v.Id
	l.allocator.sequence = v.Sequence
	if l.id == (format.LogID{}) {
		rand.Read(l.id[:])
	}
	if err := r.walk(); err != nil { // 3, 4
		return err
	}
	if err := r.searchWitness(); err != nil { // 5
		return err
	}
	if err := r.truncateTail(); err != nil { // 6, 7
		return err
	}
	for i, s := range r.chain { // 8
		if !r.open || i < len(r.chain)-1 {
			r.seal(s)
		}
	}
	r.summarize()
	r.removeUnusedSummaries()
	if err := l.readMarkers(); err != nil {
		return err
	}
	if err := r.resume(); err != nil { // 9
		return err
	}
	l.o.Logger.Info("log open", "dir", l.dir, "segments", len(l.segs), "scanned", r.scanned,
		"first", l.FirstIndex(), "last", l.last, "replayed", r.replayed, "took", time.Since(started))
	return nil
}

// walk visits the chain.
func (r *recovery) walk() error {
	after := r.l.o.ReplayAfter
	r.end.Expect = after + 1
	for i := 0; i < len(r.files.Segments); i++ {
		s := r.files.Segments[i]
		if s.Rewritten() && s.Last > after {
			return &Damage{
				File: s.Path(), Index: s.First, Lost: s.Last,
				Reason: fmt.Sprintf("the segment was compacted and no later checkpoint exists: "+
					"the restored state ends at index %d", after),
			}
		}
		switch {
		case i == 0 && s.First > after+1:
			r.end.Reason = fmt.Errorf("the log starts at index %d, but the restored state ends at %d",
				s.First, after)
			r.pastEnd = r.files.Segments
			return nil
		case i == 0:
			r.end.Expect = s.First
		case s.First < r.end.Expect && r.unreadable[s.First] != nil: // what is left of one that was replaced
			continue
		case s.First != r.end.Expect:
			r.pastEnd = append(r.pastEnd, r.files.Segments[i:]...)
			return nil
		}
		// Sealing cannot wait for the end, or the indexes of all segments without a sidecar would be in memory at once.
		if n := len(r.chain); n >= 2 && r.chain[n-2].Named {
			r.seal(r.chain[n-2])
		}
		if n, err := r.attachSummary(r.files.Segments[i:]); err != nil {
			return err
		} else if n > 0 {
			i += n - 1
			continue
		}
		if i%summarizeEvery == 0 {
			r.summarize()
		}
		end, open := r.end, r.open
		seg := &segment{Segment: s}
		if rest := r.files.Segments[i+1:]; r.l.o.Refillable && s.Named && len(rest) > 0 && rest[0].First <= after+1 {
			if err := r.visitCovered(seg, rest[0].First); err != nil {
				return err
			}
			continue
		}
		if err := r.visit(seg); err != nil {
			return err
		}
		if s.Last == 0 { // named early, nothing in it: not part of the log
			r.end = end
			r.open = open
			r.headless = s
			r.pastEnd = append(r.pastEnd, r.files.Segments[i:]...)
			return nil
		}
		r.chain = append(r.chain, seg)
	}
	return nil
}

// visit attaches a segment by its sidecar or scans it.
func (r *recovery) visit(s *segment) error {
	if r.files.Supersedes(s.Segment) {
		if err := r.scanAlone(s); err != nil { // before those are removed that it stands for
			return err
		}
	}
	h, runs, err := format.SidecarOf(r.l.fs, r.l.dir, s.Segment)
	if err == nil {
		err = r.checkSealed(s, &h)
	}
	if err == nil && h.Last <= r.l.o.ReplayAfter {
		return r.attach(s, &h, runs)
	}
	if err != nil && !format.SidecarMissing(err) {
		r.l.o.Logger.Warn("sidecar will be rebuilt", "segment", s.Path(), "err", err)
	}
	end, scanErr := r.scan(s, err != nil)
	if scanErr != nil {
		return scanErr
	}
	if err == nil && h.Last >= end.Expect {
		return &Damage{File: s.Path(), Pos: end.Pos, Index: end.Expect, Lost: h.Last, Reason: end.Reason.Error()}
	}
	if err == nil {
		return r.attach(s, &h, runs)
	}
	r.end, r.open = end, s.Last != 0 && !s.Rewritten() && !s.Cold()
	return nil
}

// checkSealed fails if the segment goes on where its sidecar ends. A release that does not know the sidecar's version
// takes the last segment for open, appends to it, and leaves the sidecar.
func (r *recovery) checkSealed(s *segment, h *format.SidecarHeader) error {
	byFirst := func(s *format.Segment, index uint64) int { return cmp.Compare(s.First, index) }
	if _, followed := slices.BinarySearchFunc(r.files.Segments, h.Last+1, byFirst); followed || s.Rewritten() {
		return nil
	}
	f, err := disk.OpenDurable(r.l.fs, s.Path())
	if err != nil {
		return err
	}
	defer f.Close()
	w := s.Walk(f)
	w.Pos, w.Ahead = h.End, 0
	if _, more, err := w.Next(h.Last+1, h.Last+1); !more {
		return err
	}
	return fmt.Errorf("%w: its segment was appended to", format.ErrSidecar)
}

// scanAlone verifies a segment and does nothing else.
func (r *recovery) scanAlone(s *segment) error {
	f, err := r.l.fs.Open(s.Path(), ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = s.Scan(s.Walk(f), format.CheckSections)
	return err
}

// attach takes over what the sidecar says of a sealed segment.
func (r *recovery) attach(s *segment, h *format.SidecarHeader, runs []format.StreamRun) error {
	r.applySidecarHeader(s, h)
	s.SetRuns(format.Table(runs))
	return r.attachRuns(s)
}

// applySidecarHeader is attach without the stream table.
func (r *recovery) applySidecarHeader(s *segment, h *format.SidecarHeader) {
	s.Last = h.Last
	s.End = h.End
	s.MinTime = h.MinTime
	s.MaxTime = h.MaxTime
	s.indexed = true
	s.Marks = nil
	r.end, r.open = format.ScanEnd{Pos: h.End, Expect: h.Last + 1}, false
	r.timeMs = h.MaxTime
}

func (r *recovery) attachRuns(s *segment) error {
	for _, run := range s.Runs() {
		if !r.l.index.getOrAdd(run.Stream).attach(s, run) {
			return &Damage{
				File: format.SidecarPath(r.l.dir, s.First), Index: s.First,
				Reason: fmt.Sprintf("offsets of %v are not increasing", run.Stream),
			}
		}
	}
	return nil
}

// scan reads a segment's frames, replays those that are wanted and, where there is no sidecar, indexes them.
func (r *recovery) scan(s *segment, index bool) (format.ScanEnd, error) {
	r.scanned++
	f, err := disk.OpenDurable(r.l.fs, s.Path())
	if err != nil {
		return format.ScanEnd{}, err
	}
	defer f.Close()
	return s.Scan(s.Walk(f), func(f *format.Frame) error {
		s.Note(f.Index, f.Pos, f.End(), f.TimeMs)
		r.timeMs = f.TimeMs
		if err := format.CheckSections(f); err != nil {
			return err
		}
		if index {
			s.AddSums(&f.Frame)
			if err := r.l.index.addFrame(s, &f.Frame, f.Pos); err != nil {
				return err
			}
		}
		if f.Index <= r.l.o.ReplayAfter+r.replayed { // after splitAtCheckpoint, two segments have the same frames
			return nil
		}
		r.replayed++
		if r.apply == nil {
			return nil
		}
		return r.apply(f.Frame)
	})
}

// searchWitness fails if anything after the end proves that the index missing there had been durable: a later
// frame's mark, a sidecar, or a checkpoint.
func (r *recovery) searchWitness() error {
	missing := r.end.Expect
	if after := max(r.l.o.ReplayAfter, r.files.Checkpointed()); after >= missing || (after > 0 && len(r.chain) == 0) {
		return r.damage(after, fmt.Sprintf("a checkpoint was made at index %d", after))
	}
	if r.open {
		s := r.chain[len(r.chain)-1]
		rest, err := r.residueOf(s.Segment, r.end.Pos, missing)
		if err != nil {
			return err
		}
		if rest.Witness != 0 {
			return r.damage(rest.Acked, fmt.Sprintf("the frame at byte %d proves it was durable", rest.Witness))
		}
		r.residue = rest
	}
	r.empty = make(map[*format.Segment]bool)
	for _, s := range r.discarded() {
		if h, _, err := format.SidecarOf(r.l.fs, r.l.dir, s); err == nil {
			return r.damage(h.Last, s.Path()+" has a sidecar, so it was durable")
		}
		rest, err := r.residueOf(s, BlockBytes, missing)
		if err != nil {
			return err
		}
		if rest.Witness != 0 {
			return r.damage(rest.Acked,
				fmt.Sprintf("the frame in %s at byte %d proves it was durable", s.Path(), rest.Witness))
		}
		r.empty[s] = rest.To == 0
	}
	for _, h := range r.files.Orphans {
		if h.Last >= missing {
			path := format.SegmentPath(r.l.dir, h.First)
			return r.damage(h.Last, path+" is missing, and its sidecar proves it was durable")
		}
	}
	return nil
}

// discarded is every segment and spare that is not part of the log.
func (r *recovery) discarded() []*format.Segment {
	return slices.Concat(r.pastEnd, r.files.Spares)
}

// damage describes what is missing at the end of the chain, given the highest index that had been durable.
func (r *recovery) damage(lost uint64, proof string) *Damage {
	d := &Damage{File: r.l.dir, Index: r.end.Expect, Lost: lost, Reason: proof}
	switch n := len(r.chain); {
	case r.headless != nil:
		d.File, d.Pos = r.headless.Path(), BlockBytes
	case n > 0:
		d.File, d.Pos = r.chain[n-1].Path(), r.end.Pos
	}
	if r.end.Reason != nil {
		d.Reason = fmt.Sprintf("%v, but %s", r.end.Reason, proof)
	}
	return d
}

func (r *recovery) residueOf(s *format.Segment, pos int64, missing uint64) (format.Residue, error) {
	f, err := disk.OpenDurable(r.l.fs, s.Path())
	if err != nil {
		return format.Residue{}, err
	}
	defer f.Close()
	rest, err := s.SearchResidue(f, pos, missing)
	if err != nil {
		return rest, fmt.Errorf("%s: %w", s.Path(), err)
	}
	disk.DropCache(f)
	return rest, nil
}

// truncateTail removes what lies after the end of the log, and then zeroes the stale bytes in its last segment.
func (r *recovery) truncateTail() error {
	l := r.l
	l.segs = r.chain
	if len(r.files.Leftovers) > 0 { // one may keep a file whose replacement a killed process has not synced
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	for _, path := range r.files.Leftovers {
		if err := l.files.removeIfThere(path); err != nil { // a new sidecar may have used the name
			return err
		}
	}
	for _, s := range r.discarded() {
		if err := r.recycle(s); err != nil {
			return err
		}
	}
	for _, s := range r.files.Superseded {
		l.o.Logger.Info("removed a segment that was replaced by a rewrite", "segment", s.Path())
		if err := l.files.remove(&segment{Segment: s}, false); err != nil {
			return err
		}
	}
	for _, s := range r.chain {
		if s.Named {
			continue
		}
		path := format.SegmentPath(l.dir, s.First)
		if err := l.fs.Rename(s.Path(), path); err != nil {
			return err
		}
		s.SetPath(path)
		s.Named = true
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	if !r.open {
		return nil
	}
	s := r.chain[len(r.chain)-1]
	if !r.tooLargeForMemory(s) {
		return r.loadActive(s, 0)
	}
	r.open = false
	if err := r.loadActive(s, disk.BlockDown(r.end.Pos)); err != nil {
		return err
	}
	s.dropImage()
	f := s.file
	s.file = nil
	return f.Close()
}

// tooLargeForMemory reports whether the last segment is too large for the memory, and has a successor. On a full disk
// it must stay active, or nothing could be deleted.
func (r *recovery) tooLargeForMemory(s *segment) bool {
	l := r.l
	return l.o.LowMemory && s.Size > max(l.o.SegmentBytes, l.o.TailBytes) &&
		(len(l.ready) > 0 || l.allocator.addSpare() == nil)
}

// recycle makes a segment that is not part of the log a spare again if it is all zeros and of the right size, and
// removes it if not.
func (r *recovery) recycle(s *format.Segment) error {
	l := r.l
	if !r.empty[s] || s.Size != l.o.SegmentBytes {
		if !r.empty[s] {
			l.o.Logger.Warn("truncated unacknowledged frames", "segment", s.Path(), "from", r.end.Expect)
		}
		return l.fs.Remove(s.Path())
	}
	path := format.SparePath(l.dir, s.Sequence, format.ReadySuffix)
	if path != s.Path() {
		if err := l.fs.Rename(s.Path(), path); err != nil {
			return err
		}
	}
	return l.allocator.adoptSpare(path, s.SegmentHeader)
}

// loadActive reads the last segment into its image, from a position on, and zeroes what is after its end, in memory and
// on disk.
func (r *recovery) loadActive(s *segment, from int64) (err error) {
	l := r.l
	img, err := l.pool.fresh(s.Size)
	if err != nil {
		return err
	}
	s.img.Store(img)
	if err := l.files.readInto(img.mem[:r.end.Pos], s, from); err != nil {
		return err
	}
	clear(img.mem[r.end.Pos:disk.BlockUp(r.end.Pos)])
	if s.file, err = l.fs.Open(s.Path(), WriteThrough); err != nil {
		return err
	}
	s.unwritten = disk.Unwritten(s.file, r.end.Pos)
	if r.residue.To == 0 {
		return nil
	}
	l.o.Logger.Warn("zeroed bytes after the last frame",
		"segment", s.Path(), "at", r.end.Pos, "bytes", r.residue.To-r.end.Pos, "highest", r.residue.Highest)
	if err := r.zeroRest(s, img.mem); err != nil {
		return fmt.Errorf("%s: zero the rest: %w", s.Path(), err)
	}
	return nil
}

// zeroRest writes the tail block from the image, and zeroes any stale bytes after it.
func (r *recovery) zeroRest(s *segment, mem []byte) error {
	pos, to := r.end.Pos, disk.BlockUp(r.residue.To)
	if from := disk.BlockDown(pos); from != pos {
		if err := disk.WriteBlocks(s.file, mem[from:from+BlockBytes], from); err != nil {
			return err
		}
		pos = from + BlockBytes
	}
	zeros, err := uring.Anon(zeroChunkBytes)
	if err != nil {
		return err
	}
	defer disk.MustFree(zeros)
	for ; pos < to; pos += zeroChunkBytes {
		if err := disk.WriteBlocks(s.file, zeros[:min(zeroChunkBytes, to-pos)], pos); err != nil {
			return err
		}
	}
	return nil
}

// seal makes the sidecar of a segment that is no longer appended to, if it has none, and frees the segment's index.
func (r *recovery) seal(s *segment) {
	if s.indexed {
		return
	}
	r.l.maintenance.Lock()
	defer r.l.maintenance.Unlock()
	if err := r.l.indexer.writeSidecar(s); err != nil {
		r.l.o.Logger.Warn("cannot write sidecar", "segment", s.Path(), "err", err)
	} else {
		s.closeSidecar() // its first reader maps it again
	}
	s.indexed, s.Marks = true, nil
	r.l.index.dropHeapEntries(s)
}

// resume sets up the log to continue after its end, with a spare ready if nothing else has capacity.
func (r *recovery) resume() error {
	l := r.l
	l.last, l.timeMs = r.end.Expect-1, r.timeMs
	l.copied = l.last
	l.checkpoints.newest.Store(l.o.ReplayAfter)
	l.durable.Store(l.last)
	if r.open {
		l.active = r.chain[len(r.chain)-1]
		l.active.DropSums()
		l.pos = r.end.Pos
	}
	l.space.recount()
	if len(l.segs) > 0 && (l.segs[0].First > 1 || slices.ContainsFunc(l.segs, (*segment).Rewritten)) {
		// Data was reclaimed at an unknown index, so assume the latest.
		l.wholeFrom = l.last
	}
	if l.active != nil || len(l.ready) > 0 {
		return nil
	}
	return l.allocator.addFirstSpare()
}
