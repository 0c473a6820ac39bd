package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

// Without Options.ColdBefore, the time for another attempt must come all the same.
func TestAGrownSegmentIsCompressedOnceItsCopyFits(t *testing.T) {
	t.Parallel()
	upgraded := false
	r := newRig(t, withCompressedBatches, roomySegments, func(o *aof.Options) {
		o.CompressedBatches = func() bool { return upgraded }
	})
	r.batches(1, 600, spaces)
	mustEqual(t, len(r.erase(scattered)), 0)
	r.log.Step()
	r.fs.Delete(rigDir + "/log.reserve") // the rewrite has used it up
	r.fs.SetSpace(0)
	r.fill(r.log.Segments()+1, 8000)
	mustBe(t, r.loops[0].w.Admit(), aof.ErrNoSpace)

	upgraded = true
	pass := func() aof.Reclaimed {
		done, err := r.log.Reclaim(floors{}.live(), aof.ReclaimOptions{CompressFor: 1 << 62})
		testkit.Must(t, err)
		r.log.Step()
		return done
	}
	mustEqual(t, aof.NoSpace(pass().NotCompressed), true)
	for range r.log.Segments() { // a full disk has a pass every second
		pass()
	}
	r.fs.SetSpace(2 * r.o.SegmentBytes)
	for range r.log.Segments() {
		pass()
	}
	mustBe(t, r.loops[0].w.Admit(), nil)
}
