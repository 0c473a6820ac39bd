package aof_test

import (
	"bytes"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/internal/pacing"
	"ayder/test/testkit"
)

const watchedSegment = 1 << 20

// watchedFS calls a function before each read of a segment's file.
type watchedFS struct {
	aof.FS
	atRead func()
}

// wrap also leaves full segments only in their files.
func (w *watchedFS) wrap(o *aof.Options) {
	w.FS, o.FS = o.FS, w
	o.SegmentBytes, o.TailBytes = watchedSegment, 1
}

func (w *watchedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := w.FS.Open(path, mode)
	if err != nil || mode != aof.ReadOnly || filepath.Ext(path) != ".aof" || w.atRead == nil {
		return f, err
	}
	return watchedFile{f, w.atRead}, nil
}

type watchedFile struct {
	aof.File
	atRead func()
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	f.atRead()
	return f.File.ReadAt(p, off)
}

// The kernel reads nothing ahead beside producers, so each read takes the disk's latency.
func TestAnOfferedFileIsReadInWholePieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := newRig(t, fs.wrap)
		time.Sleep(time.Second)
		r.fill(2, 8000)
		r.cover()
		files, _, err := r.log.Files(nil)
		testkit.Must(t, err)
		reads := 0
		fs.atRead = func() { reads++ }
		f, err := r.log.OpenFile(files[0].Name, files[0].ID)
		testkit.Must(t, err)
		defer f.Close()
		var sent []byte
		for part := make([]byte, 24<<10); int64(len(sent)) < f.Size(); {
			n, err := f.Read(part)
			if err != io.EOF {
				testkit.Must(t, err)
			}
			sent = append(sent, part[:n]...)
		}
		if reads > watchedSegment/pacing.PieceBytesMin {
			t.Errorf("%d reads for %d bytes", reads, len(sent))
		}
		stored, _ := r.fs.Get(filepath.Join(rigDir, files[0].Name))
		mustEqual(t, bytes.Equal(sent[aof.BlockBytes:], stored[aof.BlockBytes:len(sent)]), true)
	})
}

// An open file keeps its space, which the next spare may need, and scrubbing never stops resting.
func TestScrubbingLetsGoOfARemovedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := newRig(t, fs.wrap)
		r.fill(2, 8000)
		r.cover()
		reads := 0
		fs.atRead = func() {
			reads++
			if reads == 1 {
				testkit.Must(t, r.log.DropBefore(r.log.Durable()))
			}
		}
		testkit.Must(t, r.log.Verify(1))
		mustEqual(t, r.log.Segments(), int64(1))
		if reads > 3 { // the header, the last byte, and the first frames
			t.Errorf("%d reads of a segment that has gone", reads)
		}
	})
}

// compressedLog has compressed segments, whose reads fs sees.
func compressedLog(t *testing.T, fs *watchedFS) *rig {
	r := newRig(t, (*aof.Options).Compressing, fs.wrap, func(o *aof.Options) { o.SegmentBytes = 128 << 10 })
	for r.log.Segments() < 3 {
		r.events(one, two)
	}
	r.cover()
	r.compress()
	return r
}

// firstSegmentPiece is the oldest segment as a backup sees it, and the index up to which that reads.
func (r *rig) firstSegmentPiece() (aof.Piece, uint64) {
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	return c.Pieces[slices.IndexFunc(c.Pieces, func(p aof.Piece) bool { return !p.IsCheckpoint() })], c.Index
}

// A commit may be waiting for that follower, and so may all who need Log.lookupMu.
func TestAFollowerDoesNotWaitForABackupOfCompressedSegments(t *testing.T) {
	t.Parallel()
	var fs watchedFS
	r := compressedLog(t, &fs)
	piece, index := r.firstSegmentPiece()
	mustEqual(t, []any{r.coldBytes() > 0, piece.Rewritten}, []any{true, false})

	var follower sync.WaitGroup
	var asked, served atomic.Bool
	fs.atRead = func() {
		if asked.Swap(true) {
			return
		}
		follower.Go(func() {
			defer served.Store(true)
			if _, _, err := r.log.Entry(piece.First, nil); err != nil {
				t.Error(err)
			}
		})
		if !testkit.Within(testkit.HangGuard, served.Load) {
			t.Error("the follower's entry waits for a throttled read")
		}
	}
	_, err := r.log.ReadPiece(piece.Name, piece.ID, make([]byte, aof.BlockBytes), aof.BlockBytes, index)
	follower.Wait()
	testkit.Must(t, err)
	mustEqual(t, asked.Load(), true)
}

// A compressed file is read twice: for its frames, and then for the checksum of all its bytes.
func TestScrubbingLetsGoOfARemovedCompressedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := compressedLog(t, &fs)
		first, reads := r.log.Verifiable()[0], 0
		fs.atRead = func() { reads++ }
		testkit.Must(t, r.log.Verify(first))

		const checksumReads = 3 // the table, the content, and the table's copy
		removedAt := reads - checksumReads + 1
		reads = 0
		fs.atRead = func() {
			reads++
			if reads == removedAt {
				testkit.Must(t, r.log.DropBefore(r.log.Durable()))
			}
		}
		testkit.Must(t, r.log.Verify(first))
		mustEqual(t, []any{slices.Contains(r.log.Verifiable(), first), len(r.log.Damaged())}, []any{false, 0})
		if reads > removedAt {
			t.Errorf("%d reads of a segment that has gone", reads-removedAt)
		}
	})
}

// Otherwise each part of a slow backup would read and decode a whole stripe, and be slow again.
func TestAStripeThatTookLongToReadIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var fs watchedFS
		r := compressedLog(t, &fs)
		piece, index := r.firstSegmentPiece()

		reads := 0
		fs.atRead = func() {
			reads++
			if reads == 1 {
				time.Sleep(aof.StripeKept)
			}
		}
		readsFor := func(block int64) int {
			before := reads
			_, err := r.log.ReadPiece(piece.Name, piece.ID, make([]byte, aof.BlockBytes), block*aof.BlockBytes, index)
			testkit.Must(t, err)
			synctest.Wait()
			return reads - before
		}
		first := readsFor(1)
		mustEqual(t, []any{first > 0, readsFor(2)}, []any{true, 0})
		time.Sleep(2 * aof.StripeKept)
		mustEqual(t, readsFor(3), first)
	})
}
