package engine

import (
	"encoding/binary"
	"io"
	"math"
	"slices"

	"ayder/engine/internal/dedupe"
)

const (
	checkpointMagic   uint32 = 'A' | 'Y'<<8 | 'C'<<16 | 'P'<<24
	checkpointVersion uint32 = 2
	keyBytesMin              = 19 // a key as encoded, three varints of one byte
)

// AppendState encodes the whole state, so that equal logs give equal bytes, with any number of shards
// and wherever checkpoints were taken. Only when no loop runs.
func (e *Engine) AppendState(dst []byte) []byte {
	timeMs := uint64(0)
	for _, s := range e.shards {
		timeMs = max(timeMs, s.timeMs)
	}
	c := e.beginCapture(nil, timeMs)
	defer c.Release()
	c.Collect(math.MaxInt)
	return c.appendTo(dst)
}

// WriteCaptures encodes one capture per shard as a checkpoint, and returns its size, also after an error of out. It
// appends in pieces, and goes back only to write a size or a count over the zeros that it has left for it.
//
//	checkpoint   magic u32 | version u32 | parts u32 | parts × ( size u64 | part )
//	part         time_ms u64 | topics u32 | partitions u32 | topics × topic | partitions × partition |
//	             extensions u32 | extensions
//	topic        created u64 | size u32 | settings (as in the command that creates a topic)
//	             or, where topics were deleted: how many ids in a row u64 | 0 u32
//	partition    topic u32 | partition u32 | as_of u64 | floor u64 | next u64 | bytes u64
//	             groups u32 | keys u32 | groups × group | keys × key
//	group        offset u64 | size u16 | name; sorted by name
//	key          hash 16 | varint first | varint count | varint time_ms; first and time_ms are deltas to the last key
//	extension    tag u32 | size u64 | body, as its kind of state defines it
//
// Version 1 had parts of size u32 and no extensions.
//
// Topics are in id order, starting at 1; each part lists the topics that existed when it was captured. A topic is
// deleted if any part says so, and its partition count is the highest in any part. Untouched partitions are omitted.
// The log provides the enclosing file and its checksum.
func WriteCaptures(out io.WriterAt, captures []*Capture, pause Pause) (size int64, err error) {
	e := &encoding{longWork: longWork{pause: pause}, out: out}
	e.flush(e.appendCaptures(nil, captures))
	return e.written, e.err
}

// EncodeCaptures is WriteCaptures into a single buffer, where ten million keys take 200 MB. It releases the captures.
func EncodeCaptures(captures []*Capture) []byte {
	defer ReleaseAll(captures)
	return new(encoding).appendCaptures(nil, captures)
}

func (e *encoding) appendCaptures(dst []byte, captures []*Capture) []byte {
	captures = append(captures[CatalogueShard].formerParts(), captures...)
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, checkpointMagic)
	dst = le.AppendUint32(dst, checkpointVersion)
	dst = le.AppendUint32(dst, uint32(len(captures)))
	for _, c := range captures {
		var size blank
		dst, size = e.appendBlank(dst, 8)
		c.encoding = e
		dst = c.appendTo(dst)
		e.fill(dst, size, e.since(dst, size))
	}
	return dst
}

// appendTo encodes the capture as one part of a checkpoint.
func (c *Capture) appendTo(dst []byte) []byte {
	dst, topics := c.encoding.appendBlank(binary.LittleEndian.AppendUint64(dst, c.timeMs), 4)
	partitions := 0
	for _, piece := range c.partitions {
		partitions += len(piece)
	}
	dst, entries := c.appendTopics(binary.LittleEndian.AppendUint32(dst, uint32(partitions)))
	c.encoding.fill(dst, topics, uint64(entries))
	for p := range c.eachPartition {
		dst = c.encoding.appended(p.appendTo(dst, c))
	}
	return c.appendExtensions(dst)
}

// appendExtensions encodes those that have any content.
func (c *Capture) appendExtensions(dst []byte) []byte {
	const tagBytes, sizeBytes = 4, 8
	e, count := c.encoding, uint64(0)
	dst, counted := e.appendBlank(dst, 4)
	for i, encode := range c.extensions {
		if encode == nil {
			continue
		}
		var size blank
		dst, size = e.appendBlank(binary.LittleEndian.AppendUint32(dst, extensions[i].tag), sizeBytes)
		if dst = encode(dst); e.since(dst, size) == 0 {
			dst = dst[:len(dst)-tagBytes-sizeBytes]
			continue
		}
		e.fill(dst, size, e.since(dst, size))
		count++
	}
	e.fill(dst, counted, count)
	return dst
}

// appendTopics encodes the topics and says how many entries that took.
func (c *Capture) appendTopics(dst []byte) (_ []byte, entries uint32) {
	le := binary.LittleEndian
	before := uint32(0)
	skip := func(id uint32) { // the ids between before and id, of topics that were deleted
		if id > before+1 {
			dst = le.AppendUint64(dst, uint64(id-before-1))
			dst = le.AppendUint32(dst, 0)
			entries++
		}
		before = id
	}
	for t := range c.topics.all {
		skip(t.id)
		dst = le.AppendUint64(dst, t.created)
		dst = le.AppendUint32(dst, uint32(specBytes+len(t.spec.Name)))
		dst = c.encoding.appended(appendSpec(dst, new(c.specOf(t))))
		entries++
	}
	skip(c.topics.last + 1)
	return dst, entries
}

func (c *captured) appendTo(dst []byte, of *Capture) []byte {
	le := binary.LittleEndian
	keys := c.keys.Unexpired(of.timeMs, of.windowMs)
	dst = le.AppendUint32(dst, c.stream.Topic)
	dst = le.AppendUint32(dst, c.stream.Partition)
	dst = le.AppendUint64(dst, c.asOf)
	dst = le.AppendUint64(dst, c.floor)
	dst = le.AppendUint64(dst, c.next)
	dst = le.AppendUint64(dst, c.size)
	dst = le.AppendUint32(dst, uint32(len(c.groups)))
	dst = le.AppendUint32(dst, uint32(keys.Len()))
	return appendKeys(c.appendGroups(dst, of.encoding), keys, of.encoding)
}

func (c *captured) appendGroups(dst []byte, work *encoding) []byte {
	le := binary.LittleEndian
	slices.SortFunc(c.groups, func(a, b capturedGroup) int {
		if a.name < b.name {
			return -1
		}
		return 1
	})
	for _, g := range c.groups {
		dst = le.AppendUint64(dst, g.offset)
		dst = le.AppendUint16(dst, uint16(len(g.name)))
		dst = work.appended(append(dst, g.name...))
	}
	return dst
}

func appendKeys(dst []byte, keys dedupe.Snapshot, work *encoding) []byte {
	le := binary.LittleEndian
	offset, timeMs := uint64(0), uint64(0)
	for k := range keys.All {
		dst = le.AppendUint64(dst, k.Hash[0])
		dst = le.AppendUint64(dst, k.Hash[1])
		dst = binary.AppendUvarint(dst, k.First-offset)
		dst = binary.AppendUvarint(dst, uint64(k.Count))
		dst = binary.AppendUvarint(dst, k.TimeMs-timeMs)
		offset, timeMs = k.First, k.TimeMs
		dst = work.appended(dst)
	}
	return dst
}
