package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

var errDiverged = fmt.Errorf(
	"%w: it has the same id, but has since been rolled back: choose an empty directory", ErrForeign)

// A disk that was rolled back to a snapshot has the same log id, names and seeds as before, but different frames. Two
// checks keep such a history out of the backup. Before anything is fetched, the newest frame that both sides have in
// the same file is compared. Because that file may have been rewritten, every fetched frame must also be consistent
// with the newest point.
func (r *run) checkDivergence(c *aof.Contents) error {
	for _, p := range slices.Backward(c.Pieces) {
		if p.IsCheckpoint() || p.Rewritten {
			continue
		}
		// The copy may go further than a piece that has lost its end, or whose end is not yet known to be committed.
		whole := p.Last < c.Index && !c.Incomplete
		var last extent
		path := r.pathOf(&p)
		err := repair.SweepPiece(aof.OS(), path, 0, func(f *record.Frame, pos, end int64) {
			if whole || f.Index <= p.Last {
				last = extent{pos, end}
			}
		})
		switch {
		case err != nil && !errors.Is(err, aof.ErrDamaged):
			return err
		case last.to > p.Size:
			return errDiverged
		case last.to > 0:
			return r.compare(&p, path, last.from)
		}
	}
	return nil
}

// compare compares the header of the frame at pos, which has its checksum and time.
func (r *run) compare(p *aof.Piece, path string, pos int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var ours, theirs [record.FrameHeaderBytes]byte
	if _, err := f.ReadAt(ours[:], pos); err != nil {
		return err
	}
	if n, err := r.read(p, theirs[:], pos); err != nil || bytes.Equal(ours[:], theirs[:n]) {
		return err
	}
	// It may only have rotted at the source. The whole piece tells.
	other := path + tmpSuffix
	defer os.Remove(other)
	if err := r.fetch(p, other, []extent{{0, p.Size}}); err != nil {
		return err
	}
	diverge, err := repair.Diverge(aof.OS(), p.First, path, other)
	if diverge {
		return errDiverged
	}
	return err
}

// consistentWith reports whether a frame can belong to the same history as the point, which may be nil. Time never
// decreases in a log.
func (p *Point) consistentWith(f *record.Frame) bool {
	if p == nil || p.TimeMs == 0 || p.Incomplete || f.Index > p.Index {
		return true
	}
	return f.TimeMs == p.TimeMs || (f.TimeMs < p.TimeMs && f.Index < p.Index)
}
