package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

type searchAnswer struct {
	Messages []struct {
		Partition, Offset, Size int
		Value, Decoded          string
		DecodeError             string `json:"decode_error"`
		Cut                     bool
	}
	From         json.RawMessage `json:"from_offsets"`
	To           json.RawMessage `json:"to_offsets"`
	Older, Newer int
	Truncated    bool
	TruncatedBy  string `json:"truncated_by"`
}

// search looks into the topic t; members follow its name in the request.
func (f *fixture) search(members string) (a searchAnswer) {
	f.t.Helper()
	f.decode(&a, "POST", "/broker/search", `{"topic":"t"`+members+`}`)
	return a
}

func (a searchAnswer) values() (values []string) {
	for _, m := range a.Messages {
		values = append(values, m.Value)
	}
	return values
}

// Pages of any size, in either direction, have every match once and in the order of time.
func TestSearchPages(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(5)
		rng := rand.New(rand.NewPCG(1, 2))
		var lines [5][]string
		want := map[string][]string{}
		const rare = `,"filter":[{"field":"rare","op":"eq","value":true}]`
		for n := range 3000 {
			value := fmt.Sprintf(`{"n":%d,"rare":%t}`, n, rng.IntN(90) == 0)
			p := min(rng.IntN(9), 3) // one has most of them, and one none
			lines[p] = append(lines[p], fmt.Sprintf(`{"value":%q,"ts_ms":%d}`, value, 1000+n))
			want[""] = append(want[""], value)
			if strings.Contains(value, "true") {
				want[rare] = append(want[rare], value)
			}
		}
		for p, some := range lines {
			f.produceEnveloped("t", p, some...)
		}
		for filter, all := range want {
			for order, goOn := range map[string]func(searchAnswer) string{
				"newest": func(a searchAnswer) string { return `,"to_offsets":` + string(a.From) },
				"oldest": func(a searchAnswer) string { return `,"from_offsets":` + string(a.To) },
			} {
				var got []string
				for place, more := "", true; more; {
					limit := 1 + rng.IntN(len(all)/5)
					a := f.search(fmt.Sprintf(`,"order":%q,"limit":%d%s%s`, order, limit, filter, place))
					got = append(got, a.values()...)
					place = goOn(a)
					more = a.Truncated
					if filter == "" && a.Older+len(a.Messages)+a.Newer != len(all) {
						t.Fatalf("%d older, %d here, %d newer", a.Older, len(a.Messages), a.Newer)
					}
				}
				if order == "newest" {
					slices.Reverse(got)
				}
				if !slices.Equal(got, all) {
					t.Errorf("%s first%s: %d messages, want %d in order", order, filter, len(got), len(all))
				}
			}
		}
	})
}

func TestSearchByKeyHeaderAndText(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.produceEnveloped("t", 0,
		`{"value":"plain words","key":"k1"}`, `{"value":"{\"n\":1}","key":"k2","headers":{"a":"1","Source":"web"}}`,
		`{"value":"{\"n\":2}"}`)
	for filter, want := range map[string]string{
		`{"part":"key","op":"eq","value":"k1"}`:                                        `plain words`,
		`{"part":"key","op":"exists","value":false}`:                                   `{"n":2}`,
		`{"part":"value","op":"contains","value":"words"}`:                             `plain words`,
		`{"not":{"not":{"header":"source","op":"eq","value":"web"}}}`:                  `{"n":1}`,
		`{"any":[{"header":"a","op":"exists"},{"part":"key","op":"eq","value":"k1"}]}`: `{"n":1}|plain words`,
		`{"field":"n","op":"exists","value":false}`:                                    `plain words`,
	} {
		if got := strings.Join(f.search(`,"filter":[`+filter+`]`).values(), "|"); got != want {
			t.Errorf("%s: %s, want %s", filter, got, want)
		}
	}
	const query = `{"source":{"topic":"t"},"filter":[{"header":"source","op":"eq","value":"web"},` +
		`{"part":"key","op":"contains","value":"k"}]}`
	wantAt(t, f.query(query), `[{"n":1}]`, "rows")
	f.pipeline("p", `"query":`+query, "rows")
	f.caughtUp("p")
	if rows, _, _ := f.stored("rows", 0); !slices.Equal(rows, []string{`{"n":1}`}) {
		t.Errorf("the pipeline wrote %q", rows)
	}
}

