package aof_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// withoutTwo is a set after stream two has been deleted.
type withoutTwo struct{ set }

func (w withoutTwo) Count(s record.Stream, first, next uint64) uint64 {
	if s == two {
		return 0
	}
	return w.set.Count(s, first, next)
}

func (w withoutTwo) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	if s == two {
		return dst
	}
	return w.set.Alive(dst, s, first, next)
}

// sharedWithRepeats is repeats with half of the segment taken by incompressible messages of stream two.
func sharedWithRepeats(t *testing.T, messages int) (r *rig, live set) {
	r = newRig(t, withCompressedBatches, func(o *aof.Options) {
		o.SegmentBytes, o.FrameBytesMax = 1<<20, 128<<10
		o.TailBytes = 3 << 20
	})
	random := rand.NewChaCha8([32]byte{})
	noise := func(bytes int) []byte {
		b := make([]byte, bytes)
		_, _ = random.Read(b) // it never fails
		return b
	}
	for l := r.loops[0]; r.next[two] < uint64(messages); r.next[two]++ {
		r.log.Step()
		testkit.Must(t, l.w.Admit())
		b := l.batch()
		value := fmt.Appendf(nil, "%v %d %s", two, r.next[two], noise(480<<10/messages))
		b.AppendRecord(two, r.next[two], &record.Record{Value: value})
		b.Done = func(_ *record.Batch, err error) { testkit.Must(t, err) }
		l.w.Append(b)
		l.sub.CompleteAll()
	}
	r.batches(1, 12, func() []byte { return noise(70 << 10) })
	return r, func(offset uint64) bool { return offset%2 == 0 }
}

// Sections that are dead as a whole can always go, whatever the others would become.
func TestASegmentThatWouldGrowStillLosesADeletedTopic(t *testing.T) {
	t.Parallel()
	for name, messages := range map[string]int{"a few large messages": 4, "many messages": 60} {
		t.Run(name, func(t *testing.T) {
			r, live := sharedWithRepeats(t, messages)
			r.reclaim(live)
			before := r.bytesOf(".aof")
			for range 3 {
				r.reclaim(withoutTwo{live})
			}
			if freed := before - r.bytesOf(".aof"); freed < 400<<10 {
				t.Errorf("deleting 480 KiB of a segment of 1 MiB has freed %d bytes", freed)
			}
		})
	}
}
