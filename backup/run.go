package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// Source is a log to be copied.
type Source interface {
	// Contents lists what belongs together now.
	Contents(ctx context.Context) (*aof.Contents, error)
	// Read reads bytes of a piece. A short read is not an error, but an empty one is. The error wraps ErrGone if the
	// piece is no longer part of the log.
	Read(ctx context.Context, p *aof.Piece, b []byte, off int64) (int, error)
}

// Result is what a run did.
type Result struct {
	Findings                // of the point
	Point                   Point
	Fetched, Kept           int   // files; one that grew was fetched
	FetchedBytes, KeptBytes int64 // that were copied; that were there
	Removed                 int   // files that no point needs any more

	Evicted uint64 // messages that the tier store has in the backup's place
}

// Options of a run.
type Options struct {
	Keep     int                        // points, 0: all
	Progress func(name string, n int64) // told of every read; may be nil
}

// Run adds a point to the backup in dir, which is created if missing.
//
// A piece that is already listed with its checksum is skipped. Any other resumes where its good frames end, so a killed
// run loses only what it had not synced. If a piece no longer exists at the source, the source's new list is used. A
// piece that is damaged at the source is kept for its good frames, and every run retries the rest.
func Run(ctx context.Context, src Source, fsys aof.FS, dir string, o Options) (*Result, error) {
	lock, err := fsys.Lock(dir)
	if err != nil {
		if errors.Is(err, aof.ErrLocked) {
			return nil, fmt.Errorf("%s: another backup is being written there", dir)
		}
		return nil, explainNoSpace(err)
	}
	defer lock.Close()
	r := &copyJob{ctx: ctx, src: src, fs: fsys, dir: dir, o: o, result: &Result{}}
	if r.list, err = Load(fsys, dir); errors.Is(err, ErrNoBackup) {
		r.list, err = &List{Format: 1}, mustBeBackupDir(fsys, dir)
	}
	if err == nil {
		err = r.copy()
	}
	if err != nil {
		return nil, fmt.Errorf("backup to %s: %w", dir, explainNoSpace(err))
	}
	return r.result, nil
}

// explainNoSpace adds to the error of a full disk that the next run resumes.
func explainNoSpace(err error) error {
	if aof.NoSpace(err) {
		return fmt.Errorf("%w: %w", errNoSpace, err)
	}
	return err
}

// mustBeBackupDir refuses a directory without a list that has anything but the beginning of a backup in it.
func mustBeBackupDir(fsys aof.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		piece, _, ok := strings.Cut(name, "@")
		ours := ok && aof.Owns(piece)
		if !ours && !slices.Contains([]string{"LOCK", "lost+found", listName + tmpSuffix}, name) {
			return fmt.Errorf("%w, and not empty: it contains %s", ErrNoBackup, name)
		}
	}
	return nil
}

type copyJob struct {
	ctx     context.Context
	src     Source
	fs      aof.FS
	dir     string
	o       Options
	list    *List
	result  *Result
	fetched []File // what came in this run
}

// copy brings everything of a list, and then makes it a point.
func (r *copyJob) copy() error {
	for range listTries {
		c, err := r.src.Contents(r.ctx)
		if err != nil {
			return err
		}
		if err := r.checkSource(c); err != nil {
			return err
		}
		if err := r.removeCopiesOfOtherLogs(c); err != nil {
			return err
		}
		if err = r.checkDivergence(c); err == nil {
			err = r.copyPieces(c)
		}
		if errors.Is(err, ErrGone) {
			continue
		}
		if err != nil {
			return err
		}
		if err := r.assessLoss(c); err != nil {
			return err
		}
		r.result.Evicted = c.Evicted
		return r.finish(c)
	}
	return errors.New("files are rewritten or dropped faster than they can be copied")
}

// checkSource refuses the list of another log, or of one that was rolled back.
func (r *copyJob) checkSource(c *aof.Contents) error {
	if r.list.Log != "" && c.Log != r.list.Log {
		return fmt.Errorf("%w (%s, the server's is %s): choose an empty directory", ErrForeign, r.list.Log, c.Log)
	}
	if p := r.list.newest(); p != nil && c.Index < p.Index {
		return fmt.Errorf("the log ends at index %d, but the backup already reaches %d: wait if the node is "+
			"catching up; if the log was rolled back, choose an empty directory", c.Index, p.Index)
	}
	for i := range c.Pieces {
		if err := checkPiece(&c.Pieces[i]); err != nil {
			return err
		}
	}
	return nil
}

