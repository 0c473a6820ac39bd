package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ayder/aof"
)

// pointDue bounds what a restore has to read. Only a point uploads a checkpoint and rewritten segments, so a segment
// that is rewritten again and again is not uploaded every time. With compareFiles, a file that has left the log is a
// reason, too.
func (w *Writer) pointDue(c *aof.Contents, compareFiles bool) bool {
	size := int64(0)
	for i := range c.Pieces {
		size += c.Pieces[i].Size
	}
	if int64(w.newest.Seq-w.newest.base.seq) >= max(size/listedPerStep, stepsMin) ||
		w.newest.addedBytes >= max(size/4, pointBytesMin) {
		return true
	}
	if !compareFiles && w.checkRestorable() == nil {
		return false
	}
	// What the log has repaired is uploaded at once. What has left it can expire only after a point without it, and a
	// file that could not be read may be readable now.
	pieces := byKey(c)
	return (w.newest.Point.Incomplete && !c.Incomplete) || slices.ContainsFunc(w.newest.Files, func(f file) bool {
		p := pieces[keyOf(&f.Piece)]
		return (p == nil && (compareFiles || f.Damaged)) || (compareFiles && f.Damaged && !w.knownDamaged(p))
	})
}

// makePoint lists the whole log, after uploading what the archive lacks of it. c has been through uploadNewFrames.
//
// A point brings no new damage into the archive, unless nothing restores without it either.
func (w *Writer) makePoint(ctx context.Context, c *aof.Contents) error {
	if err := w.writeMarker(ctx); err != nil { // or the point before would expire at once
		return err
	}
	for try := 1; ; try++ {
		err := w.tryPoint(ctx, c, w.needsPoint && (w.newest.Point == nil || w.checkRestorable() != nil))
		if !errors.Is(err, aof.ErrNotFound) || try == pointTries {
			return err
		}
		if c, err = w.uploadNewFrames(ctx); err != nil {
			return err
		}
	}
}

func (w *Writer) tryPoint(ctx context.Context, c *aof.Contents, withDamage bool) (err error) {
	if c.Incomplete && !withDamage && !w.newest.Point.Incomplete {
		return fmt.Errorf("the log lacks messages: %w", errLogDamaged)
	}
	began := w.uploadBeganAt
	s := step{Index: c.Index, TimeMs: c.TimeMs}
	s.Point = &point{Log: c.Log, WholeFrom: c.WholeFrom, Incomplete: c.Incomplete, Evicted: c.Evicted}
	if s.Files, err = w.uploadFiles(ctx, c, withDamage); err != nil {
		return err
	}
	if w.newest.Point != nil && w.newest.Point.Log != c.Log {
		s.Point.Parent = w.newest.Point.Log
	} else if w.newest.Point != nil {
		s.Point.Parent = w.newest.Point.Parent
	}
	joinBytes := w.joinShare()
	if err := w.renewSealed(ctx, s.Files, &joinBytes); err != nil {
		return err
	}
	sealed := len(s.Files) - 1
	// Frames may have been uploaded meanwhile.
	if w.newest.Point != nil && w.newest.Point.Log == c.Log && w.newest.Index > c.Index {
		s.Index, s.TimeMs = w.newest.Index, w.newest.TimeMs
		for _, f := range w.newest.Files {
			if !f.IsCheckpoint() && f.Last > c.Index {
				s.Files = append(slices.DeleteFunc(s.Files, func(g file) bool { return g.Name == f.Name }), f)
			}
		}
	}
	for i := sealed; i < len(s.Files); i++ {
		if err := w.renewChunks(ctx, &s.Files[i], i == len(s.Files)-1, &joinBytes); err != nil {
			return err
		}
	}
	if err := w.checkRoomAfterJoin(ctx, s.Files); err != nil {
		return err
	}
	// In a changed store, a point would hide what is there.
	if err := w.checkStoreUnchanged(ctx); err != nil || !w.phase.isLoaded() {
		return cmp.Or(err, errChanged)
	}
	s.Point.MadeMs = w.o.Now().UnixMilli()
	if stamp := w.o.Ages.StampMs(); max(int64(stamp)-s.Point.MadeMs, s.Point.MadeMs-int64(stamp)) > sameTimeMs {
		s.Point.StampMs = stamp
	}
	if err = w.writeStep(ctx, s, nil); err == nil && began.Equal(w.uploadBeganAt) {
		w.noteCaughtUp(began)
	}
	return err
}

