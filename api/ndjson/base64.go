package ndjson

import (
	"bytes"

	"github.com/segmentio/asm/base64"

	"ayder/api/wire"
	"ayder/internal/record"
)

// readBase64 is a shortcut for the batches of client libraries, whose lines are all {"value_b64":"…"} or
// {"value_b64":"…","key_b64":"…"}. Decoding those as JSON would cost many times more than storing them. It returns
// false for any other body, valid or not.
func readBase64(body []byte) (l Lines, ok bool) {
	const (
		valueField = `{"value_b64":"`
		keyField   = `,"key_b64":"`
		end        = "}\n"
	)
	if !bytes.HasPrefix(body, []byte(valueField)) {
		return l, false
	}
	l.Count = bytes.Count(body, []byte("\n"))
	// The decoder skips line breaks, which JSON does not allow in a string. A newline there makes the count wrong.
	if l.Count > min(linesMax, len(body)/len(valueField+end)) || bytes.IndexByte(body, '\r') >= 0 {
		return l, false
	}
	l.Envelopes = make([]record.Record, l.Count)
	r := base64Reader{body, make([]byte, base64.StdEncoding.DecodedLen(len(body)))}
	for i := range l.Envelopes {
		m := &l.Envelopes[i]
		m.TimeMs = timeUnset
		m.Value, ok = r.field(valueField)
		m.Key, m.HasKey = r.field(keyField)
		if !ok || len(m.Key) > wire.KeyBytesMax || !bytes.HasPrefix(r.rest, []byte(end)) {
			return l, false
		}
		r.rest = r.rest[len(end):]
		l.note(m)
	}
	return l, len(r.rest) == 0
}

type base64Reader struct {
	rest  []byte // of the body
	spare []byte // for all keys and values that are still to come
}

// field decodes the string that follows prefix. If that fails, it consumes nothing.
func (r *base64Reader) field(prefix string) ([]byte, bool) {
	text, ok := bytes.CutPrefix(r.rest, []byte(prefix))
	if !ok {
		return nil, false
	}
	text, rest, ok := bytes.Cut(text, []byte(`"`))
	n, err := base64.StdEncoding.Decode(r.spare, text)
	if !ok || err != nil {
		return nil, false
	}
	decoded := r.spare[:n:n]
	r.rest, r.spare = rest, r.spare[n:]
	return decoded, true
}
