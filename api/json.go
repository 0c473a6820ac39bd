package api

import (
	"errors"
	"maps"
	"slices"
	"unicode/utf8"

	"ayder/internal/jsonscan"
	"ayder/internal/strictjson"
)

// decodeCommand is decodeJSON for the body of a call that is not a message.
func decodeCommand(body []byte, v any) error {
	if len(body) > jsonBodyMax {
		return errTooLarge.with("the body of this call is at most %d bytes", jsonBodyMax)
	}
	return decodeJSON(body, v)
}

// decodeJSON reads exactly one JSON object into v.
func decodeJSON(body []byte, v any) error {
	err := strictjson.Decode(body, v)
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*strictjson.Error](err); ok && e.Kind == strictjson.UnknownField {
		return errUnknownField.with("%v", err)
	}
	return errBadJSON.with("%v", err)
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }

// appendBytes appends `"name":"text"`, or `"name_b64":"base64"` when asked to or when the bytes
// are not UTF-8, so that nothing is ever altered.
func appendBytes(b []byte, name string, v []byte, b64 bool) []byte {
	b = append(b, '"')
	b = append(b, name...)
	if b64 || !utf8.Valid(v) {
		b = append(b, `_b64":"`...)
		b = appendBase64(b, v)
		return append(b, '"')
	}
	b = append(b, '"', ':')
	return jsonscan.AppendString(b, v)
}