// renewSealed is renewChunks for all files but the last. That may take long, so new frames go first.
func (w *Writer) renewSealed(ctx context.Context, files []file, joinBytes *int64) error {
	for i := range len(files) - 1 {
		if err := w.renewChunks(ctx, &files[i], false, joinBytes); err != nil {
			return err
		}
		if err := w.uploadIfDue(ctx); err != nil {
			return err
		}
	}
	return nil
}

// uploadFiles returns the files of one checkpoint and of the segments. It uploads the newest first, because the oldest
// may leave the log meanwhile.
func (w *Writer) uploadFiles(ctx context.Context, c *aof.Contents, withDamage bool) (files []file, err error) {
	var held heldFiles
	restored := w.newest.Point != nil && w.newest.Point.Log != c.Log
	if !restored { // or the same ids stand for files with another header
		held = newHeldFiles(w.newest.Files)
	}
	for _, p := range c.Pieces { // before anything is read or sent in vain
		if f, has := held.of(&p); !withDamage && !f.Damaged && (!has || f.Size != p.Size) && w.knownDamaged(&p) {
			return nil, logDamaged(&p)
		}
	}
	pieces, err := w.choosePieces(c, held)
	if err == nil && restored {
		err = w.inheritFiles(ctx, pieces)
	}
	if err != nil {
		return nil, err
	}
	files = make([]file, 0, len(pieces))
	for _, p := range slices.Backward(pieces) {
		f, has := held.of(&p)
		wasDamaged := f.Damaged
		if has = has && f.Size == p.Size && (!f.Damaged || w.knownDamaged(&p)); !has { // it may be readable now
			f, has = w.uploads.nextPointFiles[keyOf(&p)]
		}
		if !has || f.Size != p.Size {
			if f, _, err = w.upload(ctx, w.newPieceReader(&p, 0, 0), false, withDamage || wasDamaged); err != nil {
				return nil, err
			}
			if !f.Damaged {
				w.uploads.nextPointFiles[keyOf(&p)] = f
			}
			if err := w.uploadIfDue(ctx); err != nil {
				return nil, err
			}
		}
		files = append(files, f)
	}
	if files[0].IsCheckpoint() { // it stays in front
		slices.Reverse(files[1:])
	} else {
		slices.Reverse(files)
	}
	return files, nil
}

// heldFiles are the files of a state as they were at one moment, by their names.
type heldFiles map[string]*file

func newHeldFiles(files []file) heldFiles {
	held := make(heldFiles, len(files))
	for i := range files {
		held[files[i].Name] = &files[i]
	}
	if n := len(files) - 1; n >= 0 { // later steps change only this one
		held[files[n].Name] = new(files[n])
	}
	return held
}

func (h heldFiles) of(p *aof.Piece) (_ file, has bool) {
	if f := h[p.Name]; f != nil && f.ID == p.ID {
		return *f, true
	}
	return file{}, false
}

// choosePieces returns the segments, and after them the newest sound checkpoint if there are any.
func (w *Writer) choosePieces(c *aof.Contents, held heldFiles) ([]aof.Piece, error) {
	first := slices.IndexFunc(c.Pieces, func(p aof.Piece) bool { return !p.IsCheckpoint() })
	if first < 0 {
		return nil, fmt.Errorf("the log has no segment with index %d", c.Index)
	}
	pieces := slices.Clone(c.Pieces[first:])
	for _, p := range slices.Backward(c.Pieces[:first]) {
		if f, has := held.of(&p); (has && !f.Damaged) || w.log.Sound(&p) {
			return append(pieces, p), nil
		}
	}
	if first > 0 {
		return nil, fmt.Errorf("%w: no checkpoint can be read", aof.ErrNotFound)
	}
	return pieces, nil
}
