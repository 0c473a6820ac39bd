package engine

import "ayder/internal/codec"

// optionalTagMin is the first tag of the extensions that a version may skip if it does not know them.
const optionalTagMin = 128

// wrapperStart is topic 1, partition 0 and no time. Releases 0.5.0 to 0.8.0 have stored an optional extension as the
// name of a writer without a position:
//
//	extension 41  1 | 0 | 0 | size, in five bytes | tag u32 | body | 0
const wrapperStart = "\x01\x00\x00"

// unwrapExtension returns the optional extension that an extension holds, or else that one itself.
func unwrapExtension(tag uint32, body codec.Reader) (uint32, codec.Reader) {
	if tag != writersTag || !body.HasPrefix(wrapperStart) {
		return tag, body
	}
	whole := body.Rest()
	d := codec.NewReader(whole)
	d.Bytes(uint64(len(wrapperStart)))
	name := codec.NewReader(d.Prefixed())
	inner := name.Uint32()
	if len(d.Prefixed()) > 0 || !d.Done() || inner < optionalTagMin {
		return tag, codec.NewReader(whole)
	}
	return inner, codec.NewReader(name.Rest())
}
