package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
)

// LetterHeaderPrefix begins the names of the headers that a message gains as a dead letter.
const LetterHeaderPrefix = "ayder-dead-"

// Place says where a message was produced.
type Place struct {
	Name      string // of its topic, or of a push endpoint
	Partition uint32
	Offset    uint64
	Site      string // tells servers apart; may be empty
}

// AppendID appends 32 hexadecimal digits that name the message at a place. They cover its content, because a restored
// server uses offsets again, and the time is whatever the producer says. A dead letter that is given back has the id
// that its message had. Receivers store these ids, so what is hashed must never change.
func (r *Record) AppendID(b []byte, at Place) []byte {
	var space [256]byte
	number := func(text []byte, n uint64) []byte { return append(strconv.AppendUint(text, n, 10), '/') }
	flag := func(text []byte, set bool) []byte { return append(strconv.AppendBool(text, set), '/') }
	text := append(append(space[:0], at.Name...), '/')
	text = number(number(number(text, uint64(at.Partition)), at.Offset), r.TimeMs)
	text = flag(flag(append(append(text, at.Site...), '/'), r.HasKey), r.Null)
	h := sha256.New()
	h.Write(number(number(text, uint64(len(r.Key))), uint64(len(r.Value))))
	h.Write(r.Key)
	h.Write(r.Value)
	for name, value, rest, ok := NextHeader(r.Headers); ok; name, value, rest, ok = NextHeader(rest) {
		if !bytes.HasPrefix(name, []byte(LetterHeaderPrefix)) {
			h.Write(number(number(space[:0], uint64(len(name))), uint64(len(value))))
			h.Write(name)
			h.Write(value)
		}
	}
	return hex.AppendEncode(b, h.Sum(space[:0])[:16])
}
