package cloudevent

import (
	"strings"
	"testing"
)

func TestHeadersThatWereNotEncoded(t *testing.T) {
	for _, tt := range []struct{ name, value, want string }{
		{"subject", "50% off", "50% off"},
		{"subject", "100%", "100%"},
		{"subject", "%4", "%4"},
		{"subject", "50%25%20off", "50% off"},
		{"subject", `"Dune" is out`, `"Dune" is out`},
		{"subject", `"a\"`, `"a\"`},
		{"subject", `"`, `"`},
		{"source", "/buckets/my%20files", "/buckets/my%20files"},
		{"source", "/buckets/my%2520files", "/buckets/my%20files"},
		{"source", `"/caf%C3%A9"`, "/caf%C3%A9"},
		{"source", "%2Fshop", "/shop"},
		{"dataschema", "urn:a%20b", "urn:a%20b"},
	} {
		var r Reader
		err := r.Header([]byte("ce-"+tt.name), []byte(tt.value))
		if got := r.find([]byte(tt.name)); err != nil || string(got) != tt.want {
			t.Errorf("%s: %q, %v", tt.value, got, err)
		}
	}
}

func TestBodiesAsPeopleSaveThem(t *testing.T) {
	const event = `{"specversion":"1.0","id":"é","source":"/s","type":"t"}`
	var r Reader
	if e, err := r.Structured([]byte("\uFEFF" + event + "\r\n")); err != nil || string(e.ID) != "é" {
		t.Error(e, err)
	}
	if events, err := r.Batch([]byte("\uFEFF["+event+"]"), 1); err != nil || len(events) != 1 {
		t.Error(events, err)
	}
	for _, tt := range []struct{ body, cause string }{
		{"\xff\xfe{\x00}\x00", "UTF-16"},
		{"\x00{\x00\"\x00i\x00d", "UTF-16"},
		{"\x1f\x8b\x08\x00\x00\x00\x00\x00", "binary data"}, // gzip
		{strings.Replace(event, "é", "\xe9", 1), "UTF-8"},
		{"[" + event + "]", "cloudevents-batch+json"},
		{event + "\n" + event, "line 2"},
		{"\uFEFF", "end of JSON"},
	} {
		if _, err := r.Structured([]byte(tt.body)); err == nil || !strings.Contains(err.Message, tt.cause) {
			t.Errorf("%q: %v", tt.body, err)
		}
	}
}
