package pacing_test

import (
	"sync/atomic"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
	"ayder/test/testkit"
)

const (
	pieceTime  = 400 * time.Microsecond
	commitTime = 200 * time.Microsecond
	piece      = pacing.PieceBytesMin
)

// rig is a budget in simulated time, which passes only while a job works or rests.
type rig struct {
	*pacing.Budget
	fs *aoftest.MemFS

	now, growth   atomic.Int64
	urgent, short atomic.Bool

	// The producer commits once in each rest.
	producing      bool
	commitBytes    int64
	bytesPerSecond int64
	rested         time.Duration
}

func newRig(t *testing.T) *rig {
	r := &rig{fs: aoftest.NewMemFS(1), commitBytes: disk.BlockBytes}
	r.Budget = pacing.New(pacing.Options{
		FS: r.fs, Writing: func() bool { return false }, Growth: r.growth.Load, ShortOfSpace: r.short.Load,
		Urgent: func(slow.Task) bool { return r.urgent.Load() }, OnFailure: func(err error) { t.Error(err) },
	})
	t.Cleanup(r.Close)
	r.now.Store(int64(time.Hour))
	r.SetClock(func() time.Duration { return time.Duration(r.now.Load()) }, func(d time.Duration) {
		r.rested += d
		r.pass(d)
		if r.producing {
			r.NoteCommit(min(commitTime, d/2), r.commitBytes)
		}
	})
	return r
}

func (r *rig) pass(d time.Duration) {
	r.now.Add(int64(d))
	r.growth.Add(r.bytesPerSecond * int64(d) / int64(time.Second))
}

func (r *rig) startProducer() {
	r.producing = true
	for range 100 {
		r.pass(time.Millisecond)
		r.NoteCommit(commitTime, r.commitBytes)
	}
}

// work runs pieces, each of which delays a commit by so much. It returns the share of the time that they have taken.
func (r *rig) work(j *pacing.Job, pieces int, delay time.Duration) float64 {
	began := r.now.Load()
	for range pieces {
		_ = j.Piece(piece, func() error {
			r.pass(pieceTime)
			if r.producing {
				r.NoteCommit(commitTime+delay, r.commitBytes)
			}
			return nil
		})
	}
	return float64(pieces) * float64(pieceTime) / float64(r.now.Load()-began)
}

func TestNoRestWithoutAProducer(t *testing.T) {
	r := newRig(t)
	mustNotRest := func(when string) {
		t.Helper()
		r.rested = 0
		j := r.Job(slow.Scrub)
		r.work(j, 100, 0)
		r.pass(time.Second)
		j.Pause(0)
		if r.rested > 0 {
			t.Errorf("%s: it has rested for %v", when, r.rested)
		}
	}
	mustNotRest("before the first commit")
	r.startProducer()
	r.producing = false
	r.pass(pacing.QuietAfter)
	mustNotRest("after the last commit")
	r.startProducer()
	r.Lift()
	mustNotRest("at the end")
}

func TestWorkBacksOffWhileCommitsSuffer(t *testing.T) {
	r := newRig(t)
	r.startProducer()
	j := r.Job(slow.Scrub)
	for _, c := range []struct {
		delay       time.Duration
		least, most float64
	}{{0, 0.35, 0.5}, {commitTime, 0.08, 0.15}, {time.Second, 0.05, 0.07}, {0, 0.35, 0.5}} {
		r.work(j, 100, c.delay)
		if share := r.work(j, 1000, c.delay); share < c.least || share > c.most {
			t.Errorf("commits are late by %v, and work takes %.2f of the time", c.delay, share)
		}
	}
	if u := r.Usage()[slow.Scrub]; u != (pacing.Usage{Bytes: 4 * 1100 * piece}) {
		t.Errorf("%+v", u)
	}
}

func TestTasksShareOneBudget(t *testing.T) {
	r := newRig(t)
	r.startProducer()
	scrub, compression := r.Job(slow.Scrub), r.Job(slow.Compression)
	began := r.now.Load()
	for range 100 {
		r.work(scrub, 1, 0)
		r.work(compression, 1, 0)
	}
	if took := time.Duration(r.now.Load() - began); took < 198*pacing.PieceInterval {
		t.Errorf("200 pieces in %v", took)
	}
}

func TestWorkKeepsUpWithTheLog(t *testing.T) {
	for task, keepsUp := range map[slow.Task]bool{slow.Delete: true, slow.Checkpoint: true, slow.Scrub: false} {
		r := newRig(t)
		r.bytesPerSecond = 100 << 20
		r.startProducer()
		j, before := r.Job(task), r.growth.Load()
		r.work(j, 1000, time.Second)
		u, grown := r.Usage()[task], r.growth.Load()-before
		if ahead := float64(u.Bytes) / float64(grown); (ahead > 0.95) != keepsUp || (u.Urgent > 0) != keepsUp {
			t.Errorf("%v: %+v while the log has grown by %d", task, u, grown)
		}
		if most := max(j.Quota, 1) * grown * 21 / 20; int64(u.Bytes) > most {
			t.Errorf("%v: %d bytes, where %d would have kept up", task, u.Bytes, most)
		}
	}
}

// What the log has grown by while a task had nothing to do is no reason to hurry.
func TestIdleTaskOwesNothing(t *testing.T) {
	r := newRig(t)
	r.work(r.Job(slow.Delete), 1, 0)
	r.growth.Add(1 << 30)
	r.pass(time.Minute)
	r.startProducer()
	r.work(r.Job(slow.Delete), 100, commitTime)
	if u := r.Usage()[slow.Delete]; u.Urgent > 0 {
		t.Errorf("%+v", u)
	}
}

