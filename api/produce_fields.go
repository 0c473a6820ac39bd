package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"ayder/api/ndjson"
	"ayder/api/wire"
	"ayder/broker/problem"
)

// With key_from and idempotency_key_from, a produce takes its keys from what was sent. A message that lacks the field
// is stored without that key, with a warning: its sender could not mend it, and would repeat it or give it up.

// foundKeys is what those parameters have found. It owns its bytes. The keys of a batch's lines are in its envelopes.
type foundKeys struct {
	key, idem               []byte // of the whole request; nil: none
	withoutKey, withoutIdem int    // messages
	lineBytes               int    // that the lines' own keys take in the log
	largest                 int    // the size of the largest message that has a key from the body, with that key
	warning                 string
}

// storedBytes is what the keys of the whole request add to a message. f may be nil.
func (f *foundKeys) storedBytes() int {
	if f == nil {
		return 0
	}
	return len(f.key) + idemCountBytes + len(f.idem)
}

const (
	inlineLinesMax = 2000 // more lines are searched off the loop, however short they are
	idemCountBytes = 4    // precede an idempotency key in the log (engine/produce.go)
)

// takeKeys gives x the keys that its parameters ask for, as if it had named them. A batch's lines have been checked. If
// it returns reply.later, a large body is read off the loop and x is rerun.
func (l *loop) takeKeys(x *exchange) (reply, error) {
	s := x.args.sender
	if s == nil || x.req == nil { // its connection's loop has taken them
		return reply{}, nil
	}
	if x.keys == nil {
		found := s.keysInHead(x)
		if s.readsBody() && (x.lines.Size(x.body) > inlineLinesBytes || x.lines.Count > inlineLinesMax) {
			// The envelopes of short lines take many times the body, so they are reserved before they are made.
			if x.lines.Count <= splitMessagesMax && !l.reserveUpload(x, x.bodyBytesWith(x.lines.Count)) {
				return reply{}, errUploads
			}
			return l.prepare(x, func(k detachedRequest) error { return found.complete(s, k.exchange) })
		}
		if err := found.complete(s, x); err != nil {
			return reply{}, err
		}
	}
	// Links and moves rely on MessageBytesMax, which allows for a key in the head.
	if limits := &l.server.options.HTTP; int64(x.keys.largest+len(x.head)) > limits.BodyMax+int64(limits.HeadMax) {
		return reply{}, problem.TooLarge.With("a message and its key from %s have %d bytes, and --body-bytes is %d",
			s.key, x.keys.largest, limits.BodyMax)
	}
	a := &x.args
	if x.keys.key != nil {
		a.key = x.keys.key
		a.set.add(pKey)
	}
	if x.keys.idem != nil {
		a.idem = x.keys.idem
		a.set.add(pIdem)
	}
	if x.hasLineKeys() && !a.has(pPartition) {
		a.set.add(pRoute)
	}
	if x.keys.warning != "" {
		l.warnOfProduce(x, x.keys.warning)
	}
	return reply{}, nil
}

// hasLineKeys reports whether x is a batch whose lines are searched for their keys.
func (x *exchange) hasLineKeys() bool { return x.lines.Count > 0 && x.args.sender.readsBody() }

// dedupesLines reports whether each line of x may have an idempotency key of its own.
func (x *exchange) dedupesLines() bool { return x.hasLineKeys() && x.args.sender.idem.isInBody() }

func (s *senderArgs) keysInHead(x *exchange) *foundKeys {
	found, messages := new(foundKeys), max(1, x.lines.Count)
	if s.key.place == inHeader {
		found.key = bytes.Clone(found.asKey(s.key.find(x.req, nil), messages))
	}
	if s.idem.place == inHeader {
		found.idem = bytes.Clone(found.asIdem(s.idem.find(x.req, nil), messages))
	}
	return found
}

// complete adds the keys that are in the body, and leaves f in x. It may run off the loop, so x has no args.
func (f *foundKeys) complete(s *senderArgs, x *exchange) error {
	switch {
	case !s.readsBody():
	case x.lines.Count > splitMessagesMax:
		return problem.TooLarge.With("with keys from JSON a batch is limited to %d lines", splitMessagesMax)
	case x.lines.Count > 0:
		f.readLines(s, &x.lines, x.body)
	default:
		if s.key.isInBody() {
			f.key = bytes.Clone(f.asKey(s.key.findInBody(x.body), 1))
			f.largest = len(x.body) + len(f.key)
		}
		if s.idem.isInBody() {
			f.idem = bytes.Clone(f.asIdem(s.idem.findInBody(x.body), 1))
		}
	}
	f.warning = joinWarnings(f.describeMissing(s, max(1, x.lines.Count)), s.warning)
	x.keys = f
	return nil
}

// readLines leaves an envelope's own key as it is.
func (f *foundKeys) readLines(s *senderArgs, lines *ndjson.Lines, body []byte) {
	lines.Wrap(body)
	for i := range lines.Envelopes {
		m := lines.Whole(i)
		if s.key.isInBody() && !m.HasKey {
			m.Key = f.asKey(s.key.findInBody(m.Value), 1)
			m.HasKey = m.Key != nil
			f.lineBytes += len(m.Key)
			f.largest = max(f.largest, len(m.Value)+len(m.Headers)+len(m.Key))
		}
		if s.idem.isInBody() {
			m.Idem = f.asIdem(s.idem.findInBody(m.Value), 1)
			m.HasIdem = m.Idem != nil
			f.lineBytes += idemCountBytes + len(m.Idem)
		}
	}
}

// asKey returns a field's text as the key of so many messages, or else counts them.
func (f *foundKeys) asKey(text []byte, messages int) []byte {
	if len(text) == 0 || len(text) > wire.KeyBytesMax {
		f.withoutKey += messages
		return nil
	}
	return text
}

// asIdem is asKey for an idempotency key. That is only compared, so a long one is replaced by its hash.
func (f *foundKeys) asIdem(text []byte, messages int) []byte {
	switch {
	case len(text) == 0:
		f.withoutIdem += messages
		return nil
	case len(text) > wire.IdemBytesMax:
		sum := sha256.Sum256(text)
		return hex.AppendEncode([]byte("sha256:"), sum[:])
	}
	return text
}

func (f *foundKeys) describeMissing(s *senderArgs, messages int) (warning string) {
	if f.withoutIdem > 0 {
		warning = fmt.Sprintf("idempotency_key_from=%s finds nothing in %d of %d messages, so their repeats would be "+
			"stored too", s.idem, f.withoutIdem, messages)
	}
	if f.withoutKey > 0 {
		warning = joinWarnings(warning, fmt.Sprintf("key_from=%s finds no key of 1 to %d bytes in %d of %d messages",
			s.key, wire.KeyBytesMax, f.withoutKey, messages))
	}
	return warning
}

func joinWarnings(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + ". Also, " + b
}
