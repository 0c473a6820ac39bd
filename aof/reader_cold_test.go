package aof_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/internal/cold"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestALateTimerLeavesAStripeThatWasJustRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := compressedLog(t, new(watchedFS))
		piece, index := r.firstSegmentPiece()
		_, err := r.log.ReadPiece(piece.Name, piece.ID, make([]byte, aof.BlockBytes), aof.BlockBytes, index)
		testkit.Must(t, err)
		r.log.ExpireStripes()
		mustEqual(t, r.log.StripeBytes() > 0, true)
		time.Sleep(2 * aof.StripeKept)
		mustEqual(t, r.log.StripeBytes(), int64(0))
	})
}

func TestStripesKeepToTheirMemory(t *testing.T) {
	t.Parallel()
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const stripes, stripeBytes = 3, 4 << 20
		r := newRig(t, (*aof.Options).Compressing, func(o *aof.Options) {
			o.SegmentBytes, o.FrameBytesMax = stripes*stripeBytes, 128<<10
			o.LowMemory = true
		})
		l, value := r.loops[0], bytes.Repeat([]byte("v"), 100_000)
		for ; r.log.Segments() < 2; r.next[one]++ {
			testkit.Must(t, l.w.Admit())
			b := l.batch()
			b.Done = func(_ *record.Batch, err error) { testkit.Must(t, err) }
			b.AppendRecord(one, r.next[one], &record.Record{Value: value})
			l.w.Append(b)
			l.sub.CompleteAll()
			r.log.Step()
		}
		r.cover()
		r.compress()
		piece, index := r.firstSegmentPiece()
		wantKept := func(n int64) {
			t.Helper()
			if got := r.log.StripeBytes(); got < n*stripeBytes || got > n*cold.StripeMemoryBytes {
				t.Errorf("%d KiB are kept, for %d stripes", got>>10, n)
			}
		}
		for _, n := range []int64{2, 0, 1} {
			_, err := r.log.ReadPiece(piece.Name, piece.ID, make([]byte, 1), n*stripeBytes+stripeBytes/2, index)
			testkit.Must(t, err)
		}
		wantKept(1)
		for _, n := range []uint64{100, 20, 60} { // a stripe has 42 frames
			_, _, err := r.log.Entry(piece.First+n, nil)
			testkit.Must(t, err)
		}
		wantKept(1 + 2)
	})
}
