// Package durable is the wire format of the Durable Streams protocol (version 1.0): it parses requests and renders
// responses. Package api runs them on the broker.
package durable

import (
	"bytes"
	"cmp"
	"mime"
	"strconv"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
)

// Root is what the URLs of all streams begin with.
const Root = "/v1/stream/"

const (
	numberMax     = 1<<53 - 1 // what JavaScript can count
	ttlSecondsMax = 1 << 35   // more than a thousand years
	offsetDigits  = 16
)

// Reserved reports that a path belongs to the protocol's subscriptions.
func Reserved(path []byte) bool {
	first, _, _ := bytes.Cut(path, []byte("/"))
	return string(first) == "__ds"
}

// Live is how a reader waits.
type Live uint8

// The values of the parameter live.
const (
	CatchUp Live = iota
	LongPoll
	Events
)

// Query is what a read asks for.
type Query struct {
	Offset broker.StreamOffset
	Now    bool // from the tail, instead of Offset
	Live   Live
	Cursor uint64
}

// ParseQuery ignores unknown parameters, as the protocol requires.
func ParseQuery(query []byte) (q Query, err error) {
	var offset, live []byte
	it := httpparse.Query(query)
	for name, v, ok := it.Next(); ok && err == nil; name, v, ok = it.Next() {
		switch string(name) {
		case "offset":
			offset, err = once(name, offset, v)
		case "live":
			live, err = once(name, live, v)
		case "cursor":
			q.Cursor, _ = parseNumber(v)
		}
	}
	switch string(live) {
	case "long-poll":
		q.Live = LongPoll
	case "sse":
		q.Live = Events
	case "":
	default:
		return q, wire.ErrBadParameter.With("live must be long-poll or sse, not %q", live)
	}
	var ok bool
	switch q.Now = string(offset) == "now"; {
	case err != nil:
	case offset == nil && q.Live != CatchUp:
		err = wire.ErrBadParameter.With("a live read needs an offset: -1, now, or a Stream-Next-Offset")
	case offset != nil && !q.Now:
		if q.Offset, ok = parseOffset(offset); !ok {
			err = wire.ErrBadParameter.With("offset must be -1, now, or a Stream-Next-Offset, not %q", offset)
		}
	}
	return q, err
}

// once decodes the value of a parameter that may occur only once; before is its earlier value, if any.
func once(name, before, v []byte) ([]byte, error) {
	if before != nil {
		return nil, wire.ErrRepeatedParam.With("query parameter %q occurs twice", name)
	}
	decoded, err := httpparse.UnescapeQuery([]byte{}, v)
	if err != nil {
		return nil, wire.ErrBadParameter.With("query parameter %s has an invalid percent escape", name)
	}
	return decoded, nil
}

func parseOffset(v []byte) (o broker.StreamOffset, ok bool) {
	if string(v) == "-1" {
		return o, true
	}
	v, o.History, ok = broker.CutHistory(v)
	if !ok || len(v) != 2*offsetDigits+1 || v[offsetDigits] != '_' {
		return o, false
	}
	id, err1 := strconv.ParseUint(string(v[:offsetDigits]), 10, 64)
	position, err2 := strconv.ParseUint(string(v[offsetDigits+1:]), 10, 64)
	o.ID, o.Position = id, position
	return o, err1 == nil && err2 == nil
}

// parseNumber takes digits without a sign or a leading zero.
func parseNumber(v []byte) (uint64, bool) {
	n, err := strconv.ParseUint(string(v), 10, 64)
	if err != nil || n > numberMax || (len(v) > 1 && v[0] == '0') {
		return 0, false
	}
	return n, true
}

func number(name string, v []byte) (uint64, error) {
	n, ok := parseNumber(v)
	if !ok {
		return 0, wire.ErrStreamHeader.With("%s must be a decimal integer from 0 to 2^53-1, not %q", name, v)
	}
	return n, nil
}

func checkText(name string, v []byte) error {
	if len(v) == 0 || len(v) > engine.StreamTextBytesMax {
		return wire.ErrStreamHeader.With("%s must be 1 to %d bytes long", name, engine.StreamTextBytesMax)
	}
	return nil
}

// Closes reports whether a write asks to close the stream.
func Closes(r *httpparse.Request) bool { return httpparse.EqualFold(r.Lookup("stream-closed"), "true") }

