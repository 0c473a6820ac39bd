package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/raftlog"
)

// RestoreMarker is the name of the file that exists in a directory while a restore into it is in progress.
const RestoreMarker = "RESTORING"

// cleanerFile is compaction's progress in the log that was there before. It would let this one's tombstones go early.
const cleanerFile = "cleaner.json"

const markerText = "A log is being restored into this directory. If the restore was interrupted, run it again.\n"

// RestoreUnfinished reports whether a restore into dir did not finish.
func RestoreUnfinished(fsys aof.FS, dir string) bool {
	names, _ := fsys.List(dir) // whoever opens the log reports a directory that cannot be read
	return slices.Contains(names, RestoreMarker)
}

// HoldsNoLog reports whether dir is one to restore into: it is missing, has only other files, or has a restore that did
// not finish.
func HoldsNoLog(fsys aof.FS, dir string) bool {
	return MustHoldLog(fsys, dir) != nil || RestoreUnfinished(fsys, dir)
}

// destination is a directory into which a restore is running.
//
// A restore begins only where no file has one of its names, so under the marker all such files are its own. The marker
// has a line for each segment, which says what it is a copy of. The next restore keeps the segments that are whole and
// have the same line in its own plan.
type destination struct {
	fs      aof.FS
	dir     string
	plan    *plan
	target  Target
	copier  *repair.Copier
	keepsID func(*File) bool // the segment is to keep its seed and frames, if none has to be changed

	adopted    map[*File]bool // segments that an earlier restore has copied
	compressed map[*File]bool // those of them that it has compressed

	// For noteCopied.
	plain                         []*File // sealed segments that are copied and not compressed, oldest first
	plainBytes, uncopiedBytes     int64
	segmentBytes, checkpointBytes int64 // of the largest file of each kind
	warned                        bool
}

// restoreInto has write fill a directory that holds no log. The marker is there until that has succeeded.
func restoreInto(fsys aof.FS, dir string, w *plan, t Target, write func(*destination) error) error {
	if err := aof.MakeDirs(fsys, dir); err != nil {
		return err
	}
	release, taken := lockDir(fsys, dir, false)
	defer release()
	if !RestoreUnfinished(fsys, dir) {
		if err := mustBeFree(fsys, dir); err != nil {
			return err
		}
	}
	if taken {
		return fmt.Errorf("%s: another restore is running there", dir)
	}
	d := &destination{
		fs: fsys, dir: dir, plan: w, target: t, copier: repair.NewCopier(fsys, dir, asSingleNode),
		keepsID: func(*File) bool { return false }, adopted: map[*File]bool{}, compressed: map[*File]bool{},
	}
	d.uncopiedBytes, d.segmentBytes, d.checkpointBytes = w.sizes()
	err := d.checkSpace()
	if err == nil {
		err = d.begin()
	}
	if err == nil {
		err = write(d)
	}
	if err == nil {
		err = removeIf(fsys, dir, isFetched)
	}
	if err := errors.Join(err, restoreOwner(fsys, dir)); err != nil {
		return fmt.Errorf("restore into %s: %w", dir, err)
	}
	if t.Finish != nil {
		if err := t.Finish(); err != nil {
			return err
		}
	}
	if err := fsys.Remove(filepath.Join(dir, RestoreMarker)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// mustBeFree refuses a directory with a log, a backup, or a node's part in a cluster.
func mustBeFree(fsys aof.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	member, err := raftlog.HasState(fsys, dir)
	switch {
	case err != nil:
		return err
	case !HoldsNoLog(fsys, dir) || slices.ContainsFunc(names, repair.IsJournal):
		return fmt.Errorf("%s is not empty: it holds a log", dir)
	case slices.Contains(names, listName) || slices.ContainsFunc(names, isFetched):
		return fmt.Errorf("%s is not empty: it holds a backup", dir)
	case member:
		return fmt.Errorf("%s is not empty: it belongs to a cluster node", dir)
	}
	return nil
}

// begin keeps what the plan can use of an earlier restore, removes the rest of it, and writes the marker.
func (d *destination) begin() error {
	w, marker := d.plan, filepath.Join(d.dir, RestoreMarker)
	before, err := aof.ReadFile(d.fs, marker)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	planned := map[string]bool{}
	keep := map[string]bool{}
	text := []byte(markerText)
	for line := range strings.Lines(string(before)) {
		planned[line] = true
	}
	for _, f := range w.segments {
		last := min(f.Last, w.index)
		line := fmt.Sprintf("%s %d %d %d\n", fileNameOf(&f.Piece), f.Size, last, f.LastMs)
		text = append(text, line...)
		if planned[line] {
			if keep[f.Name], err = d.adopt(f, last); err != nil {
				return err
			}
		}
	}
	full := d.freeBytes() < d.segmentBytes // then what was fetched must make room for compression
	for _, f := range w.files() {
		keep[fileNameOf(&f.Piece)] = !full && (!d.adopted[f] || f.Last >= w.index)
	}
	stale := func(name string) bool { return (isMadeByRestore(name) && !keep[name]) || name == cleanerFile }
	if err := removeIf(d.fs, d.dir, stale); err != nil {
		return err
	}
	return aof.WriteAtomically(d.fs, marker, text)
}

func (d *destination) adopt(f *File, last uint64) (bool, error) {
	whole, cold, err := d.copier.Adopt(f.First, last)
	if err != nil || !whole || (cold && last >= d.plan.index) {
		return false, err
	}
	d.adopted[f], d.compressed[f] = true, cold
	return true, nil
}

// isFetched reports whether a file is a piece as it came from a backup, or holds such pieces.
func isFetched(name string) bool {
	piece, _, cut := strings.Cut(name, "@")
	return (cut && aof.Owns(piece)) || name == fetchedDir
}

// isMadeByRestore reports whether a restore makes files of this name, apart from the marker and the lock.
func isMadeByRestore(name string) bool {
	return aof.Owns(name) || isFetched(name) || repair.IsJournal(name) || name == "log.reserve" ||
		name == OriginName || strings.HasPrefix(name, restoredToName)
}

// removeIf durably removes the files in dir whose names match.
func removeIf(fsys aof.FS, dir string, match func(name string) bool) error {
	names, err := fsys.List(dir)
	for _, name := range names {
		if match(name) {
			err = errors.Join(err, fsys.RemoveAll(filepath.Join(dir, name)))
		}
	}
	return errors.Join(err, fsys.SyncDir(dir))
}
