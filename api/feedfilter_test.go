package api

import (
	"strings"
	"testing"

	"ayder/api/wire"
	"ayder/test/testkit"
)

// firstData reads a feed up to its first event.
func (s *live) firstData() string {
	for {
		e, err := s.next()
		if err != nil {
			s.t.Fatal(err)
		}
		if data := decodeFeedLine(s.t, []byte(e.data)).Data; data != nil {
			return string(data)
		}
	}
}

func TestFeedFiltersByType(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		put := func(kind string) { f.putOne("t", 0, kind, "X-Ayder-H-ce_type", kind) }
		put("a")
		put("B")
		f.put(0, "plain")
		first, last := feedPath("t", "1-1", 0, "_first"), feedPath("t", "1-1", 0, "_last")
		for query, want := range map[string]string{
			"&event-types=A;b": `"a""B"`, "&event-types=ayder.message": `"plain"`, "&event-types=none": "",
			"&skip-event-types=a%3Bc": `"B""plain"`, "&event-types=": `"a""B""plain"`,
		} {
			events, cursor := f.fetch(first + query)
			got := ""
			for _, e := range events {
				got += string(e.Data)
			}
			if got != want || withoutHistories(cursor) != "1-0-3" {
				t.Errorf("%s: %s up to %s", query, got, cursor)
			}
		}
		all, some := f.follow(last+"&stream=y", wire.LinesType), f.follow(last+"&stream=y&event-types=c", "*/*")
		f.wantWoken(first+"&event-types=c", `"data":"c"`, func() { put("a"); put("c") })
		if a, c := all.firstData(), some.firstData(); a != `"a"` || c != `"c"` {
			t.Error(a, c)
		}
	})
}

// A page ends after a long run of unwanted events, with a cursor that has moved on.
func TestFeedFilterBoundsItsSearch(t *testing.T) {
	testkit.Bulky(t)
	f := newFixture(t, "auto")
	f.create(1)
	f.call("POST", "/broker/topics/t/produce-ndjson", strings.Repeat("1\n", 300_000))
	f.putOne("t", 0, "rare", "X-Ayder-H-ce_type", "rare")
	path := feedPath("t", "1-1", 0, "_first") + "&event-types=rare"
	if events, cursor := f.fetch(path); len(events) != 0 || cursor == "1-0-0" {
		t.Error(len(events), cursor)
	}
	if events, _ := f.fetch(path + "&wait_ms=30000"); len(events) != 1 {
		t.Error(len(events))
	}
	if got := f.follow(path+"&stream=y", wire.LinesType).firstData(); got != `"rare"` {
		t.Error(got)
	}
}
