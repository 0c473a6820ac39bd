package api

import (
	"sync/atomic"
	"testing"

	"ayder/raftlog"
)

func TestPoliciesAndExclusionsOfPatternsWaitForEveryNodesUpgrade(t *testing.T) {
	var upgraded atomic.Bool
	f := newFixture(t, "auto", func(o *settings) {
		o.AllSupport = func(f raftlog.Feature) bool { return f < raftlog.FeatureJournals || upgraded.Load() }
	})
	const policy, member = `{"pattern":"o.*","ttl_ms":9000000}`, `{"pattern":"o.*,-o.dlq"}`
	f.expect(503, "POST", "/broker/retention", policy)
	f.expect(503, "POST", "/broker/groups/g/join", member)
	upgraded.Store(true)
	f.expect(200, "POST", "/broker/retention", policy)
	f.expect(200, "POST", "/broker/groups/g/join", member)
	upgraded.Store(false) // as for a new leader that has not heard from a node
	f.expect(200, "POST", "/broker/retention", `{"pattern":"o.*","ttl_ms":0}`)
}
