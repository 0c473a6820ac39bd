// Package binarypage is the binary form of pages and of producers' batches, for the server, the Go library and the
// command line. It imports only the standard library, as the library must. docs/reference/binary.md specifies it.
//
// A binary page has a head with the count and the size of its messages, their bytes, a row for each, and then the JSON
// page without its messages. Numbers are little-endian.
package binarypage

import (
	"encoding/binary"
	"errors"
)

const (
	// Type is a binary page's media type.
	Type = "application/vnd.ayder.page"
	// Accept asks for a binary page, and for JSON from a server that has none.
	Accept = Type + ", application/json;q=0.9"
)

// Sizes of the fixed parts.
const (
	HeadBytes        = 8
	RowBytes         = 32
	StoredExtraBytes = 12
)

// The flags of a row.
const (
	HasKey uint32 = 1 << iota
	IsNull
	BinaryExtra  // otherwise it is JSON
	HasDeliverAt // at the start of the extra
	HasDelay     // likewise; only in a batch
	NoTime       // only in a batch
	IsStored     // the row is several messages, compressed as in the log
)

// ErrSizes is the error for a page that contradicts itself.
var ErrSizes = errors.New("the sizes in the page do not add up")

// Messages are those of a page that have not been taken. The zero value has none.
type Messages struct {
	rows, data []byte
	flags      uint32 // that Split has seen in any row
}

// Message is a part of its page, but appending to its key or value overwrites nothing.
type Message struct {
	Offset, TimeMs uint64
	Key, Value     []byte // nil for no key, and for a null value
	Extra          []byte // what a row has no place for; empty if there is nothing
	Flags          uint32
}

// Has reports whether m has one of these flags.
func (m *Message) Has(flags uint32) bool { return m.Flags&flags != 0 }

// SplitExtra divides a binary extra into the delay or time of delivery, if it has one, and the headers.
func (m *Message) SplitExtra() (ms uint64, headers []byte, ok bool) {
	switch {
	case !m.Has(HasDeliverAt | HasDelay):
		return 0, m.Extra, true
	case len(m.Extra) < 8:
		return 0, nil, false
	}
	return binary.LittleEndian.Uint64(m.Extra), m.Extra[8:], true
}

func uint32At(b []byte, at int) uint64 { return uint64(binary.LittleEndian.Uint32(b[at:])) }

// Split returns a page's messages and its JSON. It checks all sizes, so that Take need not.
func Split(page []byte) (m Messages, rest []byte, _ error) {
	if len(page) < HeadBytes {
		return Messages{}, nil, ErrSizes
	}
	rowsAt := HeadBytes + uint32At(page, 4)
	restAt := rowsAt + uint32At(page, 0)*RowBytes
	if restAt > uint64(len(page)) {
		return Messages{}, nil, ErrSizes
	}
	m.data, m.rows = page[HeadBytes:rowsAt], page[rowsAt:restAt]
	var size uint64
	for row := m.rows; len(row) >= RowBytes; row = row[RowBytes:] {
		size += uint32At(row, 16) + uint32At(row, 20) + uint32At(row, 24)
		m.flags |= uint32(uint32At(row, 28))
	}
	if size != uint64(len(m.data)) {
		return Messages{}, nil, ErrSizes
	}
	return m, page[restAt:], nil
}

// Len is the number of rows.
func (m *Messages) Len() int { return len(m.rows) / RowBytes }

// Offset is that of the i-th message.
func (m *Messages) Offset(i int) uint64 { return binary.LittleEndian.Uint64(m.rows[i*RowBytes:]) }

// Stored yields the rows that have IsStored, with their indexes.
func (m *Messages) Stored(yield func(int, Message) bool) {
	if !m.HasStored() {
		return
	}
	var row Message
	for i, rest := 0, *m; rest.Len() > 0; i++ {
		rest.Take(&row)
		if row.Has(IsStored) && !yield(i, row) {
			return
		}
	}
}

// Take moves the first message, which must exist, into to.
func (m *Messages) Take(to *Message) {
	row, data := m.rows[:RowBytes], m.data
	valueAt := uint32At(row, 16)
	extraAt := valueAt + uint32At(row, 20)
	end := extraAt + uint32At(row, 24)
	to.Flags = uint32(uint32At(row, 28))
	m.rows = m.rows[RowBytes:]
	m.data = m.data[end:]
	to.Offset, to.TimeMs = binary.LittleEndian.Uint64(row), binary.LittleEndian.Uint64(row[8:])
	to.Key, to.Value = nil, nil
	to.Extra = data[extraAt:end:end]
	if to.Has(HasKey) || valueAt > 0 {
		to.Key = data[:valueAt:valueAt]
	}
	if !to.Has(IsNull) || extraAt > valueAt {
		to.Value = data[valueAt:extraAt:extraAt]
	}
}
