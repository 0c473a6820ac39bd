package fileformat

import (
	"strings"
	"testing"
)

func TestAnEncodingIsNamedAndNeverGuessed(t *testing.T) {
	for _, c := range []struct {
		encoding, input string
		want            outcome
	}{
		{"windows-1252", "a\nK\xe4se \x80\n", outcome{rows: `{"a":"Käse €"}`}},
		{"ISO-8859-1", "a\n\x80\n", outcome{rows: `{"a":"€"}`}},
		{"cp850", "a\n\x84\n", outcome{rows: `{"a":"ä"}`}},
		{"cp932", "a|b\n\x83\x7c|\x95\x5c\n", outcome{rows: `{"a":"ポ","b":"表"}`}}, // their second bytes are | and \
		{"utf-16le", "\x00\x4e\n\x00x\x00", outcome{rows: `{"一":"x"}`}},
		{"utf-16", "\x00a\x00\n\x00x", outcome{rows: `{"a":"x"}`}},
		{"utf_16", "\x00a\x00\n\x00x", outcome{rows: `{"a":"x"}`}},
		{"utf_16_be", "\x4e\x00\x00\n\x00x", outcome{rows: `{"一":"x"}`}},
		{"utf-8-sig", "\uFEFFa\nä\n", outcome{rows: `{"a":"ä"}`}},
		{"utf_8_sig", "a\nK\xe4se\n", outcome{refusal: "line 2 is not valid with --encoding utf_8_sig"}},
		{"latin_1", "a\n\xe4\n", outcome{rows: `{"a":"ä"}`}},
		{"euc_kr", "a\n\xc7\xd1\n", outcome{rows: `{"a":"한"}`}},
		{"iso8859_2", "a\n\xb3\n", outcome{rows: `{"a":"ł"}`}},
		{"iso_8859-2", "a\n\xb3\n", outcome{rows: `{"a":"ł"}`}},
		{"mac_roman", "a\n\x8a\n", outcome{rows: `{"a":"ä"}`}},
		{"us_ascii", "a\nK\xe4se\n", outcome{refusal: "line 2 is not valid"}},
		{"windows-1252", "\uFEFFa\nä\n", outcome{rows: `{"a":"ä"}`}},
		{"windows-1252", "a\nä\n", outcome{rows: `{"a":"Ã¤"}`, warning: "looks like UTF-8"}},
		{"latin1", "a\nä\xe4\n", outcome{rows: `{"a":"Ã¤ä"}`, warning: "looks like UTF-8"}},
		{"utf-16", "a,b\n1,2\n", outcome{warning: "does not look like UTF-16"}},
		{"latin1", "a\x00b\x00\n\x001\x00\n\x00", outcome{refusal: "leave out --encoding latin1"}},
		{"", "a\nx\nK\xe4se\n", outcome{refusal: "line 3 is not UTF-8: name its encoding, such as --encoding"}},
		{"us-ascii", "a\nK\xe4se\n", outcome{refusal: "line 2 is not valid with --encoding us-ascii"}},
		{"shift_jis", "a\nx\n\x83\n", outcome{refusal: "line 3 is not valid with --encoding shift_jis"}},
	} {
		c.want.check(t, c.input, Options{Format: CSV, Encoding: c.encoding})
	}
	want := outcome{rows: "ä", refusal: "line 2 is not valid"}
	want.check(t, "\xe4\n\x81\n", Options{Format: Lines, Encoding: "cp1252"})
}

func TestACharacterMayStraddleTheEndOfTheLookAhead(t *testing.T) {
	for _, header := range []string{"a", "ab"} {
		want := outcome{rows: `{"` + header + `":"` + strings.Repeat("表", aheadBytes) + `"}`}
		want.check(t, header+"\n"+strings.Repeat("\x95\x5c", aheadBytes), Options{Format: CSV, Encoding: "sjis"})
	}
}

// Many libraries name ISO 8859-1 by default, so one damaged letter must not spoil all the others.
func TestContentTypeDoesNotApplyToDamagedUTF8(t *testing.T) {
	for body, want := range map[string]string{"K\xe4se\n": "latin1", "Käse\nK\xc3\n": ""} {
		o := Options{Format: Lines}
		o.UseContentType("text/plain; charset=latin1", []byte(body))
		if o.Encoding != want {
			t.Errorf("%q is read as %q", body, o.Encoding)
		}
	}
}
