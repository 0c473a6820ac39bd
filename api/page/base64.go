package page

import (
	"slices"

	"github.com/segmentio/asm/base64"
)

// AppendBase64 appends src in standard base64 with padding. It uses vector instructions on amd64 and arm64.
func AppendBase64(dst, src []byte) []byte {
	at, size := len(dst), base64.StdEncoding.EncodedLen(len(src))
	dst = slices.Grow(dst, size)[:at+size]
	base64.StdEncoding.Encode(dst[at:], src)
	return dst
}
