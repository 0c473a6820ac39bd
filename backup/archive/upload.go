package archive

import (
	"context"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

// readLog reads size bytes of a piece, into b if that is large enough.
func (w *Writer) readLog(b []byte, p *aof.Piece, pos, size int64) ([]byte, error) {
	b = slices.Grow(b[:0], int(size))[:size]
	for done := 0; done < len(b); {
		n, err := w.log.ReadPiece(p.Name, p.ID, b[done:], pos+int64(done))
		if err == nil && n == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.Name, err)
		}
		done += n
	}
	return b, nil
}

// readChunk reads the chunk of f at pos, and verifies its frames. What is damaged is taken as it is: a restore can save
// the frames around it.
func (w *Writer) readChunk(b []byte, f *file, pos, end int64) (_ []byte, timeMs uint64, err error) {
	for size := min(chunkBytes, end-pos); ; {
		b, err = w.readLog(b, &f.Piece, pos, size)
		if err != nil || f.IsCheckpoint() || f.Damaged || end <= aof.BlockBytes {
			return b, 0, err
		}
		n := repair.WholeFrames(b, pos, f.ID, func(frame *record.Frame) { timeMs = frame.TimeMs })
		if n > 0 {
			return b[:n], timeMs, nil
		}
		size = repair.FirstFrameBytes(b, pos)
		if f.Damaged = size <= int64(len(b)) || size > end-pos; f.Damaged {
			w.o.Logger.Error("a damaged segment is backed up as it is; see ayder check", "file", f.Name, "byte", pos)
			return b[:min(len(b), chunkBytes)], 0, nil
		}
	}
}

// upload stores a range of a piece for the next step. With mayInline, its last chunk is returned instead, and is
// valid until the next call.
func (w *Writer) upload(
	ctx context.Context, p *aof.Piece, pos, end int64, mayInline bool,
) (f file, inline []byte, err error) {
	f.Piece = *p
	puts, putting := errgroup.WithContext(ctx)
	puts.SetLimit(transfersMax)
	b := w.buffer
	defer func() {
		if cap(b) <= 2*chunkBytes { // that of a huge frame is not kept
			w.buffer = b
		}
	}()
	for pos < end && putting.Err() == nil {
		c := chunk{Seq: w.Seq + 1}
		if b, c.TimeMs, err = w.readChunk(b, &f, pos, end); err != nil {
			break
		}
		c.Sum, c.Size = sumOf(b), int64(len(b))
		pos += c.Size
		if seq, there := w.reusableBlobs[c.Sum]; there {
			c.Seq = seq
		} else if c.Inline = mayInline && pos == end; c.Inline {
			inline = b
		} else {
			name := c.object()
			object := w.a.seal(name, b)
			puts.Go(func() error { return w.a.store.Put(putting, name, object, false) })
		}
		f.Chunks = append(f.Chunks, c)
	}
	if failed := puts.Wait(); failed != nil {
		err = failed
	} else if err == nil {
		err = ctx.Err()
	}
	for _, c := range f.Chunks {
		if err == nil && !c.Inline {
			w.reusableBlobs[c.Sum] = c.Seq
		}
	}
	return f, inline, err
}
