package repair

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"ayder/aof"
	"ayder/aof/internal/cold"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
)

// Decompress replaces every cold segment in dir with the original, so that earlier versions can open the log, and
// removes aof.CompressMarker. It returns how many there were. It may be interrupted anywhere, and run again.
func Decompress(fsys aof.FS, dir string) (segments int, err error) {
	lock, err := fsys.Lock(dir)
	if err != nil {
		return 0, err
	}
	defer lock.Close()
	v, err := format.ReadInventory(fsys, dir, func(err error) error { return err })
	if err != nil {
		return 0, err
	}
	all := slices.DeleteFunc(slices.Concat(v.Segments, v.Superseded), func(s *format.Segment) bool { return !s.Cold() })
	var grown, needed int64
	for _, s := range all {
		needed, grown = max(needed, grown+s.Size), grown+s.Size-s.Stored
	}
	if free, size := fsys.Space(dir); size > 0 && free < uint64(needed) {
		return 0, fmt.Errorf("%s: decompressing needs %d more bytes of disk, and %d are free", dir, needed, free)
	}
	if err := fsys.Remove(filepath.Join(dir, aof.CompressMarker)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for i, s := range all {
		err := replaceFile(fsys, s.Path(), func(in aof.File, to string) error { return expand(fsys, s, in, to) })
		if err != nil {
			return i, err
		}
	}
	return len(all), fsys.SyncDir(dir)
}

// expand writes the original of a cold file, and gives the segment the sidecar that goes with that.
func expand(fsys aof.FS, s *format.Segment, in aof.File, to string) error {
	if err := s.VerifyStored(in, s.Path()); err != nil {
		return err
	}
	out, err := fsys.Open(to, aof.Create)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.MultiReader(bytes.NewReader(s.Block()),
		io.NewSectionReader(cold.Strict(in, s.Size), aof.BlockBytes, s.Size-aof.BlockBytes)))
	if err = errors.Join(cold.InFile(s.Path(), err), out.Sync(), out.Close()); err != nil {
		return err
	}
	index := format.NewIndexBuilder(s)
	index.Stored = 0
	if _, err := s.Scan(s.Walk(in), index.Add); err != nil {
		return err
	}
	sidecar := format.SidecarPath(filepath.Dir(to), s.First)
	return disk.WriteAtomically(fsys, sidecar, format.EncodeSidecar(index.Segment).Data)
}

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
