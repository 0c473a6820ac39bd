package api

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/test/testkit"
)

const wholeTopic = "/broker/consume/t/g?"

type topicPage struct {
	Messages    []struct{ Value string }
	NextOffsets map[int]int `json:"next_offsets"`
	Cursor      string
	Truncated   bool
	Role        string
}

func (p topicPage) values() (all string) {
	for _, m := range p.Messages {
		all += m.Value
	}
	return all
}

func (f *fixture) topicPage(query string) (p topicPage) {
	f.t.Helper()
	f.decode(&p, "GET", wholeTopic+query, "")
	return p
}

func (f *fixture) wantTopic(query, want string) topicPage {
	f.t.Helper()
	p := f.topicPage(query)
	if p.values() != want {
		f.t.Errorf("%s: %q, want %q", query, p.values(), want)
	}
	return p
}

func (f *fixture) putTimed(partition, timeMs int, value string) {
	f.t.Helper()
	path := fmt.Sprintf("/broker/topics/t/produce?partition=%d&ts_ms=%d", partition, timeMs)
	f.expect(200, "POST", path, value)
}

// wantWoken checks that a request waits, and that its answer has want in it after wake.
func (f *fixture) wantWoken(path, want string, wake func()) {
	f.t.Helper()
	c, r := f.dial()
	fmt.Fprint(c, get(path+"&wait_ms=30000"))
	f.awaitWaiting(1)
	wake()
	if _, body := answer(f.t, r, "GET"); !strings.Contains(body, want) {
		f.t.Errorf("%s: %s, want %s", path, body, want)
	}
}

// Wherever pages end, together they are every message once, in time order.
func TestWholeTopicInTimeOrder(t *testing.T) {
	testkit.Slow(t)
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(6)
		random := rand.New(rand.NewPCG(1, 2))
		want := ""
		bodies := [5]string{}
		for i := range 120 {
			value := fmt.Sprint(i, strings.Repeat(`"`, 1+random.IntN(90)))
			bodies[random.IntN(1+random.IntN(5))] += fmt.Sprintf("{\"value\":%q,\"ts_ms\":%d}\n", value, i+1)
			want += value
		}
		for p, body := range bodies {
			f.call("POST", fmt.Sprint("/broker/topics/t/produce-ndjson?envelope=1&partition=", p), body)
		}
		for _, cold := range []bool{false, true} {
			f.log.Set(func(m *memLog) { m.Cold = cold })
			sizes := map[string]int{"limit=7": 7, "limit=999": 120, "max_bytes=1": 1, "max_bytes=900": 14}
			for query, most := range sizes {
				p := f.topicPage(query)
				got := p.values()
				for ; p.Truncated; got += p.values() {
					if p = f.topicPage(query + "&cursor=" + p.Cursor); len(p.Messages) == 0 || len(p.Messages) > most {
						t.Fatalf("%s: %d messages", query, len(p.Messages))
					}
				}
				if got != want {
					t.Errorf("%s, cold %v: %s", query, cold, got)
				}
			}
		}
		f.log.Set(func(m *memLog) { m.Damage = errors.New("rotten") })
		if _, m := f.call("GET", wholeTopic, ""); m["error"] != "storage_damaged" {
			t.Error(m)
		}
	})
}

func TestWholeTopicBeginsWhereAsked(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		f.putTimed(2, 10, "a")
		f.putTimed(0, 20, "b")
		f.putTimed(1, 30, "c")
		f.putTimed(1, 5, "d") // stays after c
		f.call("POST", "/broker/commit", `{"topic":"t","group":"g","partition":1,"offset":1}`)
		f.wantTopic("", "dab")
		f.wantTopic("offset=0", "abcd")
		f.wantTopic("offset=latest&wait_ms=1", "")
		f.wantTopic("from_ts_ms=31&wait_ms=20", "")
		f.wantTopic("from_ts_ms=21&cursor="+f.wantTopic("from_ts_ms=21&limit=1", "c").Cursor, "d")
		p := f.wantTopic("offset=earliest&limit=1", "a")
		if fmt.Sprint(p.NextOffsets) != "map[0:0 1:0 2:1]" {
			t.Error(p.NextOffsets)
		}

		f.call("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
		ahead := page.TopicCursor{Topic: 1, Offsets: []uint64{0, 9, 1}}.String()
		for _, cursor := range []string{p.Cursor, ahead} {
			status, m := f.call("GET", wholeTopic+"cursor="+cursor, "")
			if status != 410 {
				t.Fatal(status, m)
			}
			f.wantTopic(fmt.Sprint("cursor=", m["earliest_cursor"]), "db")
		}
		f.refused("GET", wholeTopic+"cursor="+p.Cursor[:4], "").want(t, "cut", 400, "bad_cursor", "truncated")
		f.refused("GET", wholeTopic+"offset=3", "").want(t, "offset", 400, "bad_parameter", "one partition")
		f.refused("GET", wholeTopic+"wait_ms=1", "", "Accept", wire.EventsType).
			want(t, "stream", 400, "bad_parameter", "wait_ms")
		f.call("DELETE", "/broker/topics/t", "")
		f.create(3)
		f.refused("GET", wholeTopic+"cursor="+p.Cursor, "").want(t, "anew", 410, "cursor_gone", "another topic")
	})
}