// A message with a wrong time does not hide the rest of its partition.
func TestSearchPassesAWrongTime(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.produceEnveloped("t", 0, `{"value":"a","ts_ms":100}`, `{"value":"odd","ts_ms":1}`)
	f.produceEnveloped("t", 1, `{"value":"b","ts_ms":50}`, `{"value":"c","ts_ms":60}`)
	if got := f.search("").values(); !slices.Equal(got, []string{"odd", "a", "c", "b"}) {
		t.Error(got)
	}
}

func TestSearchCutsAndDecodes(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.call("POST", "/broker/schemas", `{"type":"avro","schema_text":`+
		`"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`)
	f.call("POST", "/broker/schemas", `{"type":"proto","schema_text":"syntax=\"proto3\"; message M { int32 id = 1; }"}`)
	f.put(0, "\x00\x00\x00\x00\x01\x0e", "\x00\x00\x00\x00\x02\x00\x08\x07", "\x00\x00\x00\x00\x09{\"id\":7}",
		`{"id":7}`, "\x00\x00\x00\x00\x01", "\x0e", "größer")
	a := f.search(`,"order":"oldest","filter":[{"field":"id","op":"eq","value":7}]`)
	for i, m := range a.Messages {
		if want := []string{`{"id":7}`, ""}[i/3]; m.Offset != i || m.Decoded != want {
			t.Errorf("%+v", m)
		}
	}
	bare := f.search(`,"limit":3,"decode":{"type":"avro","schema_id":1}`).Messages
	if len(a.Messages) != 4 || bare[1].Decoded != `{"id":7}` || bare[2].DecodeError == "" {
		t.Errorf("%+v, and by the schema %+v", a.Messages, bare)
	}
	if m := f.search(`,"limit":1,"value_bytes":3`).Messages[0]; m.Value != "gr" || !m.Cut || m.Size != 8 {
		t.Errorf("%+v", m)
	}
}

// Offsets that retention has passed stand for the floor, and a search that runs out of time says how far it came.
func TestSearchBounds(t *testing.T) {
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	f.create(1)
	f.produceTo("t", 0, numbered(0, 50_000)...)
	f.call("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":10}`)
	a := f.search(`,"order":"oldest","limit":1,"from_offsets":{"0":3},"to_offsets":{"0":999999}`)
	if string(a.From) != `{"0":10}` || string(a.To) != `{"0":11}` || a.TruncatedBy != "limit" {
		t.Errorf("%+v", a)
	}
	var found []string
	place := ""
	for ms, more := 1, true; more; ms++ {
		status, text, _ := f.raw("POST", fmt.Sprint("/broker/search?timeout_ms=", ms),
			`{"topic":"t","filter":[{"field":"n","op":"in","value":[5,11,25000,49999]}]`+place+`}`)
		if status == 503 { // its turn did not come in time
			continue
		}
		var a searchAnswer
		if err := json.Unmarshal(text, &a); err != nil || status != 200 {
			t.Fatalf("%d %s", status, text)
		}
		found = append(found, a.values()...)
		place = `,"to_offsets":` + string(a.From)
		more = a.Truncated
	}
	if got := strings.Join(found, ""); got != `{"n":49999}{"n":25000}{"n":11}` {
		t.Error(got)
	}
}

func TestSearchOfARocketTopic(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics", `{"name":"t","partitions":2,"mode":"rocket"}`)
	f.produceTo("t", 1, numbered(0, 100)...)
	if a := f.search(`,"limit":2`); !slices.Equal(a.values(), []string{`{"n":99}`, `{"n":98}`}) || a.Older != 98 {
		t.Errorf("%+v", a)
	}
}

func TestBadSearches(t *testing.T) {
	f := badInputFixture(t)
	for members, part := range map[string]string{
		`"order":"up"`: "order", `"limit":1001`: "limit", `"value_bytes":0`: "value_bytes",
		`"to_offsets":{"x":1}`: "to_offsets", `"filter":[{"part":"time","op":"exists"}]`: "filter[0].part",
		`"filter":[{"header":"","op":"exists"}]`:              "filter[0].header",
		`"filter":[{"part":"key","field":"a","op":"exists"}]`: "one of",
		`"decode":{"type":"avro","schema_id":9}`:              "no schema 9",
	} {
		f.refused("POST", "/broker/search", `{"topic":"t",`+members+`}`).want(t, members, 400, "bad_query", part)
	}
	f.refused("POST", "/broker/search", `{"topic":"t","from_offsets":{"2":0}}`).
		want(t, "a partition too many", 404, "unknown_partition", "2 partitions")
}
