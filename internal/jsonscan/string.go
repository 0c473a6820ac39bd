package jsonscan

import (
	"encoding/binary"
	"slices"
)

const hexDigits = "0123456789abcdef"

// runBytes is how much is escaped in one call of assembly, which the collector cannot interrupt.
const runBytes = 64 << 10

// AppendString appends s as a JSON string. s must be valid UTF-8 if the output has to be. It may overwrite the spare
// capacity of b.
func AppendString(b, s []byte) []byte {
	b = append(b, '"')
	if len(s) >= 32 {
		b, s = appendBulk(slices.Grow(b, len(s)+1), s)
	}
	from := 0
	for i := skipPlain(s, 0); i < len(s); i = skipPlain(s, from) {
		b = appendEscape(append(b, s[from:i]...), s[i])
		from = i + 1
	}
	return append(append(b, s[from:]...), '"')
}

// appendBulk escapes s until it is near the end of that, or of b's capacity. Most messages are JSON themselves, with a
// quote every few bytes. A branch for each would be mispredicted all the time, so this goes by tables.
func appendBulk(b, s []byte) (_, rest []byte) {
	for len(s) >= 8 && cap(b)-len(b) >= 64 {
		run, out := s[:min(len(s), runBytes)], b[len(b):cap(b)]
		written, read := escapeBlocks(out, run)
		more, also := escapeWords(out[written:], run[read:])
		b, s = b[:len(b)+written+more], s[read+also:]
	}
	return b, s
}

// escapes[c] has the text that stands for c in its low bytes, and the length of that in its highest.
var escapes = func() (t [256]uint64) {
	for c := range t {
		text := [8]byte{0: byte(c), 7: 1}
		if c < ' ' || c == '"' || c == '\\' {
			text[7] = byte(len(appendEscape(text[:0], byte(c))))
		}
		t[c] = binary.LittleEndian.Uint64(text[:])
	}
	return t
}()

// escapeWords escapes eight bytes at a time, for as long as src has them and dst has capacity for the worst case.
func escapeWords(dst, src []byte) (written, read int) {
	for ; len(src)-read >= 8 && len(dst)-written >= 64; read += 8 {
		out, w := (*[64]byte)(dst[written:]), binary.LittleEndian.Uint64(src[read:])
		n := uint64(0)
		put := func(c uint64) {
			e := escapes[byte(c)]
			binary.LittleEndian.PutUint64(out[min(n, 56):], e)
			n += e >> 56
		}
		if specialBytes(w) == 0 {
			binary.LittleEndian.PutUint64(out[:], w)
			n = 8
		} else {
			for range 2 {
				put(w)
				put(w >> 8)
				put(w >> 16)
				put(w >> 24)
				w >>= 32
			}
		}
		written += int(n)
	}
	return written, read
}

// appendEscape appends a byte that cannot stand for itself.
func appendEscape(b []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(b, '\\', c)
	case '\n':
		return append(b, '\\', 'n')
	case '\r':
		return append(b, '\\', 'r')
	case '\t':
		return append(b, '\\', 't')
	}
	return append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
}
