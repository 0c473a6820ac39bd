package pacing

import (
	"slices"

	"ayder/aof/internal/disk"
)

// readBytes is the size of the next piece that is read.
func (f *file) readBytes() int64 {
	b := f.job.budget
	piece := b.PieceBytes()
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(piece, b.tasks[f.job.task].ahead)
}

// readPiece reads one, and notes how long the next must be. A job has one read in flight, while commits overlap. With
// twice their bytes it keeps up for as long as the disk has the bandwidth for both.
func (f *file) readPiece(p []byte, off int64) (int, error) {
	b := f.job.budget
	began, before := b.now(), b.o.Growth()
	n, err := f.File.ReadAt(p, off)
	if f.job.Quota > 0 {
		// All that the log gains during a read would be too much: each long one would be the reason for a longer one.
		inFlight := float64(b.o.Growth()-before) * float64(b.usualNs.Load()) / float64(max(b.now()-began, restMin))
		b.mu.Lock()
		defer b.mu.Unlock()
		b.tasks[f.job.task].ahead = disk.BlockUp(int64(min(2*inFlight, aheadBytesMax)))
	}
	return n, err
}

// ReadingAhead is Reading for a file that does not change, and is read in order. Short reads become whole pieces,
// because each takes the disk's latency while the kernel reads nothing ahead.
func (j *Job) ReadingAhead(f disk.File) disk.File { return &aheadFile{file: file{File: f, job: j}} }

type aheadFile struct {
	file
	held    []byte
	heldAt  int64 // its position in the file
	exactTo int64 // the end of a read ahead that has failed; a disk may take seconds for each further failure
}

func (f *aheadFile) ReadAt(p []byte, off int64) (int, error) {
	done := f.copyHeld(p, off)
	at, size := off+int64(done), int(min(f.readBytes(), aheadBytesMax))
	if done < len(p) && len(p)-done < size && at >= f.exactTo {
		f.held, f.heldAt = slices.Grow(f.held[:0], size)[:size], at
		n, err := f.file.ReadAt(f.held, at)
		if err != nil { // If it concerns p, the read below meets it again.
			f.exactTo = at + int64(size)
		}
		f.held = f.held[:n]
		done += f.copyHeld(p[done:], f.heldAt)
	}
	if done == len(p) {
		return done, nil
	}
	n, err := f.file.ReadAt(p[done:], off+int64(done))
	return done + n, err
}

func (f *aheadFile) copyHeld(p []byte, off int64) int {
	if at := off - f.heldAt; at >= 0 && at < int64(len(f.held)) {
		return copy(p, f.held[at:])
	}
	return 0
}
