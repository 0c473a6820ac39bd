package fileformat

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// The containers that Unpack opens, by their names in Content-Encoding.
const (
	Gzip = "gzip"
	Zstd = "zstd"
)

const (
	readBytes     = 64 << 10
	zstdWindowMax = 128 << 20 // as in the zstd command
	tarMagicAt    = 257
)

type container struct{ magic, name string }

// Each magic is long or odd enough that no text begins with it.
var containers = []container{
	{"\x1f\x8b\x08", Gzip},
	{"\x28\xb5\x2f\xfd", Zstd},
	{"\x50\x2a\x4d\x18", Zstd}, // from pzstd
	{"\xfd7zXZ\x00", "xz"},
	{"\x5d\x00\x00\x80\x00", "lzma"},
	{"LZIP\x01", "lzip"},
	{"\x04\x22\x4d\x18", "lz4"},
	{"\xff\x06\x00\x00sNaPpY", "Snappy"},
	{"\x78\x9c", "zlib"},
	{"\x1f\x9d\x90", "compress (.Z)"},
	{"PK\x03\x04", "zip (or .xlsx, .ods)"},
	{"7z\xbc\xaf\x27\x1c", "7z"},
	{"Rar!\x1a\x07", "rar"},
	{"\xd0\xcf\x11\xe0", "Microsoft Office (.xls)"},
	{"PAR1\x15", "Parquet"},
	{"ARROW1\x00", "Arrow"},
	{"Obj\x01", "Avro"},
	{"SQLite format 3\x00", "SQLite"},
	{"%PDF-1.", "PDF"},
}

// Container names the archive, compression or binary format that begins with start, if there is one.
func Container(start []byte) string {
	has := func(at int, magic string) bool { return bytes.HasPrefix(start[min(at, len(start)):], []byte(magic)) }
	switch i := slices.IndexFunc(containers, func(c container) bool { return has(0, c.magic) }); {
	case i >= 0:
		return containers[i].name
	case has(0, "BZh") && has(4, "1AY&SY"):
		return "bzip2"
	case has(tarMagicAt, "ustar\x00"), has(tarMagicAt, "ustar  \x00"):
		return "tar"
	}
	return ""
}

// Unpack returns the content of r, and its compression if that is gzip or zstd. It refuses other containers.
func Unpack(r io.Reader) (content io.Reader, compression string, err error) {
	r, name, err := sniff(r)
	compression = name
	switch name {
	case Gzip:
		r, err = gzip.NewReader(r)
	case Zstd: // with a concurrency of 1 there is no goroutine to close
		r, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(zstdWindowMax))
	default:
		compression = ""
	}
	if err == nil && compression != "" {
		r, name, err = sniff(r)
	}
	if err == nil && name != "" {
		err = fmt.Errorf("it holds %s data: unpack it, or export it as CSV or JSON", name)
	}
	return r, compression, err
}

// sniff waits for more input only while that may complete a magic, because someone may be typing.
func sniff(r io.Reader) (all io.Reader, name string, err error) {
	in := bufio.NewReaderSize(r, readBytes)
	var start []byte
	begun := func(c container) bool { return len(start) < len(c.magic) && strings.HasPrefix(c.magic, string(start)) }
	for err == nil && slices.ContainsFunc(containers, begun) {
		_, err = in.Peek(len(start) + 1)
		start, _ = in.Peek(in.Buffered())
	}
	if err == io.EOF { // a terminal says so only once
		return bytes.NewReader(start), "", nil
	}
	return in, Container(start), err
}