func TestWholeTopicReportsLossInANewPartition(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	cursor := "cursor=" + f.topicPage("").Cursor
	f.call("POST", "/broker/topics/t/partitions", `{"partitions":2}`)
	f.put(1, "a", "b")
	f.call("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
	status, m := f.call("GET", wholeTopic+cursor, "")
	if status != 410 {
		t.Fatal(status, m)
	}
	f.wantTopic(fmt.Sprint("cursor=", m["earliest_cursor"]), "b")
}

func TestWholeTopicWaits(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		for p := range 3 {
			f.wantWoken(wholeTopic+"offset=latest", `"count":1`, func() { f.put(p, "x") })
		}
		cursor := "cursor=" + f.topicPage("").Cursor
		f.wantWoken(wholeTopic+cursor, "grown", func() {
			f.call("POST", "/broker/topics/t/partitions", `{"partitions":4}`)
			f.put(3, "grown")
		})
		f.wantTopic(cursor, "grown")
		f.wantWoken(wholeTopic+"offset=latest", "unknown_topic", func() { f.call("DELETE", "/broker/topics/t", "") })
		f.awaitNoSubscriptions()
	})
}

func TestWholeTopicInACluster(t *testing.T) {
	f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	f.lead()
	f.create(2)
	f.call("POST", "/broker/topics", `{"name":"r","partitions":2,"mode":"rocket"}`)
	f.put(1, "a")
	cursor := func(offsets ...uint64) string {
		return "cursor=" + page.TopicCursor{Topic: 1, Offsets: offsets}.String()
	}

	// Another node may already have shown what is in flight here.
	f.rep.with(func() { f.rep.manual = true })
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce?partition=0", "b"))
	waitFor(t, "the proposal", func() bool { return f.rep.proposed() > 0 })
	events, eventsReader := f.dial()
	fmt.Fprint(events, strings.TrimSuffix(get("/broker/consume/t/g/0?limit=1"), "\r\n"),
		"Accept: text/event-stream\r\nLast-Event-ID: 0\r\n\r\n")
	f.wantTopic(cursor(1, 0), "a")
	f.rep.with(func() { f.rep.manual = false })
	f.commit(-1)
	answer(t, r, "POST")
	f.put(0, "c")
	if _, body := answer(t, eventsReader, "GET"); !strings.Contains(body, `"value":"c"`) {
		t.Error(body)
	}

	f.depose("n2")
	f.broker.EndTerm()
	if p := f.wantTopic(cursor(9, 0), "a"); p.Role != "follower" || p.NextOffsets[0] != 9 {
		t.Errorf("%+v", p)
	}
	for _, path := range []string{wholeTopic + cursor(0, 0, 0), "/broker/consume/r/g"} {
		if s := f.tryFollow(path, wire.JSONType); s.resp.StatusCode != 307 {
			t.Error(path, s.resp.Status)
		}
	}
}

func TestFeedWithSeveralCursors(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		f.putTimed(2, 1, "a")
		f.putTimed(1, 2, "not asked for")
		f.putTimed(0, 3, "b")
		f.putTimed(2, 4, "c")
		const path = "/feed/t?n=3&cursor2=_first&"
		_, text, h := f.raw("GET", path+"cursor0=1-0-0&pagesizehint=2", "")
		if h.Get("Content-Type") != feedV1Type || withoutHistories(text) != `{"partition":2,"data":"a"}
{"partition":0,"data":"b"}
{"partition":0,"cursor":"1-0-1"}
{"partition":2,"cursor":"1-2-1"}
` {
			t.Errorf("%v\n%s", h, text)
		}
		f.wantWoken("/feed/t?n=3&cursor0=_last&cursor1=_last&event-types=x", "wanted", func() {
			f.put(0, "filtered out")
			f.putOne("t", 1, "wanted", "X-Ayder-H-ce_type", "x")
		})
		for query, code := range map[string]string{
			"cursor2=_last": "repeated_parameter", "cursor3=_first": "unknown_partition",
			"cursor0=1-1-0": "bad_cursor", "cursor0=1-0-9": "cursor_gone",
		} {
			if _, m := f.call("GET", path+query, ""); m["error"] != code {
				t.Error(query, m)
			}
		}
	})
}
