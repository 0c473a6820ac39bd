// Package bitrot flips bits in the logs of a cluster's nodes, so that no frame is damaged on two of them.
package bitrot

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/internal/record"
)

const (
	headerOneIn = 8  // flips in old segments hit the header
	markBytes   = 32 // around a flip, by which it is recognized
)

// Part is a part of a log.
type Part string

// The parts of a log.
const (
	Old  Part = "old segment" // sealed, and covered by a checkpoint
	Tail Part = "tail"        // the rest, which a start replays
)

// Flip is a bit that was flipped.
type Flip struct {
	Part        Part
	Path        string
	At          int64
	First, Last uint64 // the indexes that cannot be read any more

	header, mark []byte // of the file, and around At
}

func (f *Flip) String() string {
	return fmt.Sprintf("byte %d of %s (%s, index %d to %d)", f.At, filepath.Base(f.Path), f.Part, f.First, f.Last)
}

// Mended reports whether the flip has left the log: its file is gone, replaced or corrected. The log may be in use.
func (f *Flip) Mended(fsys aof.FS) bool {
	header, mark, err := f.read(fsys)
	return err != nil || !bytes.Equal(header, f.header) || !bytes.Equal(mark, f.mark)
}

func (f *Flip) read(fsys aof.FS) (header, mark []byte, err error) {
	file, err := fsys.Open(f.Path, aof.ReadOnly)
	if err != nil {
		return nil, nil, err
	}
	header, mark = make([]byte, aof.BlockBytes), make([]byte, markBytes)
	_, errHeader := file.ReadAt(header, 0)
	_, errMark := file.ReadAt(mark, f.At-f.At%markBytes)
	return header, mark, errors.Join(errHeader, errMark, file.Close())
}

// Rot is the damage done to one cluster. It is for one goroutine.
type Rot struct{ flips []*Flip }

// Flip flips a bit in a part of the log in dir, which is not in use, and spares the indexes after upTo. It returns nil
// if there is nothing to damage.
func (r *Rot) Flip(fsys aof.FS, dir string, part Part, upTo uint64, random *rand.Rand) (*Flip, error) {
	all, err := places(fsys, dir)
	all = slices.DeleteFunc(all, func(p place) bool { return p.Part != part || p.Last > upTo || r.hit(&p.Flip) })
	if err != nil || len(all) == 0 {
		return nil, err
	}
	headers := slices.DeleteFunc(slices.Clone(all), func(p place) bool { return p.At != 0 })
	if len(headers) > 0 && random.IntN(headerOneIn) == 0 {
		all = headers
	}
	p := all[random.IntN(len(all))]
	f := &p.Flip
	f.At += random.Int64N(p.bytes)
	r.flips = append(r.flips, f)
	if err := flipBit(fsys, f.Path, f.At, random.IntN(8)); err != nil {
		return nil, err
	}
	f.header, f.mark, err = f.read(fsys)
	return f, err
}

func (r *Rot) hit(f *Flip) bool {
	return slices.ContainsFunc(r.flips, func(g *Flip) bool { return f.First <= g.Last && g.First <= f.Last })
}

func flipBit(fsys aof.FS, path string, at int64, bit int) error {
	content, err := aof.ReadFile(fsys, path)
	if err != nil {
		return err
	}
	file, err := fsys.Open(path, aof.Extend)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte{content[at] ^ 1<<bit}, at)
	return errors.Join(err, file.Sync(), file.Close())
}

// place is a frame, the header of an old segment, or a compressed one, from At on.
type place struct {
	Flip
	bytes int64
}

// places leaves out the frames that no later one proves to have been durable: damage there looks like a write that a
// crash has torn, so no node can notice it.
func places(fsys aof.FS, dir string) (all []place, err error) {
	checkpoint, _, err := aof.LoadCheckpoint(fsys, dir, nil)
	if err != nil {
		return nil, err
	}
	names, err := fsys.List(dir)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".aof") })
	slices.Sort(names)
	proven := uint64(0)
	for i, name := range names {
		path, first := filepath.Join(dir, name), len(all)
		size, err := aof.FileSize(fsys, path)
		if err == nil {
			err = repair.SweepPiece(fsys, path, size, func(f *record.Frame, pos, _ int64) {
				proven = max(proven, f.Durable)
				all = append(all, place{
					Flip{Part: Tail, Path: path, At: pos, First: f.Index, Last: f.Index},
					int64(record.FrameHeaderBytes + len(f.Payload)),
				})
			})
		}
		if err != nil && !errors.Is(err, aof.ErrDamaged) {
			return nil, err
		}
		if frames := all[first:]; len(frames) > 0 && i < len(names)-1 && frames[len(frames)-1].Last <= checkpoint {
			for j := range frames {
				frames[j].Part = Old
			}
			file := Flip{Part: Old, Path: path, First: frames[0].First, Last: frames[len(frames)-1].Last}
			// The frames of a compressed segment have no places.
			if last := frames[len(frames)-1]; last.At+last.bytes > size {
				all = append(all[:first], place{file, size})
			} else {
				all = append(all, place{file, aof.BlockBytes})
			}
		}
	}
	return slices.DeleteFunc(all, func(p place) bool { return p.Last > proven }), err
}
