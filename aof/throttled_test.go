package aof_test

import (
	"strings"
	"testing"

	"ayder/aof"
	"ayder/internal/invariant"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

// hookedFS calls a function, once, when the next sidecar is about to be written.
type hookedFS struct {
	aof.FS
	atSidecar func()
}

func (h *hookedFS) wrap(o *aof.Options) { h.FS, o.FS = o.FS, h }

func (h *hookedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	if f := h.atSidecar; f != nil && strings.HasSuffix(path, ".idx.tmp") {
		h.atSidecar = nil
		f()
	}
	return h.FS.Open(path, mode)
}

func TestASpareWaitsNeitherForTheIndexerNorForZeros(t *testing.T) {
	var fs hookedFS
	r := newRig(t, byCommitSize, fs.wrap)
	r.put(smallFrame)
	r.log.Step()
	mustEqual(t, r.log.Roll(), true)
	mustEqual(t, r.log.SparesReady(), 0)
	fs.atSidecar = func() {
		r.log.UnderMaintenance(func() { mustEqual(t, zerosDuring(r, r.log.StepAllocator), 0) })
	}
	r.log.StepIndexer()
	mustEqual(t, r.log.SparesReady(), 1)
}

func TestATruncationOvertakesTheIndexer(t *testing.T) {
	var fs hookedFS
	x := newFollower(t, fs.wrap)
	fs.atSidecar = func() { x.cut(2) }
	for fs.atSidecar != nil {
		x.put(5000)
		x.log.Step()
	}
	for _, path := range x.fs.Paths() {
		if strings.Contains(path, ".idx") {
			t.Errorf("%s describes frames that were cut off", path)
		}
	}
	x.fill(3, 3000, true)
	x.verify()
	x.reopen()
	x.verify()
}

func TestSegmentsWithoutSidecarsDoNotFillTheMemory(t *testing.T) {
	r := newRig(t, func(o *aof.Options) { o.TailBytes = rigSegment })
	for r.loops[0].w.Admit() == nil && r.log.Segments() < 10 {
		r.put(3000)
		r.log.StepAllocator()
	}
	mustEqual(t, []any{r.log.Segments(), r.log.Urgent(slow.Index)}, []any{int64(3), true})
	r.log.Step()
	testkit.Must(t, r.loops[0].w.Admit())
}

func TestRestingUnderALockThatWritesNeedIsCaught(t *testing.T) {
	r := newRig(t)
	defer func() { mustEqual(t, recover() != nil, invariant.Enabled) }()
	r.log.UnderMaintenance(func() { r.log.Pauser(slow.Scrub)(0) })
}
