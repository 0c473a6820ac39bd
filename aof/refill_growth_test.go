package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

// replicasOfBatches returns two logs of the same compressed batches, of which the second has compacted them.
func replicasOfBatches(t *testing.T) (r, compacted *rig) {
	replica := func() *rig {
		r := newRig(t, withCompressedBatches, roomySegments, func(o *aof.Options) { o.Refillable = true })
		r.batches(1, 600, spaces)
		return r
	}
	r, compacted = replica(), replica()
	compacted.reclaim(scattered)
	return r, compacted
}

// The other replica has compacted the segment's compressed batches, and keeps the rest in several cold files.
func TestARefillOfCompactedBatchesTakesNoMoreSpace(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, damage := range map[string]func(r *rig){
		"a missing file": func(r *rig) { r.fs.Delete(r.segment(1)) },
		"all frames":     func(r *rig) { r.edit(r.segment(1), func(b []byte) { clear(b[aof.BlockBytes:]) }) },
	} {
		t.Run(name, func(t *testing.T) {
			r, compacted := replicasOfBatches(t)
			before := r.bytesOf(".aof")
			r.mustClose()
			damage(r)
			r.mustOpen()
			r.verifyAll()
			testkit.Must(t, r.refill(compacted))
			r.mustHave(scattered)
			if after := r.bytesOf(".aof"); after > before {
				t.Errorf("from %d to %d bytes, with a segment of %d; the other replica has %d",
					before, after, r.largestPiece(), compacted.bytesOf(".aof"))
			}
		})
	}
}
