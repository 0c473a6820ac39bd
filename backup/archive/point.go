package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ayder/aof"
)

// pointDue bounds what a restore has to read. Only a point uploads a checkpoint and rewritten segments, so a segment
// that is rewritten again and again is not uploaded every time.
func (w *Writer) pointDue(c *aof.Contents, review bool) bool {
	if c.Incomplete && !w.Point.Incomplete && !w.o.Replica {
		return false // the archive still has what the log has lost, and a repair needs it
	}
	size := int64(0)
	for i := range c.Pieces {
		size += c.Pieces[i].Size
	}
	if int64(w.Seq-w.since.seq) >= max(size/listedPerStep, stepsMin) || w.grown >= max(size/4, pointBytesMin) {
		return true
	}
	if !review {
		return false
	}
	// What has left the log can expire only after a point without it, and what was damaged may have been repaired.
	pieces := byKey(c)
	return (w.Point.Incomplete && !c.Incomplete) ||
		slices.ContainsFunc(w.Files, func(f file) bool { return f.Damaged || pieces[keyOf(&f.Piece)] == nil })
}

// makePoint lists the whole log, after uploading what the archive lacks of it. c has been through uploadNewFrames.
func (w *Writer) makePoint(ctx context.Context, c *aof.Contents) error {
	if err := w.writeMarker(ctx); err != nil { // or the point before would expire at once
		return err
	}
	for try := 1; ; try++ {
		err := w.tryPoint(ctx, c)
		if !errors.Is(err, aof.ErrNotFound) || try == pointTries {
			return err
		}
		if c, err = w.uploadNewFrames(ctx); err != nil {
			return err
		}
	}
}

func (w *Writer) tryPoint(ctx context.Context, c *aof.Contents) (err error) {
	began := w.extended
	s := step{Index: c.Index, TimeMs: c.TimeMs}
	s.Point = &point{Log: c.Log, WholeFrom: c.WholeFrom, Incomplete: c.Incomplete}
	if s.Files, err = w.uploadFiles(ctx, c); err != nil {
		return err
	}
	if w.Seq > 0 && w.Point.Log != c.Log {
		s.Point.Parent = w.Point.Log
	} else if w.Seq > 0 {
		s.Point.Parent = w.Point.Parent
	}
	if w.Seq > 0 && w.Point.Log == c.Log && w.Index > c.Index { // frames have passed meanwhile
		s.Index, s.TimeMs = w.Index, w.TimeMs
		for _, f := range w.Files {
			if !f.IsCheckpoint() && f.Last > c.Index {
				s.Files = append(slices.DeleteFunc(s.Files, func(g file) bool { return g.Name == f.Name }), f)
			}
		}
	}
	for i := range s.Files {
		if s.Files[i].Chunks, err = w.mergeInlineChunks(ctx, &s.Files[i]); err != nil {
			return err
		}
	}
	s.Point.MadeMs = w.o.Now().UnixMilli()
	if err = w.commit(ctx, s, nil); err == nil && began.Equal(w.extended) {
		w.noteFresh(began)
	}
	return err
}

// uploadFiles returns the files of one checkpoint and of the segments. It uploads the newest first, because the oldest
// may leave the log meanwhile.
func (w *Writer) uploadFiles(ctx context.Context, c *aof.Contents) (files []file, err error) {
	have := make(map[string]file, len(w.Files))
	for _, f := range w.Files {
		if !f.Damaged { // or else it may have been repaired
			have[keyOf(&f.Piece)] = f
		}
	}
	first := slices.IndexFunc(c.Pieces, func(p aof.Piece) bool { return !p.IsCheckpoint() })
	if first < 0 {
		return nil, fmt.Errorf("the log has no segment with index %d", c.Index)
	}
	pieces := slices.Clone(c.Pieces[first:])
	for _, p := range slices.Backward(c.Pieces[:first]) {
		if _, there := have[keyOf(&p)]; there || w.log.Sound(&p) {
			pieces = append(pieces, p)
			break
		}
	}
	if first > 0 && !pieces[len(pieces)-1].IsCheckpoint() {
		return nil, fmt.Errorf("%w: no checkpoint can be read", aof.ErrNotFound)
	}
	for _, p := range slices.Backward(pieces) {
		f := have[keyOf(&p)]
		if f.Size < p.Size {
			f = w.nextPointFiles[keyOf(&p)]
		}
		if f.Size != p.Size {
			if f, _, err = w.upload(ctx, &p, 0, p.Size, false); err != nil {
				return nil, err
			}
			w.nextPointFiles[keyOf(&p)] = f
			if err := w.uploadIfDue(ctx); err != nil {
				return nil, err
			}
		}
		files = append(files, f)
	}
	slices.Reverse(files)
	if n := len(files) - 1; files[n].IsCheckpoint() {
		files = slices.Concat(files[n:], files[:n])
	}
	return files, nil
}

// mergeInlineChunks replaces each run of inline chunks by blobs, or a quiet month would take a quarter of a million
// requests to restore. A run stays as it is if the log no longer has it intact.
func (w *Writer) mergeInlineChunks(ctx context.Context, f *file) (chunks []chunk, err error) {
	for i, pos := 0, int64(0); i < len(f.Chunks); {
		next, end := i+1, pos+f.Chunks[i].Size
		for ; f.Chunks[i].Inline && next < len(f.Chunks) && f.Chunks[next].Inline; next++ {
			end += f.Chunks[next].Size
		}
		run := f.Chunks[i:next]
		if len(run) > 1 {
			joined, _, err := w.upload(ctx, &f.Piece, pos, end, false)
			if err != nil && !errors.Is(err, aof.ErrNotFound) && !errors.Is(err, aof.ErrDamaged) {
				return nil, err
			}
			if err == nil && !joined.Damaged {
				run = joined.Chunks
			}
		}
		chunks, i, pos = append(chunks, run...), next, end
	}
	return chunks, nil
}
