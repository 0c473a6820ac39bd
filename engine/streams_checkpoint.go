package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"unique"

	"ayder/engine/internal/btree"
	"ayder/internal/codec"
)

const streamsTag = 8

// Flags of a stream in a checkpoint, beside flagSliding to flagClosed.
const (
	flagNewType uint8 = 1 << iota // its content type is not that of the stream before
	flagWriters
	flagClosedByProducer
	flagDeleted uint8 = 1 << 7
)

// captureStreams takes a snapshot of the table. Numbers after the head are uvarints, and strings are length-prefixed.
//
//	extension 8  as_of u64 | next u64 | streams u64 | stream …, by path
//	stream       shared | rest | flags u8 | id | what the flags add | appends | × delta
//	  new type   content type
//	  sliding    ttl_ms
//	  expires    expiry_ms
//	  fork       source | position | cut
//	  writers    sequence | producers | × ( id | epoch | seq )
//	delta        one above the offset of an append, less that of the one before, or the id − 1; 0: lost
func captureStreams(c *Capture) encoder {
	st := &c.engine.streams
	if !c.includes(st.owner) || st.asOf == 0 {
		return nil
	}
	asOf := st.asOf
	next := st.next
	table := st.table.snapshot()
	c.views = append(c.views, table.paths)
	return func(dst []byte) []byte {
		le := binary.LittleEndian
		dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, asOf), next), uint64(table.count))
		var before []byte
		var contentType unique.Handle[string]
		table.each(func(path []byte, s *DurableStream) bool {
			shared := btree.CommonPrefix(before, path)
			dst = appendPrefixed(appendUvarints(dst, uint64(shared)), path[shared:])
			dst = s.appendTo(dst, contentType, c.encoding)
			before, contentType = append(before[:0], path...), s.contentType
			dst = c.encoding.appended(dst)
			return true
		})
		return dst
	}
}

func (s *DurableStream) appendTo(dst []byte, typeBefore unique.Handle[string], work *encoding) []byte {
	flags := flagIf(s.contentType != typeBefore, flagNewType) | flagIf(s.writers != nil, flagWriters) |
		flagIf(s.closedByProducer, flagClosedByProducer) | flagIf(s.Sliding, flagSliding) |
		flagIf(s.ExpiryMs != 0, flagExpires) | flagIf(s.fork != nil, flagFork) | flagIf(s.Closed, flagClosed) |
		flagIf(s.Deleted, flagDeleted)
	dst = appendUvarints(append(dst, flags), s.ID)
	if flags&flagNewType != 0 {
		dst = appendPrefixed(dst, s.ContentType())
	}
	if s.Sliding {
		dst = appendUvarints(dst, s.TTLMs)
	}
	if s.ExpiryMs != 0 {
		dst = appendUvarints(dst, s.ExpiryMs)
	}
	if s.fork != nil {
		dst = appendUvarints(appendPrefixed(dst, s.fork.source), s.fork.position, s.fork.cut)
	}
	if s.writers != nil {
		dst = appendUvarints(appendPrefixed(dst, s.writers.seq), uint64(len(s.writers.producers)))
		for _, p := range s.writers.producers {
			dst = appendUvarints(appendPrefixed(dst, p.id), p.epoch, p.seq)
		}
	}
	dst = appendUvarints(dst, s.appends.len())
	end := s.ID - 1
	for i := range s.appends.len() {
		delta := uint64(0)
		if offset := s.appends.at(i); offset != LostAppend {
			delta, end = offset+1-end, offset+1
		}
		dst = work.appended(binary.AppendUvarint(dst, delta))
	}
	return dst
}

func restoreStreams(e *Engine, d *codec.Reader) error {
	st := &e.streams
	asOf := d.Uint64()
	next := d.Uint64()
	count := d.Uint64()
	if d.Failed() || st.asOf != 0 || asOf == 0 {
		return fmt.Errorf("streams as of %d are duplicate, empty or truncated", asOf)
	}
	st.asOf = asOf
	st.skipTo = asOf
	st.next = next
	st.assigned = next
	var build btree.Builder
	var path, before []byte
	var contentType unique.Handle[string]
	var forks []*DurableStream
	for i := range count {
		shared, rest := d.Uvarint(), readText(d, StreamPathBytesMax)
		before = append(before[:0], path...)
		path = append(path[:min(shared, uint64(len(path)))], rest...)
		s := readStream(d, contentType, next)
		if s == nil || shared > uint64(len(before)) ||
			len(path) > StreamPathBytesMax || string(path) <= string(before) {
			return fmt.Errorf("stream %d of %d is impossible", i, count)
		}
		contentType = s.contentType
		if s.fork != nil {
			forks = append(forks, s)
		}
		build.Add(path, new(s.item(st.table.place(s))))
	}
	st.table.paths = build.Tree()
	st.noteMemory()
	slices.SortFunc(forks, func(a, b *DurableStream) int { return int(int64(a.ID - b.ID)) }) // sources first
	for _, s := range forks {
		if source := st.table.get([]byte(s.fork.source)); source == nil || !s.inherit(&st.table, source) {
			return fmt.Errorf("a fork of stream %q is impossible", s.fork.source)
		}
	}
	return nil
}

// readStream takes what appendTo wrote, of a StreamLog that ends at next. It returns nil for what cannot be.
func readStream(d *codec.Reader, contentType unique.Handle[string], next uint64) *DurableStream {
	flags := d.Uint8()
	s := &DurableStream{
		ID: d.Uvarint(), contentType: contentType, Sliding: flags&flagSliding != 0, Closed: flags&flagClosed != 0,
		Deleted: flags&flagDeleted != 0, closedByProducer: flags&flagClosedByProducer != 0,
	}
	if flags&flagNewType != 0 {
		s.contentType = unique.Make(string(readText(d, StreamTextBytesMax)))
	}
	if s.Sliding {
		s.TTLMs = d.Uvarint()
	}
	if flags&flagExpires != 0 {
		s.ExpiryMs = d.Uvarint()
	}
	if flags&flagFork != 0 {
		s.fork = &streamFork{source: string(readText(d, StreamPathBytesMax)), position: d.Uvarint(), cut: d.Uvarint()}
	}
	if flags&flagWriters != 0 {
		s.writers = readWriters(d)
	}
	if s.ID == 0 || s.ID > next || s.contentType == (unique.Handle[string]{}) ||
		(s.closedByProducer && (s.writers == nil || len(s.writers.producers) == 0)) || !s.readAppends(d, next) {
		return nil
	}
	s.Length = s.inherited() + s.appends.len()
	return s
}

func readWriters(d *codec.Reader) *streamWriters {
	w := &streamWriters{seq: string(readText(d, StreamTextBytesMax))}
	for n := d.Uvarint(); n > 0 && !d.Failed(); n-- {
		id := string(readText(d, StreamTextBytesMax))
		w.producers = append(w.producers, producerEntry{id, d.Uvarint(), d.Uvarint()})
		w.idBytes += len(id)
	}
	return w
}

func (s *DurableStream) readAppends(d *codec.Reader, next uint64) bool {
	count, end := d.Uvarint(), s.ID-1
	if count > uint64(d.Len()) {
		return false
	}
	s.appends.last = make([]uint64, 0, min(count, appendChunkLength))
	for range count {
		switch delta := d.Uvarint(); {
		case delta > next-end:
			return false
		case delta == 0:
			s.appends.add(LostAppend)
		default:
			end += delta
			s.appends.add(end - 1)
		}
	}
	return !d.Failed()
}
