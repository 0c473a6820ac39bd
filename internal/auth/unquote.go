package auth

import "bytes"

// Unquote drops white space around text, and then one pair of quotes around all of it. A shell or systemd would have
// done so; docker's --env-file and secrets made from files pass both on.
func Unquote(text []byte) []byte {
	text = bytes.TrimSpace(text)
	if n := len(text); n >= 2 && (text[0] == '"' || text[0] == '\'') && bytes.IndexByte(text[1:], text[0]) == n-2 {
		return text[1 : n-1]
	}
	return text
}
