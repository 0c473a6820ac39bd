package api

import (
	"fmt"
	"strings"
	"testing"
)

// The message was produced when the limit of bodies was higher. The log panics at a frame that is too large.
func TestDeadLetterThatFitsNoFrameSaysSo(t *testing.T) {
	t.Parallel()
	f, other := newClusterFixture(t, "auto", func(o *settings) { o.HTTP.BodyMax = 1 << 10 }), newOtherNode(1)
	f.foreign(other.create(t, "t", 1), other.produce(t, "t", strings.Repeat("x", 2<<20), ""))
	f.lead()
	f.verdict(200, "reject", f.takeOne("lease_ms=3600000"), "")
	var m map[string]any
	waitFor(t, "the burial", func() bool {
		m = f.expect(200, "GET", queuePath, "")
		return m["dead_pending"] == 0.0 || m["dead_letter_error"] != nil
	})
	if m["dead_pending"] != 1.0 || !strings.Contains(fmt.Sprint(m["dead_letter_error"]), "offset 0") {
		t.Error(m)
	}
}
