package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ayder/aof"
)

// Each upload adds a chunk, however little was written. So a point joins small chunks into blobs of the usual size, or
// the list in memory and the requests of a restore would grow with the archive's age. The small objects stay for the
// earlier states until those expire, and until the point is written nothing refers to the new ones.
//
// Blobs are joined only once no other can be added to their group. The result then either is not small, or has no
// small neighbour, so it is never uploaded again. Inline chunks do not wait for that, so the few at the end of the log
// are uploaded a third time.

// renewChunks uploads again the chunks of f that are lost, and joins small ones. It joins blobs only for as long as
// bytesLeft is positive, and takes their size off that. A group stays as it is if the log no longer has it intact.
func (w *Writer) renewChunks(ctx context.Context, f *file, growing bool, bytesLeft *int64) (err error) {
	t := w.newTransfer(ctx, &f.Piece)
	var chunks []chunk
	for rest, pos := f.Chunks, int64(0); len(rest) > 0 && err == nil && t.ctx.Err() == nil; {
		group, size := firstGroup(rest, isSmall)
		mayGrow := growing && len(group) == len(rest)
		// A first blob stays small, because each restored log uploads it again (see inheritFiles). And a lost chunk
		// may have to be replaced by damaged bytes, which must not take the place of sound blobs too.
		if (pos == 0 && !rest[0].Inline) || w.anyLost(group) || mayGrow || *bytesLeft <= 0 {
			group, size = firstGroup(rest, isInline)
		} else if len(group) > 1 {
			*bytesLeft -= size
		}
		renewed := group
		if lost := w.anyLost(group); lost || len(group) > 1 {
			var b []byte
			b, err = w.readChunk(&f.Piece, pos, size)
			intact := err == nil && matches(b, group)
			if intact || (lost && err == nil) {
				renewed = []chunk{t.add(b, group[len(group)-1].TimeMs, false)}
				f.Damaged = f.Damaged || !intact
			} else if !lost && (errors.Is(err, aof.ErrNotFound) || errors.Is(err, aof.ErrDamaged)) {
				err = nil
			}
		}
		chunks = append(chunks, renewed...)
		rest = rest[len(group):]
		pos += size
	}
	if err = cmp.Or(t.wait(), err, ctx.Err()); err != nil {
		return err
	}
	if slices.Equal(chunks, f.Chunks) { // then the point shares them with the state before it
		chunks = f.Chunks
	}
	f.Chunks = trimmed(chunks)
	return nil
}

func (w *Writer) anyLost(group []chunk) bool {
	return slices.ContainsFunc(group, func(c chunk) bool { return w.lost.has(c.object()) })
}

func isSmall(c chunk) bool  { return c.Size < chunkBytes/2 }
func isInline(c chunk) bool { return c.Inline }

// firstGroup returns the first chunk or, if that is of a kind, as many of that kind as fit into a blob.
func firstGroup(chunks []chunk, ofKind func(chunk) bool) (group []chunk, size int64) {
	n := 1
	size = chunks[0].size()
	for ; ofKind(chunks[0]) && n < len(chunks) && ofKind(chunks[n]) && size+chunks[n].size() <= chunkBytes; n++ {
		size += chunks[n].size()
	}
	return chunks[:n], size
}

func matches(b []byte, group []chunk) bool {
	for _, c := range group {
		if digestOf(b[:c.Size]) != c.Sum {
			return false
		}
		b = b[c.Size:]
	}
	return true
}
