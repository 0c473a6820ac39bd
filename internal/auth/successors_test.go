package auth

import (
	"testing"
	"time"
)

func TestSuccessorsFollowTheClockBothWays(t *testing.T) {
	tokens, err := Parse("secret@admin/a.;name=a;expires=2030-01-31")
	if err != nil {
		t.Fatal(err)
	}
	expiryMs := uint64(time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC).UnixMilli())
	early, late := func() uint64 { return expiryMs - 1 }, func() uint64 { return expiryMs }
	before, after := tokens.Successors(early), tokens.Successors(late)
	if len(before.Of("a", "a.")) != 1 || len(after.Of("a", "a.")) != 0 {
		t.Error("the token must count until its expiry, and no longer")
	}
	if !before.IsCurrent(tokens, early) || !after.IsCurrent(tokens, late) {
		t.Error("an index is out of date at its own time")
	}
	if before.IsCurrent(tokens, late) || after.IsCurrent(tokens, early) {
		t.Error("an index is current on the other side of the expiry")
	}
}

func TestAnyOperatorStandsInForAnother(t *testing.T) {
	tokens, err := Parse("secret@admin/ops.,read+write+admin/*")
	if err != nil {
		t.Fatal(err)
	}
	all := tokens.Successors(nil)
	for tenant, want := range map[string]int{"": 1, "ops.": 1, "shop.": 0} {
		if got := len(all.Of("gone", tenant)); got != want {
			t.Errorf("%d tokens stand in for one of %q, want %d", got, tenant, want)
		}
	}
}
