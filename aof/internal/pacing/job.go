package pacing

import (
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
)

// AtOnce is the Quota of a job that never rests. Its pieces are as small as any.
const AtOnce = -1

// FS is a file system for work that a request may wait for, so it never rests. New files are written in pieces, and
// removed ones are freed later, within the budget. Any goroutine may use it.
type FS struct {
	disk.FS
	budget *Budget
}

// FS returns the file system for all that is no part of a Job. What it writes counts as slow.Index.
func (b *Budget) FS() FS { return FS{b.o.FS, b} }

// Open implements disk.FS.
func (s FS) Open(path string, mode disk.Mode) (disk.File, error) {
	if mode == disk.ReadOnly || mode == disk.WriteThrough {
		return s.FS.Open(path, mode)
	}
	j := s.budget.Job(slow.Index)
	j.Quota = AtOnce
	return j.Open(path, mode)
}

// Remove implements disk.FS. The space comes back later.
func (s FS) Remove(path string) error {
	return s.budget.shrinker.after(path, func() error { return s.FS.Remove(path) })
}

// Rename implements disk.FS. The space of a file that it replaces comes back later.
func (s FS) Rename(from, to string) error {
	if from == to {
		return s.FS.Rename(from, to)
	}
	return s.budget.shrinker.after(to, func() error { return s.FS.Rename(from, to) })
}

// AwaitWrites passes disk.AwaitWrites on.
func (s FS) AwaitWrites(path string) error { return disk.AwaitWrites(s.FS, path) }

// Job is one task's file system: all that is read or written through it goes in pieces. It belongs to one goroutine.
type Job struct {
	FS
	// Quota is how many bytes the job may move without resting, for each byte by which the log grows.
	Quota int64

	task     slow.Task
	running  slow.Running
	since    time.Duration // the end of the last piece or rest
	computed time.Duration // the time between its pieces, since the last Pause
}

// Job returns a job that the slow log knows nothing of.
func (b *Budget) Job(task slow.Task) *Job {
	return &Job{FS: b.FS(), Quota: quotas[task], task: task, since: b.now()}
}

// Begin returns a job that the slow log shows at work until End.
func (b *Budget) Begin(task slow.Task) *Job {
	j := b.Job(task)
	j.running = b.o.Slow.Begin(task)
	return j
}

// End must follow Begin, once.
func (j *Job) End() { j.running.End() }

// Piece runs work, which takes so many bytes to or from the disk, when its turn has come.
func (j *Job) Piece(bytes int64, work func() error) error {
	j.computed += j.budget.now() - j.since
	defer func() { j.since = j.budget.now() }()
	return j.budget.piece(j, bytes, work)
}

// Pause is for a job that keeps a core busy between its pieces. It rests in proportion to the time that this has taken.
// bytes count towards the quota, for work that no piece stands for.
func (j *Job) Pause(bytes int64) {
	b, now := j.budget, j.budget.now()
	j.computed += now - j.since
	j.since = now
	rest := min(j.computed*max(b.restFactor(), computeRestFactor), restMax)
	if urgent := b.rest(j, max(bytes, PieceBytesMin), now+rest); urgent {
		b.o.Slow.Begin(slow.Urgent).End()
	}
	if rest >= restMin {
		j.computed, j.since = 0, b.now()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accountOf(j).pay(bytes)
}

// Open implements disk.FS.
func (j *Job) Open(path string, mode disk.Mode) (disk.File, error) {
	f, err := j.FS.FS.Open(path, mode)
	if err != nil {
		return nil, err
	}
	return &file{File: f, job: j, cached: mode == disk.Create || mode == disk.Extend}, nil
}

// Reading returns f, to be read in the job's pieces.
func (j *Job) Reading(f disk.File) disk.File { return &file{File: f, job: j} }

// file is a File that is read and written in pieces.
type file struct {
	disk.File
	job    *Job
	cached bool  // its writes go to the system's cache
	exact  bool  // the kernel's readahead is off
	dirty  int64 // bytes that may be only there
	passed int64 // bytes that were read or written since the cache last lost its pages
}

// Unwrap implements disk.Wrapper.
func (f *file) Unwrap() disk.File { return f.File }

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if !f.exact && !f.job.budget.Idle() { // Readahead would turn a piece into megabytes, which commits wait behind.
		f.exact = true
		disk.NoReadAhead(f.File)
	}
	n, err := inParts(p, off, f.readBytes, f.paced(f.readPiece))
	f.dropBehind(off, n)
	return n, err
}

// dropBehind keeps the file from piling up in the system's cache, where it would displace what readers need. It would
// also leave all at once. A virtual machine reports that much free memory to its host, which may stop the disk for
// tens of milliseconds while it takes the pages back.
func (f *file) dropBehind(off int64, n int) {
	f.passed += int64(n)
	if f.passed >= cachedBytesMax {
		f.passed = 0
		disk.DropCacheBefore(f.File, off+int64(n))
	}
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if f.cached {
		return inParts(p, off, f.job.budget.PieceBytes, f.writeToCache)
	}
	return inParts(p, off, f.job.budget.PieceBytes, f.paced(f.File.WriteAt))
}

// transfer is ReadAt or WriteAt.
type transfer func(p []byte, off int64) (int, error)

// inParts transfers p in parts of a piece's size, until one is short.
func inParts(p []byte, off int64, pieceBytes func() int64, part transfer) (done int, err error) {
	for {
		size := int(min(int64(len(p)-done), pieceBytes()))
		n, err := part(p[done:done+size], off+int64(done))
		done += n
		if err != nil || n < size || done == len(p) {
			return done, err
		}
	}
}

func (f *file) paced(t transfer) transfer {
	return func(p []byte, off int64) (n int, err error) {
		err = f.job.Piece(int64(len(p)), func() (err error) {
			n, err = t(p, off)
			return err
		})
		return n, err
	}
}

// writeToCache lets no more than about a piece gather there, or Sync would hand the disk all of the file at once.
func (f *file) writeToCache(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	f.dirty += int64(n)
	if err == nil && f.dirty >= f.job.budget.PieceBytes() {
		err = f.flush(disk.WriteBack)
	}
	if task := f.job.task; task == slow.Checkpoint || task == slow.Backup { // other files are about to be read
		f.dropBehind(off, n)
	}
	return n, err
}

func (f *file) Sync() error { return f.flush(disk.File.Sync) }

func (f *file) flush(how func(disk.File) error) error {
	bytes := f.dirty
	f.dirty = 0
	return f.job.Piece(bytes, func() error { return how(f.File) })
}
