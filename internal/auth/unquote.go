package auth

import (
	"bytes"

	"ayder/internal/textfile"
)

// Unquote drops a byte order mark and white space around text, and then one pair of quotes around all of it.
// Docker's --env-file and secrets made from files pass all of these on.
func Unquote(text []byte) []byte {
	text = bytes.TrimSpace(textfile.TrimBOM(text))
	if n := len(text); n >= 2 && (text[0] == '"' || text[0] == '\'') && bytes.IndexByte(text[1:], text[0]) == n-2 {
		return text[1 : n-1]
	}
	return text
}
