package page

import (
	"encoding/binary"
	"sync"

	"ayder/internal/record"
)

// A Binary page is laid out as docs/openapi.yaml says: a head, the messages' bytes, a table with a row for each, and
// the JSON that ends any page. The table lets Python and JavaScript decode a column at a time.
const (
	binaryHeadBytes = 8
	binaryRowBytes  = 32

	rowHasKey = 1 << 0
	rowIsNull = 1 << 1
)

// tables holds the rows of a page until its messages are complete.
var tables = sync.Pool{New: func() any { return new([]byte) }}

// Size is how many bytes the messages take so far.
func (pg *Page) Size() int {
	if pg.table == nil {
		return len(pg.Out)
	}
	return len(pg.Out) + len(*pg.table)
}

func (pg *Page) beginBinary() {
	if pg.table == nil {
		pg.table = tables.Get().(*[]byte)
	}
	*pg.table = (*pg.table)[:0]
	pg.Out = append(pg.Out, make([]byte, binaryHeadBytes)...)
}

// appendBinary is append for a Binary page.
func (pg *Page) appendBinary(offset uint64, m *record.Record) bool {
	size := len(m.Key) + len(m.Value) + binaryRowBytes
	if pg.Count > 0 && pg.Bytes < pg.Size()+size+pageEndBytes {
		return false
	}
	hasExtra := m.DeliverAtMs != 0 || len(m.Headers) > 0
	if hasExtra {
		size += Estimate(len(m.Headers))
	}
	if !pg.fits(pg.Size() + size + pageEndBytes) {
		return false
	}
	b := append(append(Grow(pg.Out, size), m.Key...), m.Value...)
	extraAt := len(b)
	if hasExtra {
		b = append(appendExtra(b, m), '}')
		b[extraAt] = '{' // in place of the first member's comma
		if pg.Count > 0 && pg.Bytes < len(b)+len(*pg.table)+binaryRowBytes+pageEndBytes {
			return false
		}
	}
	*pg.table = appendRow(*pg.table, offset, m, len(b)-extraAt)
	pg.Out = b
	pg.Count++
	pg.Payload += len(m.Value) + len(m.Key)
	return true
}

func appendRow(table []byte, offset uint64, m *record.Record, extraBytes int) []byte {
	var flags uint32
	if m.HasKey {
		flags |= rowHasKey
	}
	if m.Null {
		flags |= rowIsNull
	}
	le := binary.LittleEndian
	table = append(table, make([]byte, binaryRowBytes)...)
	row := (*[binaryRowBytes]byte)(table[len(table)-binaryRowBytes:])
	le.PutUint64(row[0:], offset)
	le.PutUint64(row[8:], m.TimeMs)
	le.PutUint32(row[16:], uint32(len(m.Key)))
	le.PutUint32(row[20:], uint32(len(m.Value)))
	le.PutUint32(row[24:], uint32(extraBytes))
	le.PutUint32(row[28:], flags)
	return table
}

// EndMessages must follow the last Read of a page that may be Binary. It copies the table, so it belongs on the
// goroutine that has read.
func (pg *Page) EndMessages() {
	if pg.table == nil {
		return
	}
	binary.LittleEndian.PutUint32(pg.Out, uint32(pg.Count))
	binary.LittleEndian.PutUint32(pg.Out[4:], uint32(len(pg.Out)-binaryHeadBytes))
	pg.Out = append(pg.Out, *pg.table...)
	tables.Put(pg.table)
	pg.table = nil
}
