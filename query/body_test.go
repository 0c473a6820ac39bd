package query

import (
	"reflect"
	"testing"
)

// bodies are requests with everything that a request may have.
var bodies = struct{ query, join []string }{
	query: []string{
		`{"source":{"topic":"orders","group":"g1","offsets":{"0":1},"limit":7},
		  "filter":[{"field":"name","op":"eq","value":"alice"},{"any":[{"field":"name","op":"in","value":["bob","alice","\u0061"]},
		   {"not":{"field":"tags","op":"contains","value":"YWxpY2U="}}]},{"all":[{"field":"at","op":"ge","value":"2026-01-01T00:00:00Z"},{"field":"n","op":"lt","value":1e3}]}],
		  "window":{"type":"hopping","size_ms":60000,"advance_ms":30000,"ts_field":"at","allowed_lateness_ms":5},
		  "aggregate":{"group_by":["name"],"measures":[{"op":"count"},{"op":"max","field":"n","as":"most"}]},
		  "transform":{"left_fields":["n","name"],"emit_rows":3}}`,
		`{"source":{"topic":"t","partition":3,"offset":4,"decode":{"type":"proto","encoding":"binary","schema_text":"syntax","schema_id":4,"message":"M",
		   "apply_defaults":true,"field_aliases":{"name":["nom","who.name"]}}},"window":{"type":"session","gap_ms":5}}`,
		`{"source":{"topic":"t","decode":{"type":"proto","descriptor_set_b64":"YWxpY2U="}}}`,
	},
	join: []string{
		`{"left":{"topic":"orders","decode":{"type":"avro","schema_text":"\"string\""}},"right":{"topic":"payments","offsets":{"1":2}},
		  "on":{"left_keys":["name","id"],"right_keys":["name","order"]},"join":{"type":"left"},
		  "window":{"size_ms":1000,"allowed_lateness_ms":5,"left_ts_field":"at","right_ts_field":"paid"},
		  "emit":{"left_fields":["n"],"right_fields":["n"],"max_rows":5,"missing_as":"empty"},"dedupe":{"mode":"once"}}`,
		`{"left":{"topic":"a"},"right":{"topic":"b"},"on":{"left_key":"name","right_key":"name"},` +
			`"window":{"ts_field":"at"},"dedupe_once":true}`,
	},
}

// TestRequestsKeepNothingOfTheirBody: a worker evaluates a request when its connection's buffer has the next one.
func TestRequestsKeepNothingOfTheirBody(t *testing.T) {
	parseQuery := func(b []byte) (any, error) { return ParseQuery(b) }
	parseJoin := func(b []byte) (any, error) { return ParseJoin(b) }
	for _, kind := range []struct {
		bodies []string
		parse  func([]byte) (any, error)
	}{{bodies.query, parseQuery}, {bodies.join, parseJoin}} {
		for _, body := range kind.bodies {
			want, err := kind.parse([]byte(body))
			if err != nil {
				t.Fatalf("%s: %v", body, err)
			}
			buffer := []byte(body)
			got, err := kind.parse(buffer)
			overwrite(buffer)
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("the request changes with its body's memory: %s", body)
			}
		}
	}
}

// TestResultsDoNotDependOnTheBody is the same, as users see it.
func TestResultsDoNotDependOnTheBody(t *testing.T) {
	messages := stream(`{"name":"alice","n":1,"at":"2026-01-01T00:00:01Z"}`,
		`{"name":"bob","n":2,"at":"2026-01-01T00:00:02Z"}`)
	buffer := []byte(bodies.query[0])
	r, err := ParseQuery(buffer)
	if err != nil {
		t.Fatal(err)
	}
	overwrite(buffer)
	q, err := r.Compile(JSONFormat())
	if err != nil {
		t.Fatal(err)
	}
	found, err := q.Run(Limits{}, messages)
	if err != nil {
		t.Fatal(err)
	}
	want := run1(t, bodies.query[0], messages)
	if got := string(found.AppendJSON(nil)); want.Matched != 1 || got != string(want.AppendJSON(nil)) {
		t.Errorf("%d messages match:\n%s\nwant %d:\n%s", found.Matched, got, want.Matched, want.AppendJSON(nil))
	}
}

func overwrite(b []byte) {
	for i := range b {
		b[i] = 'y'
	}
}
