package backup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

var errDiverged = fmt.Errorf(
	"%w: it has the same id, but has since been rolled back: choose an empty directory", ErrForeign)

// locatedFrame is a frame of a copy.
type locatedFrame struct {
	record.Header
	extent
}

// A disk that was rolled back to a snapshot has the same log id, names and seeds as before, but different frames. Two
// checks keep such a history out of the backup. Before anything is fetched, the newest frame that both sides have in
// the same file is compared. Because that file may have been rewritten, every fetched frame must also be consistent
// with the newest point.
func (r *copyJob) checkDivergence(c *aof.Contents) error {
	for _, p := range slices.Backward(c.Pieces) {
		if p.IsCheckpoint() || p.Rewritten {
			continue
		}
		var last, shared locatedFrame // of the copy, and of those indexes that the piece has too
		path := r.pathOf(&p)
		err := repair.SweepPiece(r.fs, path, 0, func(f *record.Frame, pos, end int64) {
			last = locatedFrame{f.Header, extent{pos, end}}
			if f.Index <= p.Last {
				shared = last
			}
		})
		if err != nil && !errors.Is(err, aof.ErrDamaged) {
			return err
		}
		if last.to == 0 {
			continue
		}
		if same, err := r.hasAtSamePosition(&p, path, last); same || err != nil {
			return err
		}
		switch moved, err := r.hasElsewhere(c, path, last); {
		case err != nil:
			return err
		case moved:
			return r.renameOldCopy(&p)
		}
		// The copy may go further than a piece that has lost its end, or whose end is not yet known to be committed.
		if whole := p.Last < c.Index && !c.Incomplete; shared.to > p.Size || (whole && last.to > p.Size) {
			return errDiverged
		}
		if shared.to == 0 {
			continue
		}
		if same, err := r.hasAtSamePosition(&p, path, shared); same || err != nil {
			return err
		}
		return r.compareWhole(&p, path)
	}
	return nil
}

// bytesOf reads an extent of a copy.
func (r *copyJob) bytesOf(path string, e extent) ([]byte, error) {
	f, err := r.fs.Open(path, aof.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, e.to-e.from)
	_, err = f.ReadAt(b, e.from)
	return b, err
}

// hasAtSamePosition reports whether the piece has a frame where its copy has it. The header has its checksum and time.
func (r *copyJob) hasAtSamePosition(p *aof.Piece, path string, f locatedFrame) (bool, error) {
	if f.Index > p.Last || f.to > p.Size {
		return false, nil
	}
	ours, err := r.bytesOf(path, extent{f.from, f.from + record.FrameHeaderBytes})
	if err != nil {
		return false, err
	}
	theirs := make([]byte, len(ours))
	err = r.readFull(p, theirs, f.from)
	return bytes.Equal(ours, theirs), err
}

// hasElsewhere reports whether the log has a frame of a copy at any position. Histories that have diverged never share
// a frame again, so the log then has all earlier ones too: it has lost them, and got them back from its cluster. The
// error is errDiverged if the log has another frame instead.
func (r *copyJob) hasElsewhere(c *aof.Contents, path string, ours locatedFrame) (bool, error) {
	theirs, in, err := repair.FindFrame(c, ours.Index, r.readFull)
	if in == nil {
		return false, err
	}
	payload, err := r.bytesOf(path, extent{ours.from + record.FrameHeaderBytes, ours.from + int64(ours.Size)})
	if err != nil {
		return false, err
	}
	if theirs.Term != ours.Term || theirs.TimeMs != ours.TimeMs ||
		(!in.Rewritten && !bytes.Equal(theirs.Payload, payload)) {
		return false, errDiverged
	}
	return true, nil
}

// compareWhole is for a frame that may only have rotted at the source. The whole piece tells.
func (r *copyJob) compareWhole(p *aof.Piece, path string) error {
	other := path + tmpSuffix
	defer r.fs.Remove(other)
	if err := r.fetch(p, other, []extent{{0, p.Size}}); err != nil {
		return err
	}
	diverge, err := repair.Diverge(r.fs, p.First, path, other)
	if diverge {
		return errDiverged
	}
	return err
}

// renameOldCopy frees the name of a piece whose copy it does not continue. Earlier points keep that copy under another
// id. The old file goes last, so a run that is interrupted leaves a sound backup, and the next one comes here again.
func (r *copyJob) renameOldCopy(p *aof.Piece) error {
	if pinned(r.fs, r.dir) {
		return errors.New("a file has to be renamed while the backup is being read: try again afterwards")
	}
	old := r.pathOf(p)
	r.fetched = slices.DeleteFunc(r.fetched, func(f File) bool { return f.Name == p.Name && f.ID == p.ID })
	if r.list.find(p) == nil {
		return r.fs.Remove(old)
	}
	made := old + tmpSuffix
	defer r.fs.Remove(made)
	id, err := repair.Reseal(r.fs, old, made)
	if err != nil {
		return err
	}
	var renamed string
	for f := r.list.find(p); f != nil; f = r.list.find(p) {
		// A copy that has rotted keeps its old checksum, because a new one would hide that.
		if sum, _ := hashFile(r.fs, old, f.Size); sum == f.SHA256 {
			if f.SHA256, err = hashFile(r.fs, made, f.Size); err != nil {
				return err
			}
		}
		f.ID = id
		renamed = f.path(r.dir)
	}
	if err := errors.Join(r.fs.Rename(made, renamed), r.fs.SyncDir(r.dir)); err != nil {
		return err
	}
	if err := r.list.write(r.fs, r.dir); err != nil {
		return err
	}
	return r.fs.Remove(old)
}

// consistentWith reports whether a frame can belong to the same history as the point, which may be nil. Time never
// decreases in a log.
func (p *Point) consistentWith(f *record.Frame) bool {
	if p == nil || p.TimeMs == 0 || p.Incomplete || f.Index > p.Index {
		return true
	}
	return f.TimeMs == p.TimeMs || (f.TimeMs < p.TimeMs && f.Index < p.Index)
}
