package wire

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

// The bodies of two calls, which between them have every kind of field.
type (
	topicRequest struct {
		Name       string  `json:"name"`
		Partitions *uint32 `json:"partitions"`
		Mode       *string `json:"mode"`
		TTLMs      uint64  `json:"ttl_ms"`
		MaxBytes   uint64  `json:"max_bytes"`
	}
	commitRequest struct {
		Topic      *string `json:"topic"`
		Group      *string `json:"group"`
		Partition  *uint32 `json:"partition"`
		Offset     *uint64 `json:"offset"`
		Member     *string `json:"member"`
		Generation *uint64 `json:"generation"`
	}
)

func TestDecodeJSON(t *testing.T) {
	type target struct {
		A *uint32           `json:"a"`
		B string            `json:"b_c"`
		M map[string]string `json:"m"`
	}
	for _, tt := range []struct{ body, code, want string }{
		{`{}`, "", ""},
		{` {"a":1,"b_c":"x","m":{"x":"y","x":"z","Q":""}} `, "", ""},
		{`{"a":null}`, "", ""},
		{`null`, "", ""},
		{`{"\u0061":1}`, "", ""},
		{``, "bad_json", "empty"},
		{` `, "bad_json", "end of JSON"},
		{`{`, "bad_json", "end of JSON"},
		{`{"a":1`, "bad_json", "end of JSON"},
		{`{"a":1}}`, "bad_json", "after top-level value"},
		{`{} {}`, "bad_json", "after top-level value"},
		{`{"a":1,}`, "bad_json", "invalid character"},
		{`[]`, "bad_json", "not an array"},
		{`7`, "bad_json", "not a number"},
		{`"x"`, "bad_json", "not a string"},
		{`true`, "bad_json", "not true or false"},
		{`{"a":"1"}`, "bad_json", "a must be a non-negative 32-bit integer"},
		{`{"a":-1}`, "bad_json", "a must be a non-negative 32-bit integer"},
		{`{"a":1.0}`, "bad_json", "a must be a non-negative 32-bit integer"},
		{`{"a":4294967296}`, "bad_json", "a must be a non-negative 32-bit integer"},
		{`{"b_c":{}}`, "bad_json", "b_c must be a string"},
		{`{"m":[]}`, "bad_json", "m must be an object"},
		{`{"m":{"x":1}}`, "bad_json", "m.x must be a string"},
		{`{"x":1}`, "unknown_field", `"x"`},
		{`{"a":1,"A":2}`, "unknown_field", `"A"`},
		{`{"B_C":""}`, "unknown_field", `"B_C"`},
		{`{"":1}`, "unknown_field", `""`},
		{`{"a\u0000\n\"":1}`, "unknown_field", `"a\x00\n\""`},
		{"{\"\xff\":1}", "bad_json", "not UTF-8"},
		{`{"a":1,"b_c":"","a":2}`, "bad_json", `"a" occurs twice`},
		{`{"a":1,"\u0061":2}`, "bad_json", `"a" occurs twice`},
		{strings.Repeat(`{"a":`, 60_000) + "1" + strings.Repeat("}", 60_000), "bad_json", "depth"},
		{strings.Repeat("[", 60_000), "bad_json", "depth"},
	} {
		var v target
		err := DecodeJSON([]byte(tt.body), &v)
		if tt.code == "" {
			if err != nil {
				t.Errorf("%.60q: %v", tt.body, err)
			}
			continue
		}
		e := From(err)
		if e.Code != tt.code || !strings.Contains(e.Message, tt.want) {
			t.Errorf("%.60q: %v, want %s with %s", tt.body, err, tt.code, tt.want)
		}
		if text := e.AppendJSON(nil); !json.Valid(text) || !utf8.Valid(text) {
			t.Errorf("%.60q: the answer is not JSON: %s", tt.body, text)
		}
	}
}

func TestDecodeCommandIsBounded(t *testing.T) {
	var q commitRequest
	big := `{"topic":"` + strings.Repeat("t", CommandBytesMax) + `"}`
	if err := DecodeCommand([]byte(big), &q); From(err).Status != 413 {
		t.Error(err)
	}
	if err := DecodeCommand([]byte(`{}`+strings.Repeat(" ", CommandBytesMax-2)), &q); err != nil {
		t.Error(err)
	}
}

// FuzzCommand decodes the bodies of topic creation and of commit. We are stricter than encoding/json, never laxer.
func FuzzCommand(f *testing.F) {
	f.Fuzz(func(t *testing.T, body []byte) {
		var topic, topic2 topicRequest
		compare(t, body, DecodeCommand(body, &topic), &topic, &topic2)
		var commit, commit2 commitRequest
		compare(t, body, DecodeCommand(body, &commit), &commit, &commit2)
	})
}

// compare decodes body once more, with encoding/json, into reference.
func compare(t *testing.T, body []byte, err error, got, reference any) {
	t.Helper()
	if err != nil {
		e := From(err)
		if e.Status >= 500 || !json.Valid(e.AppendJSON(nil)) || !utf8.Valid(e.AppendJSON(nil)) {
			t.Fatalf("%q: %v is not for a client", body, err)
		}
		return
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(body, []byte("\uFEFF"))))
	d.DisallowUnknownFields()
	if err := d.Decode(reference); err != nil {
		t.Fatalf("%q: accepted, encoding/json says %v", body, err)
	}
	a, _ := json.Marshal(got)
	b, _ := json.Marshal(reference)
	if !bytes.Equal(a, b) {
		t.Fatalf("%q: %s, encoding/json says %s", body, a, b)
	}
}
