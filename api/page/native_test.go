package page

import (
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"ayder/internal/headerjson"
	"ayder/internal/jsonscan"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// checkString wants jsonscan.AppendString to be the inverse of decoding, for text, and to stay inside
// its quotes for any bytes.
func checkString(t *testing.T, s []byte) {
	t.Helper()
	out := jsonscan.AppendString([]byte("x"), s)[1:]
	if !json.Valid(out) || !(&jsonscan.Scanner{}).Valid(out) {
		t.Fatalf("%q is rendered as %q, which is not JSON", s, out)
	}
	var back string
	if err := json.Unmarshal(out, &back); err != nil {
		t.Fatalf("%q is rendered as %q: %v", s, out, err)
	}
	if utf8.Valid(s) && back != string(s) {
		t.Fatalf("%q comes back as %q", s, back)
	}
	if back != strings.ToValidUTF8(back, "") || utf8.Valid(s) != utf8.Valid(out) {
		t.Fatalf("%q is rendered as %q", s, out)
	}
}

// checkBytes wants whatever is stored to come back as the same bytes.
func checkBytes(t *testing.T, v []byte, b64 bool) {
	t.Helper()
	out := append(AppendBytes([]byte("{"), "v", v, b64), '}')
	if !utf8.Valid(out) {
		t.Fatalf("%q is rendered as %q, which is not UTF-8", v, out)
	}
	var m map[string]string
	if err := json.Unmarshal(out, &m); err != nil || len(m) != 1 {
		t.Fatalf("%q is rendered as %q: %v", v, out, err)
	}
	text, plain := m["v"]
	if plain == (b64 || !utf8.Valid(v)) {
		t.Fatalf("%q is rendered as %q", v, out)
	}
	if !plain {
		decoded, err := base64.StdEncoding.DecodeString(m["v_b64"])
		if err != nil {
			t.Fatal(err)
		}
		text = string(decoded)
	}
	if text != string(v) {
		t.Fatalf("%q comes back as %q", v, text)
	}
}

func TestStringsRoundTrip(t *testing.T) {
	testkit.Slow(t)
	check := func(b []byte) {
		checkString(t, b)
		checkBytes(t, b, false)
		checkBytes(t, b, true)
	}
	check(nil)
	for a := range 256 {
		check([]byte{byte(a)})
		for b := range 256 {
			check([]byte{byte(a), byte(b)})
			check([]byte{'x', byte(a), 'y', byte(b), 'z'})
		}
	}
	for _, r := range []rune{
		0x7f, 0x80, 0x7ff, 0x800, 0x2028, 0x2029, 0xd7ff, 0xe000, 0xfffd, 0xffff, 0x10000, 0x10ffff,
	} {
		check([]byte(string(r)))
		check([]byte("a" + string(r) + "\"" + string(r)))
		check([]byte(string(r))[1:])
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		b := make([]byte, random.IntN(40))
		for i := range b {
			b[i] = byte(random.IntN(256) >> random.IntN(4))
		}
		check(b)
	}
}

// FuzzString renders bytes as a string, as a member, and as a header of a message.
func FuzzString(f *testing.F) {
	f.Fuzz(func(t *testing.T, name, value []byte) {
		checkString(t, value)
		checkBytes(t, value, false)
		checkBytes(t, value, true)
		if !utf8.Valid(name) || len(name) > 1<<16-1 {
			return // names come from HTTP tokens and JSON, and are UTF-8
		}
		out := headerjson.Append([]byte(`{"x":1`), record.AppendHeader(nil, name, value))
		var m struct{ Headers map[string]string }
		if err := json.Unmarshal(append(out, '}'), &m); err != nil || len(m.Headers) != 1 {
			t.Fatalf("%q: %q becomes %q: %v", name, value, out, err)
		}
		if text, ok := m.Headers[string(name)]; ok && utf8.Valid(value) && text != string(value) {
			t.Fatalf("%q: %q comes back as %q", name, value, text)
		}
		text, ok := m.Headers[string(name)+"_b64"]
		if !utf8.Valid(value) && (!ok || text != base64.StdEncoding.EncodeToString(value)) {
			t.Fatalf("%q: %q comes back as %q", name, value, text)
		}
	})
}
