package cloudevent

import (
	"bytes"
	"unicode/utf8"
)

const httpPrefix = "ce-"

// Begin starts an event in binary mode.
//
// Attributes are the HTTP headers named ce-, the body is the data, and Content-Type is its type:
//
//	r.Begin()
//	r.Header(name, value)        for every header of the request; those not named ce-… are ignored
//	e, err := r.Body(contentType, body)
func (r *Reader) Begin() { r.begin() }

// Header records a header if it is an attribute.
//
// A value is unquoted if it is in double quotes (earlier versions of the binding did that), and percent-decoded once.
// Several SDKs encode nothing, so text that cannot be an encoding is left unchanged: a stray quote or percent sign, or
// a URI that would be invalid without its escapes.
func (r *Reader) Header(name, value []byte) *Error {
	if len(name) < len(httpPrefix) || !bytes.EqualFold(name[:len(httpPrefix)], []byte(httpPrefix)) {
		return nil
	}
	from := len(r.memory)
	r.memory = append(r.memory, name[len(httpPrefix):]...)
	name = r.memory[from:len(r.memory):len(r.memory)]
	for i, c := range name {
		if c-'A' < 26 {
			name[i] = c | 0x20
		}
	}
	if string(name) == dataTypeName {
		return invalid(name, "in binary mode only Content-Type may give the data's type")
	}
	from = len(r.memory)
	value = unquote(bytes.TrimSpace(value))
	r.memory = unescape(r.memory, value)
	if isURI := string(name) == "source" || string(name) == "dataschema"; isURI && !validReference(r.memory[from:]) {
		r.memory = append(r.memory[:from], value...)
	}
	value = r.memory[from:len(r.memory):len(r.memory)]
	if !utf8.Valid(value) {
		return invalid(name, "the header is not UTF-8 after percent-decoding; write a percent sign as %%25")
	}
	return r.add(name, value)
}

// Body ends the event.
func (r *Reader) Body(media, body []byte) (Event, *Error) {
	if media != nil {
		if err := check([]byte(dataTypeName), media); err != nil {
			return Event{}, invalid([]byte(dataTypeName), "the Content-Type %q is not a media type (RFC 2046)", media)
		}
		r.attributes = append(r.attributes, attribute{[]byte(dataTypeName), media})
	}
	r.data.bytes = body
	return r.end()
}

// unescape appends v with its percent escapes decoded.
func unescape(b, v []byte) []byte {
	for i := 0; i < len(v); i++ {
		c := v[i]
		if isEscape(v[i:]) {
			c = byte(unhex(v[i+1])<<4 | unhex(v[i+2]))
			i += 2
		}
		b = append(b, c)
	}
	return b
}

// isEscape reports whether v begins with a percent escape.
func isEscape(v []byte) bool {
	return len(v) > 2 && v[0] == '%' && unhex(v[1]) >= 0 && unhex(v[2]) >= 0
}

// unquote is the content of v if that is one quoted string, else v.
func unquote(v []byte) []byte {
	if len(v) == 0 || v[0] != '"' {
		return v
	}
	var plain []byte
	i := 1
	for ; i < len(v)-1 && v[i] != '"'; i++ {
		if v[i] == '\\' {
			i++
		}
		plain = append(plain, v[i])
	}
	if string(v[i:]) != `"` {
		return v
	}
	return bytes.TrimSpace(plain)
}
