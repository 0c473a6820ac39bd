package plain

import (
	"maps"
	"slices"
	"testing"

	"ayder/internal/health"
	"ayder/tier"
)

func TestEachCauseInTieringIsReportedOnce(t *testing.T) {
	missing := []tier.MissingFile{{Name: "f"}}
	lost := []tier.MissingFile{{Name: "f", OnlyCopy: true}}
	for i, c := range []struct {
		status    tier.Status
		explained bool
		want      []health.Kind
	}{
		{tier.Status{State: tier.StateRunning, LagMessages: 9, SkippedMessages: 9}, false, nil},
		{tier.Status{State: tier.StateRunning, Late: true}, false, []health.Kind{health.TierLate}},
		{tier.Status{State: tier.StateFailing, Late: true}, false, []health.Kind{health.TierFailing}},
		{tier.Status{State: tier.StateFailing, Late: true}, true, nil},
		{tier.Status{State: tier.StateFailing, AtRisk: true}, true, []health.Kind{health.TierAtRisk}},
		{tier.Status{State: tier.StateRunning, Missing: missing}, false, []health.Kind{health.TierMissing}},
		{tier.Status{State: tier.StatePaused, Missing: missing}, true, []health.Kind{health.TierPaused}},
		{tier.Status{LostFiles: 1, Missing: lost}, true, []health.Kind{health.TierDamage}},
		{tier.Status{State: tier.StateRunning, EvictionHeld: "why"}, false, []health.Kind{health.TierEvictionHeld}},
		{tier.Status{State: tier.StateFailing, EvictionHeld: "why"}, false, []health.Kind{health.TierFailing}},
		{tier.Status{State: tier.StateRunning, SkippedAtMs: 9_000_000}, false, []health.Kind{health.TierLoss}},
		{tier.Status{State: tier.StateRunning, SkippedAtMs: 1}, false, nil},
	} {
		var l health.List
		c.status.MissingFiles = uint64(len(c.status.Missing))
		addTierUploads(&l, &c.status, c.explained)
		addTierLosses(&l, &c.status, 9_000_001)
		addTierFiles(&l, &c.status)
		if got := slices.Collect(maps.Keys(l.Counts)); !slices.Equal(got, c.want) {
			t.Errorf("case %d: %v, want %v", i, got, c.want)
		}
	}
}
