package engine

import (
	"ayder/internal/codec"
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

// readText takes what appendPrefixed wrote, which must be no longer than most.
func readText(d *codec.Reader, most uint64) []byte {
	size := d.Uvarint()
	d.Require(size <= most)
	return d.Bytes(size)
}

func (c *streamChange) appendHead(dst []byte) []byte {
	flags := flagIf(c.json, flagJSON) | flagIf(len(c.producer.ID) > 0, flagProducer) | flagIf(len(c.seq) > 0, flagSeq) |
		flagIf(c.spec.Sliding, flagSliding) | flagIf(c.spec.ExpiryMs != 0, flagExpires) |
		flagIf(len(c.spec.Source) > 0, flagFork) | flagIf(c.closes, flagClosed)
	dst = appendUvarints(append(dst, byte(c.op), flags), c.id, c.position)
	if c.op == streamCreate {
		dst = appendPrefixed(dst, c.spec.ContentType)
	}
	if flags&flagSliding != 0 {
		dst = appendUvarints(dst, c.spec.TTLMs)
	}
	if flags&flagExpires != 0 {
		dst = appendUvarints(dst, c.spec.ExpiryMs)
	}
	if flags&flagFork != 0 {
		dst = appendUvarints(appendPrefixed(dst, c.spec.Source), c.spec.Cut)
	}
	if flags&flagProducer != 0 {
		dst = appendUvarints(appendPrefixed(dst, c.producer.ID), c.producer.Epoch, c.producer.Seq)
	}
	if flags&flagSeq != 0 {
		dst = appendPrefixed(dst, c.seq)
	}
	return dst
}

func (c *streamChange) read(r *record.Record) (ok bool) {
	d := codec.NewReader(r.Headers)
	op, flags := streamOp(d.Uint8()), d.Uint8()
	*c = streamChange{
		op: op, path: r.Key, data: r.Value, timeMs: r.TimeMs, id: d.Uvarint(), position: d.Uvarint(),
		json: flags&flagJSON != 0, closes: flags&flagClosed != 0,
	}
	if op == streamCreate {
		c.spec.ContentType = string(readText(&d, StreamTextBytesMax))
	}
	if c.spec.Sliding = flags&flagSliding != 0; c.spec.Sliding {
		c.spec.TTLMs = d.Uvarint()
	}
	if flags&flagExpires != 0 {
		c.spec.ExpiryMs = d.Uvarint()
	}
	if flags&flagFork != 0 {
		c.spec.Source, c.spec.Cut = readText(&d, StreamPathBytesMax), d.Uvarint()
	}
	if flags&flagProducer != 0 {
		c.producer = StreamProducer{readText(&d, StreamTextBytesMax), d.Uvarint(), d.Uvarint()}
	}
	if flags&flagSeq != 0 {
		c.seq = readText(&d, StreamTextBytesMax)
	}
	return d.Done() && op >= streamCreate && op <= streamDelete && flags < flagClosed<<1 &&
		len(c.path) > 0 && len(c.path) <= StreamPathBytesMax && (op <= streamAppend || len(c.data) == 0)
}
