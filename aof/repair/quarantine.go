package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// Loss describes what a damaged log loses when its bad files are removed.
type Loss struct {
	From       uint64 // first index that the log will not have
	Index      uint64 // highest index that it is known to have had, by a frame, mark, sidecar or checkpoint
	Seen       uint64 // highest index whose frame can be read
	Term       uint64 // and that frame's term
	EndUnknown bool   // something cannot be read that may have held frames after Seen: a file without a header, a block
	Files      []string
	Reason     string

	cut *format.Segment // the one of Files whose frames before From stay, because a checkpoint needs them; or nil
}

// diagnosis is the state of one DiagnoseLoss.
type diagnosis struct {
	fs    aof.FS
	dir   string
	r     *Loss
	files *format.Inventory
	bad   map[string]*aof.Damage // segments and spares without a readable header, by name
	start int                    // segments from the front that a checkpoint covers, and that are not looked at
	kept  int                    // segments from the front that stay
	end   uint64                 // the index after them

	hidden []uint64 // first indexes of what unreadable blocks may have held, after the last frame of their file
}

// DiagnoseLoss reports which files of the log in dir, which must not be in use, must be removed so that the rest can be
// opened. That is all of them if nothing less works, or if the caller asks for it. It changes nothing.
//
// It reads the log from the newest checkpoint whose own frame is sound. The loss starts at the first segment that
// cannot be read to its end, and includes everything after it. Damage in earlier segments is left to aof.Log.Refill.
func DiagnoseLoss(fsys aof.FS, dir string, everything bool) (*Loss, error) {
	lock, err := fsys.Lock(dir)
	if err != nil {
		return nil, fmt.Errorf("aof: %w", err)
	}
	x := &diagnosis{fs: fsys, dir: dir, r: &Loss{}, bad: make(map[string]*aof.Damage)}
	if err := errors.Join(x.run(everything), lock.Close()); err != nil {
		return nil, fmt.Errorf("aof: assess the loss in %s: %w", dir, err)
	}
	return x.r, nil
}

func (x *diagnosis) run(everything bool) error {
	var err error
	if x.files, err = format.ReadInventory(x.fs, x.dir, x.collect); err != nil {
		return err
	}
	base, err := x.findBase()
	if err != nil {
		return err
	}
	if everything || !base {
		x.start = 0
		x.kept = 0
		x.end = 0
		x.r.cut = nil
	}
	if err := x.findFormerEnd(); err != nil {
		return err
	}
	x.r.From = max(x.end, 1)
	x.r.EndUnknown = x.endUnknown()
	return x.list()
}

// collect keeps the damage that an inventory finds.
func (x *diagnosis) collect(err error) error {
	var d *aof.Damage
	if !errors.As(err, &d) {
		return err
	}
	x.bad[filepath.Base(d.File)] = d
	x.noteReason(d.Reason, d.File)
	return nil
}

// noteReason keeps the first reason.
func (x *diagnosis) noteReason(reason, file string) {
	if x.r.Reason == "" {
		x.r.Reason = filepath.Base(file) + ": " + reason
	}
}

// findBase finds where replay can begin, and what can stay after that: at a checkpoint or, failing that, at index 1.
func (x *diagnosis) findBase() (found bool, err error) {
	segments := x.files.Segments
	for _, index := range slices.Backward(x.files.Checkpoints) {
		_, err := format.VerifyCheckpoint(x.fs, format.CheckpointPath(x.dir, index), index)
		if err != nil && !errors.Is(err, aof.ErrDamaged) {
			return false, err
		}
		start := sort.Search(len(segments), func(i int) bool { return segments[i].First > index }) - 1
		if err != nil || start < 0 {
			continue
		}
		sound, err := x.walk(start)
		if err != nil || x.end > index {
			return true, err
		}
		if sound > index {
			x.r.cut, x.end = segments[start], sound
			return true, nil
		}
	}
	if len(segments) == 0 || segments[0].First != 1 {
		return false, nil
	}
	_, err = x.walk(0)
	return x.kept > 0, err
}

// walk finds the segments from the start-th on that can stay and be replayed: each good to its end and followed by the
// next. sound is the index after the last good frame, which may lie in the first segment that cannot stay.
func (x *diagnosis) walk(start int) (sound uint64, err error) {
	segments := x.files.Segments
	x.start = start
	x.kept = start
	x.end = segments[start].First
	for _, s := range segments[start:] {
		if s.First != x.end {
			x.noteReason(fmt.Sprintf("it starts with index %d where %d was expected", s.First, x.end), s.Path())
			break
		}
		if s.Rewritten() {
			x.noteReason("it was compacted, and no later checkpoint can be used", s.Path())
			break
		}
		end, whole, err := x.scanSegment(s, segments[x.kept+1:])
		if err != nil || !whole {
			return end, err
		}
		x.kept, x.end = x.kept+1, end
	}
	return x.end, nil
}

// covered reports whether a segment with this first index lies before those that were looked at.
func (x *diagnosis) covered(first uint64) bool {
	return x.end > 0 && first < x.files.Segments[x.start].First
}

