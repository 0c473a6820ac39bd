package aof_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const (
	sharedStreams = 16
	sharedValue   = 1000
	sharedSection = record.SectionHeaderBytes + record.RecordHeaderBytes + sharedValue
	sharedTimeMs  = 1_700_000_000_000
)

func sharedStream(n int) record.Stream { return record.Stream{Topic: 3, Partition: uint32(n)} }

func sharedValueAt(s record.Stream, offset uint64) []byte {
	return fmt.Appendf(nil, "%-*s", sharedValue, fmt.Sprint(s, offset))
}

// shared is a log whose frames each have a record of every stream. The offsets below cold are in its first segment,
// which is only in its file.
type shared struct {
	*rig
	cold uint64
}

func newShared(t *testing.T, tune ...func(*aof.Options)) *shared {
	r := &shared{rig: newRig(t, slices.Insert(tune, 0, func(o *aof.Options) {
		o.SegmentBytes = 512 << 10
		o.FrameBytesMax = 32 << 10
		o.TailBytes = 1
	})...)}
	for offset := uint64(0); r.log.Segments() < 3; offset++ {
		b := record.NewBatch()
		b.TimeMs, b.Done = sharedTimeMs+offset, func(*record.Batch, error) {}
		for n := range sharedStreams {
			b.AppendRecord(sharedStream(n), offset, &record.Record{Value: sharedValueAt(sharedStream(n), offset)})
		}
		r.loops[0].w.Append(b)
		r.loops[0].sub.CompleteAll()
		r.values[b.Index] = sharedValueAt(sharedStream(0), offset)
		r.log.Step()
		if r.log.Segments() == 1 {
			r.cold++
		}
	}
	r.o.ReplayAfter = r.log.LastIndex() - 1
	return r
}

// scan reads the cold part of a stream from an offset, and compares what it is served. It returns how many bytes were
// read from the file for each of those.
func (r *shared) scan(n int, from uint64) (next uint64, amplification float64, err error) {
	reader := r.log.NewReader()
	before := r.log.Stats().ColdBytes.Load()
	s := sharedStream(n)
	defer reader.Close()
	next, err = reader.Read(s, from, r.cold, true, func(sec record.Section) bool {
		if !bytes.HasSuffix(sec.Body, sharedValueAt(s, sec.Base)) || sec.FrameMs != sharedTimeMs+sec.Base {
			r.t.Errorf("offset %d of %v at %d: %.60q", sec.Base, s, sec.FrameMs, sec.Body)
		}
		return true
	})
	return next, float64(r.log.Stats().ColdBytes.Load()-before) / float64((next-from)*sharedSection), err
}

func (r *shared) mustScan(n int, least, most float64) {
	r.t.Helper()
	if next, each, err := r.scan(n, 0); next != r.cold || err != nil || each < least || each > most {
		r.t.Fatalf("up to %d of %d, with %.2f bytes read for each: %v", next, r.cold, each, err)
	}
}

func (r *shared) mustPassCheck() {
	r.t.Helper()
	if report, err := repair.Check(r.fs, rigDir, nil); err != nil || !report.OK() || len(report.Warnings) > 0 {
		r.t.Fatalf("%+v %v", report, err)
	}
}

// changeSidecar restarts the log with another sidecar for its first segment.
func (r *shared) changeSidecar(change func(b []byte, entries int) []byte) {
	r.mustClose()
	b, _ := r.fs.Get(r.path(".idx", 0))
	b = change(b, int(binary.LittleEndian.Uint32(b[68:])))
	resealSidecar(b)
	r.fs.Put(r.path(".idx", 0), b)
	r.mustOpen()
}

type oddStreams struct{}

func (oddStreams) Count(s record.Stream, first, next uint64) uint64 {
	return (next - first) * uint64(s.Partition%2)
}

func (oddStreams) Alive(dst []aof.Range, s record.Stream, first, next uint64) []aof.Range {
	if s.Partition%2 == 0 {
		return dst
	}
	return append(dst, aof.Range{First: first, Next: next})
}

func TestColdReadTakesOnlyItsSections(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*shared){
		"as sealed": func(*shared) {},
		"restarted": func(r *shared) { r.reopen() },
		"sidecar rebuilt by a start": func(r *shared) {
			r.mustClose()
			testkit.Must(r.t, r.fs.Remove(r.path(".idx", 0)))
			r.mustOpen()
		},
		"sidecar rebuilt by a reader": func(r *shared) {
			r.mustClose()
			r.edit(r.path(".idx", 0), func(b []byte) { b[len(b)-5] ^= 1 })
			r.mustOpen()
		},
		"rewritten": func(r *shared) {
			testkit.Must(r.t, r.log.WriteCheckpoint(r.o.ReplayAfter, nil))
			testkit.Must(r.t, r.log.WriteCheckpoint(r.o.ReplayAfter+1, nil))
			if done, err := r.log.Reclaim(oddStreams{}, aof.ReclaimOptions{}); err != nil || done.Rewritten == 0 {
				r.t.Fatal(done, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newShared(t)
			prepare(r)
			r.mustScan(5, 1, 1)
			r.mustClose()
			r.mustPassCheck()
		})
	}
}

func TestSidecarWithoutSumsIsReadByFrames(t *testing.T) {
	r := newShared(t)
	r.changeSidecar(func(b []byte, entries int) []byte {
		b[8] = 1
		return b[:len(b)-12*entries]
	})
	r.mustScan(5, sharedStreams, 3*sharedStreams)
	r.mustClose()
	r.mustPassCheck()
}

