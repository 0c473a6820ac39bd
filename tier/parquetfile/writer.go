package parquetfile

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"ayder/internal/record"
)

const (
	groupBytesDefault = 4 << 20
	groupBytesMax     = record.FrameBytesMax // so any message fits
)

// Limits shape a file. Zeros are valid.
type Limits struct {
	// GroupBytes bounds the uncompressed messages of a row group. A larger message has one to itself.
	GroupBytes int
	// FileBytes is the Size at which the caller will stop adding. It only saves growing the buffer step by step.
	FileBytes int
}

// Writer makes one file in memory, on its caller's goroutine. It may be dropped without Close.
type Writer struct {
	name    string
	limits  Limits
	encoder *encoder // nil after Close
	file    []byte   // up to the end of the last finished row group
	groups  []Group  // the finished ones
	open    Group    // PlainBytes is 0 if there is none
}

var errClosed = errors.New("the writer of a Parquet file is closed")

// NewWriter begins a file. It can be read only under this name.
func NewWriter(name string, l Limits) *Writer {
	l.GroupBytes = min(cmp.Or(l.GroupBytes, groupBytesDefault), groupBytesMax)
	return &Writer{name: name, limits: l, encoder: takeEncoder(), file: []byte(magic)}
}

// Add copies a message into the file. It begins a new row group unless it follows the one before in its partition.
// One call compresses at most a page of each column.
func (w *Writer) Add(partition uint32, offset, frameMs uint64, m *record.Record) error {
	size := m.Size()
	switch {
	case w.encoder == nil:
		return errClosed
	case partition > math.MaxInt32 || offset >= math.MaxInt64:
		return fmt.Errorf("%s: partition %d, offset %d is out of Parquet's range", w.name, partition, offset)
	case size > groupBytesMax:
		return fmt.Errorf("%s: the message at offset %d has more than %d bytes", w.name, offset, groupBytesMax)
	}
	g := &w.open
	if partition != g.Partition || offset != g.Next || g.PlainBytes+size > w.limits.GroupBytes {
		w.endGroup()
	}
	if g.PlainBytes == 0 {
		*g = Group{Partition: partition, First: offset, OldestMs: m.TimeMs}
	}
	g.Next = offset + 1
	g.OldestMs, g.NewestMs = min(g.OldestMs, m.TimeMs), max(g.NewestMs, m.TimeMs)
	g.StoredMs = max(g.StoredMs, frameMs)
	g.PlainBytes += size
	w.encoder.add(partition, offset, frameMs, m)
	return nil
}

// Size is about the size of what Close would return. The open pages count as if they did not compress.
func (w *Writer) Size() int {
	if w.encoder == nil {
		return len(w.file)
	}
	return len(w.file) + w.encoder.size() + footerFixedBytes + len(w.groups)*indexEntryBytes
}

func (w *Writer) endGroup() {
	g := &w.open
	if g.PlainBytes == 0 {
		return
	}
	w.encoder.endPages()
	w.grow(w.encoder.chunkBytes())
	start := len(w.file)
	w.file = w.encoder.appendGroup(w.file, int64(g.Next-g.First), len(w.groups))
	g.Start, g.Size = int64(start), int64(len(w.file)-start)
	g.checksum = checksum(w.file[start:])
	w.encoder.notePrefixes(len(w.groups), w.file[start:], int(g.Next-g.First))
	w.groups = append(w.groups, *g)
	*g = Group{}
}

// grow makes room for n more bytes. A file that turns out to be large gets its final size at once, so that there are
// never two large copies of it.
func (w *Writer) grow(n int) {
	need := len(w.file) + n
	if need <= cap(w.file) {
		return
	}
	capacity := need + need/2
	if full := w.limits.FileBytes; full > 0 && need > full/8 {
		capacity = max(need, full) + max(need, full)/16
	}
	w.file = append(make([]byte, 0, capacity), w.file...)
}

// Close returns the file, which may have no rows.
func (w *Writer) Close() ([]byte, error) {
	if w.encoder == nil {
		return nil, errClosed
	}
	w.endGroup()
	footer := w.encoder.footer(w.name, w.groups)
	w.grow(len(footer) + trailerBytes)
	w.file = appendTrailer(w.file, footer)
	encoders.Put(w.encoder)
	w.encoder = nil
	return w.file, nil
}
