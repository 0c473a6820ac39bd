package engine

import (
	"encoding/binary"
	"io"
)

// checkpointPieceBytes is about how much of a checkpoint is in memory while it is written.
const checkpointPieceBytes = 256 << 10

// encoding takes a checkpoint away in pieces, while encoders append it to one buffer. So an encoder must not keep a
// position in that buffer across a call of appended, except as a blank. The zero value leaves all in the buffer.
type encoding struct {
	longWork
	out     io.WriterAt
	written int64 // the position at which the buffer begins
	err     error // of out, which then gets nothing more
}

// appended is the step for something that was appended to dst.
func (e *encoding) appended(dst []byte) []byte {
	e.step()
	if len(dst) < checkpointPieceBytes || e.out == nil {
		return dst
	}
	return e.flush(dst)
}

func (e *encoding) flush(dst []byte) []byte {
	e.write(dst, e.written)
	e.written += int64(len(dst))
	return dst[:0]
}

func (e *encoding) write(p []byte, at int64) {
	if e.err == nil {
		_, e.err = e.out.WriteAt(p, at)
	}
}

// blank is room for a count or a size that is known only after what follows it. It is filled once at most.
type blank struct {
	end   int64 // its position in the checkpoint
	bytes int   // 4 or 8
}

func (e *encoding) appendBlank(dst []byte, bytes int) ([]byte, blank) {
	dst = append(dst, make([]byte, bytes)...)
	return dst, blank{e.written + int64(len(dst)), bytes}
}

// since is how many bytes follow the blank.
func (e *encoding) since(dst []byte, b blank) uint64 {
	return uint64(e.written + int64(len(dst)) - b.end)
}

func (e *encoding) fill(dst []byte, b blank, n uint64) {
	value, at := binary.LittleEndian.AppendUint64(nil, n)[:b.bytes], b.end-int64(b.bytes)
	if at >= e.written {
		copy(dst[at-e.written:], value)
	} else {
		e.write(value, at)
	}
}
