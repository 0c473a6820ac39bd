package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestParseUint(t *testing.T) {
	for _, tt := range []struct {
		text string
		max  uint64
		want uint64
		ok   bool
	}{
		{"0", 0, 0, true},
		{"007", 7, 7, true},
		{"8", 7, 0, false},
		{"9223372036854775807", 1<<63 - 1, 1<<63 - 1, true},
		{"9223372036854775808", 1<<63 - 1, 0, false},
		{"9999999999999999999", 1<<63 - 1, 0, false},
		{"18446744073709551617", 1<<64 - 1, 0, false},
		{"", 9, 0, false},
		{"-1", 9, 0, false},
		{"+1", 9, 0, false},
		{" 1", 9, 0, false},
		{"1 ", 9, 0, false},
		{"1.0", 9, 0, false},
		{"1e0", 9, 0, false},
		{"0x1", 9, 0, false},
		{"١", 9, 0, false},
		{"/", 9, 0, false},
		{":", 9, 0, false},
	} {
		if got, ok := parseUint([]byte(tt.text), tt.max); ok != tt.ok || (ok && got != tt.want) {
			t.Errorf("%q up to %d: %d, %v", tt.text, tt.max, got, ok)
		}
	}
}

func TestTimesAsTheyAreWritten(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for i, tt := range []struct {
		query, member string
		delayMs       float64
	}{
		{"&delay_ms=1500.0", "", 1500},
		{"&delay_ms=2d", "", 2 * 86_400_000},
		{"&delay_ms=-12.5", "", 0},
		{"&ts_ms=1000.2&deliver_at_ms=2999.9", "", 2000},
		{"", `,"ts_ms":1e3,"deliver_at_ms":2500.0`, 1500},
		{"", `,"delay_ms":-5`, 0},
	} {
		f.expect(200, "POST", envelopesPath+tt.query, `{"value":1`+tt.member+"}")
		page := f.expect(200, "GET", fmt.Sprint("/broker/consume/t/g/0?max_bytes=1Mi&wait_ms=1s&offset=", i), "")
		m := page["messages"].([]any)[0].(map[string]any)
		due, _ := m["deliver_at_ms"].(float64)
		if got := max(0, due-m["ts_ms"].(float64)); got < tt.delayMs || got > tt.delayMs+60_000 {
			t.Errorf("%+v: %v", tt, m)
		}
	}
	for query, want := range map[string]string{
		"delay_ms=367d": "want 0 to 31622400000 milliseconds", "timeout_ms=1us": "or with ms, s, m",
		"deliver_at_ms=2d": "want a Unix time", "route=hash": "want key", "delay_ms=-": "want 0 to",
	} {
		if m := f.expect(400, "POST", envelopesPath+"&"+query, ""); !strings.Contains(m["message"].(string), want) {
			t.Errorf("%s: %v", query, m)
		}
	}
}

func TestUnitsInPlainCalls(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	got := f.expect(200, "POST", "/broker/retention", `{"topic":"t","ttl_ms":"2d","max_bytes":"512Mi"}`)
	if got["ttl_ms"] != 172_800_000.0 || got["max_bytes"] != float64(512<<20) {
		t.Error(got)
	}
	f.expect(400, "POST", "/broker/retention", `{"topic":"t","ttl_ms":"1us"}`)
	f.expect(400, "POST", "/broker/topics/t/produce-ndjson?envelope=1", `{"value":1,"deliver_at_ms":"2d"}`)
	_, text, _ := f.raw("GET", "/broker/topics/t?from_ts_ms=1500.0", "")
	if !strings.Contains(string(text), "offset_at_time") {
		t.Errorf("%s", text)
	}
}

func TestAnUnknownUnitIsExplained(t *testing.T) {
	f := newFixture(t, "auto")
	for member, want := range map[string]string{`"ttl_ms":"2 days"`: "d or w", `"max_bytes":"512m"`: "KiB"} {
		got := f.expect(400, "POST", "/broker/retention", `{"topic":"t",`+member+`}`)
		if !strings.Contains(got["message"].(string), want) {
			t.Error(got)
		}
	}
}

func TestEveryParameterHasARowAndARoute(t *testing.T) {
	for p := pUnknown + 1; p < paramCount; p++ {
		row := paramTable[p]
		if row.names == "" || row.form.read == nil || row.form.want == "" {
			t.Errorf("parameter %d has no complete row", p)
		}
		for name := range strings.FieldsSeq(row.names) {
			for _, r := range routes {
				if got := r.params.named([]byte(name)); r.params.has(p) && got != p {
					t.Errorf("%s: %s is parameter %d, want %d", r.path, name, got, p)
				}
			}
			// Only parseQuery knows that a name can mean two things.
			if got := paramOf([]byte(name)); got != p && p != pRowFormat {
				t.Errorf("%s is parameter %d, want %d", name, got, p)
			}
		}
		if !slices.ContainsFunc(routes, func(r route) bool { return r.params.has(p) }) {
			t.Errorf("no route accepts %s", row.names)
		}
	}
}

func BenchmarkParseQuery(b *testing.B) {
	for _, query := range []string{"partition=0", "key=user-7&idempotency_key=order-1&timeout_ms=500&concern=async"} {
		b.Run(fmt.Sprint(strings.Count(query, "=")), func(b *testing.B) {
			s := new(scratch)
			a := new(args)
			text := []byte(query)
			b.ReportAllocs()
			for b.Loop() {
				a.set = noParams
				if err := s.parseQuery(a, text, produceParams); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
