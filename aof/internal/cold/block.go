package cold

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"ayder/aof/internal/disk"
)

// A block is the unit of compression, of reading and of damage:
//
//	0 crc32c u32 | 4 decoded size u32 | 8 a zstd frame, or the bytes themselves if there are as many

const blockHeaderBytes = 8

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	// A decoder refers to its last output, so an idle server must not keep one.
	decoders = sync.Pool{New: func() any {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
		return d // the options are valid
	}}
)

// extent is where a block is in the file.
type extent struct{ pos, size uint32 }

func (p extent) end() uint32 { return p.pos + p.size }

// blockSum depends on the seed and the position, so a block is valid nowhere else.
func blockSum(b []byte, seed uint64, pos uint32) uint32 {
	return crc32.Update(uint32(seed)^pos, castagnoli, b[4:])
}

// appendEncoded appends a block of data, still without its checksum.
func appendEncoded(b, data []byte, z *zstd.Encoder) []byte {
	b = le.AppendUint32(le.AppendUint32(b, 0), uint32(len(data)))
	at := len(b)
	if b = z.EncodeAll(data, b); len(b)-at >= len(data)-len(data)/gainDivisor {
		b = append(b[:at], data...)
	}
	return b
}

// source reads the blocks of one file.
type source struct {
	table  // zero until load
	file   disk.File
	stored []byte
	onRead func(n int)  // may be nil
	pause  func() error // may be nil
	worked int          // bytes since the last pause
}

// step counts bytes of background work, and pauses if they are enough.
func (s *source) step(n int) error {
	s.worked += n
	if s.pause == nil || s.worked < stepBytes {
		return nil
	}
	s.worked = 0
	return s.pause()
}

func damaged(pos uint32, reason string) error {
	return &disk.Damage{Pos: int64(pos), Reason: "compressed block: " + reason}
}

// InFile adds the file's name to damage that this package has found.
func InFile(path string, err error) error {
	if d, ok := errors.AsType[*disk.Damage](err); ok {
		d.File = path
	}
	return err
}

// read returns bytes of the file, which are valid until the next call.
func (s *source) read(p extent) ([]byte, error) {
	s.stored = slices.Grow(s.stored[:0], int(p.size))[:p.size]
	n, err := s.file.ReadAt(s.stored, int64(p.pos))
	if s.onRead != nil {
		s.onRead(n)
	}
	if errors.Is(err, io.EOF) {
		err = damaged(p.pos, "the file ends too early")
	}
	return s.stored, err
}

// appendBlock verifies a block and appends its content. It never lets dst grow beyond what a stripe can need.
func (s *source) appendBlock(dst []byte, p extent) ([]byte, error) {
	if p.size < blockHeaderBytes || p.size > s.decodedMax {
		return dst, damaged(p.pos, "impossible size")
	}
	b, err := s.read(p)
	if err != nil {
		return dst, err
	}
	size, data := le.Uint32(b[4:]), b[blockHeaderBytes:]
	switch {
	case le.Uint32(b) != blockSum(b, s.seed, p.pos):
		return dst, damaged(p.pos, "checksum mismatch")
	case int64(size) > int64(s.decodedMax)-int64(len(dst)):
		return dst, damaged(p.pos, "impossible size")
	case int(size) == len(data):
		return append(dst, data...), nil
	}
	at, capacity := len(dst), int(size)+decoderSlack
	dst = slices.Grow(dst, capacity)
	decoder := decoders.Get().(*zstd.Decoder)
	defer decoders.Put(decoder)
	out, err := decoder.DecodeAll(data, dst[at:at:at+capacity])
	if err != nil || len(out) != int(size) {
		return dst, damaged(p.pos, "it does not decode to its size")
	}
	return append(dst, out...), nil // this moves nothing unless the decoder has outgrown the capacity
}

// eitherBlock decodes into buf a block that is stored a second time, so many bytes further on.
func (s *source) eitherBlock(buf []byte, p extent, distance uint32) ([]byte, error) {
	b, err := s.appendBlock(buf[:0], p)
	if errors.Is(err, disk.ErrDamaged) {
		return s.appendBlock(b, extent{p.pos + distance, p.size})
	}
	return b, err
}