// scanSegment reads a segment and tells where it ends, and whether nothing that was acknowledged is missing there.
func (x *diagnosis) scanSegment(s *format.Segment, behind []*format.Segment) (end uint64, ok bool, err error) {
	f, err := disk.OpenDurable(x.fs, s.Path())
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	w := s.Walk(f)
	w.Ahead = aof.BlockBytes // a longer read would fail at an unreadable block before its frames are needed
	at, err := s.Scan(w, func(f *format.Frame) error {
		end = f.Index + 1
		return format.CheckSections(f)
	})
	switch {
	case errors.Is(err, aof.ErrDamaged):
		x.noteReason(err.Error(), s.Path())
		return end, false, nil
	case err != nil:
		return 0, false, err
	}
	reason := "its frames end too early"
	if at.Reason != nil {
		reason = at.Reason.Error()
	}
	switch h, _, none := format.SidecarOf(x.fs, x.dir, s); {
	case none == nil:
		ok = h.Last < at.Expect
	case len(behind) > 0 && at.Expect == behind[0].First:
		ok = true
	default:
		rest, err := s.SearchResidue(f, at.Pos, at.Expect)
		if errors.Is(err, aof.ErrDamaged) {
			x.noteReason(err.Error(), s.Path())
			return end, false, nil
		} else if err != nil {
			return 0, false, err
		}
		ok = rest.To == 0 || (len(behind) == 0 && rest.Witness == 0)
	}
	if !ok {
		x.noteReason(fmt.Sprintf("%s at byte %d, index %d", reason, at.Pos, at.Expect), s.Path())
	}
	return at.Expect, ok, nil
}

// findFormerEnd finds what the log is known to have had.
func (x *diagnosis) findFormerEnd() error {
	for _, h := range x.files.Orphans {
		x.r.Index = max(x.r.Index, h.Last)
	}
	for _, index := range x.files.Checkpoints {
		x.r.Index = max(x.r.Index, index)
	}
	for _, s := range slices.Concat(x.files.Segments[x.start:], x.files.Spares) {
		if h, _, err := format.SidecarOf(x.fs, x.dir, s); err == nil {
			x.r.Index = max(x.r.Index, h.Last)
		}
		x.r.Index = max(x.r.Index, s.Extent.Last)
		tolerant := &disk.TolerantFS{FS: x.fs}
		last := uint64(0)
		end := int64(0)
		err := sweepFile(tolerant, s, func(f *format.Frame, _ *format.Walker) bool {
			last, end = max(last, f.Index), f.End()
			x.r.Index = max(x.r.Index, f.Index, f.Durable)
			if f.Index > x.r.Seen {
				x.r.Seen, x.r.Term = f.Index, f.Term
			}
			return true
		})
		if err != nil {
			return err
		}
		if tolerant.BadFrom(end) {
			x.hidden = append(x.hidden, max(last+1, s.First))
		}
	}
	return nil
}

// endUnknown reports whether a file without a readable header, or blocks that cannot be read, may have had the newest
// frames.
func (x *diagnosis) endUnknown() bool {
	for _, index := range x.hidden {
		if index > x.r.Seen {
			return true
		}
	}
	for name, d := range x.bad {
		if first, ok := format.ParseSegmentName(name); first > x.r.Seen || (!ok && !x.neverUsed(d.File)) {
			return true
		}
	}
	return false
}

