package aof_test

import (
	"bytes"
	"fmt"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
)

const readSegment = 1 << 20

// thirdAlive has two sealed segments, in which every third frame is of stream two. Stream one is to die.
func thirdAlive(t *testing.T, tailBytes int64) *rig {
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes, o.FrameBytesMax = readSegment, 64<<10
		o.TailBytes = tailBytes
	})
	for i := 0; r.log.Segments() < 3; i++ {
		r.add(0, []record.Stream{two, one, one}[i%3], 20_000)
		r.finishAll()
		r.log.Step()
	}
	r.cover()
	return r
}

func TestARewriteReadsOnlyWhatStays(t *testing.T) {
	t.Parallel()
	for tailBytes, most := range map[int64]int64{1: 2 * readSegment * 2 / 5, 8 * readSegment: readSegment / 16} {
		r := thirdAlive(t, tailBytes)
		before := r.fs.Traffic()
		mustEqual(t, r.reclaim(floors{one: aof.AllDead}.live()).Rewritten, 2)
		if read := r.fs.Traffic().Sub(before).ReadBytes; read > most {
			t.Errorf("with a tail of %d bytes, %d were read, want at most %d", tailBytes, read, most)
		}
		r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
	}
}

func TestARewriteDoesWithoutADamagedSidecar(t *testing.T) {
	t.Parallel()
	r := thirdAlive(t, 1)
	r.edit(r.sidecar(1), func(b []byte) { clear(b[len(b)/2:]) })
	mustEqual(t, r.reclaim(floors{one: aof.AllDead}.live()).Rewritten, 2)
	r.reopenAndExpect(map[record.Stream][]uint64{two: from(0, r.next[two])})
}

func TestARewriteSkipsNoDamagedFrameThatIsAlive(t *testing.T) {
	t.Parallel()
	r := thirdAlive(t, 1)
	r.edit(r.segment(1), func(b []byte) { b[bytes.Index(b, []byte("{2 7} 5"))+100] ^= 1 })
	r.reclaim(floors{one: aof.AllDead}.live())
	mustEqual(t, r.log.Damaged(), "[1]")
}

// One section that is alive keeps its frame, whichever stream it has.
func TestARewriteReadsFramesThatArePartlyAlive(t *testing.T) {
	t.Parallel()
	for dead, alive := range map[record.Stream]record.Stream{one: two, two: one} {
		r := newRig(t, func(o *aof.Options) {
			o.SegmentBytes, o.FrameBytesMax = readSegment, 64<<10
			o.TailBytes = 1
		})
		for r.log.Segments() < 2 {
			r.events(one, two)
			r.many(dead, 3, 10_000)
		}
		r.cover()
		mustEqual(t, r.reclaim(floors{dead: aof.AllDead}.live()).Rewritten, 1)
		r.reopenAndExpect(map[record.Stream][]uint64{alive: from(0, r.next[alive])})
	}
}

// A disk that writes to the wrong place leaves a frame whose checksum holds.
func TestARewriteNoticesAnotherFrameInThePlaceOfALiveOne(t *testing.T) {
	t.Parallel()
	r := thirdAlive(t, 1)
	r.edit(r.segment(1), func(b []byte) {
		frame := func(s record.Stream) []byte {
			const headerBytes = record.FrameHeaderBytes + record.SectionHeaderBytes + record.RecordHeaderBytes
			return b[bytes.Index(b, fmt.Appendf(nil, "%v 5.", s))-headerBytes:][:20_000]
		}
		copy(frame(two), frame(one))
	})
	r.reclaim(floors{one: aof.AllDead}.live())
	mustEqual(t, r.log.Damaged(), "[1]")
}
