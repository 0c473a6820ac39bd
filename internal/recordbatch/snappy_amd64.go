//go:build !purego

package recordbatch

import (
	"golang.org/x/sys/cpu"

	"ayder/internal/snappy"
)

const (
	moveBytes = 64       // that are moved for each element, whatever its size
	runBytes  = 64 << 10 // that one call of assembly writes, which the collector cannot interrupt
)

// decodeFast fills out with a block of Snappy, in half the time that the library takes for JSON. If it returns false,
// the library decides: that also takes the extensions of S2.
func decodeFast(out, block []byte) bool {
	if !cpu.X86.HasAVX2 {
		return false
	}
	_, err := snappy.DecodeWith(decodeUsual, out, block, len(out))
	return err == nil
}

// tagMeaning is what the first byte of an element says. The distance is the next four bytes & mask | high.
type tagMeaning struct {
	mask       uint32
	high, size uint16
}

// meanings gives literals a distance too. That of a long one is below its size, which stops decodeElements.
var meanings = func() (t [256]tagMeaning) {
	for tag := range uint16(len(t)) {
		size := tag>>2 + 1
		t[tag] = [...]tagMeaning{
			{high: min(size, 60), size: size}, // a literal; then copies with one, two and four bytes of distance
			{mask: 0xff, high: tag >> 5 << 8, size: tag>>2&7 + 4},
			{mask: 0xffff, size: size},
			{mask: 0xffffffff, size: size},
		}[tag&3]
	}
	return t
}()

// decodeUsual is a snappy.Shortcut. It stops near either end, and before an element that is invalid or rare: a long
// literal, or a copy of its own output.
//
// JSON compresses to short literals and copies in no order that a processor could predict. So this has no branch for
// the kind of an element, and none for its size.
func decodeUsual(out []byte, at int, src []byte) (_ int, rest []byte) {
	outLast, srcLast := min(len(out)-moveBytes, at+runBytes), len(src)-1-moveBytes
	if at > outLast || srcLast < 0 {
		return at, src
	}
	at, read := decodeElements(&out[0], at, outLast, &src[0], srcLast, &meanings)
	return at, src[read:]
}

// decodeElements begins no element behind outLast or srcLast.
//
//go:noescape
func decodeElements(out *byte, at, outLast int, src *byte, srcLast int, t *[256]tagMeaning) (reached, read int)
