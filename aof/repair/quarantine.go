package repair

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

// quarantineName is the directory beside the log.
const quarantineName = "quarantine"

// Loss describes what a damaged log loses when its bad files are removed.
type Loss struct {
	From       uint64 // first index that the log will not have
	Index      uint64 // highest index that it is known to have had, by a frame, mark, sidecar or checkpoint
	Seen       uint64 // highest index whose frame can be read
	Term       uint64 // and that frame's term
	EndUnknown bool   // something cannot be read that may have held frames after Seen: a file without a header, a block
	Files      []string
	Reason     string
}

// diagnosis is the state of one DiagnoseLoss.
type diagnosis struct {
	fs    aof.FS
	dir   string
	r     *Loss
	files *format.Inventory
	bad   map[string]*aof.Damage // segments and spares without a readable header, by name
	kept  int                    // segments from the front that stay
	end   uint64                 // the index after them
	first uint64                 // of the log

	hidden []uint64 // first indexes of what unreadable blocks may have held, after the last frame of their file
}

// DiagnoseLoss reads the whole log in dir, which must not be in use, and reports which files must be removed so that
// the rest can be opened. That is all of them if nothing less works, or if the caller asks for it. It changes nothing.
//
// The loss starts at the first segment that cannot be read to its end, and includes everything after it. Unlike Open,
// it also reads the segments that a checkpoint covers, so all damage is found at once.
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
	if err := x.walk(); err != nil {
		return err
	}
	if err := x.measure(); err != nil {
		return err
	}
	base, err := x.base()
	if err != nil {
		return err
	}
	if everything || !base {
		x.kept, x.end = 0, 0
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

// walk finds the segments that can stay: each good to its end and followed by the next.
func (x *diagnosis) walk() error {
	segments := x.files.Segments
	if len(segments) == 0 {
		return nil
	}
	x.first, x.end = segments[0].First, segments[0].First
	for name := range x.bad { // one that is missing at the front is no front
		if first, ok := format.ParseSegmentName(name); ok && first < x.first {
			return nil
		}
	}
	for i, s := range segments {
		if s.First != x.end {
			x.noteReason(fmt.Sprintf("it starts with index %d where %d was expected", s.First, x.end), s.Path())
			return nil
		}
		end, whole, err := x.whole(s, segments[i+1:])
		if err != nil || !whole {
			return err
		}
		x.kept, x.end = i+1, end
	}
	return nil
}

// whole reads a segment and tells where it ends, and whether nothing that was acknowledged is missing there.
func (x *diagnosis) whole(s *format.Segment, behind []*format.Segment) (end uint64, ok bool, err error) {
	f, err := disk.OpenSettled(x.fs, s.Path())
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	at, err := s.Scan(s.Walk(f), format.CheckSections)
	switch {
	case errors.Is(err, aof.ErrDamaged):
		x.noteReason(err.Error(), s.Path())
		return 0, false, nil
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
			return 0, false, nil
		} else if err != nil {
			return 0, false, err
		}
		ok = rest.To == 0 || len(behind) == 0 && rest.Witness == 0
	}
	if !ok {
		x.noteReason(fmt.Sprintf("%s at byte %d, index %d", reason, at.Pos, at.Expect), s.Path())
	}
	return at.Expect, ok, nil
}

// measure finds what the log is known to have had.
func (x *diagnosis) measure() error {
	for _, h := range x.files.Orphans {
		x.r.Index = max(x.r.Index, h.Last)
	}
	for _, index := range x.files.Checkpoints {
		x.r.Index = max(x.r.Index, index)
	}
	for _, s := range append(slices.Clone(x.files.Segments), x.files.Spares...) {
		if h, _, err := format.SidecarOf(x.fs, x.dir, s); err == nil {
			x.r.Index = max(x.r.Index, h.Last)
		}
		x.r.Index = max(x.r.Index, s.Extent.Last)
		tolerant, last, end := &disk.TolerantFS{FS: x.fs}, uint64(0), int64(0)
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

// base tells whether what would stay is a log that can be opened: it begins at the beginning, whole, or there is a
// checkpoint in it that covers what is missing before it or was taken out of it by rewriting.
func (x *diagnosis) base() (bool, error) {
	if x.kept == 0 {
		return false, nil
	}
	covered := x.first - 1
	for _, s := range x.files.Segments[:x.kept] {
		covered = max(covered, s.Extent.Last)
	}
	if covered == 0 {
		return true, nil
	}
	for _, index := range x.files.Checkpoints {
		if index <= covered || index >= x.end {
			continue
		}
		switch _, err := format.VerifyCheckpoint(x.fs, format.CheckpointPath(x.dir, index), index); {
		case err == nil:
			return true, nil
		case !errors.Is(err, aof.ErrDamaged):
			return false, err
		}
	}
	return false, nil
}

// endUnknown tells whether a file without a readable header, or blocks that cannot be read, may have had the newest
// frames.
func (x *diagnosis) endUnknown() bool {
	for _, index := range x.hidden {
		if index > x.r.Seen {
			return true
		}
	}
	for name := range x.bad {
		if first, ok := format.ParseSegmentName(name); !ok || first > x.r.Seen {
			return true
		}
	}
	return false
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
		front = append(front, format.SidecarPath("", h.First))
	}
	spares, err := x.used()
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
		if strings.HasSuffix(name, format.SegmentSuffix) {
			back = append(back, name)
		} else {
			spares = append(spares, name)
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

// used names the spares that are not empty.
func (x *diagnosis) used() (names []string, err error) {
	for _, s := range x.files.Spares {
		f, err := disk.OpenSettled(x.fs, s.Path())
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

// QuarantineUsage tells how much is in the quarantine of a log's directory, which may be in use. Nothing empties it:
// what is there may be the only copy of something, so whoever has made sure that the others have it removes the files.
func QuarantineUsage(fsys aof.FS, dir string) (files int, bytes int64, err error) {
	if files, bytes, err = aof.DirUsage(fsys, filepath.Join(dir, quarantineName)); err != nil {
		return files, bytes, fmt.Errorf("aof: list quarantine: %w", err)
	}
	return files, bytes, nil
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
	if err := errors.Join(moveToQuarantine(fsys, dir, r.Files), lock.Close()); err != nil {
		return fmt.Errorf("aof: quarantine in %s: %w", dir, err)
	}
	return nil
}

func moveToQuarantine(fsys aof.FS, dir string, files []string) error {
	quarantine := filepath.Join(dir, quarantineName)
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
