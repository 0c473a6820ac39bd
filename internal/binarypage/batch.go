package binarypage

import "encoding/binary"

// BatchType is the media type of a batch, which is a page without its JSON. Producers send it.
const BatchType = "application/vnd.ayder.batch"

// Batch collects messages. The zero value is empty, and restoring an earlier copy undoes what was added since.
type Batch struct{ data, rows []byte } // data begins with space for the head

// NewBatch returns one with capacity for count messages, and for that Size.
func NewBatch(count, size int) Batch {
	return Batch{make([]byte, 0, size), make([]byte, 0, count*RowBytes)}
}

// Add copies m.
func (b *Batch) Add(m *Message) {
	if len(b.data) == 0 {
		b.data = append(b.data, make([]byte, HeadBytes)...)
	}
	b.data = append(b.data, m.Key...)
	b.data = append(b.data, m.Value...)
	b.data = append(b.data, m.Extra...)
	b.rows = AppendRow(b.rows, m)
}

// Size is that of Bytes.
func (b *Batch) Size() int { return len(b.data) + len(b.rows) }

// Messages returns those of a batch that is not empty.
func (b *Batch) Messages() Messages { return Messages{rows: b.rows, data: b.data[HeadBytes:]} }

// Bytes completes a batch that is not empty. Nothing may be added afterwards.
func (b *Batch) Bytes() []byte {
	size := len(b.data)
	if uint32At(b.data, 0) == 0 { // Only the first call writes, because its result may still be in use.
		PutHead(b.data, b.rows)
		whole := append(b.data, b.rows...)
		b.data, b.rows = whole[:size], whole[size:]
	}
	return b.data[:b.Size()]
}

// Count returns the number of rows that the head of a batch names, or 0 if the batch is too short for them.
func Count(batch []byte) int {
	if len(batch) < HeadBytes || HeadBytes+uint32At(batch, 0)*RowBytes > uint64(len(batch)) {
		return 0
	}
	return int(uint32At(batch, 0))
}

// PutHead fills in the head, which is at the start of data.
func PutHead(data, rows []byte) {
	binary.LittleEndian.PutUint32(data, uint32(len(rows)/RowBytes))
	binary.LittleEndian.PutUint32(data[4:], uint32(len(data)-HeadBytes))
}

// AppendRow appends the row that describes m.
func AppendRow(rows []byte, m *Message) []byte {
	le := binary.LittleEndian
	rows = append(rows, make([]byte, RowBytes)...)
	row := (*[RowBytes]byte)(rows[len(rows)-RowBytes:])
	le.PutUint64(row[0:], m.Offset)
	le.PutUint64(row[8:], m.TimeMs)
	le.PutUint32(row[16:], uint32(len(m.Key)))
	le.PutUint32(row[20:], uint32(len(m.Value)))
	le.PutUint32(row[24:], uint32(len(m.Extra)))
	le.PutUint32(row[28:], m.Flags)
	return rows
}
