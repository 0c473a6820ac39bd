package page

import (
	"encoding/binary"
	"sync"

	"ayder/internal/binarypage"
	"ayder/internal/record"
)

// A Binary page (docs/reference/binary.md) has a head, the messages' bytes, a table with a row for each, and
// the JSON that ends any page. The table lets Python and JavaScript decode a column at a time.

// tables holds the rows of a page until its messages are complete.
var tables = sync.Pool{New: func() any { return new([]byte) }}

// Size is how many bytes the messages take so far, with compressed batches as if they were expanded.
func (pg *Page) Size() int {
	if pg.table == nil {
		return len(pg.Out) + pg.saved
	}
	return len(pg.Out) + len(*pg.table) + pg.saved
}

func (pg *Page) beginBinary() {
	if pg.table == nil {
		pg.table = tables.Get().(*[]byte)
	}
	*pg.table = (*pg.table)[:0]
	pg.Out = append(pg.Out, make([]byte, binarypage.HeadBytes)...)
}

// appendBinary is append for a Binary page.
func (pg *Page) appendBinary(offset uint64, m *record.Record) bool {
	size := len(m.Key) + len(m.Value) + binarypage.RowBytes
	if pg.Count > 0 && pg.Bytes < pg.Size()+size+pageEndBytes {
		return false
	}
	hasExtra := m.DeliverAtMs != 0 || len(m.Headers) > 0
	if hasExtra {
		size += Estimate(len(m.Headers))
	}
	if !pg.fitsMore(size) {
		return false
	}
	row := binarypage.Message{Offset: offset, TimeMs: m.TimeMs, Key: m.Key, Value: m.Value}
	if m.HasKey {
		row.Flags |= binarypage.HasKey
	}
	if m.Null {
		row.Flags |= binarypage.IsNull
	}
	b := append(append(Grow(pg.Out, size), m.Key...), m.Value...)
	if hasExtra {
		b = pg.appendRowExtra(b, m, &row)
		if pg.Count > 0 && pg.Bytes < pg.Size()+len(b)-len(pg.Out)+binarypage.RowBytes+pageEndBytes {
			return false
		}
	}
	*pg.table = binarypage.AppendRow(*pg.table, &row)
	pg.Out = b
	pg.Count++
	pg.Payload += len(m.Value) + len(m.Key)
	return true
}

// fitsMore reports whether there is memory for so many more bytes.
func (pg *Page) fitsMore(size int) bool { return pg.fits(pg.Size() - pg.saved + size + pageEndBytes) }

// appendRowExtra appends the extra of m, and notes it in row.
func (pg *Page) appendRowExtra(b []byte, m *record.Record, row *binarypage.Message) []byte {
	at := len(b)
	if pg.Decodes.binaryExtra {
		row.Flags |= binarypage.BinaryExtra
		if m.DeliverAtMs != 0 {
			row.Flags |= binarypage.HasDeliverAt
			b = binary.LittleEndian.AppendUint64(b, m.DeliverAtMs)
		}
		b = append(b, m.Headers...)
	} else {
		b = append(appendExtra(b, m), '}')
		b[at] = '{' // in place of the first member's comma
	}
	row.Extra = b[at:]
	return b
}

// EndMessages must follow the last Read of a page that may be Binary. It copies the table, so it belongs on the
// goroutine that has read.
func (pg *Page) EndMessages() {
	if pg.table == nil {
		return
	}
	binarypage.PutHead(pg.Out, *pg.table)
	pg.Out = append(pg.Out, *pg.table...)
	tables.Put(pg.table)
	pg.table = nil
}
