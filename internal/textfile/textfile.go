// Package textfile reads text as Windows programs save it: with a byte order mark, or in UTF-16.
package textfile

import (
	"bytes"
	"errors"
)

// BOM is the byte order mark in UTF-8.
const BOM = "\uFEFF"

// TrimBOM removes a leading BOM.
func TrimBOM(b []byte) []byte {
	if len(b) >= len(BOM) && string(b[:len(BOM)]) == BOM {
		return b[len(BOM):]
	}
	return b
}

// ErrNotUTF8 ends a sentence that refuses a code page, because nothing in a file says which one it is.
var ErrNotUTF8 = errors.New("is not UTF-8: save the text as UTF-8, or convert it with iconv")

// WideAdvice ends a sentence about a text that LooksWide.
const WideAdvice = "is not UTF-8 but looks like UTF-16 or UTF-32: save it as UTF-8"

// LooksWide guesses whether a text is UTF-16 or UTF-32: by its byte order mark, or by the zero bytes between its first
// letters. No valid JSON looks so.
func LooksWide(b []byte) bool {
	if bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) {
		return true
	}
	b = bytes.TrimPrefix(b, []byte("\uFFFD\uFFFD")) // what tools like jq make of the mark
	if len(b) < 8 {
		return false
	}
	even, odd := b[0]|b[2]|b[4]|b[6], b[1]|b[3]|b[5]|b[7]
	return (even == 0) != (odd == 0)
}
