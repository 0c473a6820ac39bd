package aof_test

import (
	"testing"

	"ayder/aof"
)

func TestPagesAreReadyAheadOfTheWriters(t *testing.T) {
	t.Parallel()
	const (
		segment = 4 << 20
		value   = 60 << 10
		ahead   = 1 << 20
	)
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes = segment
		o.FrameBytesMax = 2 * value
		o.LowMemory = true
	})
	wakes := 0
	for range 2 * segment / value {
		r.put(value)
		if r.log.StepPrefaulter() {
			wakes++
		}
		if end, ready := r.log.Prefaulted(); ready < min(end+ahead/2, segment) || ready > end+2*ahead {
			t.Fatalf("the log ends at %d, and pages are ready up to %d", end, ready)
		}
		r.log.Step()
	}
	if wakes > 2*segment/(ahead/2) {
		t.Errorf("it was woken %d times", wakes)
	}
}

func TestSmallFramesTakeTheirOwnPages(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 100 {
		r.put(smallFrame)
		mustEqual(t, r.log.StepPrefaulter(), false)
	}
}
