package audit

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"ayder/test/testkit"
)

func TestSettingsHaveNoSecrets(t *testing.T) {
	for body, want := range map[string]string{
		` `: "",
		"\ufeff" + `{"ttl_ms":9007199254740993,"topic":"*","to":null}`: "to=null topic=* ttl_ms=9007199254740993",

		`{"url":"https://ann:secret@host:1/secret?secret#secret"}`: "url=https://host:1",
		`{"url":"https://ann:1/secret@host"}`:                      "url=(hidden)",
		`{"url":"secret","remote":"https://host/secret"}`:          "remote=(hidden) url=(hidden)",
		`{"path":"/secret","paused":true,"new":"secret"}`:          "new=(hidden) path=(hidden) paused=true",
		`{"ttl_ms":"7d","max_bytes":"1GiB"}`:                       "max_bytes=1GiB ttl_ms=7d",
		`{"ttl_ms":"secret","key":"7d"}`:                           "key=(hidden) ttl_ms=(hidden)",
		`{"compatibility":"NONE"}`:                                 "compatibility=NONE",
		`{"key":"ann","value":7,"headers":{"name":"secret"}}`:      "headers=(hidden) key=(hidden) value=(hidden)",

		`{"query":{"source":{"topic":"t"},"filter":["ann"]}}`: "query.filter=(hidden) query.source.topic=t",
		`{"to":{"to":{"to":{"to":1}}}}`:                       "to.to.to=(hidden)",
		`{"name":"t ttl_ms=1","":1}`:                          `""=1 name="t ttl_ms=1"`,
		`token=secret`:                                        "body_bytes=12",
	} {
		if got := joinSettings(Settings([]byte(body))); got != want {
			t.Errorf("%s: %s, want %s", body, got, want)
		}
	}
}

func TestTextStaysTextAtAnyLevel(t *testing.T) {
	var text, asJSON strings.Builder
	o := &slog.HandlerOptions{Level: slog.LevelError}
	evil := "\nmsg=audit \" \x1b[2J \u009b \u202e \u2028 \xff" + strings.Repeat("ä", 1<<16)
	line := Line{Outcome: Done, Token: evil, Client: evil, Call: "c", Names: []Field{{"topic", evil}}, Error: evil}
	for range 1000 {
		line.Settings = append(line.Settings, Field{evil, evil})
	}
	NewLog(slog.New(slog.NewTextHandler(&text, o))).Write(&line)
	NewLog(slog.New(slog.NewJSONHandler(&asJSON, o))).Write(&line)
	for _, got := range []string{text.String(), asJSON.String()} {
		got = strings.TrimSuffix(got, "\n")
		unprintable := strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) })
		if unprintable || len(got) > 8<<10 || !strings.Contains(got, "and 997 more") {
			t.Errorf("%d bytes: %q", len(got), got)
		}
	}
	var fields map[string]string
	if err := json.Unmarshal([]byte(asJSON.String()), &fields); err != nil || len(fields) != 10 {
		t.Errorf("%v: %v", fields, err)
	}
}

func TestAFloodOfRefusalsIsCountedAndHidesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out testkit.Output
		l := NewLog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError})))
		leftOut := 0
		flood := func(what string, want int, line func(i int) Line) {
			t.Helper()
			from := len(out.String())
			for i := range 1000 {
				l.Write(new(line(i)))
			}
			if got := strings.Count(out.String()[from:], "\n"); got != want {
				t.Errorf("%s: %d lines, want %d", what, got, want)
			}
			leftOut += 1000 - want
		}
		reported := func() {
			t.Helper()
			synctest.Wait()
			if !strings.HasSuffix(out.String(), fmt.Sprintf("left out\" lines=%d\n", leftOut)) {
				t.Errorf("%d lines are not reported:\n%s", leftOut, testkit.Excerpt(out.String()))
			}
			leftOut = 0
		}
		reconnecting := func(i int) Line { return Line{Outcome: Refused, Client: fmt.Sprint("h:", i)} }
		flood("one host", repeatsMax, reconnecting)
		flood("many hosts", linesMax-repeatsMax, func(i int) Line {
			return Line{Outcome: Refused, Client: fmt.Sprint("h", i, ":1")}
		})
		flood("a token", repeatsMax, func(int) Line { return Line{Outcome: Refused, Token: "t"} })
		flood("another call", repeatsMax, func(int) Line { return Line{Outcome: Refused, Token: "t", Call: "c"} })
		flood("calls that are done", 1000, func(int) Line { return Line{Outcome: Done, Token: "t"} })
		flood("calls that may be", 1000, func(int) Line { return Line{Outcome: Unknown, Token: "t"} })
		time.Sleep(period)
		reported()
		flood("later", repeatsMax, reconnecting)
		l.Flush()
		reported()
	})
}
