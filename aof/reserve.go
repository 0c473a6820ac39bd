package aof

import (
	"errors"
	"path/filepath"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/uring"
)

// Giving space back takes space: two checkpoints, and a copy of what is alive in a segment. The reserve is a file that
// holds that space, against other programs and against the log's own spares, none of which is made while the reserve is
// incomplete. Its content means nothing, so it need not be synced: after a crash the allocator makes it again.

const (
	reserveName  = "log.reserve"
	reserveShare = 16 // the reserve grows in steps of this fraction of a segment, and has one step for small files
)

// reserveWanted is the size that the reserve should have, and the part of it that checkpoints need. The rest is a
// quarter more than a segment, for Renew, and less while there is little to copy.
func (l *Log) reserveWanted() (whole, checkpoints int64) {
	step := disk.BlockUp(l.o.SegmentBytes / reserveShare)
	checkpoints = (format.CheckpointsKept*l.o.CheckpointBytes()/step + 2) * step
	l.mu.Lock()
	defer l.mu.Unlock()
	sealed := int64(0)
	for _, s := range l.segs {
		if s != l.active {
			sealed += s.Size
		}
	}
	return checkpoints + min(sealed, l.o.SegmentBytes)*5/4/step*step, checkpoints
}

// fillReserve gives the reserve its size. Under reserving.
func (l *Log) fillReserve() error {
	if l.o.CheckpointBytes == nil {
		return nil
	}
	whole, _ := l.reserveWanted()
	return l.setReserve(whole)
}

func (l *Log) reservePath() string { return filepath.Join(l.dir, reserveName) }

// reserved is the size of the reserve, 0 if that cannot be told.
func (l *Log) reserved() int64 {
	f, err := l.fs.Open(l.reservePath(), ReadOnly)
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	return size
}

// setReserve gives the reserve a size, or as much of it as fits. It grows in place: space that it let go of, even for a
// moment, could be taken by whatever else fills the disk.
func (l *Log) setReserve(size int64) error {
	had, mode := disk.BlockDown(l.reserved()), WriteThrough
	if had == size {
		return nil
	}
	if had == 0 || had > size {
		had, mode = 0, Create
	}
	f, err := l.fs.Open(l.reservePath(), mode)
	if err != nil {
		return err
	}
	end, err := occupy(f, had, size)
	if t, ok := f.(interface{ Truncate(int64) error }); ok && err != nil {
		_ = t.Truncate(max(had, end-zeroChunkBytes)) // the disk's last blocks are left for small files
	}
	return errors.Join(err, f.Close())
}

// occupy extends a file from end to size, by writing where the file system cannot allocate ahead, and returns how far
// it came.
func occupy(f File, end, size int64) (int64, error) {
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

// WithReserve runs write and, if that finds the disk full, runs it again with the space of the reserve. It is for what
// leads to space being given back. It blocks; any goroutine.
func (l *Log) WithReserve(write func() error) error {
	err := write()
	if !NoSpace(err) {
		return err
	}
	l.reserving.Lock()
	defer l.reserving.Unlock()
	defer l.allocator.kick() // takes the space back
	if err := l.removeIfThere(l.reservePath()); err != nil {
		return err
	}
	return write()
}

// Renew keeps commands flowing on a full disk. When they have used up the active segment, it is sealed and a new one is
// made from the reserve; Reclaim then pays the reserve back, since a checkpoint makes commands dead. Renew does nothing
// unless enough space remains for that. Not at the same time as Reclaim.
func (l *Log) Renew(live Liveness) error {
	if l.o.CheckpointBytes == nil || l.Shortage() < NoCommits || l.Starved() {
		return nil
	}
	_, checkpoints := l.reserveWanted()
	keep := checkpoints + disk.BlockUp(l.activeKeptBytes(live))
	l.reserving.Lock()
	defer l.reserving.Unlock()
	if keep+l.o.SegmentBytes > l.reserved() {
		return nil
	}
	defer l.allocator.kick()
	if err := l.setReserve(keep); err != nil {
		return err
	}
	if err := l.addSpare(); err != nil {
		return err
	}
	l.rollEarly(0) // the new spare has the room that is given up
	return nil
}
