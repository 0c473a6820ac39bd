package aof_test

import (
	"testing"

	"ayder/aof"
	"ayder/aof/aoftest"
)

// A start trusts the sidecar of a damaged segment. Without it, the start reads the segment, and finds the damage.
func TestPowerLossWhileADamagedSegmentIsDropped(t *testing.T) {
	t.Parallel()
	for step := 1; ; step++ {
		s := &stepFS{MemFS: aoftest.NewMemFS(uint64(step)), left: forever}
		r := newRig(t, func(o *aof.Options) { o.FS = s })
		r.fs = s.MemFS
		r.fill(6, 5000)
		r.log.Step()
		r.cover()
		r.mustClose()
		r.edit(r.segment(16), flip(inFrame(2)))
		r.mustOpen()
		s.left = step
		if _, err := r.log.Reclaim(floors{one: aof.AllDead}.live(), aof.ReclaimOptions{}); err == nil {
			return
		}
		r.log.Abandon()
		s.left = forever
		if err := r.open(); err != nil {
			t.Errorf("after step %d: %v", step, err)
		}
	}
}
