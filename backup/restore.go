package backup

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
)

// Target is the point to restore; the zero value means the newest.
type Target struct {
	Index *uint64
	Time  *time.Time // the last frame that is not later

	Compress bool // the segments before the checkpoint, even if there is room for them as they are
	Salvage  bool // of a damaged continuous backup, restore what is readable instead of failing
	Force    bool // begin even if the restore is not expected to fit

	// Warn, if not nil, is told that space is short.
	Warn func(text string)

	// Successor says that the new log takes the place of the one in a continuous backup, and that Finish fences the old
	// one off. Only then may the last segment keep its id, although it grows.
	Successor bool

	// NewID has the names of segments that must not keep their ids in a restore from a continuous backup.
	NewID map[string]bool

	// Finish, if not nil, is the last part of a restore. The directory is complete, but still locked and marked, and
	// stays unfinished if Finish fails. It may open the log, but must write no frame.
	Finish func() error
}

func (t Target) newest() bool { return t.Index == nil && t.Time == nil }

func (t Target) warn(text string) {
	if t.Warn != nil {
		t.Warn(text)
	}
}

// Restored is what came of it.
type Restored struct {
	Findings
	Index    uint64
	TimeMs   uint64
	Topics   int
	Evicted  uint64 // messages beyond those of Messages, which only the tier store has
	Messages uint64
	Keys     int64
}

// Restore creates a data directory from the backup in from.
//
// It verifies the files, writes the log, and replays it as the next start will. Until that has succeeded, a marker
// keeps a server from starting there. From a damaged backup it restores what is readable and reports the rest.
// A restore that was interrupted goes on where it was.
//
// The result is always a single node's log: terms are 1 and membership entries are erased. Segments and checkpoints
// hold no identities or votes.
func Restore(fsys aof.FS, from, dir string, t Target) (*Restored, error) {
	defer pin(fsys, from)()
	r := &Restored{}
	w, copies, err := r.plan(fsys, from, t)
	if err != nil {
		return nil, err
	}
	w.read = func(p *aof.Piece, b []byte, off int64) error {
		f, err := fsys.Open(filepath.Join(from, fileNameOf(p)), aof.ReadOnly)
		if err != nil {
			return err
		}
		_, err = f.ReadAt(b, off)
		return errors.Join(err, f.Close())
	}
	return r, restoreInto(fsys, dir, w, t, func(to *destination) (err error) {
		if r.OK() {
			err = r.note(r.copy(w, to, func(f *File, use func(path string) error) error { return use(f.path(from)) }))
		}
		if err != nil || r.OK() {
			return err
		}
		return r.salvage(fsys, dir, func() (*repair.Salvage, *lossReport, error) {
			return salvage(repair.SalvageOptions{FS: fsys, Dir: dir, Backup: copies, End: w.index})
		})
	})
}

// plan chooses the files and verifies them. copies are all files, in case the chosen ones are not enough.
func (r *Restored) plan(fsys aof.FS, from string, t Target) (w *plan, copies []repair.BackupFile, err error) {
	l, err := Load(fsys, from)
	if errors.Is(err, errDamaged) && t.newest() {
		r.Damage = append(r.Damage, err.Error())
		copies, err = backupFilesIn(fsys, from)
		return &plan{}, copies, err
	}
	if err != nil {
		return nil, nil, err
	}
	if p := l.newest(); p != nil && p.Incomplete && t.newest() {
		r.Damage = append(r.Damage, incompletePoint)
		return &plan{index: p.Index}, l.backupFiles(from, nil), nil
	}
	if w, err = l.planTo(fsys, from, t); err != nil {
		return nil, nil, err
	}
	for _, f := range w.files() {
		if err := r.note(f.verify(fsys, from)); err != nil {
			return nil, nil, err
		}
	}
	return w, l.backupFiles(from, w.files()), nil
}

const incompletePoint = "the newest point was taken from a damaged log"

// Verify reads all files of the backup in dir, and names what a restore of its newest point would lack. ErrNoBackup:
// dir is no backup.
func Verify(fsys aof.FS, dir string) (*Findings, error) {
	defer pin(fsys, dir)()
	found := &Findings{}
	l, err := Load(fsys, dir)
	if err != nil {
		return found, found.note(err)
	}
	for i := range l.Files {
		if err := found.note(l.Files[i].verify(fsys, dir)); err != nil {
			return nil, err
		}
	}
	p := l.newest()
	if p != nil && p.Incomplete {
		found.Damage = append(found.Damage, incompletePoint)
	}
	if p != nil && !found.OK() {
		found.Lost, err = describeLoss(fsys, l.backupFiles(dir, nil), p.Index)
	}
	return found, err
}

