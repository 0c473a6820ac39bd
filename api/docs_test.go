package api

import (
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"ayder/docs"
	"ayder/test/testkit"
)

// Every page is served, compressed where the client takes that, and not at all where it has the page.
func TestDocsAreServed(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	paths := []string{"/openapi.json", "/docs/errors", "/docs"}
	for _, name := range docs.Names() {
		if name != "" {
			paths = append(paths, "/docs/"+name)
		}
	}
	for _, path := range paths {
		status, plain, h := f.raw("GET", path, "", "Authorization", "", "Accept-Encoding", "identity")
		tag := h.Get("ETag")
		if status != 200 || h.Get("Content-Encoding") != "" || len(tag) < 10 || h.Get("Vary") != "Accept-Encoding" {
			t.Fatalf("%s: %d, %v", path, status, h)
		}
		policy := h.Get("Content-Security-Policy")
		if !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") ||
			strings.Count(policy, "script-src") != strings.Count(policy, "script-src 'sha256-") ||
			h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: its policy is %q", path, policy)
		}
		status, packed, h := f.raw("GET", path, "", "Authorization", "", "Accept-Encoding", "br, gzip")
		z, err := gzip.NewReader(bytes.NewReader(packed))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		text, err := io.ReadAll(z)
		if err != nil || status != 200 || !bytes.Equal(text, plain) || h.Get("Content-Encoding") != "gzip" ||
			h.Get("ETag") == tag {
			t.Errorf("%s compressed: %d, %v, %d bytes of %d: %v", path, status, h, len(text), len(plain), err)
		}
		status, text, h = f.raw("GET", path, "", "Authorization", "", "Accept-Encoding", "identity",
			"If-None-Match", `"other", `+tag)
		if status != 304 || len(text) > 0 || h.Get("ETag") != tag {
			t.Errorf("%s known: %d, %v, %.100s", path, status, h, text)
		}
		status, text, _ = f.raw("GET", path, "", "Authorization", "", "If-None-Match", tag, "Accept-Encoding", "gzip")
		if status != 200 {
			t.Errorf("%s known in another form: %d, %.100s", path, status, text)
		}
	}
}
