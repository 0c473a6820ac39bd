package wire

import (
	"testing"
)

func TestAcceptsGzip(t *testing.T) {
	for _, tt := range []struct {
		field string
		want  bool
	}{
		{"", false},
		{"gzip", true},
		{"deflate, GZIP;q=1.0, *;q=0.5", true},
		{"gzip;q=0", false},
		{"gzip; q=0.000", false},
		{"gzip;q=0.001", true},
		{"*", true},
		{"*;q=0", false},
		{"gzip;q=0, *", false},
		{"*, gzip;q=0", false},
		{"br", false},
		{"x-gzipped", false},
	} {
		if got := AcceptsGzip([]byte(tt.field)); got != tt.want {
			t.Errorf("%q: %v", tt.field, got)
		}
	}
}

func TestAccept(t *testing.T) {
	for accept, want := range map[string]string{
		"":                                   JSONType,
		"*/*":                                JSONType,
		"text/*":                             JSONType,
		"application/*":                      JSONType,
		"text/html":                          JSONType,
		"application/json":                   JSONType,
		"text/event-stream":                  EventsType,
		"Text/Event-Stream":                  EventsType,
		" text/event-stream ; q=0.1":         EventsType,
		"application/x-ndjson":               LinesType,
		"application/x-ndjson;charset=utf-8": LinesType,
		"text/event-stream, */*":             EventsType,
		"*/*, application/x-ndjson;q=0.5":    LinesType,
		"text/event-stream;q=0":              JSONType,
		"text/event-stream;q=0.000, application/x-ndjson;q=0.001": LinesType,
		"application/json, text/event-stream":                     JSONType,
		"text/event-stream, application/json":                     EventsType,
		"application/json;q=0.9, text/event-stream":               EventsType,
		"text/event-stream;q=0.9,application/json":                JSONType,
		"application/x-ndjson;q=0.5;x=y, text/event-stream;q=0.6": EventsType,
		"text/event-stream;q=2":                                   EventsType,
		"text/event-stream;q=":                                    EventsType,
		"text/event-stream;Q=0":                                   JSONType,
		",,;q=0,":                                                 JSONType,
		"text/event-streamx":                                      JSONType,
		"xtext/event-stream":                                      JSONType,
	} {
		if got := Preferred([]byte(accept)); got != want {
			t.Errorf("%q: %s, want %s", accept, got, want)
		}
	}
}
