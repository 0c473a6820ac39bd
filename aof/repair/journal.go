package repair

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
)

const stagedSuffix = ".new"

// journal lists the steps of a repair. All names refer to files in dir.
//
// A repair changes many files, and a half-repaired log is worse than a damaged one. So the new files are first written
// under other names, followed by a list of all steps. Nothing changes until that list is durable. From then on the log
// refuses to open until Finish has run the steps, each of which is idempotent.
type journal struct {
	fs  aof.FS
	dir string

	Remove     []string          `json:"remove"`
	Quarantine []string          `json:"aside"`
	Headers    map[string][]byte `json:"headers"` // new header blocks of segments that stay
	Install    []string          `json:"install"`
}

// stage returns the path at which the file that is to get a name is made.
func (w *journal) stage(name string) string {
	w.Install = append(w.Install, name)
	return filepath.Join(w.dir, name+stagedSuffix)
}

// commit takes the steps, unless staging has failed.
func (w *journal) commit(staging error) error {
	list, err := json.Marshal(w)
	if err = errors.Join(staging, err, w.fs.SyncDir(w.dir)); err != nil {
		for _, name := range w.Install {
			_ = w.fs.Remove(filepath.Join(w.dir, name+stagedSuffix)) // else the next repair does
		}
		return fmt.Errorf("aof: repair %s: %w", w.dir, err)
	}
	if err := disk.WriteAtomically(w.fs, filepath.Join(w.dir, format.JournalName), list); err != nil {
		return fmt.Errorf("aof: repair %s: %w", w.dir, err)
	}
	_, err = Finish(w.fs, w.dir)
	return err
}

// Finish completes a repair of dir, which the caller has locked, if there is one under way.
func Finish(fsys aof.FS, dir string) (finished bool, err error) {
	path := filepath.Join(dir, format.JournalName)
	list, err := aof.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("aof: %w", err)
	}
	w := &journal{fs: fsys, dir: dir}
	if err = json.Unmarshal(list, w); err == nil {
		err = w.run()
	}
	if err == nil {
		err = errors.Join(fsys.Remove(path), fsys.SyncDir(dir))
	}
	if err != nil {
		return false, fmt.Errorf("aof: %s: %w: %w", path, err, aof.ErrRepairing)
	}
	return true, nil
}

// run goes by the names in the directory, so nothing in the list becomes a path.
func (w *journal) run() error {
	names, err := w.fs.List(w.dir)
	if err != nil {
		return err
	}
	quarantine := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		if slices.Contains(w.Install, name) {
			return !slices.Contains(names, name+stagedSuffix) // it is the new file already
		}
		return !slices.Contains(w.Quarantine, name)
	})
	if len(quarantine) > 0 {
		err = moveToQuarantine(w.fs, w.dir, quarantine)
	}
	for i := 0; i < len(names) && err == nil; i++ {
		path := filepath.Join(w.dir, names[i])
		switch name, staged := strings.CutSuffix(names[i], stagedSuffix); {
		case !aof.Owns(name):
		case staged && slices.Contains(w.Install, name):
			err = w.fs.Rename(path, filepath.Join(w.dir, name))
		case staged || slices.Contains(w.Remove, name):
			err = w.fs.Remove(path)
		case w.Headers[name] != nil:
			err = w.writeHeader(path, w.Headers[name])
		}
	}
	return errors.Join(err, w.fs.SyncDir(w.dir))
}

func (w *journal) writeHeader(path string, header []byte) error {
	block, free, err := disk.AnonBlocks(1)
	if err != nil {
		return err
	}
	defer free()
	copy(block, header)
	f, err := w.fs.Open(path, aof.WriteThrough)
	if err != nil {
		return err
	}
	return errors.Join(disk.WriteBlocks(f, block, 0), f.Sync(), f.Close()) // the file may be an unsynced copy
}
