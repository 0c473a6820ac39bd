package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"ayder/aof/internal/disk"
	"ayder/internal/record"
)

// Window is a forward-moving view of a file or of a segment's image. View returns any range as one slice, and reads
// ahead so that sequential frames cost one system call per megabyte rather than per frame.
type Window struct {
	File   disk.File // nil: mem is the whole segment
	Mem    []byte
	Off    int64 // of mem[0] in the file
	Size   int64 // of the file or segment
	Ahead  int   // bytes to read at least
	OnRead func(n int)
}

// View returns n bytes at pos, fewer only at the end of the file. They stay as they are until the next call.
func (w *Window) View(pos int64, n int) ([]byte, error) {
	n = int(min(int64(n), w.Size-pos))
	if n <= 0 {
		return nil, nil
	}
	if pos < w.Off || pos+int64(n) > w.Off+int64(len(w.Mem)) {
		if err := w.refill(pos, n); err != nil {
			return nil, err
		}
	}
	at := pos - w.Off
	return w.Mem[at : at+int64(n) : at+int64(n)], nil
}

// Holds reports whether the byte at pos is at hand without reading.
func (w *Window) Holds(pos int64) bool { return w.rest(pos) != nil }

// rest is the bytes from pos on that are at hand without reading.
func (w *Window) rest(pos int64) []byte {
	if pos < w.Off || pos >= w.Off+int64(len(w.Mem)) {
		return nil
	}
	return w.Mem[pos-w.Off:]
}

func (w *Window) refill(pos int64, n int) error {
	want := int(min(int64(max(n, w.Ahead)), w.Size-pos))
	if cap(w.Mem) < want {
		w.Mem = make([]byte, want)
	}
	w.Mem, w.Off = w.Mem[:want], pos
	got, err := w.File.ReadAt(w.Mem, pos)
	if w.OnRead != nil {
		w.OnRead(got)
	}
	if got < want {
		w.Mem = w.Mem[:0]
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return fmt.Errorf("read %d bytes at %d: %w", want, pos, err)
	}
	return nil
}

// header decodes the frame header at pos, without verifying it.
func (w *Window) header(pos int64) (h record.Header, bad, err error) {
	b, err := w.View(pos, record.FrameHeaderBytes)
	if err == nil {
		h, bad = record.ReadHeader(b)
	}
	return h, bad, err
}

// Frame reads and verifies the frame at pos. The frame aliases the window. bad says why there is none; err is a failure
// to read.
func (w *Window) Frame(pos int64, seed uint64) (f record.Frame, bad, err error) {
	h, bad, err := w.header(pos)
	if bad != nil || err != nil {
		return f, bad, err
	}
	b, err := w.View(pos, int(h.Size))
	if err != nil {
		return f, nil, err
	}
	f, bad = record.ReadFrame(b, seed)
	return f, bad, nil
}

// NonZero returns the range from the first to after the last byte from pos on that is not zero, 0 and 0 if there is
// none.
func (w *Window) NonZero(pos int64) (from, to int64, err error) {
	for pos < w.Size {
		n := int(min(disk.BlockDown(pos)+disk.BlockBytes, w.Size) - pos)
		b, err := w.View(pos, n)
		if err != nil {
			return 0, 0, err
		}
		if !bytes.Equal(b, disk.ZeroBlock[:n]) { // ten times as fast as looking at each byte
			if to == 0 {
				from = pos + int64(n-len(bytes.TrimLeft(b, "\x00")))
			}
			to = pos + int64(len(bytes.TrimRight(b, "\x00")))
		}
		pos += int64(n)
	}
	return from, to, nil
}

// magicBytes is how a frame starts in the file.
var magicBytes = binary.LittleEndian.AppendUint32(nil, record.Magic)

// nextMagic returns the first 8-byte aligned place from pos on where a frame may start, -1 if there is none.
func (w *Window) nextMagic(pos int64) (int64, error) {
	for pos < w.Size {
		b, err := w.View(pos, len(magicBytes))
		if err != nil {
			return 0, err
		}
		if len(b) < len(magicBytes) {
			return -1, nil
		}
		b = w.rest(pos)
		i := bytes.Index(b, magicBytes)
		switch {
		case i < 0:
			pos = (pos + int64(len(b)) - int64(len(magicBytes)) + 1 + 7) &^ 7
		case (pos+int64(i))%8 == 0:
			return pos + int64(i), nil
		default:
			pos = (pos + int64(i) + 7) &^ 7
		}
	}
	return -1, nil
}