// salvage builds the log from what find can read, in place of a copy that has met damage.
func (r *Restored) salvage(fsys aof.FS, dir string, find func() (*repair.Salvage, *lossReport, error)) error {
	if err := removeIf(fsys, dir, isMadeByRestore); err != nil {
		return err
	}
	if err := aof.WriteAtomically(fsys, filepath.Join(dir, RestoreMarker), []byte(markerText)); err != nil {
		return err // without its lines, since the next restore must adopt none of these files
	}
	s, t, err := find()
	if err != nil {
		return err
	}
	if err := t.rebuild(s, repair.RebuildOptions{NewLogID: true, Change: asSingleNode}); err != nil {
		return err
	}
	r.Lost = t.lost
	return r.replay(fsys, dir, s.End, t.intact)
}

// planTo finds what is to be restored.
func (l *List) planTo(fsys aof.FS, from string, t Target) (*plan, error) {
	newest := l.newest()
	switch {
	case newest == nil:
		return nil, fmt.Errorf("%s: %w: it is empty", from, errNoPoint)
	case t.Index != nil:
		return l.planFor(*t.Index)
	case t.Time != nil:
		index, err := l.indexAt(fsys, from, uint64(max(t.Time.UnixMilli(), 0)))
		if err != nil {
			return nil, err
		}
		return l.planFor(index)
	}
	if newest.Index == 0 {
		return &plan{}, nil
	}
	return l.planFor(newest.Index)
}

// path is where the file is.
func (f *File) path(dir string) string { return filepath.Join(dir, fileNameOf(&f.Piece)) }

// files lists what the plan needs.
func (w *plan) files() []*File {
	if w.checkpoint == nil {
		return w.segments
	}
	return append([]*File{w.checkpoint}, w.segments...)
}

// copy writes the log and opens it. with provides a file for as long as use runs.
func (r *Restored) copy(w *plan, to *destination, with func(f *File, use func(string) error) error) error {
	c, dir := to.copier, to.dir
	for _, f := range w.segments {
		if !to.adopted[f] {
			if err := with(f, func(path string) error { return to.copySegment(f, path) }); err != nil {
				return err
			}
		}
		if err := to.noteCopied(f); err != nil {
			return err
		}
	}
	if w.checkpoint != nil {
		err := with(w.checkpoint, func(path string) error { return c.Checkpoint(path, w.checkpoint.Last) })
		if err != nil {
			return err
		}
	}
	if err := to.fs.SyncDir(dir); err != nil {
		return err
	}
	return r.replay(to.fs, dir, w.index, w.index)
}

func (d *destination) copySegment(f *File, path string) error {
	segment := d.copier.Segment
	if d.keepsID(f) {
		segment = d.copier.SameSegment
	}
	got, err := segment(path, f.Size, d.plan.index)
	if err == nil && got != min(f.Last, d.plan.index) {
		err = fmt.Errorf("%w: %s ends with index %d", errDamaged, path, got)
	}
	return err
}

// asSingleNode makes a frame one of a single node's.
func asSingleNode(f *record.Frame) {
	f.Term = 1
	raftlog.EraseMembership(f)
}

// replay replays the log, which must reach index, and notes what is in it. Its frames after intact are lost.
func (r *Restored) replay(fsys aof.FS, dir string, index, intact uint64) (err error) {
	o := &Offline{fs: fsys, dir: dir}
	if err := o.open(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Close()) }()
	if last := o.log.LastIndex(); last < index {
		return fmt.Errorf("%w: the log ends with index %d, not %d", errDamaged, last, index)
	}
	if o.missing != "" {
		return fmt.Errorf("%w: it lacks %s", errDamaged, o.missing)
	}
	r.Index = index
	r.TimeMs = o.log.LastTimeMs()
	r.Keys = o.state.KVKeys()
	r.Evicted = o.state.EvictedMessages()
	r.Topics = len(o.state.Topics())
	for p := range engine.SealedPartitions(o.state.AllTopics()) {
		for _, g := range p.Except(nil) { // all but its gaps
			r.Messages += g.Next - g.First
		}
	}
	return noteRestoredTo(fsys, dir, intact, max(r.TimeMs, o.state.Shard(0).TimeMs()))
}
