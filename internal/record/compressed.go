package record

import "encoding/binary"

// Limits of a compressed section.
const (
	// ExpandedBytesMax limits its records, and so the memory and time that reading one of them takes.
	ExpandedBytesMax = 8 << 20
	// ExpansionMax is how many times larger than its body the records may be; a smaller body is padded. So a repair
	// knows how many offsets lost bytes may have held, and a rewrite how far a file may grow.
	ExpansionMax = 16

	compressedHeadBytes = 40
)

// Compressed is the body of a section with FlagSectionCompressed. It has all that the engine needs to apply the
// section, so followers and recovery never decompress. Package recordbatch makes and expands Data.
//
//	 0 zero u32 | 4 codec u8 | 5 flags u8 | 6 idem_size u16 | 8 base_ms u64 | 16 newest_ms u64
//	24 record_bytes u32 | 28 payload_bytes u32 | 32 encoded_bytes u32 | 36 data_size u32 | 40 idem | data | zeros
//
// It begins like a record of size 0, so that code which takes it for plain records finds it malformed.
type Compressed struct {
	Count    int // of records; it is stored in the section's header
	Codec    uint8
	BaseMs   uint64 // from which the times in Data count
	NewestMs uint64
	Stamps   Stamps // for the section's flags

	RecordBytes  int // that the records take in a plain section, without Idem
	PayloadBytes int // of their keys and values
	EncodedBytes int // of Data, once it is decompressed

	Idem   []byte // of the first record; no other has one
	IsCall bool
	Data   []byte // the records of a Kafka batch, compressed
}

// Size is that of the section's body.
func (c *Compressed) Size() int {
	return max(compressedHeadBytes+len(c.Data), (c.RecordBytes+ExpansionMax-1)/ExpansionMax) + len(c.Idem)
}

// AppendTo appends the section's body.
func (c *Compressed) AppendTo(b []byte) []byte {
	var h [compressedHeadBytes]byte
	le, end := binary.LittleEndian, len(b)+c.Size()
	h[4] = c.Codec
	if c.IsCall {
		h[5] = FlagCall
	}
	le.PutUint16(h[6:], uint16(len(c.Idem)))
	le.PutUint64(h[8:], c.BaseMs)
	le.PutUint64(h[16:], c.NewestMs)
	le.PutUint32(h[24:], uint32(c.RecordBytes))
	le.PutUint32(h[28:], uint32(c.PayloadBytes))
	le.PutUint32(h[32:], uint32(c.EncodedBytes))
	le.PutUint32(h[36:], uint32(len(c.Data)))
	b = append(b, h[:]...)
	b = append(b, c.Idem...)
	b = append(b, c.Data...)
	return append(b, make([]byte, end-len(b))...)
}

// IsCompressed reports whether the section's records must be expanded before they can be read.
func (s *Section) IsCompressed() bool {
	return s.Flags&FlagSectionCompressed != 0 && s.Type == SectionRecords
}

// Compressed decodes the body, which it aliases. It returns false if the section is not compressed, or malformed.
func (s *Section) Compressed() (Compressed, bool) {
	le, b := binary.LittleEndian, s.Body
	if !s.IsCompressed() || len(b) < compressedHeadBytes || le.Uint32(b) != 0 || b[5]&^FlagCall != 0 {
		return Compressed{}, false
	}
	size := func(at int) int64 { return int64(le.Uint32(b[at:])) }
	records := size(24)
	payload := size(28)
	encoded := size(32)
	dataAt := compressedHeadBytes + int64(le.Uint16(b[6:]))
	dataEnd := dataAt + size(36)
	if s.Count == 0 || dataEnd > int64(len(b)) || records > ExpandedBytesMax || encoded > 2*records ||
		payload+int64(s.Count)*RecordHeaderBytes > records {
		return Compressed{}, false
	}
	c := Compressed{
		Count: int(s.Count), Codec: b[4], BaseMs: le.Uint64(b[8:]), NewestMs: le.Uint64(b[16:]),
		RecordBytes: int(records), PayloadBytes: int(payload), EncodedBytes: int(encoded),
		Idem: b[compressedHeadBytes:dataAt], IsCall: b[5] != 0, Data: b[dataAt:dataEnd],
	}
	if c.Size() != len(b) {
		return Compressed{}, false
	}
	return c, true
}

// PlainBytes is the size of the body without compression, or 0 if a compressed one is malformed.
func (s *Section) PlainBytes() int {
	if !s.IsCompressed() {
		return len(s.Body)
	}
	c, _ := s.Compressed()
	return c.RecordBytes + len(c.Idem)
}

// AppendCompressed adds a section with the messages of s from offset on.
func (b *Batch) AppendCompressed(s Stream, offset uint64, c *Compressed) {
	at := b.beginSection(SectionRecords, s, offset, uint32(c.Count))
	b.buf, b.open = c.AppendTo(b.buf), 0
	b.saved += c.RecordBytes + len(c.Idem) - c.Size()
	h := b.buf[at:]
	binary.LittleEndian.PutUint32(h, uint32(len(h)))
	h[5] = FlagSectionCompressed | uint8(c.Stamps)
	if len(c.Idem) > 0 {
		h[5] |= FlagSectionIdem
	}
	if c.NewestMs > b.TimeMs {
		h[5] |= FlagSectionAhead
	}
}