// removeCopiesOfOtherLogs is for a first run that was interrupted, after which the log was restored. The two logs may
// have segments of the same name and id, and no list says yet whose the copies are.
func (r *copyJob) removeCopiesOfOtherLogs(c *aof.Contents) error {
	if r.list.Log != "" {
		return nil
	}
	for _, p := range c.Pieces {
		path := r.pathOf(&p)
		if i, err := repair.ScanPiece(r.fs, path, aof.BlockBytes, nil); err != nil || i.Log == c.Log {
			continue
		}
		r.fetched = slices.DeleteFunc(r.fetched, func(f File) bool { return f.Name == p.Name && f.ID == p.ID })
		if err := r.fs.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// copyPieces copies what is not there.
func (r *copyJob) copyPieces(c *aof.Contents) error {
	for i := range c.Pieces {
		p := &c.Pieces[i]
		if f := r.findCopied(p); f != nil {
			continue
		}
		if err := r.copyPiece(c, p); err != nil {
			return fmt.Errorf("%s: %w", fileNameOf(p), err)
		}
	}
	return nil
}

// findCopied returns the file of a piece that was fully copied, in this run or an earlier one.
func (r *copyJob) findCopied(p *aof.Piece) *File {
	for i := range r.fetched {
		if f := &r.fetched[i]; f.ID == p.ID && f.Name == p.Name && f.Size >= p.Size {
			return f
		}
	}
	f := r.list.find(p)
	if f == nil || f.Size < p.Size || (f.Size == p.Size && f.Damaged) {
		return nil
	}
	if info, err := r.fs.Stat(filepath.Join(r.dir, fileNameOf(p))); err != nil || info.Size() < f.Size {
		return nil // it was lost
	}
	return f
}

// pathOf is the path at which a piece is, or is begun.
func (r *copyJob) pathOf(p *aof.Piece) string {
	path := filepath.Join(r.dir, fileNameOf(p))
	if _, err := r.fs.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return path + partSuffix
	}
	return path
}

// copyPiece copies what is not there of one.
func (r *copyJob) copyPiece(c *aof.Contents, p *aof.Piece) error {
	if !p.IsCheckpoint() {
		// A node that has lost a header makes one up, and that of a file from the leader says where it ended then.
		i, err := repair.ScanPiece(r.fs, r.pathOf(p), aof.BlockBytes, nil)
		if err == nil && (i.Rewritten != p.Rewritten || i.SizeMax < p.Size) {
			if err := r.renameOldCopy(p); err != nil {
				return err
			}
		}
	}
	at := r.pathOf(p)
	_, lacking, err := r.examine(p, at)
	if err != nil {
		return err
	}
	if err := r.fetch(p, at, lacking); err != nil {
		return err
	}
	if !r.isCopy(c, p, at) {
		return errors.Join(fmt.Errorf("%w: received a different file", aof.ErrDamaged), r.fs.Remove(at))
	}
	f, _, err := r.examine(p, at)
	if err != nil {
		return err
	}
	if f.SHA256, err = hashFile(r.fs, at, p.Size); err != nil {
		return err
	}
	if err := r.fs.Rename(at, f.path(r.dir)); err != nil {
		return err
	}
	r.fetched = append(r.fetched, f)
	r.result.Fetched++
	r.result.KeptBytes += p.Size
	for _, e := range lacking {
		r.result.FetchedBytes += e.to - e.from
		r.result.KeptBytes -= e.to - e.from
	}
	return nil
}

// isCopy reports whether a copy has the header of the piece.
func (r *copyJob) isCopy(c *aof.Contents, p *aof.Piece, path string) bool {
	if p.IsCheckpoint() {
		return idOf(r.fs, path) == p.ID
	}
	i, err := repair.ScanPiece(r.fs, path, aof.BlockBytes, nil)
	return err == nil && i.Log == c.Log && i.ID == p.ID && i.Rewritten == p.Rewritten
}

// extent is a range of bytes.
type extent struct{ from, to int64 }

// examine describes the copy of a piece, which need not exist, and lists where it is not good.
func (r *copyJob) examine(p *aof.Piece, path string) (f File, lacking []extent, err error) {
	f = File{Piece: *p}
	at := int64(aof.BlockBytes)
	next := p.First
	fits := true
	if p.IsCheckpoint() {
		at = p.Size
		err = repair.VerifyCheckpoint(r.fs, path, p.Last)
	} else {
		err = repair.SweepPiece(r.fs, path, p.Size, func(frame *record.Frame, pos, end int64) {
			if pos != at && (p.Rewritten || frame.Index != next) {
				lacking = append(lacking, extent{at, pos})
			}
			at = end
			next = frame.Index + 1
			fits = fits && r.list.newest().consistentWith(frame)
			f.TimeMs, f.LastMs = cmp.Or(f.TimeMs, frame.TimeMs), frame.TimeMs
		})
	}
	switch {
	case !fits:
		return f, nil, errDiverged
	case err != nil || idOf(r.fs, path) != p.ID:
		lacking = []extent{{0, p.Size}}
	case at < p.Size:
		lacking = append(lacking, extent{at, p.Size})
	}
	f.Damaged = len(lacking) > 0
	return f, lacking, nil
}

// idOf is the id of a copy, empty if it cannot be read.
func idOf(fsys aof.FS, path string) string {
	f, err := fsys.Open(path, aof.ReadOnly)
	if err != nil {
		return ""
	}
	defer f.Close()
	id, err := aof.FileID(f)
	if err != nil {
		return ""
	}
	return id
}

// fetch copies extents of a piece to the same positions of the copy, and syncs.
func (r *copyJob) fetch(p *aof.Piece, path string, extents []extent) (err error) {
	out, err := r.fs.Open(path, aof.Extend)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	b := make([]byte, readBytes)
	for _, e := range extents {
		for e.from < e.to {
			n, err := r.read(p, b[:min(int64(len(b)), e.to-e.from)], e.from)
			if err != nil {
				return err
			}
			if n, err = out.WriteAt(b[:n], e.from); err != nil {
				return err
			}
			e.from += int64(n)
			if r.o.Progress != nil {
				r.o.Progress(fileNameOf(p), int64(n))
			}
		}
	}
	return errors.Join(aof.Truncate(out, p.Size), out.Sync())
}

func (r *copyJob) read(p *aof.Piece, b []byte, off int64) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := r.src.Read(r.ctx, p, b, off)
	if err == nil && n == 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func (r *copyJob) readFull(p *aof.Piece, b []byte, off int64) error {
	for done := 0; done < len(b); {
		n, err := r.read(p, b[done:min(len(b), done+readBytes)], off+int64(done))
		if err != nil {
			return err
		}
		done += n
	}
	return nil
}

// assessLoss finds out what the copy of a damaged log lacks.
func (r *copyJob) assessLoss(c *aof.Contents) (err error) {
	if o, ok := r.src.(*Offline); ok && !o.found.OK() { // it knows more: it has the sidecars and the log's end
		r.result.Findings = o.found
		return nil
	}
	var files []*File
	for i := range c.Pieces {
		f := r.findCopied(&c.Pieces[i])
		files = append(files, f)
		if f.Damaged {
			r.result.Damage = append(r.result.Damage, f.Name+" is damaged at the source; "+
				"its readable parts were copied")
		}
	}
	if c.Incomplete || !r.result.OK() {
		r.result.Lost, err = describeLoss(r.fs, backupFiles(r.dir, files), c.Index)
	}
	return err
}

// finish makes the list that was copied the newest point.
func (r *copyJob) finish(c *aof.Contents) error {
	if err := r.fs.SyncDir(r.dir); err != nil {
		return err
	}
	point := Point{Seq: 1, Index: c.Index, TimeMs: c.TimeMs, WholeFrom: c.WholeFrom, Incomplete: !r.result.OK()}
	if point.Incomplete {
		r.o.Keep = 0 // older points may have what this one lacks
	}
	if last := r.list.newest(); last != nil {
		if len(r.fetched) == 0 && last.Index == point.Index && last.Incomplete == point.Incomplete {
			return r.finishUnchanged(c, last)
		}
		point.Seq = last.Seq + 1
	}
	r.list.Log = c.Log
	for i := range c.Pieces {
		p := &c.Pieces[i]
		f := r.list.find(p)
		came := r.findCopied(p)
		switch {
		// A repair may bring back a file that the points between do not have.
		case f == nil || f.To+1 < point.Seq || r.list.regrown(f, came):
			entry := *came
			entry.From, entry.To = point.Seq, point.Seq
			r.list.Files = append(r.list.Files, entry)
			continue
		case f != came:
			from := f.From
			*f = *came
			f.From = from
		default:
			r.result.Kept++
			r.result.KeptBytes += f.Size
		}
		f.To = point.Seq
	}
	r.list.Points = append(r.list.Points, point)
	r.list.keepNewest(r.o.Keep)
	if err := r.list.write(r.fs, r.dir); err != nil {
		return err
	}
	r.result.Point = point
	return r.removeUnlisted()
}

// regrown reports that a segment has grown although the newest point has another after it, which a node has since lost.
// That point needs the segment as it was.
func (l *List) regrown(f, now *File) bool {
	p := l.newest()
	return now.Last > f.Last && f.Last < p.Index && !p.Incomplete
}

// finishUnchanged is finish for a run that has found nothing new.
func (r *copyJob) finishUnchanged(c *aof.Contents, last *Point) error {
	r.result.Point = *last
	for i := range c.Pieces {
		r.result.Kept++
		r.result.KeptBytes += c.Pieces[i].Size
	}
	if points := len(r.list.Points); r.o.Keep > 0 && r.o.Keep < points {
		r.list.keepNewest(r.o.Keep)
		if err := r.list.write(r.fs, r.dir); err != nil {
			return err
		}
	}
	return r.removeUnlisted()
}

// removeUnlisted removes pieces that the list does not name.
func (r *copyJob) removeUnlisted() error {
	if pinned(r.fs, r.dir) {
		return nil // the next run does it
	}
	named := make(map[string]bool, len(r.list.Files))
	for i := range r.list.Files {
		named[fileNameOf(&r.list.Files[i].Piece)] = true
	}
	names, err := r.fs.List(r.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		piece, _, ok := strings.Cut(name, "@")
		if !ok || !aof.Owns(piece) || named[name] {
			continue
		}
		if err := r.fs.Remove(filepath.Join(r.dir, name)); err != nil {
			return err
		}
		r.result.Removed++
	}
	return nil
}
