package api

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"ayder/api/page"
	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/test/testkit"
)

// values reads messages, which must have these values, and returns the last id.
func (s *live) values(want ...string) (id string) {
	s.t.Helper()
	for _, value := range want {
		var m struct{ Value string }
		e, err := s.next()
		id = e.id
		if err != nil || json.Unmarshal([]byte(e.data), &m) != nil || m.Value != value {
			s.t.Fatalf("instead of %.20q: %.200s %v", value, e.data, err)
		}
	}
	return id
}

func (f *fixture) resumeTopic(id string) *live {
	f.t.Helper()
	return f.follow(wholeTopic+"offset=latest", wire.EventsType, "Last-Event-ID", id)
}

func TestTopicStreamResumesAfterEveryEvent(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		all := []string{"a", "b", strings.Repeat("c", ownChunkBytesMax), "d", "e"}
		for i, value := range all {
			f.putTimed(i*2%3, i+1, value)
		}
		for _, cold := range []bool{false, true} {
			f.log.Set(func(m *memLog) { m.Cold = cold })
			s := f.follow(wholeTopic+"limit=4", wire.EventsType)
			for i, value := range all[:4] {
				f.resumeTopic(s.values(value)).values(all[i+1:]...)
			}
			s.ended("")
			f.follow(wholeTopic, wire.LinesType).values(all...)
			f.wantTopic("cursor="+f.follow(wholeTopic+"from_ts_ms=4", wire.EventsType).values("d"), "e")
		}
	})
}

func TestTopicStreamSaysOnceThatItIsSynced(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(3)
		synced := func(s *live) {
			t.Helper()
			if e, err := s.next(); err != nil || e.name != "synced" {
				t.Fatalf("%+v %v", e, err)
			}
		}
		synced(f.follow(wholeTopic+"synced=true", wire.EventsType))
		all := []string{"a", strings.Repeat("b", ownChunkBytesMax), "c"}
		for i, value := range all {
			f.putTimed(i, i+1, value)
		}
		f.log.Set(func(m *memLog) { m.Cold = true })
		s := f.follow(wholeTopic+"synced=true", wire.EventsType)
		s.values(all...)
		synced(s)
		for _, value := range []string{"d", "e"} {
			f.putTimed(1, 9, value)
			s.values(value)
		}
	})
}

func TestTopicStreamOutlastsChangesOfTheTopic(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		s := f.follow(wholeTopic, wire.EventsType)
		f.putTimed(1, 1, "a")
		id := s.values("a")
		f.call("POST", "/broker/topics/t/partitions", `{"partitions":3}`)
		f.putTimed(0, 2, "b")
		s.values("b")
		f.putTimed(2, 3, "c")
		s.values("c")
		f.resumeTopic(id).values("b", "c")

		f.call("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
		for id, want := range map[string][2]string{
			id: {problem.ReasonDeleted, "c"},
			page.TopicCursor{Topic: 1, Offsets: []uint64{1, 1, 9}}.String(): {problem.ReasonRestored, "c"},
			page.TopicCursor{Topic: 9, Offsets: []uint64{1}}.String():       {problem.ReasonRestored, "a"},
		} {
			again := f.resumeTopic(id)
			if e, err := again.next(); e.name != "reset" || !strings.Contains(e.data, want[0]) {
				t.Fatal(want, e, err)
			}
			again.values(want[1])
		}
		f.refused("GET", wholeTopic, "", "Accept", wire.EventsType, "Last-Event-ID", "7").
			want(t, "an offset", 400, "bad_cursor", "cursor")
		f.call("DELETE", "/broker/topics/t", "")
		s.ended("unknown_topic")
		f.awaitNoSubscriptions()
		f.create(1)
		f.putTimed(0, 1, "anew")
		anew := f.resumeTopic(id)
		if e, err := anew.next(); e.name != "reset" || !strings.Contains(e.data, problem.ReasonRecreated) {
			t.Fatal(e, err)
		}
		anew.values("anew")
	})
}

// The ids alone are far more than the sockets hold.
func TestTopicStreamOfManyPartitionsWaitsForItsReader(t *testing.T) {
	testkit.Slow(t)
	const count = 20_000
	f := newFixture(t, "auto")
	f.create(1024)
	var body strings.Builder
	for i := range count {
		fmt.Fprintf(&body, "{\"key\":\"%d\",\"value\":\"\"}\n", i)
	}
	f.expect(200, "POST", "/broker/topics/t/produce-ndjson?envelope=1&route=key", body.String())
	stalled, s := f.follow(wholeTopic, wire.EventsType), f.follow(wholeTopic, wire.EventsType)
	seen := map[string]bool{}
	for len(seen) < count {
		e, err := s.next()
		if err != nil || e.name != "" || seen[e.data] {
			t.Fatal(len(seen), e.data, err)
		}
		seen[e.data] = true
		if len(seen) == count-100 {
			s = f.resumeTopic(e.id)
		}
	}
	var sent uint64
	for _, l := range f.server.loops {
		sent += l.counters.MessagesConsumed.Load()
	}
	if sent > count+count/2 {
		t.Errorf("%d messages were rendered for a client that reads nothing", sent-count)
	}
	stalled.values("")
}

