package cli

import (
	"strings"
	"testing"

	"ayder/internal/slow"
)

func TestDoctorNamesTheCulprits(t *testing.T) {
	c := slowCause{
		CauseTotal: slow.CauseTotal{Cause: "follower"},
		Worst:      &slow.Entry{Topic: "orders", RequestBytes: 2048, Token: "#2@write", Follower: "n2"},
	}
	c.findCulprits([]slow.Entry{
		{AtMs: 2000, Cause: "follower", Count: 1, Follower: "n2"},
		{AtMs: 2000, Cause: "follower", Count: 5, Follower: "n3", FilledBy: slow.Fill{Topic: "imports"}},
		{AtMs: 2000, Cause: "disk", Count: 9, FilledBy: slow.Fill{Topic: "of-another-cause"}},
		{AtMs: 900, Cause: "follower", Count: 9, Follower: "too-long-ago"},
	}, 1000)
	var text strings.Builder
	(&nodeDiagnostics{Slow: []slowCause{c}}).describe(&text)
	for _, want := range []string{
		"The slowest: topic orders, 2KiB in, token #2@write, waited for n2.",
		"most often is imports.", "most often is n3.",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in:\n%s", want, &text)
		}
	}
}
