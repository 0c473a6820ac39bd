package wire

import (
	"bytes"
	"strings"
)

// MatchTag reports whether an If-Match or If-None-Match field names tag, which is in quotes and has no comma, and
// whether the field is well formed. With weak, tags marked W/ count too (RFC 9110 section 8.8.3.2).
func MatchTag(field []byte, tag string, weak bool) (matches, valid bool) {
	valid = true
	for element := range bytes.SplitSeq(field, []byte(",")) {
		one, isWeak := bytes.CutPrefix(bytes.TrimSpace(element), []byte("W/"))
		switch {
		case !isWeak && len(one) == 0: // lists may have empty elements
		case !isWeak && string(one) == "*":
			matches = true
		case len(one) < 2 || one[0] != '"' || bytes.IndexByte(one[1:], '"') != len(one)-2:
			valid = false
		case string(one) == tag && (weak || !isWeak):
			matches = true
		}
	}
	return matches, valid
}

// NotModified reports whether a read with this If-None-Match field is to be answered 304.
func NotModified(field []byte, tag string) bool {
	matches, _ := MatchTag(field, strings.TrimPrefix(tag, "W/"), true)
	return matches
}