func TestDamageInASectionIsNeverServed(t *testing.T) {
	t.Parallel()
	const frameBytes = record.FrameHeaderBytes + sharedStreams*sharedSection
	for _, at := range []int{0, 5, 16, 24, 28, 40, sharedSection - 1} {
		var told *aof.Damage
		r := newShared(t, func(o *aof.Options) { o.OnDamage = func(err error) { errors.As(err, &told) } })
		r.edit(r.path(".aof", 0), func(b []byte) {
			b[aof.BlockBytes+2*frameBytes+record.FrameHeaderBytes+5*sharedSection+at] ^= 1
		})
		r.mustScan(6, 1, 1)
		next, _, err := r.scan(5, 0)
		if !errors.Is(err, aof.ErrDamaged) || next != 2 || told == nil || told.Pos != aof.BlockBytes+2*frameBytes {
			t.Fatalf("byte %d: up to %d: %v, and told %v", at, next, err, told)
		}
		mustEqual(t, r.log.Damaged(), []uint64{1})
	}
}

func TestWrongSumOrEntryServesNothingElse(t *testing.T) {
	r := newShared(t)
	r.changeSidecar(func(b []byte, entries int) []byte {
		sums, each := b[len(b)-12*entries:], entries/sharedStreams
		list := b[len(b)-(16+12)*entries:]
		sums[4] ^= 1                                                 // the first of stream 0
		copy(list[16*each:][:16], list[2*16*each:])                  // stream 1 begins with the place of stream 2,
		copy(sums[12*each:][:12], sums[2*12*each:])                  // and with its sum
		binary.LittleEndian.PutUint32(sums[3*12*each:], 0xffff_ffff) // the size of the first of stream 3
		return b
	})
	r.mustScan(0, 1, 3)
	r.mustScan(3, 1, 40)
	mustEqual(t, len(r.log.Damaged()), 0)
	next, _, err := r.scan(1, 0)
	mustBe(t, err, aof.ErrDamaged)
	mustEqual(t, next, 0)
}

// observedFS counts the reads of its files, and the bytes that it is to fetch ahead.
type observedFS struct {
	aof.FS
	reads, prefetched atomic.Int64
}

type observedFile struct {
	aof.File
	fs *observedFS
}

func (o *observedFS) Prefetch(_ string, from, to int64) { o.prefetched.Add(to - from) }

func (o *observedFS) Open(path string, mode aof.Mode) (aof.File, error) {
	f, err := o.FS.Open(path, mode)
	if err != nil || mode != aof.ReadOnly {
		return f, err
	}
	return observedFile{f, o}, nil
}

func (f observedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.reads.Add(1)
	return f.File.ReadAt(p, off)
}

func TestDenseStreamIsReadInLargePieces(t *testing.T) {
	t.Parallel()
	fsys := &observedFS{}
	r := newRig(t, func(o *aof.Options) {
		fsys.FS = o.FS
		o.FS = fsys
		o.SegmentBytes = 1 << 20
		o.TailBytes = 1
	})
	r.fill(2, 1000)
	reader := r.log.NewReader()
	defer reader.Close()
	_, err := reader.Read(one, 0, 1000, true, func(record.Section) bool { return true })
	testkit.Must(t, err)
	reads, size := fsys.reads.Load(), r.log.Stats().ColdBytes.Load()
	if reads > 40 || size == 0 || size > 1<<20+64<<10 {
		t.Errorf("%d reads of %d bytes for 1,000 frames of 1,000", reads, size)
	}
}

// The value of a key is a read of one offset, in a section of any size.
func TestSingleRecordsFetchNothingAhead(t *testing.T) {
	fsys := &observedFS{}
	r := newRig(t, func(o *aof.Options) {
		fsys.FS = o.FS
		o.FS = fsys
		o.SegmentBytes = 4 << 20
		o.FrameBytesMax = 128 << 10
		o.TailBytes = 1
	})
	r.fill(2, 64<<10)
	reader := r.log.NewReader()
	defer reader.Close()
	for n := range uint64(40) {
		_, err := reader.Read(one, n*17%40, n*17%40+1, true, func(record.Section) bool { return true })
		testkit.Must(t, err)
	}
	mustEqual(t, r.log.Stats().ColdBytes.Load() > 40*64<<10, true)
	runtime.Gosched() // fetching has goroutines of its own
	mustEqual(t, fsys.prefetched.Load(), 0)
}

// A release that does not know a sidecar's version takes the last segment for open, appends to it, and leaves the
// sidecar where it is.
func TestSidecarHidesNothingThatAnOlderReleaseAppended(t *testing.T) {
	t.Parallel()
	for _, covered := range []bool{false, true} {
		r := newShared(t)
		if !r.log.Roll() {
			t.Fatal("not sealed")
		}
		r.log.Step()
		r.mustClose()
		sidecar := r.path(".idx", 2)
		r.edit(sidecar, func(b []byte) { b[8] += 10 })
		r.mustOpen()
		b := record.NewBatch()
		b.TimeMs, b.Done = 2*sharedTimeMs, func(*record.Batch, error) {}
		b.AppendRecord(sharedStream(sharedStreams), 0, &record.Record{})
		r.loops[0].w.Append(b)
		r.loops[0].sub.CompleteAll()
		r.values[b.Index] = nil
		r.mustClose()
		r.edit(sidecar, func(b []byte) { b[8] -= 10 })
		if report, err := repair.Check(r.fs, rigDir, nil); err != nil || !report.OK() {
			t.Errorf("%+v %v", report, err)
		}
		if covered {
			r.o.ReplayAfter = b.Index
		}
		r.mustOpen()
		mustEqual(t, r.log.LastIndex(), b.Index)
	}
}
