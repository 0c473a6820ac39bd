package api

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/test/testkit"
)

func TestSQLShowsProgressLikeAQuery(t *testing.T) {
	f := slowFixture(t, "auto")
	s := f.watchProgress("/broker/sql", "SELECT count(*) AS n FROM t", slowMessages)
	f.log.Set(func(m *memLog) { m.Gate = nil })
	wantAt(t, s.result(), fmt.Sprintf(`[{"n":%d}]`, slowMessages), "rows")
}

func TestSQLProgressEndsWithTheRightToRead(t *testing.T) {
	f := slowFixture(t, "auto")
	s := f.watchProgress("/broker/sql", "SELECT count(*) FROM t", slowMessages)
	f.server.options.Tokens.Swap(mustTokens(t, "dev@write"))
	waitFor(t, "it has ended", func() bool { return f.queries().Ended == 1 })
	if n := f.queries().Scanned; n == slowMessages {
		t.Error("the query ran to its end")
	}
	_ = s.conn.Close()
}

func TestATruncatedResultNeverLooksWhole(t *testing.T) {
	f := slowFixture(t, "auto")
	ask := func(query, accept string, want int, part string) (h http.Header) {
		t.Helper()
		var status int
		var text []byte
		waitFor(t, "the query has begun within its time", func() bool {
			status, text, h = f.raw("POST", "/broker/sql?timeout_ms=100"+query, "SELECT n FROM t", "Accept", accept)
			return status != 503
		})
		if status != want || !strings.Contains(string(text), part) {
			t.Errorf("%s, %s: %d %.200s", query, accept, status, text)
		}
		return h
	}
	ask("", "*/*", 422, `"truncated_by":"time"`)
	ask("&max_bytes=1MiB", "*/*", 422, "raise timeout_ms")
	ask("&partial=true", "*/*", 200, `"truncated":true,"truncated_by":"time"`)
	ask("&format=ndjson", wire.LinesType, 422, "truncated_result")
	ask("", "text/csv", 422, "partial=true")
	if h := ask("&format=csv&partial=true", "*/*", 200, "n\r\n"); h.Get("Ayder-Truncated") != "time" {
		t.Errorf("the header is %v", h)
	}
}

// On the workers for short reads, one token's statements would hold up everybody's producers and consumers.
func TestALongStatementIsParsedByTheWorkersOfQueries(t *testing.T) {
	f := newFixture(t, "auto")
	f.direct()
	f.expect(400, "POST", "/broker/sql", "SELECT")
	f.expect(400, "POST", "/broker/sql", "SELECT 1"+strings.Repeat(" + 1", 1000))
	f.expect(400, "POST", "/broker/pipelines", `{"sql":"SELECT 1`+strings.Repeat(" + 1", 1000)+`"}`)
	parses := uint64(2)
	if routed {
		parses++ // a server with routes first reads the names in a pipeline's statement
	}
	waitFor(t, "they have parsed the long ones", func() bool { return f.queries().Ended == parses })
}

func TestBodiesOfSQL(t *testing.T) {
	f := badInputFixture(t)
	for body, want := range map[string]struct {
		status     int
		code, part string
	}{
		"":                                    {400, "bad_query", "line 1, column 1"},
		"{}":                                  {400, "bad_query", "line 1, column 1"},
		`{"sql":`:                             {400, "bad_json", ""},
		`{"sql":1}`:                           {400, "bad_json", "sql"},
		`{"query":"SELECT * FROM t"}`:         {400, "unknown_field", "query"},
		`{"sql":"SELECT $1 FROM t"}`:          {400, "bad_query", "column 8"},
		`{"sql":"SELECT $1","params":{}}`:     {400, "bad_json", "params"},
		"SELECT '\xff' FROM t":                {400, "bad_query", "UTF-8"},
		"SELECT * FROM t; DROP PIPELINE p":    {400, "bad_query", "line 1"},
		`DROP PIPELINE "a/b"`:                 {400, "bad_query", "column 15"},
		strings.Repeat("(", 50_000):           {400, "bad_query", "line 1"},
		strings.Repeat(" ", 1<<20) + "SELECT": {413, "body_too_large", ""},
	} {
		f.refused("POST", "/broker/sql", body).want(t, body, want.status, want.code, want.part)
	}
	f.refused("QUERY", "/broker/sql", "DROP PIPELINE p").want(t, "QUERY", 405, wire.ErrMethod.Code, "use POST")
	for _, body := range []string{"\uFEFFSELECT * FROM t;\r\n", "\uFEFF\n" + `{"sql":"select * from t"}`} {
		if status, m := f.call("QUERY", "/broker/sql", body); status != 200 {
			t.Errorf("%q: %d %v", body, status, m)
		}
	}
}

func TestACommentThatMayHaveSwallowedLinesIsRefused(t *testing.T) {
	f := newFixture(t, "auto")
	f.createTopic("t", 1)
	const form = "application/x-www-form-urlencoded"
	for _, c := range []struct {
		body, contentType string
		refused           bool
	}{
		{"SELECT n FROM t -- the large ones WHERE n > 5", form, true},
		{"-- a report SELECT n FROM t", form, true},
		{"CREATE PIPELINE p INTO out AS SELECT n FROM t /* a */ -- b WHERE n > 5", form, true},
		{"SELECT n FROM t -- all", "text/plain", false},
		{"SELECT n FROM t -- all\n", form, false},
		{"SELECT '--' FROM t /* -- */", form, false},
		{`{"sql":"SELECT n FROM t -- all"}`, form, false},
	} {
		status, text, _ := f.raw("POST", "/broker/sql", c.body, "Content-Type", c.contentType)
		if (status != 200) != c.refused || strings.Contains(string(text), "--data-binary") != c.refused {
			t.Errorf("%q as %s: %d %s", c.body, c.contentType, status, text)
		}
	}
	f.expect(400, "POST", "/broker/sql", "SELECT n FROM t -- the large ones WHERE n > 5",
		"Content-Type", "text/plain", "User-Agent", "curl/8.5.0")
}

func TestRetentionWaitsForAStatement(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "auto", func(o *settings) { o.RetentionNs = int64(5 * time.Millisecond) })
	f.create(2)
	for i := range 14 {
		f.put(i/12, "{}")
	}
	f.expect(200, "POST", "/broker/retention", `{"topic":"t","max_bytes":262144}`)
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/sql?format=ndjson", "SELECT lpad('', 4000000, 'x') AS pad FROM t"))
	result, err := http.ReadResponse(r, nil) // The query stays in partition 0, because nobody reads its rows.
	testkit.Must(t, err)
	f.putLarge(1, 20)
	waitFor(t, "retention waits", func() bool { return f.metric("ayder_retention_waiting_partitions")[""] == "1" })
	if text, err := io.ReadAll(result.Body); err != nil || bytes.Count(text, []byte("\n")) != 14 {
		t.Errorf("%d bytes: %v", len(text), err)
	}
	waitFor(t, "retention goes on", func() bool { return f.floorOf("t", 1) > 2 })
}
