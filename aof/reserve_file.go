package aof

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/invariant"
	"ayder/internal/uring"
)

// reserveFile holds the space needed to recover from a full disk.
//
// Freeing space takes space: two checkpoints, and a copy of a segment's live data. The reserve is a file that protects
// that space from other programs and from the log's own spares, which are not created while the reserve is incomplete.
// Its content is irrelevant, so it is not synced: after a crash the allocator recreates it.
type reserveFile struct {
	l *Log
	// mu is held by whoever changes the reserve, uses its space, or makes a spare beside it. Taken after
	// checkpoints.mu, before Log.maintenance.
	mu invariant.CriticalLock

	// writing is shared by the calls of beforeSpares, and held alone by an allocator that must wait for them. Taken
	// after checkpoints.mu, before mu.
	writing  sync.RWMutex
	promised atomic.Int64 // bytes that those calls may take
	awaited  atomic.Bool  // the allocator waits for them, so they must not rest, even if space has come back
}

const (
	reserveName        = "log.reserve"
	reserveStepDivisor = 16 // the reserve grows in steps of 1/n of a segment, and has one step for small files
)

// targetBytes is the size that the reserve should have, and the part of it that checkpoints need. The rest is a
// quarter more than a segment, for RollIntoReserve, and less while there is little to copy. A rewrite that frees
// space needs no more than its segment takes on the disk.
func (r *reserveFile) targetBytes() (whole, checkpoints int64) {
	l := r.l
	step := disk.BlockUp(l.o.SegmentBytes / reserveStepDivisor)
	checkpoints = (format.CheckpointsKept*l.o.CheckpointBytes()/step + 2) * step
	l.mu.Lock()
	defer l.mu.Unlock()
	sealed, largest := int64(0), l.o.SegmentBytes // segments from earlier starts may be larger
	for _, s := range l.segs {
		if s != l.active {
			sealed, largest = sealed+s.Size, max(largest, s.FileBytes())
		}
	}
	return checkpoints + min(sealed, largest)*5/4/step*step, checkpoints
}

// fill gives the reserve its size. Under r.mu.
func (r *reserveFile) fill() error {
	if r.l.o.CheckpointBytes == nil {
		return nil
	}
	whole, _ := r.targetBytes()
	if r.mayKeep(r.size() - whole) {
		return nil
	}
	return r.resize(whole)
}

// mayKeep reports whether the reserve may stay larger than wanted by so many bytes. It would grow again with the next
// sealed segment, and that costs writing where the file system cannot preallocate.
func (r *reserveFile) mayKeep(surplus int64) bool {
	slack := 2 * r.l.o.SegmentBytes
	if surplus <= 0 || surplus > slack || r.l.Full() {
		return false
	}
	free, _ := r.l.fs.Space(r.l.dir)
	return free >= uint64(slack)
}

func (r *reserveFile) path() string { return filepath.Join(r.l.dir, reserveName) }

// size is the size of the reserve, 0 if that cannot be told.
func (r *reserveFile) size() int64 {
	f, err := r.l.fs.Open(r.path(), ReadOnly)
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	return size
}

// resize sets the reserve's size, or as much of it as fits. It grows in place, because space released even for a moment
// could be taken by whatever else is filling the disk.
func (r *reserveFile) resize(size int64) error {
	had, mode := disk.BlockDown(r.size()), WriteThrough
	if had == size {
		return nil
	}
	if had == 0 || had > size {
		had, mode = 0, Create
	}
	f, err := r.l.fs.Open(r.path(), mode)
	if err != nil {
		return err
	}
	end, err := growFile(f, had, size)
	if err != nil {
		_ = disk.Truncate(f, max(had, end-zeroChunkBytes)) // the disk's last blocks are left for small files
	}
	return errors.Join(err, f.Close())
}

