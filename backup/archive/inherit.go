package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// inheritFiles prepares the first point of a restored log, with the chunks of the log that it was restored from.
//
// A restore leaves segments their ids and frames, and the checkpoint its payload. But each header has the new log's id,
// by which a repair knows its files. So the start of a file becomes a small chunk of its own, and later restores
// replace only that. Files that do not match are left to be uploaded in full.
func (w *Writer) inheritFiles(ctx context.Context, pieces []aof.Piece) (err error) {
	parents := make(map[string]*file, len(w.newest.Files))
	for i := range w.newest.Files {
		parents[w.newest.Files[i].Name] = &w.newest.Files[i]
	}
	var files []file
	t := w.newTransfer(ctx, &pieces[0]) // one for all, since most add a single blob
	for i := 0; i < len(pieces) && err == nil && t.ctx.Err() == nil; i++ {
		p, parent := &pieces[i], parents[pieces[i].Name]
		if parent == nil || !mayInherit(p, parent) || w.uploads.nextPointFiles[keyOf(p)].Size == p.Size {
			continue
		}
		t.key = keyOf(p)
		var chunks []chunk
		if chunks, err = w.inheritChunks(t, p, parent); chunks != nil {
			files = append(files, file{Piece: *p, Chunks: chunks})
		} else if errors.Is(err, aof.ErrDamaged) || errors.Is(err, errLogDamaged) {
			err = nil // the upload in full decides what becomes of damage
		}
	}
	if err := cmp.Or(t.wait(), err, ctx.Err()); err != nil {
		return err
	}
	for _, f := range files {
		w.uploads.nextPointFiles[keyOf(&f.Piece)] = f
	}
	return nil
}

// unfitToInherit names the files of which the newest point has objects that a restore of s does not read. Damage in
// those may be the very reason for restoring an earlier state, so the new log must not build on them.
func (s *Source) unfitToInherit(ctx context.Context) map[string]bool {
	seq := newestMarked(s.points)
	if s.base.seq >= seq {
		return nil
	}
	var newest state
	err := s.a.applySteps(ctx, &newest, seq, seq, never)
	unfit, read := map[string]bool{}, s.objectSet()
	for _, f := range s.Files {
		unfit[f.Name] = err != nil
	}
	for _, f := range newest.Files {
		inherited := f.Chunks[min(1, len(f.Chunks)):]
		unfit[f.Name] = slices.ContainsFunc(inherited, func(c chunk) bool { return !read.has(c.object()) })
	}
	return unfit
}

// mayInherit leaves out files that are too small to be worth a second object.
func mayInherit(p *aof.Piece, parent *file) bool {
	if parent.Damaged || parent.Size <= inlineBytes || len(parent.Chunks) == 0 {
		return false
	}
	if p.IsCheckpoint() {
		return parent.Size == p.Size
	}
	return parent.ID == p.ID && parent.Size <= p.Size
}

// inheritChunks returns all chunks of p, or nil if it does not begin with what parent has.
func (w *Writer) inheritChunks(t *transfer, p *aof.Piece, parent *file) ([]chunk, error) {
	// Two histories with the same frame at an index agree on all before it, so a segment's last chunk is enough.
	pos := parent.Size
	for _, c := range slices.Backward(parent.Chunks[1:]) {
		pos -= c.size()
		if same, err := w.logHas(p, pos, c); err != nil || !same {
			return nil, err
		} else if !p.IsCheckpoint() {
			break
		}
	}
	chunks, err := w.splitFirstChunk(t, p, parent.Chunks[0])
	if chunks == nil {
		return nil, err
	}
	chunks = append(chunks, parent.Chunks[1:]...)
	if parent.Size == p.Size {
		return chunks, nil
	}
	added, _, err := w.upload(t.ctx, w.newPieceReader(p, parent.Size, parent.Last), false, false)
	if err != nil {
		return nil, err
	}
	return append(chunks, added.Chunks...), nil
}

// splitFirstChunk uploads the bytes of p in the place of first: its header as one chunk, and any rest as another. A
// segment's first frame stays with the header, because a chunk ends with a frame. It returns nil if they are damaged.
func (w *Writer) splitFirstChunk(t *transfer, p *aof.Piece, first chunk) ([]chunk, error) {
	b, err := w.readChunk(p, 0, first.size())
	if err != nil {
		return nil, err
	}
	head, timeMs := min(aof.BlockBytes, first.size()), uint64(0)
	if !p.IsCheckpoint() {
		n := repair.WholeFrames(b, 0, p.ID, func(f *record.Frame) { timeMs = cmp.Or(timeMs, f.TimeMs) })
		if _, sound := repair.FramesOf(p, b); !sound || n < len(b) {
			return nil, nil
		}
		head = repair.FirstFrameBytes(b, 0)
	}
	chunks := []chunk{t.add(b[:head], timeMs, false)}
	if head < first.size() {
		chunks = append(chunks, t.add(b[head:], first.TimeMs, false))
	}
	return chunks, nil
}
