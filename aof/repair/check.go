package repair

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// Report is what Check found.
type Report struct {
	Segments, Spares   int
	Frames             uint64 // with good checksums
	Sections           uint64
	Messages           uint64
	Bytes              uint64 // of frames
	First, Last        uint64 // indexes; Last is that of the frames which Open would keep, were there no damage
	Unacknowledged     uint64 // frames after a hole, which Open cuts
	Sidecars           int    // good ones
	Checkpoints        []uint64
	Quarantined        int   // files in quarantine, which nothing reads
	QuarantinedBytes   int64 //
	Damage             []*aof.Damage
	SkippedCheckpoints []*aof.Damage // the log opens without them unless Damage says otherwise
	Warnings           []string      // derived files that will be made again, leftovers
}

// OK reports that nothing acknowledged is unreadable.
func (r *Report) OK() bool { return len(r.Damage) == 0 }

// Print writes the report for people.
func (r *Report) Print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "segments %d, spares %d, sidecars %d, checkpoints %d\n"+
		"frames %d, sections %d, messages %d, bytes %d\nindexes %d to %d\n",
		r.Segments, r.Spares, r.Sidecars, len(r.Checkpoints),
		r.Frames, r.Sections, r.Messages, r.Bytes, r.First, r.Last)
	if r.Unacknowledged > 0 {
		r.Warnings = append(r.Warnings,
			fmt.Sprintf("%d frames after a hole were never acknowledged and will be truncated", r.Unacknowledged))
	}
	if r.Quarantined > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf(
			"%d files of %d bytes are in %s: nothing reads them; remove them when you no longer need them",
			r.Quarantined, r.QuarantinedBytes, aof.QuarantineDir))
	}
	for _, s := range r.Warnings {
		if err == nil {
			_, err = fmt.Fprintln(w, "note:", s)
		}
	}
	for _, d := range r.Damage {
		if err == nil {
			_, err = fmt.Fprintln(w, "damage:", d.Describe())
		}
	}
	if err == nil && r.OK() {
		_, err = fmt.Fprintln(w, "ok")
	}
	return err
}

// Check verifies every frame of every segment, and every sidecar and checkpoint. It repairs nothing and trusts only
// checksums, so it also finds the data after a damaged spot. A gap in the indexes is damage if a later frame's mark, a
// sidecar or a checkpoint proves that the missing frames were durable. Otherwise it is a hole left by a crash with
// commits in flight, and Open will truncate there.
//
// The caller must have locked dir. An error means that the log could not be read; damage is described in the report. If
// there is no damage, visit (which may be nil) has seen the frames that Open would keep, in order.
func Check(fsys aof.FS, dir string, visit func(record.Frame)) (*Report, error) {
	tolerant := &disk.TolerantFS{FS: fsys}
	a := &checker{fs: tolerant, dir: dir, r: &Report{}, visit: visit}
	if err := a.run(); err != nil {
		return nil, fmt.Errorf("aof: check %s: %w", dir, err)
	}
	a.r.Damage = append(a.r.Damage, tolerant.BadBlocks...)
	return a.r, nil
}

// checker is the state of one Check.
type checker struct {
	fs     aof.FS
	dir    string
	r      *Report
	visit  func(record.Frame)
	expect uint64      // next index
	hole   *aof.Damage // a gap that nothing has proven to be damage yet
	tail   uint64      // frames after the hole

	rewrittenTo uint64 // last index that a rewritten segment stands for
}

func (a *checker) run() error {
	v, err := format.ReadInventory(a.fs, a.dir, a.collect)
	if err != nil {
		return err
	}
	if a.r.Quarantined, a.r.QuarantinedBytes, err = QuarantineUsage(a.fs, a.dir); err != nil {
		return err
	}
	newest, err := a.checkpoints(v.Checkpoints)
	if err != nil {
		return err
	}
	segments, err := a.order(v)
	if err != nil {
		return err
	}
	a.expect = newest + 1
	if len(segments) > 0 {
		a.expect = min(a.expect, segments[0].First)
	}
	a.r.First = a.expect
	for _, s := range segments {
		if err := errors.Join(a.segment(s), a.coldFile(s)); err != nil {
			return err
		}
	}
	a.finish(newest, v.Checkpointed())
	for _, h := range v.Orphans {
		if h.Last > a.r.Last {
			a.add(&aof.Damage{
				File: format.SegmentPath(a.dir, h.First), Index: h.First, Lost: h.Last, Reason: "the file is missing",
			})
		}
	}
	for _, s := range v.Superseded {
		a.warn(s, "replaced by a rewritten segment, will be removed")
	}
	for _, path := range v.Leftovers {
		a.r.Warnings = append(a.r.Warnings, path+": incomplete, will be removed")
	}
	return nil
}

