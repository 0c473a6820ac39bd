package wire

import (
	"bytes"
	"iter"

	"ayder/httpparse"
)

// The media types of responses.
const (
	JSONType   = "application/json"
	EventsType = "text/event-stream"
	LinesType  = "application/x-ndjson"
	CSVType    = "text/csv"
	PageType   = "application/vnd.ayder.page"
	PagesType  = "application/vnd.ayder.pages" // never asked for by name: stream_ms does that
)

// PageHeadBytes precede each page in a response of PagesType: its size in four, the milliseconds since the first page
// in three, and its codec in one.
const PageHeadBytes = 8

// weighted yields the elements of a list such as Accept, each with its quality in thousandths.
func weighted(field []byte) iter.Seq2[[]byte, int] {
	return func(yield func([]byte, int) bool) {
		for part := range bytes.SplitSeq(field, []byte(",")) {
			name, parameters, _ := bytes.Cut(part, []byte(";"))
			if !yield(bytes.TrimSpace(name), qualityOf(parameters)) {
				return
			}
		}
	}
}

// Preferred returns whichever of those media types an Accept field ranks highest, the first listed on a tie (RFC
// 9110 section 12.5.1). A stream goes only to a client that names its type: one that sends "*/*" expects a response
// that ends. All others get JSON, because a 406 helps nobody.
func Preferred(accept []byte) string {
	return preferredOf(accept, JSONType, EventsType, LinesType, PageType)
}

// PrefersCSV reports whether an Accept field ranks CSV above the other types that a SQL result can have.
func PrefersCSV(accept []byte) bool {
	return preferredOf(accept, JSONType, LinesType, CSVType) == CSVType
}

func preferredOf(accept []byte, types ...string) string {
	best, quality := JSONType, 0
	for name, q := range weighted(accept) {
		for _, offered := range types {
			if q > quality && httpparse.EqualFold(name, offered) {
				best, quality = offered, q
			}
		}
	}
	return best
}

// Parameter returns the value of a parameter that an Accept field gives a media type, or nil.
func Parameter(accept []byte, mediaType, name string) []byte {
	for part := range bytes.SplitSeq(accept, []byte(",")) {
		listed, parameters, _ := bytes.Cut(part, []byte(";"))
		if !httpparse.EqualFold(bytes.TrimSpace(listed), mediaType) {
			continue
		}
		for p := range bytes.SplitSeq(parameters, []byte(";")) {
			if key, value, _ := bytes.Cut(bytes.TrimSpace(p), []byte("=")); httpparse.EqualFold(key, name) {
				return bytes.Trim(value, `"`)
			}
		}
	}
	return nil
}

// AcceptsJSON reports whether an Accept field names JSON without forbidding it.
func AcceptsJSON(accept []byte) bool {
	for name, q := range weighted(accept) {
		if httpparse.EqualFold(name, JSONType) {
			return q > 0
		}
	}
	return false
}

// AcceptsGzip reports whether an Accept-Encoding field allows gzip (RFC 9110 section 12.5.3).
func AcceptsGzip(field []byte) (all bool) {
	for coding, q := range weighted(field) {
		switch {
		case IsGzip(coding):
			return q > 0
		case string(coding) == "*":
			all = q > 0
		}
	}
	return all
}

// IsGzip reports whether a content coding is one of gzip's names.
func IsGzip(coding []byte) bool {
	return httpparse.EqualFold(coding, "gzip") || httpparse.EqualFold(coding, "x-gzip")
}

// qualityOf parses the parameter q, in thousandths. It returns 1000 if q is missing or invalid.
func qualityOf(parameters []byte) int {
	for p := range bytes.SplitSeq(parameters, []byte(";")) {
		name, value, _ := bytes.Cut(bytes.TrimSpace(p), []byte("="))
		if len(name) != 1 || name[0]|0x20 != 'q' {
			continue
		}
		if n, ok := thousandths(value); ok {
			return n
		}
	}
	return 1000
}

// thousandths reads 0, 1, 0.5, 0.123, 1.000 and the like.
func thousandths(v []byte) (int, bool) {
	if len(v) == 0 || len(v) > 5 || v[0] > '1' || v[0] < '0' || (len(v) > 1 && v[1] != '.') {
		return 0, false
	}
	n := int(v[0]-'0') * 1000
	for i, weight := 2, 100; i < len(v); i, weight = i+1, weight/10 {
		if v[i] < '0' || v[i] > '9' {
			return 0, false
		}
		n += int(v[i]-'0') * weight
	}
	return n, n <= 1000
}
