package aof

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"

	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/aof/internal/pacing"
	"ayder/internal/slow"
)

// FileInfo is a file that one node offers to another.
type FileInfo struct {
	Name string `json:"name"`         // in the log's directory
	Size int64  `json:"size"`         // bytes
	ID   string `json:"id,omitempty"` // hexadecimal; no other content is offered under this name and id
	// Cold asks the receiver to compress the segment whatever its age: it may be many times the size of the compressed
	// batches from which it was rewritten.
	Cold bool `json:"cold,omitempty"`
}

// Files lists a complete log from which another node can start: the segments, oldest first, and then the newest
// checkpoint. It ends at index last, which is durable and committed. Nothing has to be written for it, so a leader can
// make the offer before it has committed anything.
//
// A segment is offered as a file that ends with its last included frame, even if it is still being appended to. That
// position is part of its ID.
func (l *Log) Files(committed func() uint64) (files []FileInfo, last uint64, err error) {
	c, err := l.Contents(committed)
	if err != nil {
		return nil, 0, err
	}
	var checkpoint FileInfo
	for _, p := range c.Pieces {
		switch {
		case !p.IsCheckpoint():
			s, _ := l.pieceOf(p.First, p.ID)
			files = append(files, FileInfo{
				Name: p.Name, Size: offeredSize(p.Size, p.Rewritten), ID: fmt.Sprintf("%s%x", p.ID, p.Size),
				Cold: s != nil && s.Cold() && l.mayHaveGrown(s),
			})
		case p.Last <= l.checkpoints.newest.Load(): // Open has skipped any later one as damaged
			checkpoint = FileInfo{Name: p.Name, Size: p.Size, ID: p.ID}
		}
	}
	if checkpoint.Name == "" {
		return nil, 0, fmt.Errorf("%w: there is no checkpoint", ErrNotFound)
	}
	return append(files, checkpoint), c.Index, nil
}

// offeredSize is the size of a segment whose frames end at a position.
func offeredSize(end int64, rewritten bool) int64 {
	if rewritten {
		return disk.BlockUp(end)
	}
	return max(disk.BlockUp(end), format.SegmentBytesMin)
}

// OfferedFile is an open file that Files has listed. It stays readable if the log gives the file up.
type OfferedFile struct {
	*io.SectionReader
	file File // nil: it is missing
	job  *pacing.Job
}

// Close also takes the file out of the system's cache, where it would displace what readers need.
func (f *OfferedFile) Close() error {
	f.job.End()
	if f.file == nil {
		return nil
	}
	disk.DropCache(f.file)
	return f.file.Close()
}

// OpenFile opens what Files has listed. It returns ErrNotFound if the file has been dropped or replaced since.
func (l *Log) OpenFile(name, id string) (*OfferedFile, error) {
	if index, ok := format.ParseCheckpointName(name); ok {
		return l.checkpoints.open(index, id)
	}
	first, ok := format.ParseSegmentName(name)
	seedDigits := min(len(id), len(format.SeedID(0)))
	end, err := strconv.ParseInt(id[seedDigits:], 16, 64)
	if !ok || err != nil {
		return nil, fmt.Errorf("%w: %s@%s is not a log file", ErrNotFound, name, id)
	}
	s, now := l.pieceOf(first, id[:seedDigits])
	if s == nil || end < BlockBytes || end > now.Pos {
		return nil, fmt.Errorf("%w: %s@%s no longer exists", ErrNotFound, name, id)
	}
	header := s.SegmentHeader
	header.Size = offeredSize(end, s.Rewritten())
	file, err := l.files.open(s)
	if errors.Is(err, fs.ErrNotExist) && errors.Is(l.Verify(first), ErrDamaged) {
		end = BlockBytes // the receiver finds it damaged, too
	} else if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNotFound, name, err)
	}
	job := l.budget.Begin(slow.CatchUp)
	prefix := &segmentPrefix{s, s.Plain(job.ReadingAhead(file)), header.Block(), end}
	return &OfferedFile{io.NewSectionReader(prefix, 0, header.Size), file, job}, nil
}

func (c *checkpoints) open(index uint64, id string) (*OfferedFile, error) {
	f, err := c.l.fs.Open(format.CheckpointPath(c.l.dir, index), ReadOnly)
	if err != nil {
		return nil, fmt.Errorf("%w: checkpoint at index %d: %w", ErrNotFound, index, err)
	}
	h, err := format.ReadCheckpointHeader(f)
	if err != nil || h.ID != id {
		_ = f.Close() // it was only read
		return nil, fmt.Errorf("%w: checkpoint at index %d was replaced", ErrNotFound, index)
	}
	job := c.l.budget.Begin(slow.CatchUp)
	return &OfferedFile{io.NewSectionReader(job.ReadingAhead(f), 0, h.FileBytes()), f, job}, nil
}

// segmentPrefix reads as a segment with another header, the frames up to end, and zeros after them.
type segmentPrefix struct {
	s      *segment
	file   File
	header []byte
	end    int64
}

// ReadAt implements io.ReaderAt.
func (x *segmentPrefix) ReadAt(p []byte, off int64) (int, error) {
	rest := p
	if off < BlockBytes {
		n := copy(rest, x.header[off:])
		rest, off = rest[n:], off+int64(n)
	}
	frames := rest[:min(int64(len(rest)), max(x.end-off, 0))]
	clear(rest[len(frames):])
	if len(frames) == 0 {
		return len(p), nil
	}
	if img := x.s.acquireImage(); img != nil { // the system's cache does not see the writes to an active segment
		defer img.release()
		copy(frames, img.mem[off:])
	} else if _, err := disk.ReadTolerantly(x.file, frames, off); err != nil {
		return 0, fmt.Errorf("%s: %w", x.s.Path(), err)
	}
	return len(p), nil
}

// FileID distinguishes a segment or checkpoint from every other file with the same name.
func FileID(r io.ReaderAt) (string, error) { return format.FileID(r) }

// Owns reports whether a name is that of a segment, spare, sidecar or checkpoint.
func Owns(name string) bool { return format.Owns(name) }
