package auth

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

func inUTF16(order binary.ByteOrder, text string) string {
	b, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(b)
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	const windows = "\uFEFF# für alle\r\none@read\r\n\r\ntwo\r\n"
	little := inUTF16(binary.LittleEndian, windows)
	for _, file := range []string{
		windows, little, little[2:], inUTF16(binary.BigEndian, windows),
		"# f\xfcr alle\rone@read\rtwo\r\x1a", "\uFEFFone@read\n\uFEFF# joined\ntwo",
	} {
		got, err := parseLines(nil, strings.NewReader(file))
		if err != nil || got.size() != 2 || got.find([]byte("one")).String() != "read" ||
			got.find([]byte("two")) == nil {
			t.Errorf("%q: %v, %v", file, got, err)
		}
	}
	for file, cause := range map[string]string{
		"a\x00\x00\x00": "UTF-32", little[:len(little)-1]: "damaged", windows + "a b": "line 5",
	} {
		if _, err := parseLines(nil, strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v, want %q", file, err, cause)
		}
	}
}
