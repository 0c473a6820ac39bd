package auth

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf16"
)

const byteOrderMark = "\uFEFF"

// plainLines also drops byte order marks, which any line may have where files were joined, and DOS's end-of-file mark.
var plainLines = strings.NewReplacer("\r\n", "\n", "\r", "\n", byteOrderMark, "", "\x1a", "")

// decodeText turns a file, however an editor saved it, into lines that end in "\n". Code pages need no decoding,
// because everything but comments is ASCII.
func decodeText(file []byte) (string, error) {
	text := string(file)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(file) < 2 || order.Uint16(file) != 0xFEFF {
			continue
		}
		units := make([]uint16, len(file)/2)
		if n, err := binary.Decode(file, order, units); err != nil || n != len(file) {
			return "", errors.New("the file begins as UTF-16 but ends with half a character; save it as UTF-8")
		}
		text = string(utf16.Decode(units))
	}
	if strings.Contains(text[:min(len(text), 4)], "\x00") {
		return "", errors.New(
			"the file begins with zero bytes, like UTF-32 or UTF-16 without a byte order mark; save it as UTF-8")
	}
	return plainLines.Replace(text), nil
}
