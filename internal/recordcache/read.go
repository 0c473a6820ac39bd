// Package recordcache reads single records of the log, and keeps those that had to come from a file or a compressed
// batch: the values of keys, the appends of durable streams, and jobs that are due. A committed record never changes,
// so an entry is never out of date.
//
// The log gives only whole sections. The other records of such a section are kept on trial, because they have been
// paid for, and records that were written together are often read together.
package recordcache

import (
	"encoding/binary"

	"ayder/internal/record"
)

// Reader reads the log, as aof.Reader does.
type Reader interface {
	Read(s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool) (next uint64, err error)
}

// Over returns a Reader for one record at a time. It visits at most one section, which may have just that record.
func (c *Cache) Over(log Reader) Reader { return cachedReader{c, log} }

type cachedReader struct {
	cache *Cache
	log   Reader
}

func (r cachedReader) Read(
	s record.Stream, offset, _ uint64, block bool, visit func(record.Section) bool,
) (next uint64, err error) {
	if data, ok := r.cache.get(s, offset); ok {
		frameMs, n := binary.Uvarint(data)
		visit(record.Section{
			Type: record.SectionRecords, Stream: s, Base: offset, Count: 1, Body: data[n:], FrameMs: frameMs,
		})
		return offset + 1, nil
	}
	if !block { // what is found without waiting is in memory already
		return r.log.Read(s, offset, offset+1, false, visit)
	}
	return r.log.Read(s, offset, offset+1, true, func(sec record.Section) bool {
		var data []byte
		r.cache.keep(&sec, offset, func(m *record.Record) []byte {
			data = m.AppendTo(binary.AppendUvarint(data[:0], sec.FrameMs))
			return data
		})
		return visit(sec)
	})
}

// keep adds a form of the wanted record, and of its neighbours if there is room for all of them. A cache that is full
// takes only those that follow closely: with random reads, each would cost as much as the section, and push others out.
func (c *Cache) keep(sec *record.Section, wanted uint64, form func(*record.Record) []byte) {
	it, room := sec.Records(), c.trialBytes()
	first, left := wanted, 1
	switch size := len(sec.Body); {
	case size >= room:
	case size <= 2*record.SmallSectionBytes || c.bytes.Load()+int64(2*size) < int64(room)*trialDivisor:
		first, left = sec.Base, size
	default:
		left = max(record.SmallSectionBytes, size/neighbourDivisor)
	}
	var m record.Record
	it.Skip(int(max(first, sec.Base) - sec.Base))
	for offset := first; first >= sec.Base && left > 0 && it.Read(&m) && m.Size() < room; offset++ {
		c.put(sec.Stream, offset, form(&m), offset == wanted)
		left -= m.Size()
	}
}

// Values reads the records of streams of which nothing but values is wanted, so that the cache holds more of them.
// Over must not be used for those streams. A Values belongs to one goroutine, and a read allocates nothing.
type Values struct {
	cache  *Cache
	visit  func(value []byte)
	onRead func(record.Section) bool // section, bound once

	// Of the read that is under way.
	offset uint64
	block  bool
}

// Values returns a reader that shows each value to visit, during the call.
func (c *Cache) Values(visit func(value []byte)) *Values {
	v := &Values{cache: c, visit: visit}
	v.onRead = v.section
	return v
}

// Read visits the value at an offset, if the log still has it. Without block it returns the errors of such a Read.
func (v *Values) Read(r Reader, s record.Stream, offset uint64, block bool) error {
	if value, ok := v.cache.get(s, offset); ok {
		v.visit(value)
		return nil
	}
	v.offset, v.block = offset, block
	_, err := r.Read(s, offset, offset+1, block, v.onRead)
	return err
}

func (v *Values) section(sec record.Section) bool {
	if v.block {
		v.cache.keep(&sec, v.offset, func(m *record.Record) []byte { return m.Value })
	}
	it := sec.Records()
	it.Skip(int(v.offset - sec.Base))
	if m, ok := it.Next(); ok && sec.Base <= v.offset {
		v.visit(m.Value)
	}
	return false
}
