package aof_test

import (
	"fmt"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

func (r *rig) hasScratch() bool { return strings.Contains(fmt.Sprint(r.fs.Paths()), "compaction.tmp") }

func TestAStartRemovesAScratchFile(t *testing.T) {
	r := newRig(t)
	r.put(1000)
	_, err := r.log.NewScratch().WriteAt([]byte("keys"), 0)
	testkit.Must(t, err)
	mustEqual(t, r.hasScratch(), true)
	r.kill()
	r.mustOpen()
	mustEqual(t, r.hasScratch(), false)
}

func TestAScratchFileLeavesTheLogItsSpace(t *testing.T) {
	r := newRig(t)
	piece := make([]byte, r.o.SegmentBytes/4)
	for _, segments := range []int64{6, 20} {
		testkit.Must(t, r.log.FinishRemovals())
		free := segments * r.o.SegmentBytes
		r.fs.SetSpace(free)
		s := r.log.NewScratch()
		var size int64
		var err error
		for ; err == nil; size += int64(len(piece)) {
			_, err = s.WriteAt(piece, size)
		}
		left, _ := r.fs.Space(r.o.Dir)
		if !aof.NoSpace(err) || size < free/4 || int64(left) < free/2-int64(len(piece)) {
			t.Errorf("%v after %d bytes, with %d of %d left", err, size, left, free)
		}
		s.Remove()
		mustEqual(t, r.hasScratch(), false)
	}
}
