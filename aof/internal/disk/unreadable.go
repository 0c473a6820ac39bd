package disk

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"syscall"
	"unsafe"
)

// readError turns EIO into damage like any other, so that a node that can get its frames again replaces the file.
func readError(err error, file string, pos int64) error {
	if errors.Is(err, syscall.EIO) {
		return &Damage{File: file, Pos: pos, Reason: "cannot be read: " + err.Error()}
	}
	return err
}

// ReadMapped calls read, which reads mapping on this goroutine. A page that the disk does not return raises SIGBUS,
// which ends read with an error here, and anywhere else the process. That can happen at any access, because the system
// evicts pages and reads them again.
func ReadMapped(mapping []byte, read func()) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		start := uintptr(unsafe.Pointer(unsafe.SliceData(mapping))) // It is only compared.
		fault, ok := cause.(interface{ Addr() uintptr })
		if !ok || fault.Addr()-start >= uintptr(BlockUp(int64(len(mapping)))) {
			panic(cause)
		}
		err = fmt.Errorf("the block at byte %d cannot be read", BlockDown(int64(fault.Addr()-start)))
	}()
	read()
	return nil
}

// TolerantFS is an FS that returns zeros for unreadable blocks. It records those blocks, because they may have held the
// newest frames.
type TolerantFS struct {
	FS
	BadBlocks []*Damage // those that were met
}

// Open implements FS.
func (s *TolerantFS) Open(path string, mode Mode) (File, error) {
	f, err := s.FS.Open(path, mode)
	if err != nil || mode != ReadOnly {
		return f, err
	}
	return &tolerantFile{f, s}, nil
}

// AwaitWrites implements writeAwaiter.
func (s *TolerantFS) AwaitWrites(path string) error { return AwaitWrites(s.FS, path) }

// BadFrom reports whether a block at or after pos was met.
func (s *TolerantFS) BadFrom(pos int64) bool {
	return slices.ContainsFunc(s.BadBlocks, func(d *Damage) bool { return d.Pos+BlockBytes > pos })
}

// note remembers a block, once.
func (s *TolerantFS) note(d *Damage, pos int64) {
	if !slices.ContainsFunc(s.BadBlocks, func(o *Damage) bool { return o.File == d.File && o.Pos == pos }) {
		s.BadBlocks = append(s.BadBlocks, &Damage{File: d.File, Pos: pos, Reason: d.Reason})
	}
}

type tolerantFile struct {
	File
	s *TolerantFS
}

// ReadAt implements File.
func (f *tolerantFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if !errors.Is(err, ErrDamaged) {
		return n, err
	}
	for at := 0; at < len(p); {
		pos := off + int64(at)
		part := p[at:min(at+int(BlockDown(pos)+BlockBytes-pos), len(p))]
		n, err := f.File.ReadAt(part, pos)
		var d *Damage
		switch {
		case errors.As(err, &d):
			clear(part)
			f.s.note(d, BlockDown(pos))
		case n < len(part):
			return at + n, err
		}
		at += len(part)
	}
	return len(p), nil
}

// ReadTolerantly fills p, with zeros where the file cannot be read or is too short. Checksums show them to be damage.
func ReadTolerantly(f File, p []byte, off int64) (int, error) {
	n, err := (&tolerantFile{f, &TolerantFS{}}).ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}
	clear(p[n:])
	return len(p), nil
}
