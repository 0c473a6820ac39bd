package aof_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

const (
	batchStreams = 16
	batchRecords = 200
	batchBytes   = batchRecords * (record.RecordHeaderBytes + 400)
	batchesEach  = 2
)

func batchValue(s record.Stream, offset uint64) []byte {
	return fmt.Appendf(nil, "%200d%200d", s.Partition, offset)
}

// withBatches returns a log with compressed batches in each of some partitions, and a reader.
func withBatches(t *testing.T, each, cacheBytes int) (*aof.Log, *aof.Reader) {
	r := newRig(t, func(o *aof.Options) {
		o.SegmentBytes, o.TailBytes = 1<<20, 2<<20
		o.FrameBytesMax, o.ExpandedBytes = 32<<10, cacheBytes
	})
	l := r.loops[0]
	for n := range uint32(batchStreams * each) {
		s, base := record.Stream{Topic: 1, Partition: n % batchStreams}, uint64(n/batchStreams*batchRecords)
		c, _ := recordbatch.Compress(recordbatch.Snappy, batchRecords, func(i int) *record.Record {
			return &record.Record{Value: batchValue(s, base+uint64(i))}
		})
		mustBe(t, l.w.Admit(), nil)
		b := l.batch()
		b.AppendCompressed(s, base, &c)
		b.Done = func(_ *record.Batch, err error) { mustBe(t, err, nil) }
		l.w.Append(b)
		l.sub.CompleteAll()
	}
	return r.log, r.log.NewReader()
}

// readBatches checks the records of a partition from an offset on, and stops the read once it has so many.
func readBatches(t *testing.T, r *aof.Reader, partition uint32, from, count uint64, block bool) error {
	s, at := record.Stream{Topic: 1, Partition: partition}, from
	next, err := r.Read(s, from, batchesEach*batchRecords, block, func(sec record.Section) bool {
		if sec.Base > at || (at > from && sec.Base < at) {
			t.Fatalf("offset %d follows %d", sec.Base, at)
		}
		var m record.Record
		it := sec.Records()
		for it.Skip(int(at - sec.Base)); it.Read(&m); at++ {
			if at < from+count && !bytes.Equal(m.Value, batchValue(s, at)) {
				t.Fatalf("offset %d has %s", at, bytes.Fields(m.Value))
			}
		}
		mustEqual(t, at, sec.Base+uint64(sec.Count))
		return at < from+count
	})
	if next != at || (err == nil && at < from+count) {
		t.Fatalf("a read of %d from %d has come to %d, and says %d", count, from, at, next)
	}
	return err
}

func TestSmallPagesOfMoreBatchesThanTheCacheHolds(t *testing.T) {
	log, r := withBatches(t, batchesEach, batchStreams*batchBytes*2/3)
	for offset := range uint64(batchesEach * batchRecords) {
		for p := range uint32(batchStreams) {
			mustBe(t, readBatches(t, r, p, offset, 1, true), nil)
		}
	}
	if times := log.Expanded().ExpandedBytes / (batchStreams * batchesEach * batchBytes); times > 5 {
		t.Errorf("each batch was decompressed %d times", times)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		mustBe(t, readBatches(t, r, random.Uint32N(batchStreams), random.Uint64N(300), 1+random.Uint64N(99), true), nil)
	}
}

func TestEachOfSeveralReadersOfABatchCostsAboutAsMuchAsOne(t *testing.T) {
	t.Parallel()
	const steps = batchRecords / 2
	costOfARead := func(starts ...uint64) uint64 {
		log, r := withBatches(t, batchesEach, batchStreams*batchBytes*2/3)
		for step := range uint64(steps) {
			for _, start := range starts {
				for p := range uint32(batchStreams) {
					mustBe(t, readBatches(t, r, p, start+step, 1, true), nil)
				}
			}
		}
		return log.Expanded().ExpandedBytes / uint64(len(starts)*steps*batchStreams)
	}
	alone := costOfARead(0)
	for _, c := range []struct {
		starts []uint64
		times  uint64
	}{
		{[]uint64{0, 100}, 2},
		{[]uint64{0, 33, 66, 99}, 2},
		{[]uint64{110, 125, 140, 155, 170, 185}, 4}, // they go on to the next batch, so twice as many share the cache
	} {
		if cost := costOfARead(c.starts...); cost > c.times*alone {
			t.Errorf("with readers at %v, a read decompresses %d bytes instead of %d", c.starts, cost, alone)
		}
	}
}

func TestALoopDecompressesLittleForAllPartitionsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := withBatches(t, batchesEach, 0)
		mustBe(t, readBatches(t, r, 0, 0, 1, false), nil)
		mustBe(t, readBatches(t, r, 1, 0, 1, false), aof.ErrCold)
		mustBe(t, readBatches(t, r, 0, 1, 1, false), nil)
		time.Sleep(time.Millisecond)
		mustBe(t, readBatches(t, r, 1, 0, 1, false), nil)
		r.OffLoop = true
		mustBe(t, readBatches(t, r, 2, 0, 2*batchRecords, false), nil)
	})
}

// A consumer has left a cropped batch in the cache, at whose end the sweep pauses.
func TestASweepVisitsEachRecordOfABatchOnce(t *testing.T) {
	const each, last = 4, 3 * batchRecords
	log, r := withBatches(t, each, batchStreams*batchBytes*2/3)
	for p := range uint32(batchStreams) {
		s := record.Stream{Topic: 1, Partition: p}
		_, err := r.Read(s, last, last+1, true, func(record.Section) bool { return false })
		mustBe(t, err, nil)
	}
	s, at := record.Stream{Topic: 1}, uint64(0)
	c := &aof.Cursor{End: each * batchRecords, Visit: func(sec record.Section) {
		mustEqual(t, sec.Base, at)
		var m record.Record
		for it := sec.Records(); it.Read(&m); at++ {
			mustEqual(t, string(m.Value), string(batchValue(s, at)))
		}
	}}
	log.Sweep(map[record.Stream]*aof.Cursor{s: c}, true)
	mustEqual(t, at, c.End)
}
