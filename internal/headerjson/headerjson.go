// Package headerjson renders a message's headers as readers get them, in a form that an envelope takes back unchanged.
package headerjson

import (
	"bytes"
	"encoding/base64"
	"slices"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/record"
)

// objectHeadersMax is how many headers an envelope may give as an object.
const objectHeadersMax = 32

// Append adds the member "headers" to an object, and "header_pairs" if that alone would lose something.
func Append(b, headers []byte) []byte {
	b = appendObject(b, headers)
	if !fitObject(headers) {
		b = appendPairs(b, headers)
	}
	return b
}

// appendObject renders the headers. A value that is not UTF-8 is given in base64, with _b64 appended to its name.
func appendObject(b, headers []byte) []byte {
	b = append(b, `,"headers":{`...)
	for i := 0; ; i++ {
		name, value, rest, ok := record.NextHeader(headers)
		if !ok {
			return append(b, '}')
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = AppendMember(b, name, value)
		headers = rest
	}
}

// AppendMember renders one header as a member of an object.
func AppendMember(b, name, value []byte) []byte {
	if utf8.Valid(value) {
		b = append(jsonscan.AppendString(b, name), ':')
		return jsonscan.AppendString(b, value)
	}
	b = jsonscan.AppendString(b, append(bytes.Clone(name), "_b64"...))
	b = append(b, ':', '"')
	b = base64.StdEncoding.AppendEncode(b, value)
	return append(b, '"')
}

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

// appendPairs renders any headers exactly: in order, each as its name and its value in base64.
func appendPairs(b, headers []byte) []byte {
	b = append(b, `,"header_pairs":[`...)
	for opening := "["; ; opening = ",[" {
		name, value, rest, ok := record.NextHeader(headers)
		if !ok {
			return append(b, ']')
		}
		b = jsonscan.AppendString(append(b, opening...), name)
		b = append(base64.StdEncoding.AppendEncode(append(b, `,"`...), value), `"]`...)
		headers = rest
	}
}
