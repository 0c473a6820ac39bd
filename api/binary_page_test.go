package api

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"ayder/api/wire"
)

// binaryPage reads a page as docs/openapi.yaml describes it, and returns it as JSON with encoding=b64 would be.
func (f *fixture) binaryPage(path string) (page map[string]any, size int) {
	f.t.Helper()
	status, body, header := f.raw("GET", path, "", "Accept", wire.PageType+", application/json;q=0.9")
	if status != 200 || header.Get("Content-Type") != wire.PageType {
		f.t.Fatalf("%s: %d %v %.200s", path, status, header, body)
	}
	le := binary.LittleEndian
	count, data := int(le.Uint32(body)), body[8:]
	rows := data[le.Uint32(body[4:]):]
	decode := func(text []byte, into *map[string]any) {
		if err := json.Unmarshal(text, into); err != nil {
			f.t.Fatalf("%s: %q: %v", path, text, err)
		}
	}
	cut := func(length []byte) (part []byte) {
		part, data = data[:le.Uint32(length)], data[le.Uint32(length):]
		return part
	}
	decode(rows[32*count:], &page)
	messages := []any{}
	for i := range count {
		row := rows[32*i:]
		m := map[string]any{"offset": float64(le.Uint64(row)), "ts_ms": float64(le.Uint64(row[8:])), "key_b64": nil}
		key := cut(row[16:])
		if row[28]&1 != 0 {
			m["key_b64"] = base64.StdEncoding.EncodeToString(key)
		}
		m["value_b64"] = base64.StdEncoding.EncodeToString(cut(row[20:]))
		if row[28]&2 != 0 {
			m["value_b64"], m["null"] = nil, true
		}
		if extra := cut(row[24:]); len(extra) > 0 {
			decode(extra, &m)
		}
		m["partition"] = 0.0
		messages = append(messages, m)
	}
	page["messages"] = messages
	partitions, _ := page["partitions"].([]any)
	for _, p := range partitions {
		entry := p.(map[string]any)
		for range int(entry["count"].(float64)) {
			m := messages[0].(map[string]any)
			m["topic"], m["partition"] = entry["topic"], entry["partition"]
			messages = messages[1:]
		}
		delete(entry, "count")
	}
	return page, len(body)
}

func TestBinaryPagesSayWhatJSONSays(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.produceEnveloped("t", 0, `{"value":""}`, `{"key":"","value_b64":"/wA="}`,
			`{"key":"k","value":null,"null":true}`, `{"value":"v","headers":{"a":"b"}}`,
			`{"value":"`+strings.Repeat("v", 2*loopRenderBytes)+`"}`)
		f.expect(200, "POST", "/broker/topics/t/produce?partition=1&delay_ms=1", "later")
		f.join("g", "a", "t")
		for _, path := range []string{
			"/broker/consume/t/g/0?limit=4", "/broker/consume/t/g/0?limit=9", "/broker/consume/t/g/0?offset=latest",
			"/broker/consume/t/g/0?key=k", "/broker/groups/g/poll?member=a&limit=4", "/broker/groups/g/poll?member=a",
		} {
			got, _ := f.binaryPage(path)
			if strings.Contains(path, "poll") {
				f.binaryPage(path) // Polls begin with each partition in turn.
			}
			if want := f.expect(200, "GET", path+"&encoding=b64", ""); !reflect.DeepEqual(got, want) {
				t.Errorf("%s:\n%.2000s\nwant\n%.2000s", path, fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	})
}

func TestBinaryPagesKeepTheirLimits(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.create(1)
	lines := strings.Repeat("12345\n", binaryLimitMax+1)
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=0", lines)
	f.join("g", "a", "t")
	for _, path := range []string{"/broker/consume/t/g/0?offset=0", "/broker/groups/g/poll?member=a"} {
		for more, want := range map[string]float64{"": consumeLimit, "&limit=99999": binaryLimitMax} {
			if page, _ := f.binaryPage(path + more); page["count"] != want || page["truncated"] != true {
				t.Errorf("%s%s has %v messages, want %v", path, more, page["count"], want)
			}
		}
		if _, size := f.binaryPage(path + "&limit=99999&max_bytes=100000"); size > 100_500 || size < 99_000 {
			t.Errorf("%s has %d bytes, want about 100000", path, size)
		}
	}
	_, _, header := f.raw("GET", "/broker/consume/t/g/0", "")
	tag := header.Get("ETag")
	status, _, _ := f.raw("GET", "/broker/consume/t/g/0", "", "Accept", wire.PageType, "If-None-Match", tag)
	if status != 200 {
		t.Errorf("with the tag of the JSON page: %d", status)
	}
	f.expect(200, "GET", "/broker/consume/t/g", "", "Accept", wire.PageType) // A whole topic has no such form.
}
