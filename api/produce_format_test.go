package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func inZstd(text string) string {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	return string(z.EncodeAll([]byte(text), nil))
}

func TestBodiesInOtherFormats(t *testing.T) {
	f := newFixture(t, "auto")
	for i, c := range []struct{ query, coding, body, want, warning string }{
		{"format=json", "", "[{\n\"n\": 1}, 2]", `[{{"n":1}} {2}]`, ""},
		{"format=json&envelope=1", "", `[{"value":"a"},{"value":[1]}]`, "[{a} {[1]}]", ""},
		{"format=lines", "gzip", compress(t, "a\r\n\n \nb"), "[{a} {} { } {b}]", ""},
		{"format=csv&text_columns=zip", "zstd", inZstd("zip;n\r\n123;1,5\r\n"), `[{{"zip":"123","n":1.5}}]`, ""},
		{"format=csv", "", "\xff\xfen\x00\n\x001\x00", `[{{"n":1}}]`, ""},
		{"format=csv", "", "n\n1\nn/a\n", `[{{"n":1}} {{"n":"n/a"}}]`, `"n/a" in line 3`},
		{"format=csv&dates=mdy", "", "d\n4/3/26\n", `[{{"d":"2026-04-03"}}]`, ""},
		{"format=csv&charset=cp1252&skip_lines=1&columns=a", "", "x;y\n\x80\x80\x80", `[{{"a":"€€€"}}]`, ""},
		{"format=lines&charset=cp1252", "", "\x80\x80\x80", "[{€€€}]", ""},
		{"format=csv", "", "Title,\na,b\n1,2\n", `[{{"a":1,"b":2}}]`, "skip_lines=1"},
		{"format=lines", "", "a,b\n1,2\n", "[{a,b} {1,2}]", "format=csv"},
		{"format=ndjson", "", "[1,2]\n", "[{[1,2]}]", "format=json"},
		{"format=ndjson", "zstd", inZstd("[1]\n") + inZstd("[2]\n"), "[{[1]} {[2]}]", ""},
	} {
		path := fmt.Sprintf("/broker/topics/t%d/produce-ndjson?partition=0&%s", i, c.query)
		warning, _ := f.expect(200, "POST", path, c.body, "Content-Encoding", c.coding)["warning"].(string)
		var page struct{ Messages []struct{ Value string } }
		f.decode(&page, "GET", fmt.Sprintf("/broker/consume/t%d/g/0?offset=0", i), "")
		got := fmt.Sprint(page.Messages)
		if got != c.want || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%s of %q stores %s, with the warning %q", c.query, c.body, got, warning)
		}
	}
}

func TestContentTypesCharsetCountsForABodyThatIsNotUTF8(t *testing.T) {
	f := newFixture(t, "auto")
	for i, c := range []struct{ query, charset, body, want, warning string }{
		{"", `"Windows-1252"`, "\xe4", "ä", ""},
		{"", "ISO-8859-1", "ä", "ä", "charset=ISO-8859-1"},
		{"", "ISO-8859-1", "\xff\xfe\xe4\x00", "ä", ""},
		{"", "unheard-of", "ä", "ä", ""},
		{"&charset=cp1251", "ISO-8859-1", "\xe4", "д", ""},
	} {
		path := fmt.Sprintf("/broker/topics/t%d/produce-ndjson?partition=0&format=lines%s", i, c.query)
		answer := f.expect(200, "POST", path, c.body, "Content-Type", "text/plain; charset="+c.charset)
		warning, _ := answer["warning"].(string)
		var page struct{ Messages []struct{ Value string } }
		f.decode(&page, "GET", fmt.Sprintf("/broker/consume/t%d/g/0?offset=0", i), "")
		got := fmt.Sprint(page.Messages)
		if got != "[{"+c.want+"}]" || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%q in %s stores %s, with the warning %q", c.body, c.charset, got, warning)
		}
	}
}

func TestABadBodyOfAnyFormatStoresNothing(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.HTTP.BodyMax = 64 << 10 })
	undecodable := strings.Repeat("{}\n", 30_000) // so a 413 shows that no memory was spent on decoding
	for _, c := range []struct {
		query, coding, body string
		status              int
		code, cause         string
	}{
		{"format=csv", "", "a,b\n1,2\n3\n", 400, "bad_ndjson", "line 3"},
		{"format=csv", "", "[1]", 400, "empty_ndjson", "format=json"},
		{"format=csv", "", strings.Repeat("a", 1000) + strings.Repeat("\n1", 1000), 413, "body_too_large", "in parts"},
		{"format=json&envelope=1", "", "[\n{\"value\":1},\n{}]", 400, "bad_ndjson", "line 3"},
		{"format=json&envelope=1", "", undecodable, 413, "body_too_large", "single envelope"},
		{"envelope=1", "", undecodable, 413, "body_too_large", "single envelope"},
		{"format=lines", "", "\xfd7zXZ\x00", 400, "bad_ndjson", "xz"},
		{"", "", inZstd("1"), 400, "bad_ndjson", "Content-Encoding: zstd"},
		{"", "", "a,b\n1,2\n", 400, "bad_ndjson", "format=csv"},
		{"", "zstd", inZstd("1\n2\n")[:10], 400, "bad_gzip", "not zstd"},
		{"", "zstd", "", 400, "bad_gzip", "not zstd"},
		{"", "zstd", inZstd(strings.Repeat("1\n", 1<<20)), 413, "body_too_large", "decompresses"},
		{"format=xml", "", "1", 400, "bad_parameter", "csv or raw"},
		{"format=csv&envelope=1", "", "1", 400, "bad_parameter", "envelopes are JSON"},
		{"format=csv", "", "a\n\xe4\n", 400, "bad_ndjson", "charset=windows-1252"},
		{"format=csv&encoding=cp1252", "", "a\n1\n", 400, "unknown_parameter", "encoding"},
		{"charset=cp1252", "", "1", 400, "bad_parameter", "needs format=csv"},
		{"skip_lines=0", "", "1", 400, "bad_parameter", "needs format=csv"},
		{"dates=dmy", "", "1", 400, "bad_parameter", "needs format=csv"},
		{"text_columns=a", "", "1", 400, "bad_parameter", "needs format=csv"},
		{"format=csv&text_columns=b", "", "a\n1", 400, "bad_ndjson", "no column for text_columns=b"},
	} {
		f.refused("POST", "/broker/topics/t/produce-ndjson?"+c.query, c.body, "Content-Encoding", c.coding).
			want(t, c.cause, c.status, c.code, c.cause)
	}
	if f.broker.Engine().Topic([]byte("t")) != nil {
		t.Error("a refused body created its topic")
	}
}
