package parquetfile

import (
	"encoding/json"
	"slices"

	"ayder/internal/record"
)

// A reader that omits parts of the messages needs only the first columns of a row group, and so only its first bytes.
// The footer has a checksum for each such prefix.

// prefixColumns is how many columns a reader needs.
var prefixColumns = [...]int{
	record.OmitNothing: columnCount,
	record.OmitHeaders: colValue + 1,
	record.OmitValues:  colKey + 1,
	record.OmitKeys:    colTimestamp + 1,
}

// omittedValue stands for a value that is valid JSON.
var omittedValue = []byte("{}")

// savedBytesMin make up for a prefix's own request: whole row groups that follow each other can share one.
const savedBytesMin = 16 << 10

// Prefix is a row group with the Size, PlainBytes and checksum of its first columns.
type Prefix struct {
	Group
	Omits record.Omit
}

// prefixEntry has those three. It is zero if the other columns cannot be omitted.
type prefixEntry [3]uint32

// prefixes are those of a row group, from OmitHeaders on.
type prefixes [record.OmitKeys]prefixEntry

// prefixesBytes is what those take in a map, about.
const prefixesBytes = 96

// Prefix describes what to read of a row group in order to omit at most so much. That is all of it unless a part is
// clearly smaller, because a whole one serves every reader.
func (f *Footer) Prefix(group int, most record.Omit) Prefix {
	g := &f.Groups[group]
	part := Prefix{Group: *g}
	for omit := most; omit > record.OmitNothing; omit-- {
		p := f.prefixes[group][omit-1]
		if size := int64(p[0]); size > 0 && g.Size-size >= max(savedBytesMin, g.Size/8) {
			part.Omits, part.Size = omit, size
			part.PlainBytes, part.checksum = int(p[1]), p[2]
			break
		}
	}
	return part
}

// prefixCounts are those of the open row group.
type prefixCounts struct {
	keyBytes, valueBytes int
	notJSON              bool // some value is not, or is null
}

func (e *encoder) count(m *record.Record) {
	c := &e.counts
	c.keyBytes += len(m.Key)
	c.valueBytes += len(m.Value)
	c.notJSON = c.notJSON || m.Null || !e.json.Valid(m.Value)
}

// notePrefixes describes the row group that appendGroup has just made.
func (e *encoder) notePrefixes(group int, data []byte, rows int) {
	var all prefixes
	c := e.counts
	e.counts = prefixCounts{}
	overridden := e.group.Columns[colExact].MetaData.Statistics.NullCount < int64(rows)
	if overridden || len(data) < savedBytesMin {
		return
	}
	set := func(omit record.Omit, bytes int) {
		size := e.columnEnds[prefixColumns[omit]-1]
		all[omit-1] = prefixEntry{uint32(size), uint32(rows*record.RecordHeaderBytes + bytes), checksum(data[:size])}
	}
	set(record.OmitHeaders, c.keyBytes+c.valueBytes)
	if !c.notJSON {
		set(record.OmitValues, c.keyBytes+rows*len(omittedValue))
		set(record.OmitKeys, rows*len(omittedValue))
	}
	e.prefixes[group] = all
}

// parsePrefixes accepts an empty text, because a file need not have any.
func (f *Footer) parsePrefixes(text string) error {
	if text == "" {
		return nil
	}
	if err := json.Unmarshal([]byte(text), &f.prefixes); err != nil {
		return damaged(f.Name, "its prefixes: %v", err)
	}
	for i, all := range f.prefixes {
		tooLarge := func(p prefixEntry) bool { return int64(p[0]) > f.Groups[i].Size || int(p[1]) > groupBytesMax }
		if i < 0 || i >= len(f.Groups) || slices.ContainsFunc(all[:], tooLarge) {
			return damaged(f.Name, "a prefix does not fit row group %d", i)
		}
	}
	return nil
}
