package engine

import (
	"slices"

	"ayder/internal/codec"
)

// optionalTagMin is the first tag of the extensions that a version may skip if it does not know them.
const optionalTagMin = 128

// wrapperStart is topic 1, partition 0 and no time. Releases 0.5.0 to 0.8.0 have stored an optional extension as the
// name of a writer without a position:
//
//	extension 41  1 | 0 | 0 | size, in five bytes | tag u32 | body | 0
const wrapperStart = "\x01\x00\x00"

// unwrapExtension returns the optional extension that an extension holds, or else that one itself.
func unwrapExtension(tag uint32, body []byte) (uint32, []byte) {
	d := codec.NewReader(body)
	if tag != writersTag || !slices.Equal(d.Bytes(uint64(len(wrapperStart))), []byte(wrapperStart)) {
		return tag, body
	}
	name := codec.NewReader(d.Prefixed())
	inner := name.Uint32()
	if len(d.Prefixed()) > 0 || !d.Done() || inner < optionalTagMin {
		return tag, body
	}
	return inner, name.Rest()
}
