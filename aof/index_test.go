package aof

import (
	"errors"
	"testing"

	"ayder/aof/internal/format"
	"ayder/internal/record"
)

func TestOffsetsOfAStreamMustGrow(t *testing.T) {
	var st *stream
	seg := &segment{Segment: &format.Segment{}}
	sec := record.Section{Type: record.SectionRecords, Base: 10, Count: 5}
	for base, want := range map[uint64]bool{14: false, 0: false, 10: false} {
		st = newIndex().getOrAdd(record.Stream{})
		st.add(seg, &sec, 0)
		next := sec
		next.Base = base
		if st.add(seg, &next, 64) != want {
			t.Errorf("base %d behind 10…14: want %v", base, want)
		}
	}
	next := sec
	next.Base = 15
	if !st.add(seg, &next, 64) || st.messages != 10 || len(st.spans) != 1 {
		t.Error("an offset that grows is refused")
	}
	if !st.attach(&segment{}, &format.StreamRun{First: 20, Next: 30}) ||
		st.attach(&segment{}, &format.StreamRun{First: 29, Next: 31}) {
		t.Error("attach goes by something else")
	}
}

func TestFindReturnsTheSpanThatHoldsOrFollows(t *testing.T) {
	st := newIndex().getOrAdd(record.Stream{})
	for _, r := range []*format.StreamRun{{First: 5, Next: 10}, {First: 10, Next: 20}, {First: 30, Next: 40}} {
		st.attach(&segment{}, r)
	}
	for offset, want := range map[uint64]uint64{0: 5, 5: 5, 9: 5, 10: 10, 19: 10, 20: 30, 39: 30} {
		if sp, ok := st.find(offset); !ok || sp.run.First != want {
			t.Errorf("offset %d: run from %d, want %d", offset, sp.run.First, want)
		}
	}
	if _, ok := st.find(40); ok {
		t.Error("found something behind the end")
	}
}

// An image that was given up while a reader came must not become the next segment's under its hands.
func TestImageIsNotAcquiredAfterItsEnd(t *testing.T) {
	var pool imagePool
	m, err := pool.fresh(BlockBytes)
	if err != nil {
		t.Fatal(err)
	}
	if !m.acquire() {
		t.Fatal("not acquired")
	}
	m.release()
	m.release()
	if m.acquire() {
		t.Error("acquired after the last release")
	}
	again, err := pool.fresh(BlockBytes)
	if err != nil {
		t.Fatal(err)
	}
	pool.unmap(again.reuse())
	if &again.mem[0] != &m.mem[0] || again == m {
		t.Error("memory was not used again, or the object was")
	}
	if m.acquire() {
		t.Error("the old object came to life with the new one")
	}
	again.release()
	pool.trim(0)
	if pool.mapped.Load() != 0 {
		t.Error("still mapped:", pool.mapped.Load())
	}
}

func TestImageReleasedTwiceIsABug(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	m := &image{pool: &imagePool{}}
	m.release()
}

// Of a segment that was cut off nobody makes a sidecar, and one that was open is closed to its readers.
func TestSidecarOfAGoneSegment(t *testing.T) {
	l := &Log{fs: OS(), dir: t.TempDir(), o: Options{}.withDefaults()}
	s := &segment{Segment: format.NewSegment(format.SegmentHeader{}, format.SegmentPath(l.dir, 1), 1)}
	newIndex().getOrAdd(record.Stream{}).add(s, &record.Section{Type: record.SectionRecords, Count: 1}, BlockBytes)
	s.Note(1, BlockBytes, 2*BlockBytes, 0)
	c := format.EncodeSidecar(s.Segment)
	s.side.Store(c)
	s.markRemoved()
	if _, err := c.MarkBefore(s.First); !errors.Is(err, format.ErrGone) {
		t.Error(err)
	}
	if _, err := c.From(s.Runs()[0], 0, make([]format.Entry, 0, 1), nil); !errors.Is(err, format.ErrGone) {
		t.Error(err)
	}
	s.side.Store(nil)
	if _, err := l.files.sidecar(s); !errors.Is(err, format.ErrGone) {
		t.Error(err)
	}
}
