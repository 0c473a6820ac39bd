package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/aof"
)

// TestDefinitionsKeepNothingOfTheirBody: what a pipeline or a schema is stays the same when the body's memory has
// another request.
func TestDefinitionsKeepNothingOfTheirBody(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(2, "t", "a", "b", "out")
	const pipeline, schema = "/broker/pipelines", "/broker/schemas"
	for _, c := range []struct {
		path, body string
	}{
		{
			pipeline, `{"name":"p","into":"out","into_partition":1,"query":{"source":{"topic":"t"},` +
				`"filter":[{"field":"k","op":"in","value":["alice","bob"]}]}}`,
		},
		{
			pipeline, `{"name":"p","into":"out","join":{"left":{"topic":"a"},"right":{"topic":"b"},` +
				`"on":{"left_key":"k","right_key":"k"}}}`,
		},
		{schema, `{"type":"avro","schema_text":"\"string\""}`},
		{schema, `{"type":"proto","schema_text":"syntax = \"proto3\"; message M { int32 n = 1; }","message":"M"}`},
	} {
		f.call("DELETE", pipeline+"/p", "")
		f.log.Set(func(m *memLog) { m.Refusal = aof.ErrBusy })
		conn, r := f.dial()
		fmt.Fprint(conn, post(c.path, c.body))
		waitFor(t, "the call to wait", func() bool { return f.heldBack() == 1 })
		other := strings.Repeat("y", 1000)
		fmt.Fprint(conn, post("/kv/n/k", other))
		f.must("GET", "/health", other)
		f.log.Set(func(m *memLog) { m.Refusal = nil })
		f.wakeLoops()
		expect(t, r, "201 ", "200 ")
		if status, m := f.call("POST", c.path, c.body); status != 200 {
			t.Errorf("something else was stored than %s: %d %v", c.body, status, m)
		}
	}
}