// neverUsed reports whether a spare has the remains of a header, and only zeros after it.
func (x *diagnosis) neverUsed(path string) bool {
	f, err := disk.OpenDurable(x.fs, path)
	if err != nil {
		return false
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size < format.SegmentBytesMin {
		return false
	}
	_, to, err := format.NewWalker(f, size, 0).NonZero(0)
	return err == nil && to > 0 && to <= aof.BlockBytes
}

// list names the files that go, in the order in which they do.
func (x *diagnosis) list() error {
	var front, back []string
	for _, index := range slices.Backward(x.files.Checkpoints) {
		if index >= x.end {
			front = append(front, filepath.Base(format.CheckpointPath(x.dir, index)))
		}
	}
	for _, h := range x.files.Orphans {
		if !x.covered(h.First) {
			front = append(front, format.SidecarPath("", h.First))
		}
	}
	spares, err := x.usedSpares()
	if err != nil {
		return err
	}
	for _, s := range x.files.Segments[x.kept:] {
		back = append(back, filepath.Base(s.Path()))
	}
	for _, s := range x.files.Superseded {
		if s.First >= x.end { // what stands for it goes
			back = append(back, filepath.Base(s.Path()))
		}
	}
	for name := range x.bad {
		if first, ok := format.ParseSegmentName(name); !ok {
			spares = append(spares, name)
		} else if !x.covered(first) {
			back = append(back, name)
		}
	}
	slices.Sort(spares)
	x.r.Files = append(front, spares...)
	// spares in use are the newest, and sort last
	slices.SortStableFunc(back, func(a, b string) int { return -strings.Compare(a, b) })
	names, err := x.fs.List(x.dir)
	if err != nil {
		return err
	}
	for _, name := range back {
		if first, ok := format.ParseSegmentName(name); ok {
			if side := filepath.Base(format.SidecarPath(x.dir, first)); slices.Contains(names, side) {
				x.r.Files = append(x.r.Files, side)
			}
		}
		x.r.Files = append(x.r.Files, name)
	}
	return nil
}

// usedSpares names the spares that are not empty.
func (x *diagnosis) usedSpares() (names []string, err error) {
	for _, s := range x.files.Spares {
		f, err := disk.OpenDurable(x.fs, s.Path())
		if err != nil {
			return nil, err
		}
		rest, err := s.SearchResidue(f, aof.BlockBytes, 1)
		unread := errors.Is(err, aof.ErrDamaged)
		if unread {
			err = nil
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		if rest.To != 0 || unread {
			names = append(names, filepath.Base(s.Path()))
		}
	}
	return names, nil
}

// QuarantineUsage tells how much is in the quarantine of a log's directory, which may be in use.
func QuarantineUsage(fsys aof.FS, dir string) (files int, bytes int64, err error) {
	if files, bytes, err = aof.DirUsage(fsys, filepath.Join(dir, aof.QuarantineDir)); err != nil {
		return files, bytes, fmt.Errorf("aof: list quarantine: %w", err)
	}
	return files, bytes, nil
}

// EmptyQuarantine removes the files in the quarantine, and returns how many there were. One of them may be the only
// copy of something, so the caller must know that it is not.
func EmptyQuarantine(fsys aof.FS, dir string) (files int, err error) {
	quarantine := filepath.Join(dir, aof.QuarantineDir)
	names, err := fsys.List(quarantine)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, name := range names {
		err = errors.Join(err, fsys.Remove(filepath.Join(quarantine, name)))
	}
	return len(names), err
}

// Quarantine moves the files of a Loss to the quarantine directory, where they keep their names. The log then opens and
// ends before the damage. It is for an owner that can get the frames from elsewhere, and has recorded the Loss first.
//
// Files are moved back to front: checkpoints, non-empty spares, then segments, last first. So a crash leaves either a
// shorter log or one that DiagnoseLoss still finds damaged, but never a gap whose far side Open would mistake for a
// torn tail and remove.
func Quarantine(fsys aof.FS, dir string, r *Loss) error {
	lock, err := fsys.Lock(dir)
	if err != nil {
		return fmt.Errorf("aof: %w", err)
	}
	// Without disk space for the copy, the checkpoint is left without its frame, and the next diagnosis does without
	// both.
	cut := r.cut != nil && copyFront(fsys, r.cut, r.From) == nil
	err = moveToQuarantine(fsys, dir, r.Files)
	if err == nil && cut {
		path := format.SegmentPath(dir, r.cut.First)
		err = errors.Join(fsys.Rename(path+disk.TmpSuffix, path), fsys.SyncDir(dir))
	}
	if err := errors.Join(err, lock.Close()); err != nil {
		return fmt.Errorf("aof: quarantine in %s: %w", dir, err)
	}
	return nil
}

// copyFront copies the frames of a segment before index end to a temporary file, which is a segment of its own. It has
// another id, because backups hold more under the old one.
func copyFront(fsys aof.FS, s *format.Segment, end uint64) error {
	in, err := (&disk.TolerantFS{FS: fsys}).Open(s.Path(), aof.ReadOnly)
	if err != nil {
		return err
	}
	defer in.Close()
	h, w := s.SegmentHeader, s.Walk(in)
	h.Seed = format.RandomSeed()
	path := format.SegmentPath(filepath.Dir(s.Path()), s.First) + disk.TmpSuffix
	return writeSegment(fsys, path, &h, func(out *zeroFiller) error {
		for index := s.First; index < end; index++ {
			f, ok, err := w.Next(index, index)
			if !ok {
				return errors.Join(err, w.Reason)
			}
			if err := out.frame(f.Frame, f.Pos, h.Seed, nil); err != nil {
				return err
			}
		}
		h.Size = max(disk.BlockUp(w.Pos), format.SegmentBytesMin)
		return out.zeros(h.Size)
	})
}

func moveToQuarantine(fsys aof.FS, dir string, files []string) error {
	quarantine := filepath.Join(dir, aof.QuarantineDir)
	if err := fsys.MakeDir(quarantine); err != nil {
		return err
	}
	there, err := fsys.List(quarantine)
	if err != nil {
		return err
	}
	for _, name := range files {
		to := freeName(there, name) // one of an earlier time keeps its own
		if err := fsys.Rename(filepath.Join(dir, name), filepath.Join(quarantine, to)); err != nil {
			return err
		}
	}
	return errors.Join(fsys.SyncDir(quarantine), fsys.SyncDir(dir))
}

// freeName is a name, with a number after it if it is taken.
func freeName(there []string, name string) string {
	to := name
	for n := 1; slices.Contains(there, to); n++ {
		to = fmt.Sprintf("%s.%d", name, n)
	}
	return to
}
