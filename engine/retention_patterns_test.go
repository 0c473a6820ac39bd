package engine

import "testing"

func TestExclusionsDoNotMakeAPolicyMoreSpecific(t *testing.T) {
	const day, years = 86_400_000, 7 * 365 * 86_400_000
	w := newWorld(t, Config{})
	for glob, ttl := range map[string]uint64{"o.*": 2 * day, "o.*,-o.retries": day, "o.*.audit": years} {
		w.retention(RetentionUpdate{Scope: ByPattern, Glob: glob, SetTTL: true, Policy: Policy{TTLMs: ttl}})
	}
	for topic, want := range map[string]uint64{"o.eu.audit": years, "o.eu": day, "o.retries": 2 * day} {
		if got := w.e.PolicyByPattern(topic).TTLMs; got != want {
			t.Errorf("%s is kept for %d days, want %d", topic, got/day, want/day)
		}
	}
}
