package cli

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"ayder/internal/textfile"
)

// toUTF8 is textfile.ToUTF8 with the file's name in its error.
func toUTF8(name string, file []byte) ([]byte, error) {
	text, err := textfile.ToUTF8(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return text, nil
}

// jsonText converts a JSON file to what a server accepts: UTF-8 without a byte order mark.
func jsonText(name string, text []byte) ([]byte, error) {
	text, err := toUTF8(name, text)
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) {
			return nil, fmt.Errorf("read %s: line %d %w", name, i+1, textfile.ErrNotUTF8)
		}
	}
	return textfile.TrimBOM(text), err
}
