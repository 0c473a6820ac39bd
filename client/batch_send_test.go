package client

import (
	"cmp"
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/internal/binarypage"
)

func zeros(count, size int) []Message {
	return slices.Repeat([]Message{{Value: make([]byte, size)}}, count)
}

// formLog is a server that offers binary batches. It notes each request's form, with a + if that repeats a key.
type formLog struct {
	forms, key string
	refuse     func(binary bool) (*http.Response, error)
}

func (l *formLog) serve(r *http.Request) (*http.Response, error) {
	query, separator := r.URL.Query(), " "
	if query.Get(keyParameter) == l.key {
		separator = "+"
	}
	l.key = query.Get(keyParameter)
	l.forms += separator + cmp.Or(r.Header.Get("Content-Encoding"), query.Get("format"), "lines")
	if l.refuse != nil {
		if resp, err := l.refuse(query.Has("format")); resp != nil || err != nil {
			return resp, err
		}
	}
	return respond(200, "{}", "Accept-Post", binarypage.BatchType)
}

func TestABatchTakesTheFormThatPays(t *testing.T) {
	var noise []Message
	for range 100 {
		value := make([]byte, 1000)
		rand.Read(value)
		noise = append(noise, Message{Value: value})
	}
	var l formLog
	simulate(t, "a", Options{}, l.serve, func(t *testing.T, c *Client) {
		for _, messages := range [][]Message{
			zeros(9, 500), zeros(9, 500), zeros(200, 500), noise, noise[:9],
			zeros(1, 9000), zeros(99, 64), zeros(99, 8), slices.Repeat([]Message{{Delay: time.Second}}, 99),
		} {
			if _, err := c.ProduceBatch(t.Context(), "t", messages); err != nil {
				t.Fatal(err)
			}
		}
	})
	if want := " lines snappy snappy batch batch batch batch lines lines"; l.forms != want {
		t.Errorf("%s, want%s", l.forms, want)
	}
}

func TestARefusedBinaryBatchGoesAsLines(t *testing.T) {
	const pauses = "lines batch+lines lines batch+lines"
	for _, tt := range []struct {
		status     int
		body, want string
		linesToo   bool
	}{
		{400, `{"error":"unknown_parameter"}`, pauses, false},
		{400, `{"error":"bad_parameter"}`, pauses, false},
		{415, `{"error":"unsupported_encoding"}`, pauses, false},
		{400, "a gateway", pauses, false},
		{403, "a firewall", pauses, false},
		{400, `{"error":"bad_ndjson"}`, pauses, false},
		{400, `{"error":"bad_gzip"}`, pauses, false},
		{0, "it hangs up", "lines batch+lines batch+lines batch+lines", false},
		{400, `{"error":"bad_parameter"}`, "lines batch+lines batch+lines batch+lines", true},
		{400, `{"error":"bad_ndjson"}`, "lines batch+lines batch+lines batch+lines", true},
		{403, `{"error":"forbidden"}`, "lines batch batch batch", true},
	} {
		var l formLog
		simulate(t, "a", Options{}, l.serve, func(t *testing.T, c *Client) {
			for i, pause := range []time.Duration{0, 0, 0, upgradeEvery} {
				time.Sleep(pause)
				if _, err := c.ProduceBatch(t.Context(), "t", zeros(2, 100)); (err != nil) != (tt.linesToo && i > 0) {
					t.Errorf("%s: batch %d: %v", tt.body, i, err)
				}
				l.refuse = func(binary bool) (*http.Response, error) {
					if !binary && !tt.linesToo {
						return nil, nil
					} else if tt.status == 0 {
						return nil, io.EOF
					}
					return respond(tt.status, tt.body)
				}
			}
		})
		if strings.TrimSpace(l.forms) != tt.want {
			t.Errorf("%s:%s, want %s", tt.body, l.forms, tt.want)
		}
	}
}

func TestABatchIsLinesByTheSettingOrWithoutRetries(t *testing.T) {
	for name, tt := range map[string]struct {
		options  Options
		variable string
		rocket   bool
	}{
		"no retries":   {options: Options{RetryFor: -1}},
		"rocket topic": {rocket: true},
		"the option":   {options: Options{PlainText: true}},
		"the variable": {variable: "1"},
	} {
		t.Setenv(plainTextVariable, tt.variable)
		var l formLog
		simulate(t, "a", tt.options, l.serve, func(t *testing.T, c *Client) {
			if tt.rocket {
				c.rockets.Store("t", true)
			}
			for range 2 {
				if _, err := c.ProduceBatch(t.Context(), "t", zeros(9, 500)); err != nil {
					t.Fatal(err)
				}
			}
		})
		if got := strings.ReplaceAll(l.forms, "+", " "); got != " lines lines" {
			t.Errorf("%s:%s", name, l.forms)
		}
	}
}

func TestARetryThatIsTooLargeAsLinesIsBinaryAgain(t *testing.T) {
	var l formLog
	lost := false
	simulate(t, "a", Options{}, l.serve, func(t *testing.T, c *Client) {
		for range 2 {
			if _, err := c.ProduceBatch(t.Context(), "t", zeros(2, 100)); err != nil {
				t.Fatal(err)
			}
			l.refuse = func(binary bool) (*http.Response, error) {
				switch {
				case !binary:
					return respond(413, `{"error":"body_too_large"}`)
				case lost:
					return nil, nil
				}
				lost = true
				return nil, io.EOF
			}
		}
	})
	if want := " lines batch+lines+batch"; l.forms != want {
		t.Errorf("%s, want%s", l.forms, want)
	}
}

// A token's quota counts requests, so a batch must not get shorter because rows are longer than lines.
func TestABatchHoldsAsManyTinyMessagesAsItsLinesAllow(t *testing.T) {
	for _, m := range []Message{{Value: []byte("a")}, {Time: time.UnixMilli(1e12)}, {Delay: time.Second}} {
		var b batch
		for b.addWithin(&m, 100*len(m.appendLine(nil))) {
		}
		if b.count != 100 {
			t.Errorf("%+v: %d messages", m, b.count)
		}
	}
}
