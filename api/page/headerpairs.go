package page

import (
	"bytes"
	"slices"

	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// objectHeadersMax is how many headers an envelope may give as an object.
const objectHeadersMax = 32

// fitObject reports whether headers come back the same when their JSON object is produced in an envelope.
func fitObject(headers []byte) bool {
	names := make([][]byte, 0, objectHeadersMax)
	for {
		name, _, rest, ok := record.NextHeader(headers)
		if !ok {
			return true
		}
		repeated := slices.ContainsFunc(names, func(n []byte) bool { return bytes.Equal(n, name) })
		if repeated || len(names) == cap(names) || len(name) == 0 || bytes.HasSuffix(name, []byte("_b64")) {
			return false
		}
		names, headers = append(names, name), rest
	}
}

// appendHeaderPairs renders any headers exactly: in order, each as its name and its value in base64.
func appendHeaderPairs(b, headers []byte) []byte {
	b = append(b, `,"header_pairs":[`...)
	for opening := "["; ; opening = ",[" {
		name, value, rest, ok := record.NextHeader(headers)
		if !ok {
			return append(b, ']')
		}
		b = jsonscan.AppendString(append(b, opening...), name)
		b = append(AppendBase64(append(b, `,"`...), value), `"]`...)
		headers = rest
	}
}