func TestPressedWorkDoesNotRest(t *testing.T) {
	r := newRig(t)
	r.startProducer()
	hurried := r.Job(slow.Compaction)
	hurried.Quota = pacing.AtOnce
	r.work(hurried, 100, time.Second)
	r.urgent.Store(true)
	r.work(r.Job(slow.Scrub), 100, time.Second)
	if u := r.Usage()[slow.Scrub]; r.rested > 0 || u.Urgent != u.Bytes {
		t.Errorf("it has rested for %v: %+v", r.rested, u)
	}
}

func TestComputingRests(t *testing.T) {
	r := newRig(t)
	r.startProducer()
	j := r.Job(slow.Compression)
	for range 1000 {
		r.pass(10 * time.Microsecond) // too short for a rest of its own
		j.Pause(0)
	}
	if r.rested < 100*time.Millisecond || r.rested > 160*time.Millisecond {
		t.Errorf("10 ms of work and %v of rest", r.rested)
	}
}

// largestPiece returns the most that the disk has to do between two rests, while a file is written and synced.
func (r *rig) largestPiece(t *testing.T, size int) (most int64) {
	t.Helper()
	before := r.fs.Traffic().BackgroundBytes
	note := func() {
		now := r.fs.Traffic().BackgroundBytes
		most, before = max(most, now-before), now
	}
	r.SetClock(func() time.Duration { return time.Duration(r.now.Load()) }, func(d time.Duration) {
		note()
		r.pass(d)
		r.NoteCommit(d/2, r.commitBytes)
	})
	want := testkit.Counted(1, size)
	testkit.Must(t, disk.WriteSynced(r.Job(slow.Index), "d/f", want))
	note()
	if got, err := disk.ReadFile(r.Job(slow.Scrub), "d/f"); err != nil || string(got) != string(want) {
		t.Errorf("%d of %d bytes are read back: %v", len(got), size, err)
	}
	return most
}

func TestPiecesAreAboutAsLargeAsCommits(t *testing.T) {
	for commit, want := range map[int64]int64{disk.BlockBytes: piece, 4 * piece: 4 * piece} {
		r := newRig(t)
		r.commitBytes = commit
		r.startProducer()
		if got := r.largestPiece(t, 40*piece+1); got < want || got > want+disk.BlockBytes {
			t.Errorf("pieces of %d beside commits of %d", got, commit)
		}
	}
}

// One step may cover more than a task can ever owe, as with a large frame.
func TestComputingInLargeStepsKeepsUp(t *testing.T) {
	const step = 2 * pacing.OwedPiecesMax * piece
	r := newRig(t)
	r.bytesPerSecond = 100 << 20
	r.startProducer()
	j, before := r.Job(slow.Index), r.growth.Load()
	for range 100 {
		r.pass(5 * time.Millisecond)
		j.Pause(step)
	}
	if grown := r.growth.Load() - before; grown > 100*step {
		t.Errorf("%d bytes were covered while the log has grown by %d", 100*step, grown)
	}
}

// cachedFile notes how far the system's cache has lost its pages.
type cachedFile struct {
	disk.File
	droppedBefore int64
}

func (f *cachedFile) DropCache(before int64) { f.droppedBefore = before }

func TestAScanLeavesLittleInTheCache(t *testing.T) {
	const size = 64 * piece
	r := newRig(t)
	r.fs.Put("d/f", make([]byte, size))
	opened, err := r.fs.Open("d/f", disk.ReadOnly)
	testkit.Must(t, err)
	f := &cachedFile{File: opened}
	scanned, p := r.Job(slow.Scrub).Reading(f), make([]byte, piece)
	for off := int64(0); off < size; off += piece {
		_, err := scanned.ReadAt(p, off)
		if cached := off + piece - f.droppedBefore; err != nil || cached < 0 || cached > 8*piece {
			t.Fatalf("at %d, the cache has %d bytes: %v", off, cached, err)
		}
	}
}

// distantFile is on a disk of 500 MB/s with a high latency. A commit ends during each read.
type distantFile struct {
	disk.File
	r *rig
}

const distantLatency = 4 * time.Millisecond

func (f distantFile) ReadAt(p []byte, _ int64) (int, error) {
	took := distantLatency + time.Duration(len(p))*time.Second/500e6
	f.r.pass(took)
	f.r.NoteCommit(took, f.r.commitBytes)
	return len(p), nil
}

// Many small commits overlap on such a disk, while a task has one read in flight and the kernel reads nothing ahead.
func TestReadsKeepUpWithCommitsThatOverlap(t *testing.T) {
	for _, task := range []slow.Task{slow.Backup, slow.CatchUp} {
		r := newRig(t)
		r.bytesPerSecond, r.commitBytes = 75e6, 32<<10
		for range 100 {
			r.pass(distantLatency)
			r.NoteCommit(distantLatency, r.commitBytes)
		}
		before, p := r.growth.Load(), make([]byte, 2<<20)
		for range 100 { // with a job for each chunk, as the backup has
			_, err := r.Job(task).Reading(distantFile{r: r}).ReadAt(p, 0)
			testkit.Must(t, err)
		}
		if read, grown := int64(r.Usage()[task].Bytes), r.growth.Load()-before; read < grown*5/4 {
			t.Errorf("%v has read %d bytes while the log has grown by %d", task, read, grown)
		}
	}
}
