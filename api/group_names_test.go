package api

import (
	"sync/atomic"
	"testing"

	"ayder/raftlog"
)

func TestNewGroupNamesWaitForEveryMember(t *testing.T) {
	var known atomic.Bool
	f := newFixture(t, "auto", func(o *settings) {
		o.AllSupport = func(feature raftlog.Feature) bool { return feature < raftlog.FeatureGroups || known.Load() }
	})
	f.create(1)
	try := func(status int, name string) {
		f.expect(status, "POST", "/broker/commit", `{"topic":"t","group":"`+name+`","partition":0,"offset":0}`)
		f.expect(status, "POST", "/broker/groups/"+name+"/reset", `{"topic":"t","to":"latest"}`)
	}
	try(200, "a.b")
	try(503, "a:b")
	f.expect(503, "POST", "/broker/groups/a:b/join", `{"topics":["t"]}`)
	known.Store(true)
	try(200, "a:b")
	known.Store(false) // a member is down, and this leader has not heard from it
	try(200, "a:b")
	try(200, "c:d")
	f.expect(200, "POST", "/broker/groups/a:b/join", `{"topics":["t"]}`)
}
