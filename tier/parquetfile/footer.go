package parquetfile

import (
	"encoding/json"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// TailBytes is how much of a file's end ReadFooter needs for up to about 75 row groups.
const TailBytes = 64 << 10

const (
	// trailerBytes surround the footer: its checksum before it, its length and the magic behind it.
	trailerBytes = 4 + 4 + len(magic)

	// For estimates of a file's size.
	footerFixedBytes = 600
	indexEntryBytes  = 90
)

// The keys of the footer's metadata.
const (
	keyVersion  = "ayder.version"
	keyName     = "ayder.name"
	keyGroups   = "ayder.groups"
	keyPrefixes = "ayder.prefixes"
)

// Group describes a row group: consecutive offsets of one partition.
type Group struct {
	Partition          uint32
	checksum           uint32
	First, Next        uint64
	OldestMs, NewestMs uint64 // the lowest and the highest timestamp
	StoredMs           uint64 // the latest frame time
	Start, Size        int64  // its bytes in the file
	PlainBytes         int    // of its records, as Sections returns them
}

// indexEntry is a Group as the metadata lists it.
type indexEntry [9]uint64

func (g *Group) entry() indexEntry {
	return indexEntry{
		uint64(g.Partition), g.First, g.Next, g.OldestMs, g.NewestMs, g.StoredMs,
		uint64(g.Size), uint64(g.PlainBytes), uint64(g.checksum),
	}
}

func (e *indexEntry) group(start int64) Group {
	return Group{
		Partition: uint32(e[0]), First: e[1], Next: e[2], OldestMs: e[3], NewestMs: e[4], StoredMs: e[5],
		Start: start, Size: int64(e[6]), PlainBytes: int(e[7]), checksum: uint32(e[8]),
	}
}

// Footer is all that is needed to read any row group of a file. It may be used concurrently.
type Footer struct {
	Name   string
	Groups []Group // in the order of the file

	prefixes map[int]prefixes // of some of them
}

// MemoryBytes is what a cache pays for keeping f.
func (f *Footer) MemoryBytes() int {
	groups := cap(f.Groups)*int(unsafe.Sizeof(Group{})) + len(f.prefixes)*prefixesBytes
	return int(unsafe.Sizeof(*f)) + len(f.Name) + groups
}

// ShortTailError asks for more of the end of a file.
type ShortTailError struct {
	Need int64 // bytes, at most the size of the file
}

// Error says how many bytes are needed.
func (e *ShortTailError) Error() string {
	return fmt.Sprintf("the footer needs the last %d bytes of the file", e.Need)
}

// ReadFooter verifies and parses the footer in tail, the last bytes of the file with this name. It keeps none of them.
// Its error is a *ShortTailError, or wraps ErrDamaged or ErrVersion.
func ReadFooter(name string, tail []byte, fileSize int64) (*Footer, error) {
	encoded, err := verifiedFooter(name, tail, fileSize)
	if err != nil {
		return nil, err
	}
	var parsed struct { // the decoder skips the other fields
		Metadata []format.KeyValue `thrift:"5,optional"`
	}
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReaderFromBytes(encoded)).Decode(&parsed); err != nil {
		return nil, damaged(name, "its footer: %v", err)
	}
	metadata := map[string]string{}
	for _, pair := range parsed.Metadata {
		metadata[pair.Key] = pair.Value
	}
	switch v := metadata[keyVersion]; {
	case v == "":
		return nil, damaged(name, "its footer has no version")
	case v != version:
		return nil, fmt.Errorf("%s: %w: its format has version %.20q", name, ErrVersion, v)
	case metadata[keyName] != name:
		return nil, damaged(name, "it was written as %.300q", metadata[keyName])
	}
	f, err := parseIndex(name, metadata[keyGroups], fileSize-int64(len(encoded)+trailerBytes))
	if err != nil {
		return nil, err
	}
	if err := f.parsePrefixes(metadata[keyPrefixes]); err != nil {
		return nil, err
	}
	return f, nil
}

