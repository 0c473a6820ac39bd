package api

import (
	"bytes"
	"slices"
	"strings"

	"ayder/httpparse"
)

// corsOriginsMax is how many origins a request can tell apart.
const corsOriginsMax = 255

// corsLines are the precomputed CORS response headers (Fetch standard, section 3.3): origin n's at index n, and those
// for any other origin at 0. Credentials are not allowed, because a page's own code sends the token.
type corsLines struct {
	origins []string // configured; compared as they are
	lines   []string
}

// corsExposed lets a page read every field of an answer. The wildcard works because credentials are not allowed.
const corsExposed = "Access-Control-Expose-Headers: *\r\n"

// newCORS reads a list of origins, joined by commas. An empty one means no CORS.
func newCORS(list string) (c corsLines) {
	for origin := range strings.SplitSeq(list, ",") {
		if origin = strings.TrimSpace(origin); origin != "" {
			c.origins = append(c.origins, origin)
		}
	}
	switch {
	case len(c.origins) == 0:
		return corsLines{}
	case slices.Contains(c.origins, "*"):
		c.origins = []string{"*"}
		c.lines = []string{"Access-Control-Allow-Origin: *\r\n" + corsExposed}
		return c
	case len(c.origins) > corsOriginsMax:
		panic("bug: more origins than a request can tell apart")
	}
	c.lines = []string{"Vary: Origin\r\n"}
	for _, origin := range c.origins {
		c.lines = append(c.lines, "Access-Control-Allow-Origin: "+origin+"\r\nVary: Origin\r\n"+corsExposed)
	}
	if len(c.origins) == 1 { // the browser compares as well as we could
		c.lines = c.lines[1:]
	}
	return c
}

// of is the number of a request's origin.
func (c *corsLines) of(req *httpparse.Request) uint8 {
	if len(c.lines) < 2 || len(req.Origin) == 0 {
		return 0
	}
	for i, origin := range c.origins {
		if string(req.Origin) == origin {
			return uint8(i + 1)
		}
	}
	return 0
}

// header are the lines of an answer.
func (c *corsLines) header(origin uint8) string {
	if int(origin) >= len(c.lines) {
		return ""
	}
	return c.lines[origin]
}

// preflight returns the headers that OPTIONS sends besides Allow and the common ones. A page of an allowed origin may
// send any field; the fields are listed by name, because a wildcard would not cover Authorization.
func (c *corsLines) preflight(n *node, req *httpparse.Request) string {
	if len(c.lines) == 0 || (len(c.lines) > 1 && c.of(req) == 0) {
		return ""
	}
	allowed := []byte("Authorization")
	for name := range bytes.SplitSeq(req.Lookup("access-control-request-headers"), []byte(",")) {
		if name = bytes.TrimSpace(name); len(name) > 0 && isToken(name) && !httpparse.EqualFold(name, "authorization") {
			allowed = append(append(allowed, ", "...), name...)
		}
	}
	return "Access-Control-Allow-Methods: " + n.allow + "\r\nAccess-Control-Allow-Headers: " + string(allowed) +
		"\r\nAccess-Control-Max-Age: 600\r\n"
}

// isToken reports whether name can be a field's name (RFC 9110 section 5.6.2).
func isToken(name []byte) bool {
	for _, c := range name {
		if c <= ' ' || c > '~' || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return true
}
