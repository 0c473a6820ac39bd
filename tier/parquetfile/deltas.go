package parquetfile

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	blockValues, miniblockValues = 128, 32

	// widthMax is the most bits for a delta that fastparquet reads right; with more, it silently returns wrong numbers.
	// For times, it means that the steps within a block differ by less than three days.
	widthMax = 28
)

// appendDeltas encodes numbers that are not negative as DELTA_BINARY_PACKED, and tells whether that exceeds widthMax.
// The library's encoder nearly always does: it fills the last block with zeros, and counts the step down to them.
func appendDeltas(b []byte, numbers []int64) (_ []byte, wide bool) {
	b = append(binary.AppendUvarint(b, blockValues), blockValues/miniblockValues)
	b = binary.AppendUvarint(b, uint64(len(numbers)))
	if len(numbers) == 0 {
		// The first value, and a block that nobody needs. fastparquet reads one anyway, and crashes on what lies behind
		// the page.
		return append(b, make([]byte, 2+blockValues/miniblockValues)...), false
	}
	last := numbers[0]
	b = binary.AppendVarint(b, last)
	for block := range slices.Chunk(numbers[1:], blockValues) {
		var deltas [blockValues]int64
		for i, n := range block {
			deltas[i], last = n-last, n
		}
		least := slices.Min(deltas[:len(block)])
		var used [blockValues / miniblockValues]uint64 // the bits that occur
		for i := range block {
			deltas[i] -= least
			used[i/miniblockValues] |= uint64(deltas[i])
		}
		b = binary.AppendVarint(b, least)
		for _, u := range used {
			b = append(b, byte(bits.Len64(u)))
			wide = wide || bits.Len64(u) > widthMax
		}
		for i, u := range used {
			if u != 0 {
				b = appendPacked(b, deltas[i*miniblockValues:][:miniblockValues], bits.Len64(u))
			}
		}
	}
	return b, wide
}

// appendPacked gives each number of a miniblock so many bits, the lowest first.
func appendPacked(b []byte, miniblock []int64, width int) []byte {
	word, filled := uint64(0), 0
	for _, n := range miniblock {
		word |= uint64(n) << filled
		filled += width
		if filled >= 64 {
			b = le.AppendUint64(b, word)
			filled -= 64
			word = uint64(n) >> (width - filled)
		}
	}
	if filled > 0 { // 32 numbers end on half a word
		b = le.AppendUint32(b, uint32(word))
	}
	return b
}
