package disk

import (
	"fmt"

	"ayder/internal/uring"
)

// BlockBytes is the unit of durable writes, and the size of a segment's header. It is part of the file format.
const BlockBytes = 4096

// BlockUp is n rounded up to whole blocks.
func BlockUp(n int64) int64 { return (n + BlockBytes - 1) &^ (BlockBytes - 1) }

// BlockDown is n rounded down to whole blocks.
func BlockDown(n int64) int64 { return n &^ (BlockBytes - 1) }

// AnonBlocks returns n blocks of zeroed, page-aligned memory, and a function that frees them.
func AnonBlocks(n int) ([]byte, func(), error) {
	b, err := uring.Anon(n * BlockBytes)
	if err != nil {
		return nil, nil, fmt.Errorf("aof: %w", err)
	}
	return b, func() { MustFree(b) }, nil
}

// MustFree unmaps memory that Anon gave: that can only fail for an address that is not ours.
func MustFree(b []byte) {
	if err := uring.FreeAnon(b); err != nil {
		panic("bug: " + err.Error())
	}
}

// WriteBlocks writes p at off, going on after short writes that moved forward by whole blocks.
func WriteBlocks(f File, p []byte, off int64) error {
	for len(p) > 0 {
		n, err := f.WriteAt(p, off)
		if err != nil {
			return err
		}
		if n <= 0 || (n < len(p) && n%BlockBytes != 0) {
			return ErrShortWrite
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// ZeroBlock is a block of zeros, to copy from and compare with.
var ZeroBlock [BlockBytes]byte
