package ndjson

import (
	"ayder/api/wire"
	"ayder/broker/problem"
)

// Count is like Read, for lines that may hold any bytes.
func Count(body []byte) (found Lines, err error) {
	for line, rest := Next(body); len(line) > 0; line, rest = Next(rest) {
		found.Count++
		if found.Count > linesMax {
			return Lines{}, problem.TooLarge.With("more than %d lines", linesMax)
		}
	}
	if found.Count == 0 {
		return found, wire.ErrEmptyNDJSON
	}
	return found, nil
}
