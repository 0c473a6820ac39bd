package ndjson

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/binarypage"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// CompressedRow is a row of a batch that its producer has compressed as the log does.
//
// Most such rows are stored as they are. So the envelopes of their messages have no values or headers until the row is
// expanded, and code that needs those calls Lines.Whole.
type CompressedRow struct {
	record.Compressed
	Lines    []int // of its messages, in ascending order
	NoTime   bool  // then the times in it are 0
	expanded bool
}

// plainRow is Lines.rowOf for a message that is a row of its own.
const plainRow = -1

// countMessages refuses a batch whose compressed rows claim too much, before any is decompressed.
func countMessages(rows binarypage.Messages, bytesMax int) (int, error) {
	count, size := int64(rows.Len()), int64(0)
	for i, row := range rows.Stored {
		e, ok := row.StoredExtra()
		if !ok || e.Count == 0 || e.Count > e.Size || int64(e.Size) > recordbatch.SnappyRatioMax*int64(len(row.Value)) {
			return 0, badRow(i, errors.New("the extra needs the number of its records, their size and the codec"))
		}
		count, size = count+int64(e.Count)-1, size+int64(e.Size)
	}
	switch {
	case count > linesMax:
		return 0, problem.TooLarge.With("more than %d lines", linesMax)
	case size > 0 && max(size, count*binarypage.RowBytes) > int64(bytesMax):
		return 0, tooLargeExpanded(bytesMax)
	}
	return int(count), nil
}

func badRow(i int, err error) error {
	return wire.ErrBadNDJSON.With("row %d: %v; nothing was appended", i+1, err)
}

func tooLargeExpanded(bytesMax int) error {
	return problem.TooLarge.With("the batch decompresses to more than %d bytes", bytesMax)
}

// rowReader reads a batch that has compressed rows.
type rowReader struct {
	Lines
	free  int    // no line before it is free
	lines []int  // of all compressed rows so far
	keys  []byte // that envelopes refer to, so it is only appended to
}

// readCompressed is ReadBatch for count messages in fewer rows.
func readCompressed(rows binarypage.Messages, count, bytesMax int) (Lines, error) {
	r := rowReader{lines: make([]int, 0, count), keys: make([]byte, 0, 8*count)}
	r.Count, r.Envelopes = count, make([]record.Record, count)
	r.rows, r.rowOf = make([]CompressedRow, 0, rows.Len()), make([]int32, count)
	r.expandedBytes = binarypage.HeadBytes + count*binarypage.RowBytes
	var row binarypage.Message
	for i := 0; rows.Len() > 0; i++ {
		rows.Take(&row)
		read := r.readPlain
		if row.Has(binarypage.IsStored) {
			read = r.readStored
		}
		if err := read(&row); err != nil {
			return Lines{}, badRow(i, err)
		} else if r.expandedBytes > bytesMax {
			return Lines{}, tooLargeExpanded(bytesMax)
		}
	}
	for i := range r.Envelopes {
		r.note(&r.Envelopes[i])
	}
	return r.Lines, nil
}

// firstFree exists, because the rows have as many messages as there are lines.
func (r *rowReader) firstFree() int {
	r.free += slices.Index(r.rowOf[r.free:], 0)
	return r.free
}

func (r *rowReader) readPlain(row *binarypage.Message) error {
	line := r.firstFree()
	r.rowOf[line] = plainRow
	r.expandedBytes += len(row.Key) + len(row.Value) + len(row.Extra)
	return readRow(&r.Envelopes[line], row)
}

func (r *rowReader) readStored(row *binarypage.Message) error {
	e, _ := row.StoredExtra()
	c := CompressedRow{NoTime: row.Has(binarypage.NoTime)}
	c.Compressed = record.Compressed{Count: int(e.Count), EncodedBytes: int(e.Size), Data: row.Value}
	switch {
	case row.Flags&^(binarypage.IsStored|binarypage.NoTime) != 0 || len(row.Key) > 0:
		return fmt.Errorf("a compressed row has no key, and no other flag than %d", binarypage.NoTime)
	case e.Codec != binarypage.SnappyCodec:
		return fmt.Errorf("the codec must be %d, which is Snappy", binarypage.SnappyCodec)
	case c.NoTime:
	case row.TimeMs >= 1<<63:
		return errLateTime
	default:
		c.BaseMs = row.TimeMs
	}
	first := len(r.lines)
	if !r.place(e) {
		return errors.New("the extra must give each record a place of its own in the batch")
	}
	c.Lines = r.lines[first:]
	err := recordbatch.CheckRow(&c.Compressed, func(i int, m *record.Record) {
		to := &r.Envelopes[c.Lines[i]]
		to.TimeMs = m.TimeMs
		to.HasKey, to.Null = m.HasKey, m.Null
		if c.NoTime {
			to.TimeMs = timeUnset
		}
		if m.HasKey {
			r.keys = append(r.keys, m.Key...)
			to.Key = slices.Clip(r.keys[len(r.keys)-len(m.Key):])
		}
	})
	if err == nil && c.NoTime && c.NewestMs != 0 {
		return fmt.Errorf("with flag %d, no record may have a time", binarypage.NoTime)
	}
	r.expandedBytes += c.RecordBytes - c.Count*record.RecordHeaderBytes
	r.rows = append(r.rows, c)
	return err
}

// place takes the lines of the next compressed row: those that it names, or else the first that are free.
func (r *rowReader) place(e binarypage.StoredExtra) bool {
	places, line := e.Places, -1
	for range e.Count {
		if len(e.Places) == 0 {
			line = r.firstFree()
		} else if skipped, n := binary.Uvarint(places); n <= 0 || skipped >= uint64(r.Count-line-1) {
			return false
		} else {
			places, line = places[n:], line+int(skipped)+1
		}
		if r.rowOf[line] != 0 {
			return false
		}
		r.rowOf[line] = int32(len(r.rows)) + 1
		r.lines = append(r.lines, line)
	}
	return len(places) == 0
}

// HasCompressedRows reports whether the lines have come in a batch with such rows.
func (l *Lines) HasCompressedRows() bool { return len(l.rows) > 0 }

// CompressedRow returns the row of the i-th message, or nil if it has none. A row that was expanded does not count,
// because its envelopes may have been changed since.
func (l *Lines) CompressedRow(i int) *CompressedRow {
	if l.rowOf == nil || l.rowOf[i] == plainRow || l.rows[l.rowOf[i]-1].expanded {
		return nil
	}
	return &l.rows[l.rowOf[i]-1]
}

// Whole returns the i-th envelope with its value and headers.
func (l *Lines) Whole(i int) *record.Record {
	if c := l.CompressedRow(i); c != nil {
		l.expand(c)
	}
	return &l.Envelopes[i]
}

// ExpandAll makes all envelopes whole.
func (l *Lines) ExpandAll() {
	for i := range l.rows {
		l.Whole(l.rows[i].Lines[0])
	}
}

func (l *Lines) expand(c *CompressedRow) {
	c.expanded = true
	own := make([]byte, 0, c.RecordBytes-c.Count*record.RecordHeaderBytes)
	keep := func(b []byte) []byte {
		own = append(own, b...)
		return slices.Clip(own[len(own)-len(b):])
	}
	err := recordbatch.CheckRow(&c.Compressed, func(i int, m *record.Record) {
		to := &l.Envelopes[c.Lines[i]]
		if !m.Null {
			to.Value = keep(m.Value)
		}
		if len(m.Headers) > 0 {
			to.Headers = keep(m.Headers)
		}
	})
	if err != nil {
		panic("bug: a row that was checked is malformed: " + err.Error())
	}
}
