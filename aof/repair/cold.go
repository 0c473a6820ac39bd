package repair

import (
	"errors"
	"math"

	"ayder/aof"
	"ayder/aof/internal/cold"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// Compress makes a segment cold that Segment has copied, with the indexes from first to last.
func (c *Copier) Compress(first, last uint64) error {
	path := format.SegmentPath(c.dir, first)
	return replaceFile(c.fs, path, func(in aof.File, to string) error {
		h, err := format.ReadSegmentHeader(in, path)
		if err == nil {
			s := format.NewSegment(h, path, first)
			s.Last = last
			_, err = s.Compress(c.fs, in, to, func() error { return nil })
		}
		return err
	})
}

// SampleCompression compresses the first frames of a segment's copy, of about so many bytes, and returns their size
// before and after. fileBytes is the size of the segment's file, with its unused end.
func SampleCompression(p *aof.Piece, read PieceReader, bytes int64) (before, after, fileBytes int64, err error) {
	file := pieceFile{piece: p, read: read}
	h, err := format.ReadSegmentHeader(file, p.Name)
	if err != nil {
		return 0, 0, 0, err
	}
	w := format.NewWalker(file, p.Size, h.Seed)
	var failed error
	after, err = cold.Measure(func(add func(*record.Frame)) {
		for ok := true; ok && w.Pos < min(bytes, p.Size); {
			var f format.Frame
			if f, ok, failed = w.Next(0, math.MaxUint64); ok {
				add(&f.Frame)
				before = f.End() - aof.BlockBytes
			}
		}
	})
	return before, after, h.Size, errors.Join(failed, err)
}

// replaceFile has convert make a durable file from the one at path, and puts it in its place.
func replaceFile(fsys aof.FS, path string, convert func(in aof.File, to string) error) error {
	in, err := fsys.Open(path, aof.ReadOnly)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := convert(in, path+disk.TmpSuffix); err != nil {
		_ = fsys.Remove(path + disk.TmpSuffix) // the next start does it too
		return err
	}
	return disk.Replace(fsys, path+disk.TmpSuffix, path)
}

// addRemains adds a second source for each damaged cold file. A block has sections of many frames, and their other
// sections can still be read.
func (s *Salvage) addRemains() error {
	for _, c := range s.sources {
		if !c.Cold() || !c.faulty || s.o.WholeFrames {
			continue
		}
		rest := *c
		rest.remains, rest.spans = true, nil
		if err := rest.scan(s.o.FS); err != nil {
			return err
		}
		s.remains = append(s.remains, &rest)
	}
	return nil
}
