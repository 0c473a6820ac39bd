package simnet

import (
	"hash/crc32"
	"io"
	"strconv"
	"time"
	"unsafe"
)

// checksumTable is made in every run, with a dump or without. That of ChecksumIEEE would be allocated on first use.
var checksumTable = crc32.MakeTable(crc32.Castagnoli)

// Dump logs writes to connections, one at a time. It allocates nothing, because that would move the garbage collections
// of a simulated run, and so change the run.
type Dump struct {
	To    io.Writer
	Bytes int // of each write; at most 2000, since each may take four in the line

	line [8 << 10]byte
}

// Log writes a line with the time, the ports, the size and the checksum of p, and its first bytes.
func (d *Dump) Log(machine string, local, remote int, p []byte) error {
	line := time.Now().UTC().AppendFormat(d.line[:0], "15:04:05.000000000 ")
	line = append(line, machine...)
	for _, n := range []int{local, remote, len(p), int(crc32.Checksum(p, checksumTable))} {
		line = strconv.AppendInt(append(line, ' '), int64(n), 10)
	}
	line = strconv.AppendQuote(append(line, ' '), unsafe.String(unsafe.SliceData(p), min(len(p), d.Bytes)))
	_, err := d.To.Write(append(line, '\n'))
	return err
}
