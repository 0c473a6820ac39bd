package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

func (r *rig) segmentPieces() (pieces []aof.Piece) {
	c, err := r.log.Contents(nil)
	testkit.Must(r.t, err)
	for _, p := range c.Pieces {
		if !p.IsCheckpoint() {
			pieces = append(pieces, p)
		}
	}
	return pieces
}

// A segment with a new id is uploaded again by every backup, and the states before it can no longer be restored.
func TestARestartDoesNotReplaceASegmentThatWouldGrow(t *testing.T) {
	t.Parallel()
	r, live := repeats(t)
	r.reclaim(live)
	before := r.segmentPieces()[0]
	r.mustClose()
	r.mustOpen()
	r.reclaim(live)
	mustEqual(t, r.segmentPieces()[0], before)
}

// A missing file has no sound frames to give up, so nothing speaks against ending the new one at a segment's size.
func TestARefillOfCompactedBatchesMakesNoHugeSegment(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r, compacted := replicasOfBatches(t)
	r.mustClose()
	r.fs.Delete(r.segment(1))
	r.mustOpen()
	testkit.Must(t, r.refill(compacted))
	r.reclaim(scattered)
	if size := r.largestPiece(); size > 4*r.o.SegmentBytes {
		t.Errorf("a restore or a follower needs %d bytes for one segment, and %d for the other replica's",
			size, compacted.largestPiece())
	}
}
