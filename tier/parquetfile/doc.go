// Package parquetfile turns a topic's messages into a Parquet file and back. docs/FORMAT.md specifies the files.
//
// It takes the metadata and the encodings from parquet-go, and lays out the pages itself. The library's own reader
// needs the parsed metadata of a whole file to read one row group, which is too large to cache, and its root package
// links Brotli, geometry and JSON code into every server.
//
// The library trusts the lengths that it reads, so it is given only bytes whose checksum is right.
package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

var (
	// ErrDamaged means that the bytes are not those that were written under this name.
	ErrDamaged = errors.New("the file is damaged")
	// ErrVersion means that the file is sound, and in a format that only a later release reads.
	ErrVersion = errors.New("the file was written by a later release")
)

const (
	version = "1"
	magic   = "PAR1"

	// pageBytes is the size of the messages at which every column ends a page. It bounds the work of one call, and
	// the buffers of both directions.
	pageBytes = 256 << 10
)

var le = binary.LittleEndian

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func damaged(name, format string, args ...any) error {
	return fmt.Errorf("%s: %w: %s", name, ErrDamaged, fmt.Sprintf(format, args...))
}
