package archive

import (
	"fmt"
	"slices"

	"ayder/aof"
	"ayder/internal/record"
)

var errClone = fmt.Errorf("%w: a clone of this server writes there", errForeign)

// checkDivergence makes sure that the archive holds a prefix of the log, or is where the log was restored from.
func (w *Writer) checkDivergence(c *aof.Contents) error {
	restored := w.newest.sum == w.o.Origin || (w.newest.Claim && w.newest.Prev == w.o.Origin)
	switch {
	case w.newest.Point == nil || (w.newest.Point.Log != c.Log && w.o.Origin != "" && restored):
		return nil
	case w.newest.Point.Log != c.Log && w.o.Origin != "":
		return fmt.Errorf("%w: log %s has written there, and this log was not restored from its newest state",
			errForeign, w.newest.Point.Log)
	case w.newest.Point.Log != c.Log:
		return fmt.Errorf("%w: it holds log %s, and this is log %s", errForeign, w.newest.Point.Log, c.Log)
	case w.newest.Claim:
		return fmt.Errorf("%w: another server has restored it and taken over", errForeign)
	case w.otherWriterSeen() && w.storeState.firstWritten.seq > 0: // before that, it may be a killed server's last step
		return errClone
	case c.Index < w.newest.Index && w.o.Replica:
		return fmt.Errorf("the backup reaches index %d, which this node has not reached yet", w.newest.Index)
	case c.Index < w.newest.Index:
		return fmt.Errorf("%w: it reaches index %d, so this log is a clone or was rolled back",
			errForeign, w.newest.Index)
	case w.newest.Writer == w.id:
		return nil
	}
	return w.compareFrames(c)
}

// otherWriterSeen reports that the newest step is neither this Writer's, nor can be from before its start. A disk that
// returns, or the loss of the last steps, can make an older one the newest.
func (w *Writer) otherWriterSeen() bool {
	end := w.storeState.earlierWritersEnd
	return end != nil && w.newest.Writer != w.id && w.newest.Writer != "" &&
		(w.newest.Index > end.Index || w.newest.TimeMs > end.TimeMs)
}

// compareFrames looks for a cloned or rolled back disk, which has the same ids. If its files differ from the archive's,
// they may also have been damaged or repaired. Then the time of the archive's last frame decides.
func (w *Writer) compareFrames(c *aof.Contents) error {
	differing, damagedInLog, err := w.findDiffering(c)
	if err != nil || (differing == nil && !w.phase.isBroken() && !w.otherWriterSeen()) {
		return err
	}
	timeMs, err := w.timeOf(c, w.newest.Index)
	known := timeMs != 0 && w.newest.TimeMs != 0
	switch {
	case err != nil:
		return err
	case known && timeMs != w.newest.TimeMs:
		return fmt.Errorf("%w: its index %d differs, so this log is a clone or was rolled back",
			errForeign, w.newest.Index)
	case !known && w.otherWriterSeen():
		return errClone
	case differing == nil || damagedInLog:
		return nil
	case !known && !w.o.Replica:
		return fmt.Errorf("%w: its copy of %s differs, so this log is a clone or was rolled back",
			errForeign, differing.Name)
	}
	key := keyOf(&differing.Piece)
	if byKey(c)[key] != nil { // the node has fetched the same frames again, and placed them otherwise
		w.newest.Files = slices.DeleteFunc(w.newest.Files, func(f file) bool { return keyOf(&f.Piece) == key })
		w.needsPoint = true
	}
	return nil
}

// findDiffering compares the end of the newest segment that both have, and returns the archive's file if they differ.
// damagedInLog says that the log's file is damaged.
func (w *Writer) findDiffering(c *aof.Contents) (_ *file, damagedInLog bool, err error) {
	pieces := byKey(c)
	for _, f := range slices.Backward(w.newest.Files) {
		p := pieces[keyOf(&f.Piece)]
		switch {
		case f.IsCheckpoint() || f.Damaged || len(f.Chunks) == 0 || (p == nil && !hasDiverged(&f, c)):
			continue
		case p == nil:
			return &f, false, nil
		case p.Size < f.Size:
			return &f, w.knownDamaged(p), nil
		}
		last := f.Chunks[len(f.Chunks)-1]
		b, err := w.readLog(nil, p, f.Size-last.size(), last.size())
		if unreadable(err) {
			return &f, true, nil
		} else if err != nil || digestOf(b) == last.Sum {
			return nil, false, err
		}
		sound, err := w.scan(p, nil)
		return &f, !sound, err
	}
	return nil, false, nil
}

// scan visits the frames of a piece up to the first damage. visit may be nil.
func (w *Writer) scan(p *aof.Piece, visit func(*record.Frame)) (sound bool, err error) {
	r := w.newPieceReader(p, 0, 0)
	for err == nil && !r.done() && !r.damaged {
		_, _, err = r.next(visit)
	}
	if unreadable(err) {
		return false, nil
	}
	return !r.damaged, err
}

// hasDiverged reports whether the log has appended frames of f to another file. Rewriting does not explain that.
func hasDiverged(f *file, c *aof.Contents) bool {
	return slices.ContainsFunc(c.Pieces, func(p aof.Piece) bool {
		return !p.IsCheckpoint() && !p.Rewritten && !f.Rewritten && p.First <= f.Last && f.First <= p.Last
	})
}

// timeOf is the time of one of the log's frames, or 0 if the log no longer has it intact.
func (w *Writer) timeOf(c *aof.Contents, index uint64) (timeMs uint64, err error) {
	i := slices.IndexFunc(c.Pieces, func(p aof.Piece) bool {
		return !p.IsCheckpoint() && p.First <= index && index <= p.Last
	})
	if i < 0 {
		return 0, nil
	}
	_, err = w.scan(&c.Pieces[i], func(f *record.Frame) {
		if f.Index == index {
			timeMs = f.TimeMs
		}
	})
	return timeMs, err
}

func byKey(c *aof.Contents) map[string]*aof.Piece {
	pieces := make(map[string]*aof.Piece, len(c.Pieces))
	for i := range c.Pieces {
		pieces[keyOf(&c.Pieces[i])] = &c.Pieces[i]
	}
	return pieces
}
