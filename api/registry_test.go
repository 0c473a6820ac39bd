package api

import (
	"sync/atomic"
	"testing"
)

func TestSubjectsWaitForTheLastNodesUpgrade(t *testing.T) {
	var upgraded atomic.Bool
	f := newFixture(t, "auto", func(o *settings) { o.AllSupport = knownOnce(&upgraded) })
	f.expect(503, "POST", "/registry/subjects/s/versions", `{"schema":"\"int\""}`)
	f.expect(503, "PUT", "/registry/config", `{"compatibility":"FULL"}`)
	f.expect(404, "GET", "/registry/schemas/ids/1", "")
	upgraded.Store(true)
	f.expect(200, "POST", "/registry/subjects/s/versions", `{"schema":"\"int\""}`)
}
