package wire

import (
	"bytes"
	"errors"

	"ayder/broker/problem"
	"ayder/internal/strictjson"
)

// Limits of requests.
const (
	CommandBytesMax = 64 << 10 // the body of a call that carries no message, query, schema or list of offsets
	TextBytesMax    = 1 << 20  // a body with a query or a schema
	OffsetsBytesMax = 8 << 20  // one with the offsets of a group, which may have thousands of topics
	KeyBytesMax     = 64 << 10 // of a message's key
	IdemBytesMax    = 512      // of an idempotency key
	TTLMsMax        = 1 << 45  // a key's time to live: more than a thousand years
	TimeoutMsMax    = 600_000
	DelayMsMax      = 366 * 86_400_000
	DeliverAtMsMax  = 1 << 45 // the year 3084: a time in microseconds is refused
	PageBytes       = 1 << 20 // max_bytes unless it is given
)

// LooksLikeSeconds reports whether a Unix time in milliseconds would be one of our age in seconds.
func LooksLikeSeconds(ms uint64) bool { return ms >= 1e9 && ms < 1e10 }

// DecodeCommand is DecodeJSON for the body of a call that is not a message.
func DecodeCommand(body []byte, v any) error {
	if len(body) > CommandBytesMax {
		return problem.TooLarge.With("the body of this call is limited to %d bytes", CommandBytesMax)
	}
	return DecodeJSON(body, v)
}

// TextTooLarge refuses a body of n bytes that carries no messages.
func TextTooLarge(n int) error {
	return problem.TooLarge.With("the body has %d bytes; the fixed limit is %d for a query or a schema, "+
		"%d for a list of offsets, and %d for any other command", n, TextBytesMax, OffsetsBytesMax, CommandBytesMax)
}

// CheckItems refuses a body with more items than TextBytesMax has room for. Decoded, an empty one takes fifty times its
// size, so a limit on bytes does not bound the memory.
func CheckItems(body []byte) error {
	const most = TextBytesMax / len("{},")
	if len(body) > TextBytesMax && bytes.Count(body, []byte(",")) > most {
		return problem.TooLarge.With("a body of over %d bytes is limited to %d values", TextBytesMax, most)
	}
	return nil
}

// DecodeOffsets is DecodeJSON for a body of up to OffsetsBytesMax.
func DecodeOffsets(body []byte, v any) error {
	if err := CheckItems(body); err != nil {
		return err
	}
	return DecodeJSON(body, v)
}

// DecodeJSON reads exactly one JSON object into v.
func DecodeJSON(body []byte, v any) error {
	err := strictjson.Decode(body, v)
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*strictjson.Error](err); ok && e.Kind == strictjson.UnknownField {
		return problem.UnknownField.With("%v", err)
	}
	return problem.BadJSON.With("%v", err)
}

// CommitIsLast says that clients commit the last offset that they have processed, not the next one to read.
type CommitIsLast bool

// In translates a client's committed offset into the broker's.
func (last CommitIsLast) In(offset uint64) uint64 {
	if last {
		return offset + 1
	}
	return offset
}

// Null reports whether the broker's committed offset has no representation for clients: there is no last offset before
// offset 0.
func (last CommitIsLast) Null(offset uint64) bool { return bool(last) && offset == 0 }

// Out translates the broker's committed offset into a client's.
func (last CommitIsLast) Out(offset uint64) uint64 {
	if last && offset > 0 {
		return offset - 1
	}
	return offset
}

// The most headers of one message, and how many a dead letter has besides.
const (
	HeadersMax    = 32
	LetterHeaders = 7
)

// HeaderCount counts the headers of a message. A dead letter may be produced again, with its seven extra ones.
type HeaderCount struct{ own, all int }

// Add counts a header, and reports whether the message is still within the limit.
func (c *HeaderCount) Add(name []byte) bool {
	c.all++
	if !bytes.HasPrefix(name, []byte("ayder-dead-")) {
		c.own++
	}
	return c.own <= HeadersMax && c.all <= HeadersMax+LetterHeaders
}
