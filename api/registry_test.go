package api

import (
	"sync/atomic"
	"testing"

	"ayder/raftlog"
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

func TestNovelSchemasWaitForTheLastNodesUpgrade(t *testing.T) {
	var upgraded atomic.Bool
	f := newFixture(t, "auto", func(o *settings) {
		o.AllSupport = func(f raftlog.Feature) bool { return f < raftlog.FeatureNovelSchemas || upgraded.Load() }
	})
	const named = `"{\"type\":\"array\",\"name\":\"tags\",\"items\":\"int\"}"`
	f.expect(200, "POST", "/registry/subjects/s/versions", `{"schema":"\"int\""}`)
	const pipeline = `{"name":"p","into":"rows","query":{"source":{"topic":"t",` +
		`"decode":{"type":"avro","schema_text":` + named + `}}}}`
	f.expect(201, "POST", "/broker/topics", `{"name":"t"}`)
	f.expect(503, "POST", "/broker/pipelines", pipeline)
	for _, status := range []int{503, 200} {
		f.expect(status, "POST", "/registry/subjects/j/versions", `{"schemaType":"JSON","schema":"{}"}`)
		f.expect(status, "POST", "/registry/subjects/a/versions", `{"schema":`+named+`}`)
		if status == 503 {
			f.expect(503, "POST", "/broker/schemas", `{"type":"avro","schema_text":`+named+`}`)
			f.expect(404, "GET", "/registry/schemas/ids/2", "")
		}
		upgraded.Store(true)
	}
	f.expect(201, "POST", "/broker/pipelines", pipeline)
}
