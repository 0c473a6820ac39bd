package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// badBlock is what an unreadable block holds. It is recognized by its content, so it follows its file through renaming
// and is healed by a write, as on a real disk. The tools get EIO for it (see withBadBlocks); servers, and whatever does
// not use pread, get these bytes.
var badBlock = bytes.Repeat([]byte("BAD BLOCK ------"), blockBytes/16)

// tryBadBlocks says why blocks cannot be made unreadable here. That the kernel takes the filter is
// not enough: before Linux 5.5 it cannot let a call go ahead, and /proc may be another namespace's.
func tryBadBlocks(dir string) error {
	f, err := os.CreateTemp(dir, "blocks-")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(append(make([]byte, blockBytes), badBlock...)); err != nil {
		return err
	}
	return withBadBlocks([]int64{0, blockBytes}, func() error {
		_, good := f.ReadAt(make([]byte, blockBytes), 0)
		_, bad := f.ReadAt(make([]byte, blockBytes), 1)
		if good != nil || !errors.Is(bad, syscall.EIO) {
			return fmt.Errorf("reading a good block gives %v, and a bad one %v", good, bad)
		}
		return nil
	})
}

// damage strikes a directory a few times and returns what is left.
func (r *round) damage(dir string) *survey {
	s := surveyOf(r.path(dir))
	if s.rewritten {
		r.logStep("target with rewritten segments", "%s", dir)
	}
	if s.cold {
		r.logStep("target with cold segments", "%s", dir)
	}
	for range 1 + r.rand.IntN(corruptionsMax) {
		if f, at, ok := r.pickByte(s); ok {
			r.corrupt(dir, f.name, at)
			s = surveyOf(r.path(dir))
		}
	}
	return s
}

// pickByte picks a byte, mostly in a frame: a segment can be nearly all zeros.
func (r *round) pickByte(s *survey) (f file, at int, ok bool) {
	inFrame := !r.oneIn(4)
	files := slices.DeleteFunc(slices.Clone(s.files), func(f file) bool {
		return f.size == 0 || (inFrame && len(f.frames) == 0)
	})
	if len(files) == 0 {
		return f, 0, false
	}
	f = files[r.rand.IntN(len(files))]
	e := extent{0, f.size}
	if inFrame {
		e = f.frames[r.rand.IntN(len(f.frames))]
	}
	if r.oneIn(3) {
		e.size = min(e.size, 64) // the header
	}
	return f, e.at + r.rand.IntN(e.size), true
}

func (r *round) corrupt(dir, name string, at int) {
	path := filepath.Join(r.path(dir), name)
	b, err := os.ReadFile(path)
	must(err)
	old, noOld := os.ReadFile(filepath.Join(r.path(dirSnapshot), name))
	switch n := r.rand.IntN(10); {
	case n == 0:
		r.logStep("damage, lost file", "%s", path)
		must(os.Remove(path))
		return
	case n == 1:
		r.logStep("damage, truncated file", "%s at byte %d", path, at)
		b = b[:at]
	case n < 4:
		at -= at % blockBytes
		r.logStep("damage, bad block", "%s at byte %d", path, at)
		copy(b[at:], badBlock)
		r.badBlocks = append(r.badBlocks, int64(at))
	case n < 7 && noOld == nil && !bytes.Equal(old, b):
		r.logStep("damage, old copy", "%s", path)
		b = old
	default:
		r.logStep("damage, flipped bit", "%s at byte %d", path, at)
		b[at] ^= 1 << r.rand.IntN(8)
	}
	must(os.WriteFile(path, b, 0o600))
}
