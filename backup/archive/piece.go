package archive

import (
	"fmt"
	"io"
	"slices"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// readLog reads size bytes of a piece, into b if that is large enough.
func (w *Writer) readLog(b []byte, p *aof.Piece, pos, size int64) ([]byte, error) {
	b = slices.Grow(b[:0], int(size))[:size]
	for done := 0; done < len(b); {
		n, err := w.log.ReadPiece(p.Name, p.ID, b[done:], pos+int64(done))
		if n == 0 && (err == nil || err == io.EOF) {
			err = fmt.Errorf("%w: the file is too short", aof.ErrDamaged)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.Name, err)
		}
		done += n
	}
	return b, nil
}

// readChunk is readLog into the Writer's buffer.
func (w *Writer) readChunk(p *aof.Piece, pos, size int64) ([]byte, error) {
	b, err := w.readLog(w.uploads.buffer, p, pos, size)
	if err == nil && cap(b) <= 2*chunkBytes { // that of a huge frame is not kept
		w.uploads.buffer = b
	}
	return b, err
}

// logHas reports whether a piece has the bytes of a chunk at pos.
func (w *Writer) logHas(p *aof.Piece, pos int64, c chunk) (bool, error) {
	b, err := w.readChunk(p, pos, c.size())
	return err == nil && digestOf(b) == c.Sum, err
}

func (w *Writer) knownDamaged(p *aof.Piece) bool {
	return !p.IsCheckpoint() && slices.Contains(w.log.Damaged(), p.First)
}

// pieceReader cuts a piece into chunks, from a position to its end, and verifies all that a restore will: the header,
// each frame, and that none is missing. It uses the Writer's buffer.
type pieceReader struct {
	w       *Writer
	p       *aof.Piece
	pos     int64
	left    uint64 // frames that are still to come
	counted bool   // left is known
	damaged bool   // from here on, bytes are returned as they are
}

// newPieceReader begins at 0, or at the end of the frame with the index after. That may be 0 if it is not known.
func (w *Writer) newPieceReader(p *aof.Piece, pos int64, after uint64) *pieceReader {
	r := &pieceReader{w: w, p: p, pos: pos, left: p.Last - after, counted: after > 0}
	r.damaged = !p.IsCheckpoint() && p.Size < aof.BlockBytes
	return r
}

func (r *pieceReader) done() bool { return r.pos >= r.p.Size }

// next returns a chunk, which is valid until the next call, and the time of its last frame. visit may be nil.
func (r *pieceReader) next(visit func(*record.Frame)) (b []byte, timeMs uint64, err error) {
	rest := r.p.Size - r.pos
	for size := min(chunkBytes, rest); size > 0; {
		if b, err = r.w.readChunk(r.p, r.pos, size); err != nil {
			return nil, 0, err
		}
		if r.pos == 0 && !r.p.IsCheckpoint() {
			r.readHeader(b)
		}
		if r.p.IsCheckpoint() || r.damaged || r.p.Size == aof.BlockBytes {
			break
		}
		n := repair.WholeFrames(b, r.pos, r.p.ID, func(f *record.Frame) {
			timeMs, r.left = f.TimeMs, r.left-1
			if visit != nil {
				visit(f)
			}
		})
		if n > 0 {
			b = b[:n]
			break
		}
		size = repair.FirstFrameBytes(b, r.pos)
		if r.damaged = size <= int64(len(b)) || size > rest; r.damaged {
			b = b[:min(len(b), chunkBytes)]
			break
		}
	}
	r.pos += int64(len(b))
	r.damaged = r.damaged || (r.done() && r.counted && r.left != 0)
	return b, timeMs, nil
}

func (r *pieceReader) readHeader(b []byte) {
	frames, sound := repair.FramesOf(r.p, b)
	r.left = frames
	r.counted = true
	r.damaged = r.damaged || !sound
}
