package parquetfile

import (
	"errors"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"ayder/internal/record"
)

// Read verifies a whole file, and visits its sections in order, as those of topic. It holds one row group at a time,
// so it may have visited some when it finds damage. With a nil visit it only verifies the checksums.
func Read(name string, file []byte, topic uint32, visit func(record.Section) error) (*Footer, error) {
	f, err := ReadFooter(name, file, int64(len(file)))
	if err != nil {
		return nil, err
	} else if string(file[:len(magic)]) != magic {
		return nil, damaged(name, "it does not begin like a Parquet file")
	}
	for i, g := range f.Groups {
		var sections []record.Section
		data := file[g.Start : g.Start+g.Size]
		if visit == nil {
			err = f.Verify(i, data)
		} else {
			sections, err = f.Sections(i, data, topic)
		}
		if err != nil {
			return nil, err
		}
		for _, s := range sections {
			if err := visit(s); err != nil {
				return nil, err
			}
		}
	}
	return f, nil
}

// Sections verifies and decodes a row group, whose bytes are data. A section ends where FrameMs changes. The bodies
// share one new allocation of PlainBytes, and nothing aliases data. The error wraps ErrDamaged.
func (f *Footer) Sections(group int, data []byte, topic uint32) ([]record.Section, error) {
	return f.Decode(group, data, topic, Decoding{SectionBytes: groupBytesMax, Step: func() {}})
}

// Decoding is how Decode works.
type Decoding struct {
	SectionBytes int         // a section also ends once it has so many
	Step         func()      // is called between small pieces of work
	Omit         record.Omit // the bytes are those of the row group's Prefix for this
}

// stepBytes of a large message count as a step.
const stepBytes = 1 << 10

// Decode is Sections for background work.
func (f *Footer) Decode(group int, data []byte, topic uint32, how Decoding) ([]record.Section, error) {
	g := f.Prefix(group, how.Omit)
	if err := f.verify(&g.Group, data); err != nil {
		return nil, err
	}
	d := takeDecoder()
	defer d.release()
	if err := d.decode(&g, data, topic, how); err != nil {
		return nil, f.damagedGroup(&g.Group, err.Error())
	}
	return slices.Clone(d.sections), nil
}

// Verify checks a row group without decoding it.
func (f *Footer) Verify(group int, data []byte) error { return f.verify(&f.Groups[group], data) }

func (f *Footer) verify(g *Group, data []byte) error {
	if int64(len(data)) != g.Size || checksum(data) != g.checksum {
		return f.damagedGroup(g, "the checksum is wrong")
	}
	return nil
}

func (f *Footer) damagedGroup(g *Group, why string) error {
	return damaged(f.Name, "partition %d, offsets %d to %d: %s", g.Partition, g.First, g.Next-1, why)
}

var decoders sync.Pool

// decoder reads a row group.
type decoder struct {
	packed   []packedPage // column after column
	columns  int          // that the bytes at hand have
	plain    [columnCount][]byte
	pages    [columnCount]page
	rows     rowReader
	sections []record.Section

	zstd   *zstd.Decoder
	source thrift.BytesReader
	thrift *thrift.Decoder // reads from source
	header format.PageHeader
}

// packedPage is a page as the file has it.
type packedPage struct {
	data               []byte
	values, plainBytes int
}

var errLayout = errors.New("the pages do not hold what the footer says")

func takeDecoder() *decoder {
	if d, ok := decoders.Get().(*decoder); ok {
		return d
	}
	d := &decoder{source: new(thrift.CompactProtocol).NewReaderFromBytes(nil)}
	d.thrift = thrift.NewDecoder(d.source)
	d.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)) // valid options
	return d
}

// release lets go of the caller's memory.
func (d *decoder) release() {
	clear(d.packed)
	clear(d.sections)
	d.packed, d.sections = d.packed[:0], d.sections[:0]
	d.source.ResetBytes(nil)
	decoders.Put(d)
}

func (d *decoder) decode(g *Prefix, data []byte, topic uint32, how Decoding) error {
	d.columns, d.rows.omit = prefixColumns[g.Omits], g.Omits
	if err := d.split(data); err != nil {
		return err
	}
	body := make([]byte, 0, g.PlainBytes)
	stream, offset := record.Stream{Topic: topic, Partition: g.Partition}, g.First
	var m record.Record
	for i := range len(d.packed) / d.columns {
		rows, err := d.loadPages(i)
		if err != nil {
			return err
		}
		touch(body[len(body):min(len(body)+pageBytes, cap(body))])
		for range rows {
			frameMs, ok := d.rows.read(&m)
			if !ok || m.Size() > g.PlainBytes-len(body) {
				return errLayout
			}
			for range 1 + m.Size()/stepBytes {
				how.Step()
			}
			n := len(d.sections)
			if n == 0 || d.sections[n-1].FrameMs != frameMs || len(d.sections[n-1].Body) >= how.SectionBytes {
				d.sections = append(d.sections, record.Section{
					Type: record.SectionRecords, Stream: stream, Base: offset, FrameMs: frameMs,
				})
			}
			body = appendRecord(body, &d.sections[len(d.sections)-1], &m)
			offset++
		}
		if slices.ContainsFunc(d.rows.cursors[:d.columns], func(c cursor) bool { return c.short }) {
			return errShortPage
		}
	}
	if offset != g.Next || len(body) != g.PlainBytes {
		return errLayout
	}
	return nil
}

// appendRecord adds m to s, which ends where body does. body has the capacity.
func appendRecord(body []byte, s *record.Section, m *record.Record) []byte {
	start := len(body) - len(s.Body)
	body = m.AppendTo(body)
	s.Body = body[start:len(body):len(body)]
	s.Count++
	if m.HasIdem {
		s.Flags |= record.FlagSectionIdem
	}
	if m.DeliverAtMs != 0 {
		s.Flags |= record.FlagSectionDelay
	}
	if m.TimeMs > s.FrameMs {
		s.Flags |= record.FlagSectionAhead
	}
	return body
}

// split finds the pages of a row group. Every column has the same number of them.
func (d *decoder) split(data []byte) error {
	for len(data) > 0 {
		d.source.ResetBytes(data)
		d.header = format.PageHeader{}
		if err := d.thrift.Decode(&d.header); err != nil {
			return err
		}
		data = data[d.source.BytesRead():]
		size := int(d.header.CompressedPageSize)
		p := packedPage{
			values: int(d.header.DataPageHeader.V.NumValues), plainBytes: int(d.header.UncompressedPageSize),
		}
		if size < 0 || size > len(data) || p.values <= 0 || p.plainBytes < 0 {
			return errLayout
		}
		p.data, data = data[:size], data[size:]
		d.packed = append(d.packed, p)
	}
	if len(d.packed)%d.columns != 0 {
		return errLayout
	}
	return nil
}

// loadPages points the cursors at the n-th page of their columns. It leaves out the partition and the offset, which the
// footer has.
func (d *decoder) loadPages(n int) (rows int, err error) {
	perColumn := len(d.packed) / d.columns
	for i := colTimestamp; i < d.columns; i++ {
		p := &d.packed[i*perColumn+n]
		const slack = 64 // the decompressor is faster if it may write past the end
		if d.plain[i], err = d.zstd.DecodeAll(p.data, slices.Grow(d.plain[i][:0], p.plainBytes+slack)); err != nil {
			return 0, err
		}
		if err := d.pages[i].decode(d.plain[i], &columns[i], p.values); err != nil {
			return 0, err
		}
		d.rows.cursors[i] = cursor{page: d.pages[i]}
	}
	return d.packed[n].values, nil
}
