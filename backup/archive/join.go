package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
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
//
// Joining is optional, and takes room. So if anything fails before the point is written, the joined blobs are deleted
// and the point is made without them. The next point tries again.

// joinShare is how many bytes of blobs the next point may join. That keeps up with the log and spreads a backlog over
// several points. It is less if new frames or a stop are waiting.
func (w *Writer) joinShare() int64 {
	if w.needsPoint || w.outgrowsVolume() {
		return joinBytesMin
	}
	return joinBytesMin + w.newest.addedBytes
}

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
		if lost := w.anyLost(group); lost || (len(group) > 1 && !w.uploads.joinUndone) {
			var b []byte
			b, err = w.readChunk(&f.Piece, pos, size)
			intact := err == nil && matches(b, group)
			if intact || (lost && err == nil) {
				renewed = []chunk{t.add(b, group[len(group)-1].TimeMs, false)}
				f.Damaged = f.Damaged || !intact
				if !lost {
					w.uploads.joined[renewed[0]] = true
				}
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

// checkRoomAfterJoin fails if a large join has left no room for its point. The point's own failure would come too late:
// it may still arrive, so its blobs must stay.
func (w *Writer) checkRoomAfterJoin(ctx context.Context, files []file) error {
	joinedBytes := int64(0)
	for c := range w.uploads.joined {
		joinedBytes += c.size()
	}
	if joinedBytes < chunkBytes/2 || w.uploads.joinUndone {
		return nil
	}
	filler := make([]byte, listBytes(files)+inlineBytes)
	rand.Read(filler)
	name := chunk{Sum: digestOf(filler)}.object().name()
	if err := w.a.store.Put(ctx, name, filler, false); err != nil {
		return err
	}
	_ = w.a.store.Delete(ctx, name) // With the number 0 it is garbage, so an audit deletes it or says why it cannot.
	return nil
}

// undoJoin deletes the joined blobs after a failure, and reports whether there were any. Those that it cannot delete
// are left to the next failure, or expire like other garbage.
func (w *Writer) undoJoin(ctx context.Context, cause error) bool {
	u := &w.uploads
	if len(u.joined) == 0 || ctx.Err() != nil {
		return false
	}
	needed := w.neededSums()
	maps.DeleteFunc(u.joined, func(c chunk, _ bool) bool { return needed[c.Sum] })
	// Another writer may have taken the blobs over.
	if len(u.joined) == 0 || w.checkStoreUnchanged(ctx) != nil || !w.phase.isVerified() {
		return false
	}
	if !u.joinUndone {
		w.o.Logger.Warn("the backup goes on without joining its small objects", "to", w.a.name, "error", cause)
	}
	u.joinUndone = true
	for c := range u.joined {
		delete(u.reusableBlobs, c.Sum)
		if w.a.store.Delete(ctx, c.object().name()) != nil {
			break
		}
		delete(u.joined, c)
	}
	return true
}

// neededSums are those of the blobs since the newest point that a step names or will name.
func (w *Writer) neededSums() map[digest]bool {
	files := slices.AppendSeq(slices.Clone(w.newest.Files), maps.Values(w.uploads.nextPointFiles))
	if w.pendingStep != nil {
		files = append(files, w.pendingStep.Files...)
	}
	sums := map[digest]bool{}
	for _, f := range files {
		for _, c := range f.Chunks {
			if c.Seq > w.newest.base.seq {
				sums[c.Sum] = true
			}
		}
	}
	return sums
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
