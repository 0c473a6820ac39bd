package api

import (
	"testing"

	"ayder/internal/slow"
)

func TestHistoryCountsEachRequestOnce(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	f.create(3)
	for _, partition := range []string{"0", "1", "2"} {
		f.expect(200, "POST", "/broker/topics/t/produce?partition="+partition, "x")
		f.raw("GET", "/health", "")
		f.raw("GET", "/metrics", "")
		f.raw("GET", "/admin/timing?reset=1", "")
	}
	f.expect(200, "GET", "/broker/consume/t/g/0", "")
	for query, steps := range map[string]bool{"since=1h&step=5s": true, "totals=1": false} {
		var h slow.History
		f.decode(&h, "GET", "/admin/history?"+query, "")
		all := h.Total
		if all.Writes.Count != 4 || all.Reads.Count != 1 || all.Commits.Count < 3 || all.FromMs != h.StartedMs ||
			h.SinceMs != 3600e3 || (len(h.Steps) > 0) != steps {
			t.Errorf("%s: %+v", query, h)
		}
	}
}