// order returns the segments by index, among them spares that hold frames although their first one is missing.
func (a *checker) order(v *format.Inventory) ([]*format.Segment, error) {
	all := v.Segments
	a.r.Segments = len(all)
	for _, s := range v.Spares {
		err := sweepFile(a.fs, s, func(f *format.Frame, _ *format.Walker) bool {
			s.First = f.Index
			return false
		})
		if err != nil {
			return nil, err
		}
		if s.First == 0 {
			a.r.Spares++
			continue
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *format.Segment) int { return cmp.Compare(a.First, b.First) })
	return all, nil
}

// finish draws the conclusions. newest is the newest good checkpoint, named the newest of all.
func (a *checker) finish(newest, named uint64) {
	a.r.Last = a.expect - 1
	if named > a.r.Last {
		a.add(&aof.Damage{
			File: a.dir, Index: a.r.Last + 1, Lost: named, Reason: "the log ends before its newest checkpoint",
		})
	}
	if newest > 0 && a.r.Frames == 0 && a.rewrittenTo == 0 {
		a.add(&aof.Damage{File: a.dir, Index: 1, Lost: newest, Reason: "there is a checkpoint but no log"})
	}
	if a.rewrittenTo > newest {
		a.add(&aof.Damage{
			File: a.dir, Index: a.r.First, Lost: a.rewrittenTo,
			Reason: "segments were rewritten, but no valid checkpoint follows them",
		})
	}
	a.noteDurable(newest)
	if a.hole != nil {
		a.r.Last, a.r.Unacknowledged = a.hole.Index-1, a.tail
	}
	if a.r.Frames == 0 && a.rewrittenTo == 0 {
		a.r.First, a.r.Last = 0, 0
	}
}

// collect keeps what is damage and passes on what is not.
func (a *checker) collect(err error) error {
	var d *aof.Damage
	if !errors.As(err, &d) {
		return err
	}
	a.r.Damage = append(a.r.Damage, d)
	return nil
}

// segment reads one segment and compares its sidecar with what the segment says.
func (a *checker) segment(s *format.Segment) error {
	if s.Rewritten() {
		return a.rewritten(s)
	}
	found := format.NewIndexBuilder(s)
	whole := a.expect == s.First
	err := sweepFile(a.fs, s, func(f *format.Frame, walker *format.Walker) bool {
		whole = whole && f.Index == a.expect && !walker.Jumped
		if !a.frame(s, f, walker) {
			return true
		}
		if err := found.Add(f); err != nil {
			a.add(frameDamage(s, f, err))
			whole = false
		}
		return true
	})
	if err != nil {
		return err
	}
	return a.sidecar(s, found.Segment, whole)
}

