package format

import (
	"cmp"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"ayder/aof/internal/disk"
)

// PayloadWriter writes a checkpoint's payload in pieces, and then its header.
type PayloadWriter struct {
	file   disk.File
	size   int64
	crc    uint32           // of the payload as it was appended
	filled map[int64][]byte // what has replaced zeros since, by position
}

// NewPayloadWriter writes to an empty file.
func NewPayloadWriter(f disk.File) *PayloadWriter {
	return &PayloadWriter{file: f, filled: map[int64][]byte{}}
}

// WriteAt appends p at the payload's end. Below that, it replaces a few bytes that were appended as zeros, once.
func (w *PayloadWriter) WriteAt(p []byte, at int64) (int, error) {
	switch {
	case at == w.size:
		w.size += int64(len(p))
		w.crc = updateCRC(w.crc, p)
	case at+int64(len(p)) <= w.size:
		w.filled[at] = slices.Clone(p)
	default:
		panic("bug: a checkpoint is not written in order")
	}
	if err := disk.WriteAll(w.file, p, checkpointHeaderBytes+at); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Finish writes the header. It syncs nothing.
func (w *PayloadWriter) Finish(c CheckpointInfo) error {
	c.payloadBytes, c.payloadCRC = uint64(w.size), w.crc^w.filledCRC()
	return disk.WriteAll(w.file, c.Header(), 0)
}

// filledCRC is by what the replaced zeros change the checksum, which saves reading the file again. A CRC is linear, so
// that is the CRC of a payload with nothing else in it, without the inversions at its start and end.
func (w *PayloadWriter) filledCRC() uint32 {
	if len(w.filled) == 0 {
		return 0
	}
	zeros := make([]byte, 32<<10)
	crc, end := ^uint32(0), int64(0)
	for _, at := range append(slices.Sorted(maps.Keys(w.filled)), w.size) {
		for ; end < at; end += int64(len(zeros)) {
			crc = crc32.Update(crc, castagnoli, zeros[:min(at-end, int64(len(zeros)))])
		}
		crc, end = crc32.Update(crc, castagnoli, w.filled[at]), at+int64(len(w.filled[at]))
	}
	return ^crc
}

func updateCRC(crc uint32, p []byte) uint32 {
	for part := range slices.Chunk(p, ScanAheadBytes) { // a collection stops all loops until a call has returned
		crc = crc32.Update(crc, castagnoli, part)
	}
	return crc
}

// ScanCheckpoint passes the payload of the checkpoint at index to read, which may be nil, and verifies it afterwards.
// An error of the file or a wrong checksum takes precedence over read's error, which it may have caused.
func ScanCheckpoint(
	f disk.File, index uint64, read func(payload io.Reader, size int64) error,
) (c CheckpointInfo, err error) {
	size, err := f.Size()
	if err != nil {
		return c, err
	}
	if c, err = ReadCheckpointHeader(f); err != nil {
		return c, err
	}
	size -= checkpointHeaderBytes
	payload := &payloadReader{from: io.NewSectionReader(f, checkpointHeaderBytes, size)}
	if read != nil {
		err = read(payload, size)
	}
	for rest := make([]byte, max(min(size-payload.size, ScanAheadBytes), 1)); payload.err == nil; {
		_, _ = payload.Read(rest) // payload keeps the error
	}
	if !errors.Is(payload.err, io.EOF) {
		return c, payload.err
	}
	return c, cmp.Or(c.verifyPayload(payload.size, payload.crc), verifyCheckpointName(index, c.Index), err)
}

// payloadReader sums up what is read.
type payloadReader struct {
	from io.Reader
	size int64
	crc  uint32
	err  error // the first
}

func (r *payloadReader) Read(p []byte) (n int, _ error) {
	if r.err == nil {
		n, r.err = r.from.Read(p)
		r.size += int64(n)
		r.crc = updateCRC(r.crc, p[:n])
	}
	return n, r.err
}
