package engine

import (
	"encoding/binary"
	"slices"

	"ayder/internal/codec"
)

// optionalTagMin is the first tag of the extensions that a version may skip if it does not know them.
//
// Releases before 0.5.0 refuse every unknown tag, but skip a writer without a position. So an optional extension is
// written as the name of such a writer, and going back to them stays possible:
//
//	extension 41  1 | 0 | 0 | size, in five bytes | tag u32 | body | 0
//
// A writer needs a partition. In a log that has never had a topic, the extension is written like any other.
const optionalTagMin = 128

const (
	wrapperStart     = "\x01\x00\x00" // topic 1, partition 0, no time
	wrapperSizeBytes = 5              // a varint of fixed length, which is filled in once the body is known
)

// appendExtension appends nothing if encode does.
func (c *Capture) appendExtension(dst []byte, tag uint32, encode encoder) []byte {
	le := binary.LittleEndian
	wrapped := tag >= optionalTagMin && c.topics.last > 0
	head := len(dst)
	dst = le.AppendUint64(le.AppendUint32(dst, tag), 0)
	start := len(dst)
	name := start + len(wrapperStart) + wrapperSizeBytes
	if wrapped {
		le.PutUint32(dst[head:], writersTag)
		dst = append(append(dst, wrapperStart...), make([]byte, wrapperSizeBytes)...)
		dst = le.AppendUint32(dst, tag)
	}
	body := len(dst)
	dst = encode(dst)
	if len(dst) == body {
		return dst[:head]
	}
	if wrapped {
		putPaddedUvarint(dst[name-wrapperSizeBytes:name], uint64(len(dst)-name))
		dst = append(dst, 0)
	}
	le.PutUint64(dst[start-8:], uint64(len(dst)-start))
	return dst
}

// putPaddedUvarint fills all of b.
func putPaddedUvarint(b []byte, n uint64) {
	for i := range b {
		b[i] = byte(n) | 0x80
		n >>= 7
	}
	b[len(b)-1] &^= 0x80
}

// unwrapExtension returns the optional extension that an extension holds, or else that one itself.
func unwrapExtension(tag uint32, body []byte) (uint32, []byte) {
	d := codec.NewReader(body)
	if tag != writersTag || !slices.Equal(d.Bytes(uint64(len(wrapperStart))), []byte(wrapperStart)) {
		return tag, body
	}
	name := codec.NewReader(d.Prefixed())
	inner := name.Uint32()
	if len(d.Prefixed()) > 0 || !d.Done() || inner < optionalTagMin {
		return tag, body
	}
	return inner, name.Rest()
}
