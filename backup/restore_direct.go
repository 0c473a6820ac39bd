package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// OriginName is the file in which a restored directory notes the state of the continuous backup that it came from.
const OriginName = "restored.from"

// RestoreFrom is Restore straight from a snapshot. It fetches one file at a time, so it needs little more disk than the
// result. t has no time. Damage is an error, unless there are snapshots from which to save what is readable.
func RestoreFrom(
	ctx context.Context, src Snapshot, snapshots Snapshots, fsys aof.FS, dir string, t Target, origin string,
	progress func(done, total int64),
) (*Restored, error) {
	c, err := src.Contents(ctx)
	if err != nil {
		return nil, err
	}
	w, err := planOf(c, t)
	if err != nil {
		return nil, err
	}
	d := &download{copyJob: copyJob{ctx: ctx, src: src, fs: fsys, dir: dir}, progress: progress}
	d.o.Progress = func(_ string, n int64) { d.advance(n) }
	w.read, w.fetched = d.readFull, true
	for _, f := range w.files() {
		f.LastMs, _ = src.Version(&f.Piece)
		d.total += f.Size
	}
	r := &Restored{}
	return r, restoreInto(fsys, dir, w, t, func(to *destination) error {
		// The new log may continue the backup, which need not store again what keeps its id. No history adds to a
		// segment that another follows.
		to.keepsID = func(f *File) bool { return (f.Last < w.index || t.Successor) && !t.NewID[f.Name] }
		for f := range to.adopted {
			d.done += f.Size
		}
		d.advance(0)
		err := r.copy(w, to, func(f *File, use func(path string) error) error {
			if err := errors.Join(d.complete(f), ctx.Err()); err != nil {
				return err
			}
			if f != w.checkpoint && f.Last < w.index { // the others would be fetched again after an interruption
				defer fsys.Remove(f.path(dir))
			}
			return use(f.path(dir))
		})
		if err == nil {
			return aof.WriteSynced(fsys, filepath.Join(dir, OriginName), []byte(origin))
		}
		if snapshots == nil || r.note(err) != nil {
			return err
		}
		// The result has no origin: it keeps the ids of intact files, so it must not continue the same backup.
		return r.salvage(fsys, dir, func() (*repair.Salvage, *lossReport, error) {
			return salvageFrom(ctx, snapshots, c.Log, repair.SalvageOptions{FS: fsys, Dir: dir, End: w.index})
		})
	})
}

// listOf treats contents as a backup of one point.
func listOf(c *aof.Contents) *List {
	l := &List{Points: []Point{{Index: c.Index, WholeFrom: c.WholeFrom}}}
	for _, p := range c.Pieces {
		l.Files = append(l.Files, File{Piece: p})
	}
	return l
}

// RangeOf is the indexes that RestoreFrom can restore from a snapshot with these contents.
func RangeOf(c *aof.Contents) (r Range, ok bool) {
	l := listOf(c)
	return l.rangeOf(&l.Points[0])
}

func planOf(c *aof.Contents, t Target) (*plan, error) {
	for _, p := range c.Pieces {
		if err := checkPiece(&p); err != nil {
			return nil, err
		}
	}
	return listOf(c).planTo(nil, "", t) // only a time is looked up in files
}

// download fetches the files of a restore into its directory.
type download struct {
	copyJob
	done, total int64
	progress    func(done, total int64)
}

func (d *download) advance(n int64) {
	d.done += n
	d.progress(d.done, d.total)
}

// complete fetches what an earlier restore has not left of a file.
func (d *download) complete(f *File) error {
	from, err := d.goodBytes(f)
	if err != nil {
		return err
	}
	d.advance(from)
	return d.fetch(&f.Piece, f.path(d.dir), []extent{{from, f.Size}})
}

// goodBytes is how much of a file is there. Two histories with the same frame at an index agree on all before it, so
// only the header of the last frame, which has its checksum, is compared with the source.
func (d *download) goodBytes(f *File) (int64, error) {
	path := f.path(d.dir)
	if f.IsCheckpoint() {
		if repair.VerifyCheckpoint(d.fs, path, f.Last) == nil && idOf(d.fs, path) == f.ID {
			return f.Size, nil
		}
		return 0, nil
	}
	info, err := d.fs.Stat(path)
	if err != nil {
		return 0, nil // it has not been begun
	}
	var last int64
	i, err := repair.ScanPiece(d.fs, path, min(info.Size(), f.Size), func(_ *record.Frame, pos int64) bool {
		last = pos
		return true
	})
	if err != nil || i.Frames == 0 {
		return 0, nil // whatever is wrong with the file, it is written anew
	}
	file, err := d.fs.Open(path, aof.ReadOnly)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	var ours, theirs [record.FrameHeaderBytes]byte
	if _, err := file.ReadAt(ours[:], last); err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	n, err := d.read(&f.Piece, theirs[:], last)
	if err != nil || !bytes.Equal(ours[:], theirs[:n]) {
		return 0, err
	}
	return i.End, nil
}
