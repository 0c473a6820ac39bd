package recordbatch

import (
	"bytes"
	"encoding/binary"
)

const (
	lz4Magic       = "\x04\x22\x4d\x18"
	lz4Independent = 0x20 // in the byte after it

	xerialHeader = xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01"
)

// portable reports whether Kafka's clients can decompress data that this package has decompressed to so many bytes.
// Its decoders take more than theirs, and a consumer never gets past a batch that it cannot read.
func portable(codec Codec, data []byte, size int) bool {
	switch {
	case codec == Gzip: // librdkafka reads only one member, and each ends with its size
		return int64(binary.LittleEndian.Uint32(data[len(data)-4:])) == int64(size)
	case codec == LZ4: // Java reads neither the legacy format nor dependent blocks
		return bytes.HasPrefix(data, []byte(lz4Magic)) && data[len(lz4Magic)]&lz4Independent != 0
	case codec != Snappy:
		return true
	case !IsXerial(data):
		return isSnappy(data)
	}
	data, ok := bytes.CutPrefix(data, []byte(xerialHeader))
	for ok && len(data) > 0 {
		end := 4 + int(binary.BigEndian.Uint32(data))
		ok, data = isSnappy(data[4:end]), data[end:]
	}
	return ok
}

// snappyElementBytes is the size of an element by its first byte, or 0 for a literal whose length follows.
var snappyElementBytes = func() (sizes [256]uint8) {
	for tag := range sizes {
		if tag&3 != 0 || tag>>2 < 60 {
			sizes[tag] = [...]uint8{uint8(tag>>2) + 2, 2, 3, 5}[tag&3]
		}
	}
	return sizes
}()

// isSnappy reports whether a valid block of S2 does without the one element that Snappy lacks: a copy from offset 0.
func isSnappy(block []byte) bool {
	_, at := binary.Uvarint(block)
	for at+1 < len(block) {
		tag := block[at]
		if (tag&0xe3^1)|block[at+1] == 0 {
			return false
		}
		size := int(snappyElementBytes[tag])
		if size == 0 {
			var length [4]byte
			size = copy(length[:tag>>2-59], block[at+1:])
			size += int(binary.LittleEndian.Uint32(length[:])) + 2
		}
		at += size
	}
	return true
}