// ParseAppend fills in w from the head of a POST. w must already have its Data, and afterwards aliases the head.
func ParseAppend(r *httpparse.Request, w *engine.StreamWrite) (err error) {
	w.Close, w.Seq = Closes(r), r.Lookup("stream-seq")
	switch {
	case len(w.Data) == 0 && !w.Close:
		return wire.ErrStreamBody.With("an empty body requires Stream-Closed: true")
	case len(w.Data) > 0 && len(r.ContentType) == 0:
		return wire.ErrStreamHeader.With("an append needs the stream's Content-Type")
	case len(w.Seq) > 0:
		err = checkText("Stream-Seq", w.Seq)
	}
	w.ContentType = string(r.ContentType)
	id := r.Lookup("producer-id")
	epoch := r.Lookup("producer-epoch")
	seq := r.Lookup("producer-seq")
	switch {
	case err != nil || (id == nil && epoch == nil && seq == nil):
		return err
	case id == nil || epoch == nil || seq == nil:
		return wire.ErrStreamHeader.With("Producer-Id, Producer-Epoch and Producer-Seq must be sent together")
	}
	var badEpoch, badSeq error
	w.Producer.ID = id
	w.Producer.Epoch, badEpoch = number("Producer-Epoch", epoch)
	w.Producer.Seq, badSeq = number("Producer-Seq", seq)
	return cmp.Or(checkText("Producer-Id", id), badEpoch, badSeq)
}

// ParseCreate reads the head of a PUT. Inherit completes the result. at is spec.At with its history.
func ParseCreate(r *httpparse.Request) (spec engine.StreamSpec, at broker.StreamOffset, err error) {
	if spec.ContentType = string(r.ContentType); spec.ContentType != "" {
		if err := checkText("Content-Type", r.ContentType); err != nil {
			return spec, at, err
		}
		if _, _, err := mime.ParseMediaType(spec.ContentType); err != nil {
			return spec, at, wire.ErrStreamHeader.With("Content-Type %q is not a media type", spec.ContentType)
		}
	}
	if err = parseExpiry(r, &spec); err == nil {
		at.History, err = parseFork(r, &spec)
	}
	if spec.At != nil {
		at.StreamOffset = *spec.At
	}
	return spec, at, err
}

func parseExpiry(r *httpparse.Request, spec *engine.StreamSpec) error {
	switch ttl, at := r.Lookup("stream-ttl"), r.Lookup("stream-expires-at"); {
	case ttl != nil && at != nil:
		return wire.ErrStreamHeader.With("give Stream-TTL or Stream-Expires-At, not both")
	case ttl != nil:
		seconds, ok := parseNumber(ttl)
		if !ok || seconds > ttlSecondsMax {
			return wire.ErrStreamHeader.With(
				"Stream-TTL must be a decimal integer from 0 to %d (seconds), not %q", ttlSecondsMax, ttl)
		}
		spec.Sliding, spec.TTLMs = true, seconds*1000
	case at != nil:
		t, err := time.Parse(time.RFC3339, string(bytes.ToUpper(at)))
		if err != nil {
			return wire.ErrStreamHeader.With("Stream-Expires-At must be a time like 2030-01-31T12:00:00Z, not %q", at)
		}
		spec.ExpiryMs = uint64(max(t.UnixMilli(), 1))
	}
	return nil
}

func parseFork(r *httpparse.Request, spec *engine.StreamSpec) (h broker.History, err error) {
	from := r.Lookup("stream-forked-from")
	at := r.Lookup("stream-fork-offset")
	cut := r.Lookup("stream-fork-sub-offset")
	if from == nil {
		if at != nil || cut != nil {
			return h, wire.ErrStreamHeader.With("Stream-Fork-Offset and Stream-Fork-Sub-Offset need Stream-Forked-From")
		}
		return h, nil
	}
	path, below := bytes.CutPrefix(from, []byte(Root))
	if spec.Source, err = httpparse.UnescapePath(nil, path); err != nil || !below || len(path) == 0 {
		return h, wire.ErrStreamHeader.With(
			"Stream-Forked-From must be a stream's URL path, %sNAME, not %q", Root, from)
	}
	if at != nil {
		offset, ok := parseOffset(at)
		if !ok {
			return h, wire.ErrStreamHeader.With(
				"Stream-Fork-Offset must be a Stream-Next-Offset of the source, not %q", at)
		}
		spec.At, h = new(offset.StreamOffset), offset.History
	}
	if cut != nil {
		spec.Cut, err = number("Stream-Fork-Sub-Offset", cut)
	}
	return h, err
}

// Inherit fills in what a request left unset, from the source of a fork if there is one, and otherwise with defaults.
func Inherit(spec *engine.StreamSpec, source *engine.DurableStream) {
	if source == nil {
		spec.ContentType = cmp.Or(spec.ContentType, "application/octet-stream")
		return
	}
	spec.ContentType = cmp.Or(spec.ContentType, source.ContentType())
	if !spec.Sliding && spec.ExpiryMs == 0 {
		spec.Sliding, spec.TTLMs = source.Sliding, source.TTLMs
		if !source.Sliding {
			spec.ExpiryMs = source.ExpiryMs
		}
	}
}
