package aof_test

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// countingFS is the system's file system without syncs, which would make thousands of segments take minutes.
type countingFS struct {
	aof.FS
	open, read, mapped int
}

type countedFile struct {
	aof.File
	fs *countingFS
}

func (c *countingFS) Open(path string, mode disk.Mode) (aof.File, error) {
	if mode == disk.WriteThrough || mode == disk.CreateBlocks {
		mode = disk.Extend
	}
	f, err := c.FS.Open(path, mode)
	if err != nil {
		return nil, err
	}
	c.open++
	return countedFile{f, c}, nil
}

func (*countingFS) SyncDir(string) error { return nil }

func (countedFile) Sync() error { return nil }

func (f countedFile) Close() error {
	f.fs.open--
	return f.File.Close()
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.read += len(p)
	return f.File.ReadAt(p, off)
}

func (f countedFile) Map() ([]byte, error) {
	f.fs.mapped++
	return f.File.(disk.Mapper).Map()
}

func (f countedFile) Unmap(b []byte) error {
	f.fs.mapped--
	return f.File.(disk.Mapper).Unmap(b)
}

// writeWide makes a log in which each segment has one message of every partition, with checkpoints at its end.
func writeWide(t *testing.T, o aof.Options, segments, partitions int) {
	l, err := aof.Open(o, nil)
	testkit.Must(t, err)
	posts := make(chan func(), 16)
	sub := aof.NewPoolSubmitter(func(f func()) { posts <- f })
	defer sub.Close()
	w := l.NewWriter(sub, func() {})
	for i := range segments {
		l.Step()
		testkit.Must(t, w.Admit())
		b := record.NewBatch()
		b.Done = func(*record.Batch, error) {}
		for p := range uint32(partitions) {
			b.AppendRecord(record.Stream{Topic: 1, Partition: p}, uint64(i), &record.Record{Value: []byte("v")})
		}
		for w.Append(b); w.InFlight() > 0; {
			(<-posts)()
		}
		if i%16 == 0 || i >= segments-2 {
			testkit.Must(t, l.WriteCheckpoint(l.Durable(), nil))
		}
	}
	l.Step()
	mustEqual(t, l.Segments(), segments)
	testkit.Must(t, l.Close())
}

func TestTheSidecarOfAnotherSegmentIsUnmapped(t *testing.T) {
	fs := &countingFS{FS: aof.OS()}
	o := aof.Options{Dir: t.TempDir(), FS: fs, SegmentBytes: 68 << 10, TailBytes: 1}
	o.Manual()
	writeWide(t, o, 3, 1000)
	o.ReplayAfter = 3
	l, err := aof.Open(o, nil)
	testkit.Must(t, err)
	testkit.Must(t, fs.Rename(format.SidecarPath(o.Dir, 2), format.SidecarPath(o.Dir, 1)))
	_, err = l.ReadFrame(1, nil)
	testkit.Must(t, errors.Join(err, l.Close()))
	mustEqual(t, fs.mapped, 0)
}

// allButOneIn has every so many messages of partition 0 dead, as keys die all over a log.
type allButOneIn struct {
	aof.Floors
	step uint64
}

func (a allButOneIn) Count(s record.Stream, first, next uint64) uint64 {
	if s.Partition != 0 {
		return next - first
	}
	return next - first - (next/a.step - first/a.step)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The long form takes 2.5 GB of disk, and with -v shows heap and times.
func TestManySegmentsOfManyPartitions(t *testing.T) {
	testkit.Slow(t)
	const partitions, table = 1000, 96 + 1000*48 // bytes of a sidecar's head
	for _, segments := range testkit.BriefOrLong([]int{330}, []int{1000, 16_000}) {
		fs := &countingFS{FS: aof.OS()}
		o := aof.Options{Dir: t.TempDir(), FS: fs, SegmentBytes: 68 << 10, TailBytes: 1}
		o.Manual()
		writeWide(t, o, segments, partitions)
		tables := segments/64 + 66 // one for each summary, and those of the newest segments
		var l *aof.Log
		before, asked := liveHeap(), 0
		step := func(name string, readMax, askedMax int, do func()) {
			fs.read, asked = 0, 0
			began := time.Now()
			do()
			took := time.Since(began).Round(time.Millisecond)
			runs, _ := l.Held()
			t.Logf("%d segments, %s: %v, %d KiB read; heap %d MiB, %d runs, %d open files, %d mappings",
				segments, name, took, fs.read>>10, (liveHeap()-before)>>20, runs, fs.open, fs.mapped)
			if fs.read > readMax || asked > askedMax || runs > tables*partitions || fs.open > 8 || fs.mapped > 1024 {
				t.Errorf("that is too much, or %d questions about floors are", asked)
			}
		}
		floorAt := func(floor uint64) aof.Floors { return func(record.Stream) uint64 { asked++; return floor } }
		pass := func(live aof.Liveness, dropped int) func() {
			return func() {
				done, err := l.Reclaim(live, aof.ReclaimOptions{SampleBytes: 1 << 20})
				testkit.Must(t, err)
				mustEqual(t, done.Dropped, dropped)
			}
		}
		step("start", segments*(aof.BlockBytes+96)+tables*table*5/4, 0, func() {
			var err error
			o.ReplayAfter = uint64(segments)
			l, err = aof.Open(o, nil)
			testkit.Must(t, err)
		})
		step("a pass with nothing dead", table, tables*partitions, pass(floorAt(0), 0))
		step("a pass with a little dead everywhere", 65*table, 0, pass(allButOneIn{floorAt(0), 10}, 0))
		step("a pass that drops ten", 130*table, (tables+65)*partitions, pass(floorAt(10), 10))
		step("reading a partition", segments*(table+aof.BlockBytes), 0, func() {
			reader, n := l.NewReader(), 0
			defer reader.Close()
			_, err := reader.Read(one, 0, uint64(segments), true, func(record.Section) bool { n++; return true })
			testkit.Must(t, err)
			mustEqual(t, n, segments-10)
		})
		testkit.Must(t, l.Close())
	}
}
