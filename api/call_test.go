package api

import (
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Calls that ignore their body, some of which need no token, must not get a copy of a large one either.
func TestNoPlainCallKeepsALargeBody(t *testing.T) {
	testkit.Slow(t)
	f := newFixture(t, "auto")
	eachRoute(func(r *route, path, _ string) {
		if !r.is(plainLane) || r.is(linkPage) {
			return
		}
		body := strings.Repeat(" ", r.textBytesMax()+1)
		if status, _, _ := f.raw(r.method.String(), path, body); status != 413 {
			t.Fatalf("%s %s: %d", r.method, path, status)
		}
	})
}
