package aof

import (
	"errors"
	"path/filepath"
)

// Giving space back takes space: two checkpoints, and a copy of what is alive in a segment. The reserve is a file that holds that
// space, against other programs and against the log's own spares, none of which is made while the reserve is incomplete.
// Its content means nothing, so it is never synced: after a crash the keeper makes it again.

const (
	reserveName  = "log.reserve"
	reserveShare = 16 // the reserve grows in steps of this fraction of a segment, and has one step for small files
)

// reserveWanted is the size that the reserve should have, and the part of it that checkpoints need. The rest is a quarter more than a
// segment, for Renew, and less while there is little to copy.
func (l *Log) reserveWanted() (whole, checkpoints int64) {
	step := blockUp(l.o.SegmentBytes / reserveShare)
	checkpoints = (checkpointsKept*l.o.CheckpointBytes()/step + 2) * step
	l.mu.Lock()
	defer l.mu.Unlock()
	sealed := int64(0)
	for _, s := range l.segs {
		if s != l.active {
			sealed += s.size
		}
	}
	return checkpoints + min(sealed, l.o.SegmentBytes)*5/4/step*step, checkpoints
}

// fillReserve gives the reserve its size. If that fails it holds at least what checkpoints need, where it can. Under reserving.
func (l *Log) fillReserve() error {
	if l.o.CheckpointBytes == nil {
		return nil
	}
	whole, checkpoints := l.reserveWanted()
	had := l.reserved()
	if had == whole {
		return nil
	}
	err := l.setReserve(whole)
	if err != nil && (had <= checkpoints || l.setReserve(had) != nil) {
		_ = l.setReserve(checkpoints)
	}
	return err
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

// setReserve makes the reserve anew. A failed attempt is removed, because it may have taken the disk's last block.
func (l *Log) setReserve(size int64) error {
	f, err := l.fs.Open(l.reservePath(), Create)
	if err != nil {
		return err
	}
	if err = errors.Join(occupy(f, size), f.Close()); err != nil {
		_ = l.fs.Remove(l.reservePath())
	}
	return err
}

// occupy makes an empty file take size bytes, by writing them where the file system cannot allocate ahead.
func occupy(f File, size int64) error {
	if err := reserve(f, size); err != nil {
		return err
	}
	at, err := f.Size()
	for zeros := make([]byte, zeroChunkBytes); err == nil && at < size; at += zeroChunkBytes {
		err = writeAll(f, zeros[:min(zeroChunkBytes, size-at)], at)
	}
	return err
}

// WithReserve runs write and, if that finds the disk full, runs it again with the space of the reserve. It is for what leads to space being
// given back. It blocks; any goroutine.
func (l *Log) WithReserve(write func() error) error {
	err := write()
	if !NoSpace(err) {
		return err
	}
	l.reserving.Lock()
	defer l.reserving.Unlock()
	defer l.keeper.kick() // takes the space back
	if err := l.removeIfThere(l.reservePath()); err != nil {
		return err
	}
	return write()
}

// Renew keeps commands flowing on a full disk. When they have used up the active segment, it is sealed and a new one is made
// from the reserve; Reclaim then pays the reserve back, since a checkpoint makes commands dead. Renew does nothing unless enough
// space remains for that. Not at the same time as Reclaim.
func (l *Log) Renew(live Liveness) error {
	if l.o.CheckpointBytes == nil || l.Shortage() < NoCommits || l.Starved() {
		return nil
	}
	whole, checkpoints := l.reserveWanted()
	keep := checkpoints + blockUp(l.activeKeptBytes(live))
	if keep+l.o.SegmentBytes > whole {
		return nil
	}
	l.reserving.Lock()
	defer l.reserving.Unlock()
	defer l.keeper.kick()
	if err := l.setReserve(keep); err != nil {
		return err
	}
	if err := l.addSpare(); err != nil {
		return err
	}
	l.rollEarly(0) // the new spare has the room that is given up
	return nil
}