func verifiedFooter(name string, tail []byte, fileSize int64) ([]byte, error) {
	room := fileSize - int64(len(magic)+trailerBytes)
	switch {
	case room < 0 || int64(len(tail)) > fileSize:
		return nil, damaged(name, "it has only %d bytes", fileSize)
	case len(tail) < trailerBytes:
		return nil, &ShortTailError{min(TailBytes, fileSize)}
	case string(tail[len(tail)-len(magic):]) != magic:
		return nil, damaged(name, "it does not end like a Parquet file")
	}
	end := len(tail) - len(magic) - 4
	size := int(le.Uint32(tail[end:]))
	switch {
	case int64(size) > room:
		return nil, damaged(name, "its footer is longer than the file")
	case size+trailerBytes > len(tail):
		return nil, &ShortTailError{int64(size + trailerBytes)}
	case checksum(tail[end-size:end]) != le.Uint32(tail[end-size-4:]):
		return nil, damaged(name, "the checksum of its footer is wrong")
	}
	return tail[end-size : end], nil
}

// parseIndex reads the list of row groups, which must fill the file up to end.
func parseIndex(name, index string, end int64) (*Footer, error) {
	var entries []indexEntry
	if err := json.Unmarshal([]byte(index), &entries); err != nil {
		return nil, damaged(name, "its list of row groups: %v", err)
	}
	f := &Footer{Name: name, Groups: make([]Group, len(entries))}
	start := int64(len(magic))
	for i := range entries {
		g := entries[i].group(start)
		if g.Size <= 0 || g.Size > end-start || g.First >= g.Next || g.PlainBytes <= 0 || g.PlainBytes > groupBytesMax {
			return nil, damaged(name, "row group %d does not fit the file", i)
		}
		f.Groups[i] = g
		start += g.Size
	}
	if start != end {
		return nil, damaged(name, "its row groups end at byte %d, and not at %d", start, end)
	}
	return f, nil
}

func appendTrailer(file, footer []byte) []byte {
	file = append(le.AppendUint32(file, checksum(footer)), footer...)
	return append(le.AppendUint32(file, uint32(len(footer))), magic...)
}

// fileMetadata is format.FileMetaData with row groups that are encoded already.
type fileMetadata struct {
	Version      int32                  `thrift:"1,required"`
	Schema       []format.SchemaElement `thrift:"2,required"`
	NumRows      int64                  `thrift:"3,required"`
	RowGroups    encodedList            `thrift:"4,required"`
	Metadata     []format.KeyValue      `thrift:"5,required"`
	CreatedBy    string                 `thrift:"6,required"`
	ColumnOrders []format.ColumnOrder   `thrift:"7,required"`
}

// footer returns bytes that are valid until the encoder's next call.
func (e *encoder) footer(name string, groups []Group) []byte {
	meta := fileMetadata{
		Version: 1, Schema: schema(), RowGroups: encodedList{len(groups), e.groups.Bytes()},
		CreatedBy:    "ayder version " + version + ".0.0", // readers trust the statistics only if they can parse this
		ColumnOrders: make([]format.ColumnOrder, columnCount),
	}
	for i := range meta.ColumnOrders {
		meta.ColumnOrders[i].Value = &format.TypeDefinedOrder{}
	}
	entries := make([]indexEntry, len(groups))
	for i, g := range groups {
		entries[i] = g.entry()
		meta.NumRows += int64(g.Next - g.First)
	}
	index, _ := json.Marshal(entries) // numbers always encode
	meta.Metadata = []format.KeyValue{
		{Key: keyVersion, Value: version}, {Key: keyName, Value: name}, {Key: keyGroups, Value: string(index)},
	}
	if len(e.prefixes) > 0 {
		text, _ := json.Marshal(e.prefixes)
		meta.Metadata = append(meta.Metadata, format.KeyValue{Key: keyPrefixes, Value: string(text)})
	}
	return e.marshal(&meta)
}

// encodedList is a thrift.Value that writes a list of structs from their bytes. It is never decoded.
type encodedList struct {
	count   int
	structs []byte
}

func (encodedList) Type() thrift.Type { return thrift.LIST }

func (encodedList) NullFunc() thrift.NullFunc { return func(reflect.Value) bool { return false } }

func (encodedList) DecodeFunc(thrift.DecodeFuncCache) thrift.DecodeFunc { return nil }

func (encodedList) EncodeFunc(thrift.EncodeFuncCache) thrift.EncodeFunc {
	return func(w thrift.Writer, v reflect.Value, _ thrift.Flags) error {
		list := v.Interface().(encodedList)
		if err := w.WriteList(thrift.List{Size: int32(list.count), Type: thrift.STRUCT}); err != nil {
			return err
		}
		_, err := w.Writer().Write(list.structs)
		return err
	}
}
