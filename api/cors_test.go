package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestCORSWithSeveralOrigins(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) {
		o.CORSOrigin = "https://a.example, http://localhost:3000,https://b.example:8443"
	})
	check := func(what string, h http.Header, origin string) {
		t.Helper()
		if h.Get("Access-Control-Allow-Origin") != origin || !slices.Equal(h["Vary"], []string{"Origin"}) {
			t.Errorf("%s: %v", what, h)
		}
		exposed := h.Get("Access-Control-Expose-Headers")
		if (exposed == "*") != (origin != "") {
			t.Errorf("%s: exposes %q", what, exposed)
		}
		if h["Access-Control-Allow-Credentials"] != nil {
			t.Errorf("%s: credentials", what)
		}
	}
	for _, origin := range []string{
		"https://a.example", "http://localhost:3000", "https://b.example:8443", "https://c.example",
		"https://a.example.evil", "HTTPS://a.example", "null", "",
	} {
		allowed := origin
		if !strings.Contains("https://a.example http://localhost:3000 https://b.example:8443", origin) ||
			origin == "HTTPS://a.example" {
			allowed = ""
		}
		_, _, h := f.raw("GET", "/health", "", "Origin", origin)
		check("GET from "+origin, h, allowed)
		_, _, h = f.raw("GET", "/metrics", "", "Origin", origin, "Authorization", "")
		check("refused GET from "+origin, h, allowed)
		_, _, h = f.raw("POST", "/broker/topics/t/produce", "v", "Origin", origin)
		check("produce from "+origin, h, allowed)
		_, _, h = f.raw("OPTIONS", "/broker/topics/t/produce", "", "Origin", origin,
			"Access-Control-Request-Method", "POST")
		check("preflight from "+origin, h, allowed)
		if got := h.Get("Access-Control-Allow-Methods"); (got != "") != (allowed != "") {
			t.Errorf("preflight from %q: methods %q", origin, got)
		}
	}
}

func TestPreflightNamesWhatMayBeSent(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.CORSOrigin = "*" })
	asked := "authorization,cache-control, traceparent ,,X-Ayder-H-B,ce-id"
	_, _, h := f.raw("OPTIONS", "/broker/topics/t/produce", "", "Origin", "https://x", "Access-Control-Request-Method",
		"POST", "Access-Control-Request-Headers", asked)
	want := "Authorization, cache-control, traceparent, X-Ayder-H-B, ce-id"
	if got := h.Get("Access-Control-Allow-Headers"); got != want {
		t.Errorf("allowed headers %q, want %q", got, want)
	}
	c, r := f.dial() // a name that is none does not get into the answer
	fmt.Fprint(c, "OPTIONS /health HTTP/1.1\r\nHost: x\r\nOrigin: https://x\r\n"+
		"Access-Control-Request-Headers: x-ayder-h-a b, x-ayder-h-\"q\", x-ayder-h-c:d\r\n\r\n")
	if head := readHead(t, r, "OPTIONS"); strings.Contains(strings.ToLower(head), "x-ayder-h") {
		t.Error(head)
	}
}

func TestCORS(t *testing.T) {
	testkit.Slow(t)
	for _, origin := range []string{"*", "https://example.org"} {
		f := newFixture(t, "auto", func(o *settings) { o.CORSOrigin = origin })
		eachRoute(func(r *route, path, body string) {
			_, _, h := f.raw("OPTIONS", path, "", "Origin", "https://example.org", "Access-Control-Request-Method",
				r.method.String())
			for name, want := range map[string]string{
				"Access-Control-Allow-Origin": origin, "Access-Control-Allow-Methods": r.method.String(),
				"Access-Control-Allow-Headers": "Authorization", "Access-Control-Max-Age": "600",
			} {
				if !strings.Contains(h.Get(name), want) {
					t.Errorf("OPTIONS %s: %s %q", path, name, h.Get(name))
				}
			}
			_, _, h = f.raw(r.method.String(), path, body)
			if h.Get("Access-Control-Allow-Origin") != origin || (h.Get("Vary") == "Origin") != (origin != "*") {
				t.Errorf("%s %s: %v", r.method, path, h)
			}
		})
		r := f.refused("GET", "/metrics", "", "Authorization", "")
		if r.header.Get("Access-Control-Allow-Origin") != origin {
			t.Error("a browser cannot read why it was refused")
		}
	}
}
