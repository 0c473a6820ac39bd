package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is a kind of compression.
type Codec uint8

// The codecs, by their numbers in a batch.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

const (
	// SnappyRatioMax bounds how many bytes a byte of Snappy stands for.
	SnappyRatioMax = 22

	zstdRatioUsual = 8
	zstdWindowMax  = 8 << 20 // what levels up to 19 use

	// Java's clients put Snappy in the framing of the library xerial: this, two versions, and blocks with a length.
	xerialMagic       = "\x82SNAPPY\x00"
	xerialHeaderBytes = len(xerialMagic) + 8
)

var errLimit = errors.New("over the limit")

var (
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	zstdReaders = sync.Pool{New: func() any {
		// The options are valid, and with a concurrency of 1 there is no goroutine to close.
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(zstdWindowMax),
			zstd.WithDecodeAllCapLimit(true))
		return d
	}}
)

// decompress appends at most limit bytes to dst.
func decompress(dst, src []byte, codec Codec, limit int) (_ []byte, err error) {
	end := len(dst) + limit
	switch codec {
	case Snappy:
		dst, err = appendSnappy(dst, src, end)
	case Gzip:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		if err = r.Reset(bytes.NewReader(src)); err == nil {
			dst, err = appendAll(dst, r, end)
		}
	case LZ4:
		r := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(r)
		r.Reset(bytes.NewReader(src))
		dst, err = appendAll(dst, r, end)
	case Zstd:
		dst, err = appendZstd(dst, src, end)
	default:
		err = fmt.Errorf("unknown codec %d", codec)
	}
	switch {
	case err == errLimit:
		return nil, tooLarge(limit)
	case err != nil:
		return nil, fmt.Errorf("%w: it cannot be decompressed: %v", ErrInvalid, err)
	}
	return dst, nil
}

// appendAll appends all of r, unless dst would become longer than end.
func appendAll(dst []byte, r io.Reader, end int) ([]byte, error) {
	for {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, max(len(dst), 4096))
		}
		n, err := r.Read(dst[len(dst):min(cap(dst), end+1)])
		switch dst = dst[:len(dst)+n]; {
		case len(dst) > end:
			return nil, errLimit
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return nil, err
		}
	}
}

// appendZstd decodes straight into dst if that has the capacity, which needs no window and saves a copy.
func appendZstd(dst, src []byte, end int) ([]byte, error) {
	d := zstdReaders.Get().(*zstd.Decoder)
	defer zstdReaders.Put(d)
	dst = slices.Grow(dst, min(zstdRatioUsual*len(src), end-len(dst)))
	out, err := d.DecodeAll(src, dst[len(dst):len(dst):min(cap(dst), end+decoderSlack)])
	if err == nil && len(dst)+len(out) <= end {
		if free := dst[len(dst):cap(dst)]; len(out) > 0 && len(free) > 0 && &out[0] == &free[0] {
			return dst[:len(dst)+len(out)], nil
		}
		return append(dst, out...), nil
	}
	if err := d.Reset(bytes.NewReader(src)); err != nil {
		return nil, err
	}
	defer func() { _ = d.Reset(nil) }() // or the next DecodeAll would wait for this stream to end
	return appendAll(dst, d, end)
}

// IsXerial reports whether compressed records are Snappy in that framing, and not one block.
func IsXerial(data []byte) bool {
	return len(data) >= xerialHeaderBytes && bytes.HasPrefix(data, []byte(xerialMagic))
}

func appendSnappy(dst, src []byte, end int) (_ []byte, err error) {
	if !IsXerial(src) {
		return appendSnappyBlock(dst, src, end)
	}
	for src = src[xerialHeaderBytes:]; len(src) > 0 && err == nil; {
		if len(src) < 4 || int64(binary.BigEndian.Uint32(src)) > int64(len(src)-4) {
			return nil, io.ErrUnexpectedEOF
		}
		size := 4 + int(binary.BigEndian.Uint32(src))
		dst, err = appendSnappyBlock(dst, src[4:size], end)
		src = src[size:]
	}
	return dst, err
}

func appendSnappyBlock(dst, block []byte, end int) ([]byte, error) {
	n, err := snappy.DecodedLen(block)
	switch {
	case err != nil:
		return nil, err
	case n > SnappyRatioMax*len(block):
		return nil, snappy.ErrCorrupt
	case len(dst)+n > end:
		return nil, errLimit
	}
	dst = slices.Grow(dst, n)
	if out := dst[len(dst) : len(dst)+n]; !decodeFast(out, block) {
		_, err = snappy.Decode(out, block)
	}
	return dst[:len(dst)+n], err
}
