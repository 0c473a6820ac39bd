// Package coding compresses responses: a page as a whole, or a stream in parts. Encoders are large, so a call borrows
// one and no response keeps any.
package coding

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"ayder/broker"
	"ayder/httpparse"
)

// Codec is a content coding. Its number is Kafka's, and is sent in the head of a streamed page.
type Codec uint8

// The codecs.
const (
	None   Codec = 0
	Gzip   Codec = 1
	Snappy Codec = 2 // one block, so it is only for pages
	Zstd   Codec = 4
)

const (
	// PageBytesMin is the size from which a page is worth a trip to a worker.
	PageBytesMin = 4 << 10

	sampleBytes     = 16 << 10
	sampledBytesMin = 4 * sampleBytes
	paceBytes       = 2 << 10 // for each step of a Pacer
	zstdWindowBytes = 1 << 20

	gzipHead = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff" // RFC 1952, without a name or a time

	zstdHead      = "\x28\xb5\x2f\xfd\x04\x50" // RFC 8878, with a checksum and a window of zstdWindowBytes
	zstdLastBlock = "\x01\x00\x00"             // an empty one
)

var names = [...]string{Gzip: "gzip", Snappy: "snappy", Zstd: "zstd"}

// First returns the first codec that it knows of a list with commas.
func First(list []byte) Codec {
	for name := range bytes.SplitSeq(list, []byte(",")) {
		for _, c := range [...]Codec{Gzip, Snappy, Zstd} {
			if httpparse.EqualFold(bytes.TrimSpace(name), names[c]) {
				return c
			}
		}
	}
	return None
}

// Header is the line of a response's head that names c.
func (c Codec) Header() string { return "Content-Encoding: " + names[c] + "\r\n" }

// Bound is the capacity that any codec needs for so many bytes.
func Bound(size int) int { return size + size/128 + 64 }

// Page compresses a page into buf, and reports whether that has saved an eighth. It tries a sample of a large one
// first, since that may hold images or compressed batches.
func (c Codec) Page(buf, page []byte) (_ []byte, pays bool) {
	if len(page) >= sampledBytesMin {
		if buf, pays = c.Page(buf, page[len(page)/2:][:sampleBytes]); !pays {
			return buf, false
		}
	}
	if c == Snappy {
		buf = s2.EncodeSnappy(buf[:cap(buf)], page)
	} else {
		buf = (&Stream{Codec: c}).Append(buf[:0], page, true)
	}
	return buf, len(buf) <= len(page)-len(page)/8
}

// Stream is a body in Gzip or Zstd. A client can decode each part as soon as it has arrived.
//
// All parts are one gzip member or zstd frame. Many clients read only the first, and one that has no end shows that the
// body was cut off.
type Stream struct {
	Codec     Codec
	begun     bool
	sum, size uint32         // of gzip
	digest    *xxhash.Digest // of zstd
}

// Append compresses the next part.
func (s *Stream) Append(dst, part []byte, last bool) []byte {
	if s.Codec == Zstd {
		return s.appendFrame(dst, part, last)
	}
	if !s.begun {
		s.begun, dst = true, append(dst, gzipHead...)
	}
	s.sum = crc32.Update(s.sum, crc32.IEEETable, part)
	s.size += uint32(len(part))
	dst = appendDeflate(dst, part, last)
	if last {
		dst = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(dst, s.sum), s.size)
	}
	return dst
}

// appendFrame is Append for zstd. It compresses the part as a frame, and keeps only the blocks. They fit into any
// frame, because the encoder's fastest level repeats no match offset that the same block has not spelled out.
func (s *Stream) appendFrame(dst, part []byte, last bool) []byte {
	if !s.begun && last {
		return appendZstd(dst, part)
	}
	if !s.begun {
		s.begun, s.digest = true, xxhash.New()
		dst = append(dst, zstdHead...)
	}
	_, _ = s.digest.Write(part)
	start := len(dst)
	dst = appendZstd(dst, part)
	dst = append(dst[:start], openBlocks(dst[start:])...)
	if last {
		dst = binary.LittleEndian.AppendUint32(append(dst, zstdLastBlock...), uint32(s.digest.Sum64()))
	}
	return dst
}

// openBlocks returns the blocks of a frame, with the last one no longer marked as such (RFC 8878 section 3.1.1.2).
func openBlocks(frame []byte) []byte {
	const (
		headBytes = 3
		lastBit   = 1
		typeRLE   = 1
	)
	var h zstd.Header
	blocks, err := h.DecodeAndStrip(frame)
	if err != nil {
		panic("bug: the zstd encoder has written no frame")
	}
	for at := 0; ; {
		head := int(blocks[at]) | int(blocks[at+1])<<8 | int(blocks[at+2])<<16
		blocks[at] &^= lastBit
		size := head >> 3
		if head>>1&3 == typeRLE {
			size = 1
		}
		at += headBytes + size
		if head&lastBit != 0 {
			return blocks[:at]
		}
	}
}

// The encoders cannot fail: their options are constant, and they write to memory.
var (
	deflaters = sync.Pool{New: func() any {
		w, _ := flate.NewWriter(nil, flate.BestSpeed)
		return w
	}}
	zstdEncoders = sync.Pool{New: func() any {
		w, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(zstdWindowBytes), zstd.WithZeroFrames(true))
		return w
	}}
)

func appendDeflate(dst, text []byte, last bool) []byte {
	w, out := deflaters.Get().(*flate.Writer), bytes.NewBuffer(dst)
	defer deflaters.Put(w)
	w.Reset(out)
	writePaced(w, text)
	if last {
		_ = w.Close()
	} else {
		_ = w.Flush()
	}
	return take(out)
}

func appendZstd(dst, text []byte) []byte {
	w, out := zstdEncoders.Get().(*zstd.Encoder), bytes.NewBuffer(dst)
	defer zstdEncoders.Put(w)
	w.ResetContentSize(out, int64(len(text)))
	writePaced(w, text)
	_ = w.Close()
	return take(out)
}

func writePaced(w io.Writer, text []byte) {
	var pacer broker.Pacer
	for part := range slices.Chunk(text, paceBytes) {
		_, _ = w.Write(part)
		pacer.Step()
	}
}

// take empties out, so that a pooled encoder does not keep a response's memory.
func take(out *bytes.Buffer) (text []byte) {
	text, *out = out.Bytes(), bytes.Buffer{}
	return text
}
