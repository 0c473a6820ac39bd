// Package binarypage decodes the binary form of a page, for the Go library and the command line. It imports only the
// standard library, as the former must.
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

	headBytes = 8
	rowBytes  = 32

	rowHasKey = 1
	rowIsNull = 2
)

// ErrSizes is the error for a page that contradicts itself.
var ErrSizes = errors.New("the sizes in the page do not add up")

// Messages are those of a page that have not been taken. The zero value has none.
type Messages struct{ rows, data []byte }

// Message is a part of its page, but appending to its key or value overwrites nothing.
type Message struct {
	Offset, TimeMs uint64
	Key, Value     []byte // nil for no key, and for a null value
	Extra          []byte // a JSON object with the members that a row has no place for; empty if there are none
}

func uint32At(b []byte, at int) uint64 { return uint64(binary.LittleEndian.Uint32(b[at:])) }

// Split returns a page's messages and its JSON. It checks all sizes, so that Take need not.
func Split(page []byte) (m Messages, rest []byte, _ error) {
	if len(page) < headBytes {
		return Messages{}, nil, ErrSizes
	}
	rowsAt := headBytes + uint32At(page, 4)
	restAt := rowsAt + uint32At(page, 0)*rowBytes
	if restAt > uint64(len(page)) {
		return Messages{}, nil, ErrSizes
	}
	m.data, m.rows = page[headBytes:rowsAt], page[rowsAt:restAt]
	var size uint64
	for row := m.rows; len(row) >= rowBytes; row = row[rowBytes:] {
		size += uint32At(row, 16) + uint32At(row, 20) + uint32At(row, 24)
	}
	if size != uint64(len(m.data)) {
		return Messages{}, nil, ErrSizes
	}
	return m, page[restAt:], nil
}

// Len is the number of messages.
func (m *Messages) Len() int { return len(m.rows) / rowBytes }

// Offset is that of the i-th message.
func (m *Messages) Offset(i int) uint64 { return binary.LittleEndian.Uint64(m.rows[i*rowBytes:]) }

// Take moves the first message, which must exist, into to.
func (m *Messages) Take(to *Message) {
	row, data := m.rows[:rowBytes], m.data
	valueAt := uint32At(row, 16)
	extraAt := valueAt + uint32At(row, 20)
	end := extraAt + uint32At(row, 24)
	flags := uint32At(row, 28)
	m.rows = m.rows[rowBytes:]
	m.data = m.data[end:]
	to.Offset, to.TimeMs = binary.LittleEndian.Uint64(row), binary.LittleEndian.Uint64(row[8:])
	to.Key, to.Value = nil, nil
	to.Extra = data[extraAt:end]
	if flags&rowHasKey != 0 {
		to.Key = data[:valueAt:valueAt]
	}
	if flags&rowIsNull == 0 {
		to.Value = data[valueAt:extraAt:extraAt]
	}
}
