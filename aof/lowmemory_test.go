package aof_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/record"
	"ayder/test/testkit"
)

func lowMemory(o *aof.Options) {
	o.LowMemory = true
	o.SegmentBytes = rigSegment
	o.TailBytes = rigSegment
}

func largeSegments(o *aof.Options) { o.SegmentBytes = 8 * rigSegment }

func TestLowMemorySealsLargeSegment(t *testing.T) {
	r := newRig(t, largeSegments)
	for range 20 {
		r.put(5000)
	}
	r.crash()
	lowMemory(&r.o)
	r.mustOpen()
	mustEqual(t, r.log.ImageBytes(), r.log.SparesReady()*rigSegment)
	r.put(5000)
	mustEqual(t, r.log.Segments(), 2)
	r.crash()
	r.mustOpen()
	mustEqual(t, r.log.LastIndex(), 21)
	r.read(one, 21)
}

func TestLowMemoryKeepsNoImageForReuse(t *testing.T) {
	r := newRig(t, lowMemory)
	r.fill(5, 4096)
	mustEqual(t, r.log.ImageBytes(), (r.log.SparesReady()+1)*rigSegment)
}

// openRunning opens a log with its goroutines, and returns a function that appends a message and waits for it.
func openRunning(t *testing.T, o aof.Options) (l *aof.Log, put func(size int)) {
	o.Dir, o.FS = rigDir, aoftest.NewMemFS(1)
	l, err := aof.Open(o, nil)
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, l.Close()) })
	thread, offset := l.NewThread(aof.ThreadOptions{OpenMax: 1}), uint64(0)
	return l, func(size int) {
		b := record.NewBatch()
		b.AppendRecord(one, offset, &record.Record{Value: make([]byte, size)})
		offset++
		testkit.Must(t, thread.Append([]*record.Batch{b}))
		thread.WaitDurable(b.Index)
	}
}

func TestLowMemoryFreesImagesDuringSlowCheckpoint(t *testing.T) {
	checkpoint := make(chan struct{})
	defer close(checkpoint)
	o := aof.Options{FrameBytesMax: rigFrame, OnSealed: func(uint64) { <-checkpoint }}
	lowMemory(&o)
	l, put := openRunning(t, o)
	for l.Segments() < 20 {
		put(7000)
	}
	testkit.Eventually(t, "few images are left", func() bool { return l.ImageBytes() <= 6*rigSegment })
}

// A spare that is merely allocated is ready before the last commit of the full segment has ended.
func TestLowMemoryFreesImageAfterQuickSpare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checkpoint := make(chan struct{})
		o := aof.Options{Dir: rigDir, FS: aoftest.NewMemFS(1), FrameBytesMax: rigFrame, Unpaced: true}
		o.OnSealed = func(uint64) { <-checkpoint }
		lowMemory(&o)
		l, err := aof.Open(o, nil)
		testkit.Must(t, err)
		defer l.Close()
		defer close(checkpoint)
		sub := &aoftest.Submitter{}
		w := l.NewWriter(sub, func() {})
		for offset := uint64(0); l.Segments() < 3; offset++ {
			if sub.Held() == 2 {
				sub.Complete(0)
				w.Flush()
			}
			time.Sleep(time.Minute)
			b := record.NewBatch()
			b.Done = func(*record.Batch, error) {}
			b.AppendRecord(one, offset, &record.Record{Value: make([]byte, 7000)})
			testkit.Must(t, w.Admit())
			w.Append(b)
		}
		time.Sleep(time.Minute)
		mustEqual(t, sub.Held(), 2)
		sub.CompleteAll()
		time.Sleep(time.Minute)
		mustEqual(t, l.ImageBytes(), (l.SparesReady()+1)*rigSegment)
	})
}

func TestLowMemoryReaderGivesLargeFrameUp(t *testing.T) {
	t.Parallel()
	const size = 3 << 20
	l, put := openRunning(t, aof.Options{LowMemory: true, SegmentBytes: 4 << 20, TailBytes: 1})
	put(size)
	put(size)
	reader := l.NewReader()
	defer reader.Close()
	testkit.Eventually(t, "the frame is read from its file once more", func() bool {
		_, err := reader.Read(one, 0, 1, true, func(record.Section) bool { return true })
		testkit.Must(t, err)
		return l.Stats().FramesRead.Load() >= 2
	})
}

// pausedSpares lets the first spare be made, and makes the others wait.
type pausedSpares struct {
	aof.FS
	made           atomic.Int32
	paused, resume chan struct{}
}

func (p *pausedSpares) Open(path string, mode aof.Mode) (aof.File, error) {
	if mode == aof.CreateBlocks && p.made.Add(1) == 2 {
		close(p.paused)
		<-p.resume
	}
	return p.FS.Open(path, mode)
}

// A sync that has failed may succeed the next time, without having stored anything.
func TestLowMemoryStopsAtFailedSyncOfName(t *testing.T) {
	disk := aoftest.NewMemFS(1)
	fs := &pausedSpares{FS: disk, paused: make(chan struct{}), resume: make(chan struct{})}
	o := aof.Options{Dir: rigDir, FS: fs, FrameBytesMax: rigSegment / 2}
	lowMemory(&o)
	l, err := aof.Open(o, nil)
	testkit.Must(t, err)
	defer l.Close()
	thread, b := l.NewThread(aof.ThreadOptions{OpenMax: 1}), record.NewBatch()
	<-fs.paused
	b.AppendRecord(one, 0, &record.Record{})
	testkit.Must(t, thread.Append([]*record.Batch{b}))
	thread.WaitDurable(b.Index)
	disk.FailSync(1)
	close(fs.resume)
	testkit.Eventually(t, "the log has failed", func() bool { return l.Err() != nil })
}
