package cloudevent

import (
	"bytes"
	"time"
	"unicode/utf8"
)

// check reports whether an attribute may have that name and value.
//
// Values are checked as the canonical strings that are stored, so every input mode follows the same rules. Rejected:
// net/url and mime, which accept many invalid URI-references and media types.
func check(name, value []byte) *Error {
	if !validName(name) {
		return invalid(name, "a name must be 1 to %d characters of a-z 0-9, and not data", nameBytesMax)
	}
	if !validText(value) {
		return invalid(name, "the value must be UTF-8 without control characters")
	}
	switch string(name) {
	case "specversion":
		if string(value) != version {
			return invalid(name, "version %q is not supported; use %s", value, version)
		}
	case "id", "type", "subject":
		if len(value) == 0 {
			return invalid(name, "the value is empty")
		}
	case "source":
		if len(value) == 0 || !validReference(value) {
			return invalid(name, "%q is not a URI-reference (RFC 3986)", value)
		}
	case "dataschema":
		if !validReference(value) || !hasScheme(value) {
			return invalid(name, "%q is not an absolute URI (RFC 3986)", value)
		}
	case dataTypeName:
		if !validMedia(value) {
			return invalid(name, "%q is not a media type (RFC 2046)", value)
		}
	case "time":
		if _, err := parseTime(value); err != nil {
			return invalid(name, "%q is not a time (RFC 3339)", value)
		}
	}
	return nil
}

func validName(name []byte) bool {
	for _, c := range name {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return len(name) > 0 && len(name) <= nameBytesMax && string(name) != dataName
}

// validText reports whether a string has none of the characters that the type String leaves out.
func validText(v []byte) bool {
	for len(v) > 0 {
		r, n := utf8.DecodeRune(v)
		switch {
		case r == utf8.RuneError && n == 1, r < 0x20, r >= 0x7f && r <= 0x9f, r >= 0xfdd0 && r <= 0xfdef,
			r&0xfffe == 0xfffe:
			return false
		}
		v = v[n:]
	}
	return true
}

// referenceMarks are the characters of a URI-reference besides letters and digits.
const referenceMarks = "-._~:/?#[]@!$&'()*+,;="

func validReference(v []byte) bool {
	for i := 0; i < len(v); i++ {
		switch c := v[i]; {
		case isAlnum(c) || bytes.IndexByte([]byte(referenceMarks), c) >= 0:
		case isEscape(v[i:]):
			i += 2
		default:
			return false
		}
	}
	return true
}

// hasScheme reports whether a URI-reference is absolute.
func hasScheme(v []byte) bool {
	for i, c := range v {
		switch {
		case c == ':':
			return i > 0
		case isAlnum(c) && (i > 0 || c > '9'), i > 0 && (c == '+' || c == '-' || c == '.'):
		default:
			return false
		}
	}
	return false
}

// validMedia looks at type and subtype; parameters are whatever follows a semicolon.
func validMedia(v []byte) bool {
	v, _, _ = bytes.Cut(v, []byte(";"))
	main, sub, ok := bytes.Cut(bytes.TrimRight(v, " \t"), []byte("/"))
	return ok && isToken(main) && isToken(sub)
}

func isToken(v []byte) bool {
	for _, c := range v {
		if !isAlnum(c) && bytes.IndexByte([]byte("!#$%&'*+-.^_`|~"), c) < 0 {
			return false
		}
	}
	return len(v) > 0
}

func isAlnum(c byte) bool { return c-'0' < 10 || c|0x20-'a' < 26 }

// unhex is the value of a hexadecimal digit, -1 if it is none.
func unhex(c byte) int {
	switch {
	case c-'0' < 10:
		return int(c - '0')
	case c|0x20-'a' < 6:
		return int(c|0x20-'a') + 10
	}
	return -1
}

// parseTime reads a time as RFC 3339 has it, whose letters may be small ones.
func parseTime(v []byte) (t time.Time, err error) {
	err = t.UnmarshalText(bytes.ToUpper(v))
	return t, err
}

// isJSONMedia reports whether a media type declares JSON: */json or */*+json.
func isJSONMedia(v []byte) bool {
	v, _, _ = bytes.Cut(v, []byte(";"))
	_, sub, _ := bytes.Cut(bytes.TrimSpace(v), []byte("/"))
	return bytes.EqualFold(sub, []byte("json")) || (len(sub) > 5 && bytes.EqualFold(sub[len(sub)-5:], []byte("+json")))
}

// isTextMedia reports whether a media type declares text, which in UTF-8 may stand in a JSON string.
func isTextMedia(v []byte) bool {
	v, _, _ = bytes.Cut(v, []byte(";"))
	main, sub, _ := bytes.Cut(bytes.ToLower(bytes.TrimSpace(v)), []byte("/"))
	switch string(sub) {
	case "xml", "yaml", "javascript", "x-www-form-urlencoded":
		return true
	}
	return string(main) == "text" || bytes.HasSuffix(sub, []byte("+xml")) || bytes.HasSuffix(sub, []byte("+yaml"))
}
