package ndjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/internal/record"
)

// FuzzNDJSON splits and checks a body of lines.
func FuzzNDJSON(f *testing.F) {
	f.Fuzz(func(t *testing.T, body []byte) {
		var want [][]byte
		bad := 0
		for i, line := range bytes.Split(body, []byte("\n")) {
			line = bytes.TrimPrefix(line, []byte("\uFEFF"))
			if line = bytes.TrimSuffix(line, []byte("\r")); len(bytes.Trim(line, " \t\r")) == 0 {
				continue
			}
			want = append(want, line)
			if !(json.Valid(line) && utf8.Valid(line)) && bad == 0 {
				bad = i + 1
			}
		}
		n, err := checkLines(body)
		switch {
		case bad > 0:
			var e *wire.Error
			if !errors.As(err, &e) || !strings.HasPrefix(e.Message, "line "+strconv.Itoa(bad)+" ") {
				t.Fatalf("%q: %v, want line %d", body, err, bad)
			}
			return
		case len(want) == 0:
			if !errors.Is(err, wire.ErrEmptyNDJSON) {
				t.Fatalf("%q: %v", body, err)
			}
			return
		case err != nil || n != len(want):
			t.Fatalf("%q: %d lines, %v, want %d", body, n, err, len(want))
		}
		for line, rest := nextLine(body); ; line, rest = nextLine(rest) {
			if len(line) > 0 {
				if !bytes.Equal(line, want[0]) {
					t.Fatalf("%q: line %q, want %q", body, line, want[0])
				}
				want = want[1:]
			}
			if len(rest) == 0 {
				break
			}
		}
		if len(want) > 0 {
			t.Fatalf("%q: %q was left out", body, want)
		}
	})
}

// FuzzEnvelope decodes a line. What it yields must be what the standard library finds in it, must not take
// more space than the line (on which the size of a batch is reckoned), and must survive being
// written as an envelope again.
func FuzzEnvelope(f *testing.F) {
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := new(Envelope).read(line)
		if err != nil {
			if wire.From(err).Status >= 500 {
				t.Fatalf("%q: %v is not for a client", line, err)
			}
			return
		}
		if r.Size() > record.RecordHeaderBytes+len(line) {
			t.Fatalf("%q becomes %d bytes", line, r.Size())
		}
		var e map[string]any
		if err := json.Unmarshal(line, &e); err != nil || !utf8.Valid(line) {
			t.Fatalf("%q: %v", line, err)
		}
		if text, ok := e["value"].(string); ok && text != string(r.Value) {
			t.Fatalf("%q has the value %q", line, r.Value)
		}
		if text, ok := e["key"].(string); ok && (text != string(r.Key) || !r.HasKey) {
			t.Fatalf("%q has the key %q", line, r.Key)
		}
		again := map[string]any{"value_b64": base64.StdEncoding.EncodeToString(r.Value)}
		if r.HasKey {
			again["key_b64"] = base64.StdEncoding.EncodeToString(r.Key)
		}
		if r.TimeMs != timeUnset {
			again["ts_ms"] = r.TimeMs
		}
		if r.Headers != nil {
			headers := map[string]string{}
			for name, value, rest, ok := record.NextHeader(r.Headers); ok; name, value, rest,
				ok = record.NextHeader(rest) {
				if utf8.Valid(value) {
					headers[string(name)] = string(value)
				} else {
					headers[string(name)+"_b64"] = base64.StdEncoding.EncodeToString(value)
				}
			}
			again["headers"] = headers
		}
		text, err := json.Marshal(again)
		if err != nil {
			t.Fatal(err)
		}
		r2, err := new(Envelope).read(text)
		if err != nil || !bytes.Equal(r.Value, r2.Value) || r.HasKey != r2.HasKey || !bytes.Equal(r.Key, r2.Key) ||
			r.TimeMs != r2.TimeMs || !bytes.Equal(r.Headers, r2.Headers) {
			t.Fatalf("%q: %+v, written as %s: %+v, %v", line, r, text, r2, err)
		}
	})
}

// BenchmarkNDJSON checks a body of 1 MiB; "encoding-json" is what the check would cost with json.Valid.
func BenchmarkNDJSON(b *testing.B) {
	for _, line := range []string{
		`{"n":1}`, `{"id":12345,"user":"user-7","amount":12.5,"ts":1712345678901,"tags":["a","b"],"ok":true}`,
		`{"msg":"` + strings.Repeat("lorem ipsum dolor sit amet ", 20) + `"}`,
	} {
		body := []byte(strings.Repeat(line+"\n", 1<<20/len(line)))
		b.Run(fmt.Sprintf("lines of %d", len(line)), func(b *testing.B) {
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				if _, err := checkLines(body); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprintf("encoding-json, lines of %d", len(line)), func(b *testing.B) {
			b.SetBytes(int64(len(body)))
			for b.Loop() {
				for line, rest := nextLine(body); len(rest) > 0; line, rest = nextLine(rest) {
					if !json.Valid(line) {
						b.Fatal("invalid")
					}
				}
			}
		})
	}
}
