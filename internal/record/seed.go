package record

import (
	"encoding/binary"
	"hash/crc32"
)

// SeedOf returns the segment seed that makes the checksum of frame, one whole frame, valid. Such a seed exists for any
// bytes, so it is meaningful only if it also fits a second frame.
func SeedOf(frame []byte) uint64 {
	crc := ^binary.LittleEndian.Uint32(frame[4:])
	for i := len(frame) - 1; i >= 8; i-- { // the checksum, run backward
		for range 8 {
			top := crc >> 31
			crc = (crc^top*crc32.Castagnoli)<<1 | top
		}
		crc ^= uint32(frame[i])
	}
	const inverse = 0xF1DE83E19937733D // of the factor in seed, modulo 2⁶⁴
	return uint64(^crc) << 32 * inverse
}