func TestConsumeFilters(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		const produce = "/broker/topics/t/produce?partition=1"
		f.call("POST", produce, strings.Repeat("x", ownChunkBytesMax))
		f.call("POST", produce+"&key=u/1", "a")
		f.call("POST", produce+"&key=u/12", "b", "X-Ayder-H-At", "1:2")
		f.call("POST", produce+"&key=", "c", "X-Ayder-H-At", "1")
		f.call("POST", produce+"&key=v", "d", "X-Ayder-H-At", "1:2")
		for _, path := range []string{wholeTopic, "/broker/consume/t/g/1?"} {
			for filter, want := range map[string]string{
				"key=u/1": "a", "key=": "c", "key_prefix=u%2F": "ab", "header=AT:1:2": "bd",
				"header=at:1:2&key_prefix=v": "d", "key=none": "",
			} {
				var p topicPage
				f.decode(&p, "GET", path+filter+"&limit=2", "")
				if p.values() != want {
					t.Errorf("%s%s: %.20q", path, filter, p.values())
				}
				for _, accept := range streamTypes {
					f.follow(path+filter, accept).values(strings.Split(want, "")...)
				}
			}
			f.wantWoken(path+"offset=latest&key=w", "wanted", func() {
				f.put(1, "other")
				f.call("POST", produce+"&key=w", "wanted")
			})
			f.refused("GET", path+"header=at", "").want(t, "header", 400, "bad_parameter", "name:value")
			f.refused("GET", path+"key_prefix=", "").want(t, "prefix", 400, "bad_parameter", "key_prefix")
		}
	})
}

func TestWholeTopicFilterBoundsItsSearch(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	for i := range 4 {
		path := fmt.Sprint("/broker/topics/t/produce-ndjson?partition=", i%2)
		f.expect(200, "POST", path, strings.Repeat("1\n", 80_000))
	}
	f.call("POST", "/broker/topics/t/produce?key=k", "a")
	p := f.wantTopic("key=k", "")
	if !p.Truncated || f.wantTopic("key=k&cursor="+p.Cursor, "a").Truncated {
		t.Errorf("%+v", p)
	}
	f.follow(wholeTopic+"key=k", wire.EventsType).values("a")
}

func TestHeartbeatMovesTheIDPastFilteredMessages(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 1 })
	f.create(1)
	f.put(0, "a", "b")
	for path, want := range map[string]string{
		"/broker/consume/t/g/0?": "id:1-0-2\n",
		wholeTopic:               "id: " + page.TopicCursor{Topic: 1, Offsets: []uint64{2}}.String() + "\n",
	} {
		s, l := f.follow(path+"key=k", wire.EventsType), f.server.loops[0]
		l.net.Post(func() {
			l.endStreams(func(s *eventStream) bool {
				s.heartbeat(l)
				return true
			})
		})
		if text, err := io.ReadAll(s.r); !strings.Contains(withoutHistories(text), want) {
			t.Errorf("%s: %q %v", path, text, err)
		}
	}
}

// One message wakes every filtered long poll of its topic, and they may be more than can wait for the disk.
func TestWholeTopicFilterPassesNewMessagesWithoutAWorker(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.put(0, "other")
	f.occupyReaders()
	f.expect(200, "GET", wholeTopic+"key=k", "")
	f.wantWoken(wholeTopic+"key=k", "wanted", func() {
		f.put(1, "other")
		f.call("POST", "/broker/topics/t/produce?key=k", "wanted")
	})
}

func TestTopicStreamCrossesHoles(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	f.put(0, strings.Repeat("gone", mib), "a")
	f.put(1, "gone", "b")
	f.expect(200, "POST", compactT, compactOn)
	free := f.fillMemory(0)
	s := f.follow(wholeTopic, wire.EventsType)
	f.awaitMemoryWaiters(1)
	f.compactAway("gone")
	free()
	id := s.values("a", "b")
	f.expect(200, "POST", "/broker/topics/t/produce?key=k", "c")
	s.values("c")
	f.resumeTopic(id).values("c")
}