// coldFile checks the bytes of a cold file.
func (a *checker) coldFile(s *format.Segment) error {
	f, err := a.fs.Open(s.Path(), aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	return a.collect(s.VerifyStored(f, s.Path()))
}

// rewritten reads a rewritten segment. It stands for all of its indexes, whatever it holds of them, and had been
// durable as it is.
func (a *checker) rewritten(s *format.Segment) error {
	x := s.Extent
	switch {
	case x.First < a.expect:
		a.add(&aof.Damage{File: s.Path(), Index: x.First, Reason: fmt.Sprintf("index where %d was expected", a.expect)})
		return nil
	case x.First > a.expect:
		a.openHole(s, aof.BlockBytes, a.expect, nil)
		a.noteDurable(x.Last)
	}
	a.expect, a.rewrittenTo = x.Last+1, x.Last
	f, err := a.fs.Open(s.Path(), aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	found := format.NewIndexBuilder(s)
	err = s.ScanAll(s.Walk(f), func(f *format.Frame) error {
		a.count(s, f)
		if err := found.Add(f); err != nil {
			return frameDamage(s, f, err)
		}
		return nil
	})
	if err != nil {
		return a.collect(err)
	}
	return a.sidecar(s, found.Segment, true)
}

// frameDamage describes what is wrong inside a frame. A Damage says by itself that the log is damaged.
func frameDamage(s *format.Segment, f *format.Frame, err error) *aof.Damage {
	reason := strings.TrimPrefix(err.Error(), aof.ErrDamaged.Error()+": ")
	return &aof.Damage{File: s.Path(), Pos: f.Pos, Index: f.Index, Reason: reason}
}

// sidecar checks the sidecar of s against found, the same segment as it was read.
func (a *checker) sidecar(s, found *format.Segment, whole bool) error {
	c, err := format.ReadSidecar(a.fs, format.SidecarPath(a.dir, s.First))
	if err == nil {
		defer c.Close()
		err = c.Matches(s)
	}
	switch {
	case format.SidecarMissing(err):
		return nil
	case errors.Is(err, format.ErrSidecar):
		a.warn(s, "%v; it will be rebuilt", err)
		return nil
	case err != nil:
		return err
	}
	if c.Last > found.Last {
		a.openHole(s, found.End, found.Last+1, errors.New("the segment ends here"))
		a.expect = max(a.expect, c.Last+1)
	}
	a.noteDurable(c.Last)
	if c.Last < found.Last {
		a.warn(s, "%v: its segment was appended to; it will be rebuilt", format.ErrSidecar)
		return nil
	}
	if !c.Summed {
		found.DropSums()
	}
	if whole && c.Last == found.Last && !bytes.Equal(c.Data, format.EncodeSidecar(found).Data) {
		a.add(&aof.Damage{
			File: format.SidecarPath(a.dir, s.First), Index: s.First,
			Reason: "the sidecar does not match the segment; remove it",
		})
		return nil
	}
	a.r.Sidecars++
	return nil
}

func (a *checker) add(d *aof.Damage) { a.r.Damage = append(a.r.Damage, d) }

func (a *checker) warn(s *format.Segment, format string, args ...any) {
	a.r.Warnings = append(a.r.Warnings, s.Path()+": "+fmt.Sprintf(format, args...))
}

// sweepFile visits every valid frame of a segment, also after damage, until visit returns false.
func sweepFile(fsys aof.FS, s *format.Segment, visit func(*format.Frame, *format.Walker) bool) error {
	f, err := fsys.Open(s.Path(), aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	walker := s.Walk(f)
	for {
		f, ok, err := walker.Sweep()
		if err != nil {
			return fmt.Errorf("%s: %w", s.Path(), err)
		}
		if !ok || !visit(&f, walker) {
			return nil
		}
	}
}

// frame accounts for one valid frame; false if it does not fit the order.
func (a *checker) frame(s *format.Segment, f *format.Frame, walker *format.Walker) bool {
	if f.Index < a.expect {
		a.add(&aof.Damage{
			File: s.Path(), Pos: f.Pos, Index: f.Index, Reason: fmt.Sprintf("index where %d was expected", a.expect),
		})
		return false
	}
	if f.Index > a.expect || walker.Jumped {
		a.openHole(s, walker.From, a.expect, walker.Reason)
	}
	a.expect = f.Index + 1
	a.noteDurable(f.Durable)
	if a.hole != nil {
		a.tail++
	}
	a.count(s, f)
	return true
}

// count adds a frame to the totals and validates what is in it.
func (a *checker) count(s *format.Segment, f *format.Frame) {
	a.r.Frames++
	a.r.Bytes += uint64(f.Size)
	a.r.Sections += uint64(f.Sections)
	if err := recordbatch.Validate(&f.Frame); err != nil {
		a.add(frameDamage(s, f, err))
		return
	}
	if a.hole == nil && a.visit != nil {
		a.visit(f.Frame)
	}
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		if sec.Type == record.SectionRecords {
			a.r.Messages += uint64(sec.Count)
		}
	}
}

// openHole opens a hole at index, if none is open.
func (a *checker) openHole(s *format.Segment, pos int64, index uint64, reason error) {
	if a.hole != nil {
		return
	}
	if reason == nil {
		reason = errors.New("frames are missing")
	}
	a.hole = &aof.Damage{File: s.Path(), Pos: pos, Index: index, Reason: reason.Error()}
	a.tail = 0
}

// noteDurable turns the hole into damage if what is missing is known to have been durable.
func (a *checker) noteDurable(durable uint64) {
	if a.hole == nil || durable < a.hole.Index {
		return
	}
	a.hole.Lost = durable
	a.add(a.hole)
	a.hole = nil
}

// checkpoints verifies each one and returns the newest good one's index.
func (a *checker) checkpoints(all []uint64) (newest uint64, err error) {
	for _, index := range all {
		path := format.CheckpointPath(a.dir, index)
		_, err := format.VerifyCheckpoint(a.fs, path, index)
		if errors.Is(err, aof.ErrDamaged) {
			a.r.Warnings = append(a.r.Warnings, fmt.Sprintf("%s: %v; recovery will skip it", path, err))
			damage := &aof.Damage{File: path, Reason: "the checkpoint cannot be used"}
			a.r.SkippedCheckpoints = append(a.r.SkippedCheckpoints, damage)
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("%s: %w", path, err)
		}
		a.r.Checkpoints = append(a.r.Checkpoints, index)
		newest = index
	}
	return newest, nil
}
