package binarypage

import "encoding/binary"

const (
	// StoredOffer is the response header that invites a producer to send rows with IsStored. Its value is OfferFormat,
	// with the topic's partitions and the largest batch.
	StoredOffer = "Ayder-Compressed-Rows"
	OfferFormat = "partitions=%d, max_bytes=%d"

	// SnappyCodec is the only codec that such a row may have in a batch.
	SnappyCodec = 2
)

// StoredExtra is the extra of a row with IsStored.
type StoredExtra struct {
	Count, Size, Codec uint32 // Size is that of the records, once they are decompressed
	Places             []byte // only in a batch: for each record a uvarint, the messages since the one before it
}

// StoredExtra returns false if the extra is too short.
func (m *Message) StoredExtra() (StoredExtra, bool) {
	le, b := binary.LittleEndian, m.Extra
	if len(b) < StoredExtraBytes {
		return StoredExtra{}, false
	}
	return StoredExtra{le.Uint32(b), le.Uint32(b[4:]), le.Uint32(b[8:]), b[StoredExtraBytes:]}, true
}

// AppendTo encodes e.
func (e *StoredExtra) AppendTo(b []byte) []byte {
	le := binary.LittleEndian
	return append(le.AppendUint32(le.AppendUint32(le.AppendUint32(b, e.Count), e.Size), e.Codec), e.Places...)
}

// HasStored reports whether any row has IsStored.
func (m *Messages) HasStored() bool { return m.flags&IsStored != 0 }

// PartitionOfKey returns which of n partitions gets the messages with this key. It uses FNV-1a, mixed once more because
// the result is taken modulo small numbers.
func PartitionOfKey(key []byte, n uint32) uint32 {
	h := uint32(2166136261)
	for _, c := range key {
		h = (h ^ uint32(c)) * 16777619
	}
	h ^= h >> 16
	return (h * 0x85ebca6b >> 8) % n
}
