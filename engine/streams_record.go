package engine

import (
	"encoding/binary"

	"ayder/internal/record"
)

type streamOp uint8

const (
	streamCreate streamOp = 1 + iota
	streamAppend
	streamRenew
	streamDelete
)

// Flags of a change. Those from flagSliding on are also those of a stream in a checkpoint.
const (
	flagJSON uint8 = 1 << iota // lets a repair rebuild a stream whose creation is lost
	flagProducer
	flagSeq
	flagSliding
	flagExpires
	flagFork
	flagClosed
)

// StreamSpec defines a new durable stream.
type StreamSpec struct {
	ContentType string
	Sliding     bool
	TTLMs       uint64 // if Sliding
	ExpiryMs    uint64 // if not; 0: never

	Source []byte        // the path of the stream to fork, if any
	At     *StreamOffset // where; nil: at its tail
	Cut    uint64        // bytes or messages of the append after At, which the caller has checked it to have
}

// StreamProducer is a writer whose appends are stored once and in order.
type StreamProducer struct {
	ID         []byte // empty: none
	Epoch, Seq uint64
}

// streamChange is one record of StreamLog. Its slices alias the record.
//
//	key       the path
//	value     the data, if there is any
//	headers   op u8 | flags u8 | id | position | what the op and the flags add, in this order:
//	          create      content type
//	          sliding     ttl_ms
//	          expires     expiry_ms
//	          fork        source | cut
//	          producer    id | epoch | seq
//	          seq         the writer's sequence
//
// Numbers are uvarints, and strings are length-prefixed. Id and position are the stream's id and its length before the
// change. For a creation they are the source's id and the number of whole appends inherited, or 0.
type streamChange struct {
	op           streamOp
	path, data   []byte
	timeMs       uint64
	id, position uint64
	json         bool
	closes       bool
	spec         StreamSpec // without At
	producer     StreamProducer
	seq          []byte
}

func flagIf(set bool, flag uint8) uint8 {
	if set {
		return flag
	}
	return 0
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// text takes what appendText wrote, if it has at most so many bytes.
func (d *decoder) text(most uint64) []byte {
	size := d.varint()
	d.failed = d.failed || size > most
	return d.bytes(size)
}

func (c *streamChange) appendHead(dst []byte) []byte {
	flags := flagIf(c.json, flagJSON) | flagIf(len(c.producer.ID) > 0, flagProducer) | flagIf(len(c.seq) > 0, flagSeq) |
		flagIf(c.spec.Sliding, flagSliding) | flagIf(c.spec.ExpiryMs != 0, flagExpires) |
		flagIf(len(c.spec.Source) > 0, flagFork) | flagIf(c.closes, flagClosed)
	dst = appendNumbers(append(dst, byte(c.op), flags), c.id, c.position)
	if c.op == streamCreate {
		dst = appendText(dst, c.spec.ContentType)
	}
	if flags&flagSliding != 0 {
		dst = appendNumbers(dst, c.spec.TTLMs)
	}
	if flags&flagExpires != 0 {
		dst = appendNumbers(dst, c.spec.ExpiryMs)
	}
	if flags&flagFork != 0 {
		dst = appendNumbers(appendText(dst, c.spec.Source), c.spec.Cut)
	}
	if flags&flagProducer != 0 {
		dst = appendNumbers(appendText(dst, c.producer.ID), c.producer.Epoch, c.producer.Seq)
	}
	if flags&flagSeq != 0 {
		dst = appendText(dst, c.seq)
	}
	return dst
}

func (c *streamChange) read(r *record.Record) (ok bool) {
	d := decoder{left: r.Headers}
	op, flags := streamOp(d.u8()), d.u8()
	*c = streamChange{
		op: op, path: r.Key, data: r.Value, timeMs: r.TimeMs, id: d.varint(), position: d.varint(),
		json: flags&flagJSON != 0, closes: flags&flagClosed != 0,
	}
	if op == streamCreate {
		c.spec.ContentType = string(d.text(StreamTextBytesMax))
	}
	if c.spec.Sliding = flags&flagSliding != 0; c.spec.Sliding {
		c.spec.TTLMs = d.varint()
	}
	if flags&flagExpires != 0 {
		c.spec.ExpiryMs = d.varint()
	}
	if flags&flagFork != 0 {
		c.spec.Source, c.spec.Cut = d.text(StreamPathBytesMax), d.varint()
	}
	if flags&flagProducer != 0 {
		c.producer = StreamProducer{d.text(StreamTextBytesMax), d.varint(), d.varint()}
	}
	if flags&flagSeq != 0 {
		c.seq = d.text(StreamTextBytesMax)
	}
	return !d.failed && len(d.left) == 0 && op >= streamCreate && op <= streamDelete && flags < flagClosed<<1 &&
		len(c.path) > 0 && len(c.path) <= StreamPathBytesMax && (op <= streamAppend || len(c.data) == 0)
}
