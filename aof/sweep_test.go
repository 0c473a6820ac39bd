package aof_test

import (
	"bytes"
	"errors"
	"runtime"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// sweep reads the first streams from offset 3 to just beyond the cold segment, and expects every record once.
func (r *shared) sweep(streams int) map[record.Stream]*aof.Cursor {
	cursors := map[record.Stream]*aof.Cursor{}
	for n := range streams {
		s, next := sharedStream(n), uint64(3)
		cursors[s] = &aof.Cursor{Next: next, End: r.cold + 1, Visit: func(sec record.Section) {
			if !bytes.HasSuffix(sec.Body, sharedValueAt(s, next)) || sec.FrameMs != sharedTimeMs+next {
				r.t.Errorf("offset %d of %v at %d: %.60q", next, s, sec.FrameMs, sec.Body)
			}
			next++
		}}
	}
	r.log.Sweep(cursors, false)
	return cursors
}

func TestASweepReadsASharedFileOnceAndFetchesNothingAhead(t *testing.T) {
	fsys := &observedFS{}
	r := newShared(t, func(o *aof.Options) {
		fsys.FS = o.FS
		o.FS = fsys
		o.SegmentBytes = 4 << 20
	})
	for _, c := range r.sweep(sharedStreams) {
		testkit.Must(t, c.Err)
		mustEqual(t, c.Next, c.End)
	}
	if reads := fsys.reads.Load(); reads > 100 {
		t.Errorf("%d reads for %d sections", reads, r.cold*sharedStreams)
	}
	runtime.Gosched() // fetching has goroutines of its own
	mustEqual(t, fsys.prefetched.Load(), 0)
}

func TestASweepOfFewStreamsReadsOnlyThose(t *testing.T) {
	r := newShared(t)
	mustEqual(t, r.sweep(1)[sharedStream(0)].Next, r.cold+1)
	mustEqual(t, r.log.Stats().ColdBytes.Load() <= r.cold*sharedSection, true)
}

func TestDamageEndsASweepOnlyForItsStream(t *testing.T) {
	r := newShared(t)
	r.mustClose()
	r.edit(r.path(".aof", 0), func(b []byte) { b[bytes.Index(b, sharedValueAt(sharedStream(5), 9))] ^= 1 })
	r.mustOpen()
	for s, c := range r.sweep(sharedStreams) {
		if hit := s == sharedStream(5); errors.Is(c.Err, aof.ErrDamaged) != hit || (c.Next < c.End) != hit {
			t.Errorf("%v has come to %d: %v", s, c.Next, c.Err)
		}
	}
}