// growFile extends a file from end to size, by writing if the file system cannot preallocate, and returns the size
// reached.
func growFile(f File, end, size int64) (int64, error) {
	// The next spare waits for this, and ext4 commits its journal for each call on a write-through file.
	if end < size && disk.Preallocate(f, end, size-end) == nil {
		if has, err := f.Size(); err == nil && has >= size {
			return size, nil
		}
	}
	zeros, err := uring.Anon(zeroChunkBytes)
	if err != nil {
		return end, err
	}
	defer disk.MustFree(zeros)
	for ; end < size; end += zeroChunkBytes {
		n := min(zeroChunkBytes, size-end)
		if err := disk.Preallocate(f, end, n); err != nil {
			return end, err
		}
		has, err := f.Size()
		if err == nil && has < end+n {
			err = disk.WriteBlocks(f, zeros[:n], end)
		}
		if err != nil {
			return end, err
		}
	}
	return size, nil
}

// WithReserve runs write and, if that finds the disk full, runs it again with the space of the reserve. It is for
// writes that help to free space. It blocks, and may be called from any goroutine.
func (l *Log) WithReserve(write func() error) error {
	return l.reserve.retryWithSpace(write, write, l.reserve.remove)
}

// beforeSpares is WithReserve for a large file of about so many bytes, which replaces another. If the next spare may
// not fit beside both files, it waits until that is done. It would otherwise have writes refused for a moment.
func (r *reserveFile) beforeSpares(bytes int64, write, release func() error) error {
	return r.retryWithSpace(func() error {
		r.promised.Add(bytes)
		defer r.promised.Add(-bytes)
		if r.l.ShortOfSpace() {
			r.awaitSpare()
		}
		r.writing.RLock()
		defer r.writing.RUnlock()
		return write()
	}, write, release)
}

// awaitSpare waits for one that is being made, and so has not been able to heed a promise.
func (r *reserveFile) awaitSpare() {
	r.mu.Lock()
	defer r.mu.Unlock()
}

// crowded reports whether the next spares must wait for the calls of beforeSpares.
func (r *reserveFile) crowded() bool {
	l, promised := r.l, r.promised.Load()
	if promised == 0 || !l.ShortOfSpace() {
		return false
	}
	needed := promised + int64(l.allocator.sparesWanted())*l.o.SegmentBytes
	if l.o.CheckpointBytes != nil {
		whole, _ := r.targetBytes()
		needed += max(whole-r.size(), 0)
	}
	return l.Full() || l.space.lacking.Load() > 0 || l.lacks(needed)
}

// retryWithSpace runs first. If that finds the disk full, it runs write with the space that release has given up.
func (r *reserveFile) retryWithSpace(first, write, release func() error) error {
	err := first()
	if !NoSpace(err) {
		return err
	}
	end := r.l.freeAtOnce()
	defer end()
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.l.allocator.kick() // takes the space back
	if err := release(); err != nil {
		return err
	}
	return write()
}

func (r *reserveFile) remove() error { return r.l.files.removeIfThere(r.path()) }

// releaseSurplus is remove for a write that may free nothing. Another program can take whatever is released, so the
// part that checkpoints need stays: without them nothing can be deleted.
func (r *reserveFile) releaseSurplus() error {
	if r.l.o.CheckpointBytes == nil {
		return nil
	}
	_, checkpoints := r.targetBytes()
	return r.resize(min(checkpoints, disk.BlockDown(r.size())))
}

// RollIntoReserve keeps commands flowing on a full disk. When they have used up the active segment, it is sealed and a
// new one is made from the reserve; Reclaim then pays the reserve back, since a checkpoint makes commands dead.
// RollIntoReserve does nothing unless enough space remains for that.
func (l *Log) RollIntoReserve(live Liveness) error {
	l.reclaimer.mu.Lock()
	defer l.reclaimer.mu.Unlock()
	return l.reserve.rollSegment(live)
}

func (r *reserveFile) rollSegment(live Liveness) error {
	l := r.l
	if l.o.CheckpointBytes == nil || l.Shortage() < NoCommits || l.BlockedOnSpace() {
		return nil
	}
	_, checkpoints := r.targetBytes()
	keep := checkpoints + disk.BlockUp(l.reclaimer.activeKeptBytes(live))
	r.mu.Lock()
	defer r.mu.Unlock()
	if keep+l.o.SegmentBytes > r.size() {
		return nil
	}
	defer l.allocator.kick()
	if err := r.resize(keep); err != nil {
		return err
	}
	if err := l.allocator.addSpare(); err != nil {
		return err
	}
	l.rollEarly() // the new spare has the capacity that is given up
	return nil
}
