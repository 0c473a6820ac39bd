package ndjson

import (
	"bytes"

	"ayder/broker/problem"
	"ayder/internal/fileformat"
)

// Raw is Read for lines of any bytes. It refuses no content, because a log shipper would repeat that batch for ever.
// So an empty body is one empty line, as a shipper sends it that puts newlines only between its lines.
func Raw(body []byte) (Lines, error) {
	found := Lines{Count: bytes.Count(bytes.TrimSuffix(body, newline), newline) + 1, raw: true}
	if found.Count > linesMax {
		return Lines{}, problem.TooLarge.With("more than %d lines", linesMax)
	}
	if name := fileformat.Container(body); name == fileformat.Gzip || name == fileformat.Zstd {
		found.Warning = "the body looks compressed, but was stored as it came: it needs Content-Encoding: " + name
	}
	return found, nil
}
