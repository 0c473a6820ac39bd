package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"ayder/aof"
)

// uploads is what a Writer has sent since the newest point.
type uploads struct {
	reusableBlobs  map[digest]uint64   // their numbers, by their sums
	nextPointFiles map[string]file     // by their keys
	unused         map[string][]object // blobs that no step names yet, by the keys of their pieces
	buffer         []byte              // for a chunk; producers make no garbage, so ours alone would wake the collector

	joined     map[chunk]bool // optional blobs for the next point, also those that may not have arrived
	joinUndone bool           // the next point joins nothing
}

func (u *uploads) reset() {
	u.reusableBlobs = map[digest]uint64{}
	u.nextPointFiles = map[string]file{}
	u.unused = map[string][]object{}
	u.joined, u.joinUndone = map[chunk]bool{}, false
}

// uploadNewFrames uploads the new frames, with a step for each segment. If the log no longer has them all, it sets
// needsPoint.
func (w *Writer) uploadNewFrames(ctx context.Context) (*aof.Contents, error) {
	w.uploadBeganAt = w.o.Now()
	c, err := w.listLog()
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(c.Pieces) && !w.needsPoint; i++ {
		p, from := &c.Pieces[i], int64(0)
		if p.IsCheckpoint() || p.Last <= w.newest.Index {
			continue
		}
		if last := w.newest.last(); keyOf(&last.Piece) == keyOf(p) && last.Size < p.Size {
			from = last.Size
		} else if w.needsPoint = p.Rewritten || p.First != w.newest.Index+1; w.needsPoint {
			break
		}
		// A single node has no other copy of damaged frames, and a restore can save those around them.
		r := w.newPieceReader(p, from, w.newest.Index)
		f, inline, err := w.upload(ctx, r, p.Size-from <= inlineBytes, !w.o.Replica)
		if w.needsPoint = errors.Is(err, aof.ErrNotFound); w.needsPoint {
			break
		}
		if err == nil {
			timeMs := w.newest.TimeMs
			for _, c := range f.Chunks {
				timeMs = max(timeMs, c.TimeMs)
			}
			err = w.writeStep(ctx, step{Index: p.Last, TimeMs: timeMs, Files: []file{f}}, inline)
		}
		if err != nil {
			return nil, err
		}
	}
	if !w.needsPoint {
		w.noteCaughtUp(w.uploadBeganAt)
	}
	return c, nil
}

// uploadIfDue uploads new frames, so that a long job does not delay the backup.
func (w *Writer) uploadIfDue(ctx context.Context) (err error) {
	w.noteMemory()
	if !w.needsPoint && w.o.Now().Sub(w.uploadBeganAt) >= w.o.Every {
		_, err = w.uploadNewFrames(ctx)
		w.warnOfVolume()
	}
	return err
}

// upload stores the rest of a piece for the next step. With mayInline, its last chunk is returned instead, and is valid
// until the next read. Without withDamage, damage ends it with errLogDamaged.
func (w *Writer) upload(
	ctx context.Context, r *pieceReader, mayInline, withDamage bool,
) (f file, inline []byte, err error) {
	f.Piece = *r.p
	t := w.newTransfer(ctx, r.p)
	for err == nil && !r.done() && t.ctx.Err() == nil && (withDamage || !r.damaged) {
		var b []byte
		var timeMs uint64
		if b, timeMs, err = r.next(nil); err != nil || (r.damaged && !withDamage) {
			break
		}
		c := t.add(b, timeMs, mayInline && r.done())
		f.Chunks = append(f.Chunks, c)
		if c.Inline {
			inline = b
		}
	}
	if f.Damaged = r.damaged || errors.Is(err, aof.ErrDamaged); f.Damaged {
		if !w.knownDamaged(r.p) {
			w.log.Sound(r.p)
		}
		if !withDamage || err != nil {
			err = logDamaged(r.p)
		}
	}
	f.Chunks = trimmed(f.Chunks)
	return f, inline, cmp.Or(t.wait(), err, ctx.Err())
}

func logDamaged(p *aof.Piece) error { return fmt.Errorf("%s is damaged: %w", p.Name, errLogDamaged) }

// transfer puts the blobs of a piece, a few at the same time.
type transfer struct {
	w    *Writer
	key  string          // of the piece whose chunks are being added
	ctx  context.Context // ends when one has failed
	puts *errgroup.Group
	room *semaphore.Weighted // for the bytes of the puts

	mu      sync.Mutex
	arrived map[chunk]string // and the keys of their pieces
}

func (w *Writer) newTransfer(ctx context.Context, p *aof.Piece) *transfer {
	t := &transfer{w: w, key: keyOf(p), arrived: map[chunk]string{}}
	t.puts, t.ctx = errgroup.WithContext(ctx)
	t.puts.SetLimit(transfersMax)
	t.room = semaphore.NewWeighted(transferBytesMax)
	return t
}

// add makes a chunk of b. It begins to upload that, unless the store has it or it is to be inline.
func (t *transfer) add(b []byte, timeMs uint64, inline bool) chunk {
	w := t.w
	c := chunk{Sum: digestOf(b), Size: int32(len(b)), TimeMs: timeMs}
	if c.Seq = w.uploads.reusableBlobs[c.Sum]; c.Seq != 0 && !w.lost.has(c.object()) {
		return c
	}
	c.Seq, c.Inline = w.newest.Seq+1, inline
	if inline {
		return c
	}
	key, name := t.key, c.object().name()
	bytes := min(int64(len(b)), transferBytesMax)
	if t.room.Acquire(t.ctx, bytes) != nil {
		t.puts.Go(t.ctx.Err)
		return c
	}
	sealed, err := w.a.seal(name, b)
	t.puts.Go(func() error {
		defer t.room.Release(bytes)
		if err != nil {
			return err
		}
		err := w.putIdempotent(t.ctx, name, sealed)
		if err == nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.arrived[c] = key
		}
		return err
	})
	return c
}

// wait ends the transfer. What has arrived is not sent again, even if the rest has failed.
func (t *transfer) wait() error {
	err := t.puts.Wait()
	u := &t.w.uploads
	for c, key := range t.arrived {
		u.reusableBlobs[c.Sum], u.unused[key] = c.Seq, append(u.unused[key], c.object())
	}
	return err
}
