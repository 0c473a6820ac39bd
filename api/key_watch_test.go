package api

import (
	"bufio"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/internal/record"
	"ayder/test/testkit"
)

const firstPartition = "/broker/consume/t/g/0?"

var consumePaths = []string{wholeTopic, firstPartition}

func (f *fixture) putKeyed(partition int, key, value string) {
	f.t.Helper()
	f.expect(200, "POST", fmt.Sprintf("/broker/topics/t/produce?partition=%d&key=%s", partition, key), value)
}

// putOthers appends messages that nobody wants, in one batch.
func (f *fixture) putOthers(partition, count int) {
	f.t.Helper()
	path := fmt.Sprint("/broker/topics/t/produce-ndjson?key=other&partition=", partition)
	f.expect(200, "POST", path, strings.Repeat("0\n", count))
}

// awaitScans waits until every loop has looked at the keys of all messages, and has notified those who want them.
func (f *fixture) awaitScans() {
	f.t.Helper()
	waitFor(f.t, "the scans of keys", func() bool {
		done := true
		f.onLoops(func(l *loop) {
			done = done && !l.keyWatches.Busy()
		})
		return done
	})
}

func (f *fixture) followEach(query string) (all []*live) {
	f.t.Helper()
	for _, path := range consumePaths {
		all = append(all, f.follow(path+query, wire.EventsType))
	}
	f.awaitLoops()
	return all
}

var eventID = regexp.MustCompile(`(?m)^id: ?(.*)$`)

// lastID reads the stream to its end.
func (s *live) lastID() string {
	s.t.Helper()
	text, err := io.ReadAll(s.r)
	ids := eventID.FindAllSubmatch(text, -1)
	if err != nil || ids == nil {
		s.t.Fatalf("%q: %v", text, err)
	}
	return string(ids[len(ids)-1][1])
}

// countingReader adds up how many offsets it is asked for.
type countingReader struct {
	broker.Reader
	offsets *atomic.Uint64
}

func (r countingReader) Read(
	s record.Stream, offset, end uint64, block bool, visit func(record.Section) bool,
) (uint64, error) {
	r.offsets.Add(end - offset)
	return r.Reader.Read(s, offset, end, block, visit)
}

func newCountingFixture(t *testing.T) (*fixture, *atomic.Uint64) {
	offsets := new(atomic.Uint64)
	return newFixture(t, "auto", func(o *settings) {
		newReader := o.NewReader
		o.NewReader = func() broker.Reader { return countingReader{newReader(), offsets} }
	}), offsets
}

func TestAMessageIsReadOnlyForThoseWhoWantItsKey(t *testing.T) {
	f, offsets := newCountingFixture(t)
	f.create(2)
	ann := f.follow(firstPartition+"key=ann", wire.EventsType)
	const others = 100
	check := func() {
		t.Helper()
		offsets.Store(0)
		body := strings.Repeat(`{"key":"other","value":""}`+"\n", others/2)
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?envelope=1&partition=0",
			body+`{"key":"ann","value":"a"}`+"\n"+body)
		ann.values("a")
		f.awaitScans()
		if got := offsets.Load(); got != others+2 {
			t.Errorf("%d messages were read: want each once by the loop, and one by its stream", got)
		}
	}
	check()

	var polls []*bufio.Reader
	filters := []string{"key=bob", "any_key=bob&any_key=all", "key_prefix=bo", "key=bob&from_ts_ms=1"}
	for _, filter := range filters {
		for _, path := range consumePaths {
			defer f.follow(path+filter, wire.EventsType).values("b")
			c, r := f.dial()
			fmt.Fprint(c, get(path+filter+"&wait_ms=30000"))
			polls = append(polls, r)
		}
	}
	f.awaitWaiting(len(polls))
	waitFor(t, "the streams have read what was there", func() bool {
		busy := false
		f.eachStream(func(s *eventStream) { busy = busy || s.busy })
		return !busy
	})
	check()

	offsets.Store(0)
	f.putKeyed(0, "bob", "b")
	for _, r := range polls {
		if _, body := answer(t, r, "GET"); !strings.Contains(body, `"value":"b"`) {
			t.Error(body)
		}
	}
	if got := offsets.Load(); got >= others {
		t.Errorf("%d messages were read: somebody has read those that it slept through", got)
	}
}

func TestSeveralKeys(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		const filter = "any_key=team%2C1&any_key=ann&any_key=all&any_key=ann"
		streams := f.followEach(filter)
		for _, key := range []string{"ann", "bob", "", "team,1", "team", "all", "an"} {
			f.putKeyed(0, key, key+";")
		}
		for _, s := range append(streams, f.followEach(filter)...) {
			s.values("ann;", "team,1;", "all;")
		}
		f.wantTopic(filter, "ann;team,1;all;")
		f.wantTopic(filter+"&key_prefix=a", "ann;all;")
		f.wantTopic("key=ann&any_key=bob", "")
		f.wantTopic(strings.Repeat("&any_key=bob", anyKeysMax)[1:], "bob;")
		f.refused("GET", wholeTopic+strings.Repeat("&any_key=a", anyKeysMax+1)[1:], "").
			want(t, "too many", 400, "bad_parameter", "at most 100 times")
	})
}

func TestRetentionTakesNothingFromASleepingStream(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		woken, ended := f.followEach("key=ann"), f.followEach("key=bob")
		for partition := range 2 {
			f.putOthers(partition, 3)
			f.awaitScans()
			f.expect(200, "POST", "/broker/delete-before",
				fmt.Sprintf(`{"topic":"t","partition":%d,"before_offset":3}`, partition))
		}
		f.putKeyed(0, "ann", "a")
		woken[1].values("a")
		afterEvent := woken[0].values("a")
		f.onLoops(func(l *loop) { l.endStreams(everyStream) })

		f.putKeyed(0, "bob", "b")
		f.follow(wholeTopic+"key=bob", wire.EventsType, "Last-Event-ID", afterEvent).values("b")
		for i, path := range consumePaths {
			f.follow(path+"key=bob", wire.EventsType, "Last-Event-ID", ended[i].lastID()).values("b")
		}
	})
}

func TestAFilteredLongPollIsToldOnlyOfWhatItHasMissed(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		deleteBefore := func(offset int) {
			f.expect(200, "POST", "/broker/delete-before",
				fmt.Sprintf(`{"topic":"t","partition":0,"before_offset":%d}`, offset))
		}
		f.putOthers(0, 2)
		for group, offset := range map[string]int{"behind": 1, "g": 2} {
			f.must("POST", "/broker/commit",
				fmt.Sprintf(`{"topic":"t","group":%q,"partition":0,"offset":%d}`, group, offset))
		}
		deleteBefore(2)
		polls := map[string]*bufio.Reader{}
		for _, path := range []string{"g/0?offset=2&", "g/0?", "g?", "behind/0?", "behind?"} {
			for _, filter := range []string{"key=ann", "header=for:ann"} {
				c, r := f.dial()
				fmt.Fprint(c, get("/broker/consume/t/"+path+filter+"&wait_ms=30000"))
				polls[path+filter] = r
			}
		}
		f.awaitWaiting(len(polls))
		f.putOthers(0, 3)
		f.awaitScans()
		waitFor(t, "those without keys have passed the messages", func() bool {
			passed := 0
			f.onLoops(func(l *loop) {
				for lp := range l.longPolls.waiting {
					read := &lp.wait.read
					if read.at.offset == 5 || (read.merge != nil && read.merge.positions[0].first == 5) {
						passed++
					}
				}
			})
			return passed >= len(polls)/2
		})
		deleteBefore(5)
		f.expect(200, "POST", "/broker/topics/t/produce?key=ann", "a", "X-Ayder-H-For", "ann")
		for query, r := range polls {
			_, body := answer(t, r, "GET")
			told, missed := strings.Contains(body, `"deleted"`), strings.HasPrefix(query, "behind")
			if told != missed || !strings.Contains(body, `"value":"a"`) {
				t.Errorf("%s: %s", query, body)
			}
		}
	})
}

func TestHeartbeatMovesTheIDOfASleepingStream(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	streams := f.followEach("key=ann")
	f.putOthers(0, 3)
	f.awaitScans()
	f.eachStream(func(s *eventStream) {
		s.heartbeat(s.conn.loop)
		s.end()
	})
	for i, path := range consumePaths {
		id := streams[i].lastID()
		f.put(0, "next")
		f.follow(path, wire.EventsType, "Last-Event-ID", id).values("next")
	}
}

func TestKeysAreFoundInColdAndCompactedMessages(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		f.expect(200, "POST", compactT, compactOn)
		streams := f.followEach("key=ann")
		f.log.Set(func(m *memLog) { m.Cold = true })
		free := f.holdNextRead(func() { f.putKeyed(0, "other", "gone") })
		f.putKeyed(0, "ann", "a")
		f.putKeyed(0, "other", "gone")
		f.putOthers(0, keywatch.StepMessages)
		f.putKeyed(0, "ann", "b")
		f.compactAway("gone")
		free()
		for _, s := range streams {
			s.values("a", "b")
		}
	})
}

func TestASleepingStreamIsToldOfWhatNobodyCouldLookAt(t *testing.T) {
	for code, lose := range map[string]func(*fixture){
		"offset_gone": func(f *fixture) {
			f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
		},
		"storage_damaged": func(*fixture) {},
	} {
		subtest(t, code, func(t *testing.T) {
			f := newFixture(t, "auto")
			f.create(1)
			streams := f.followEach("key=ann")
			f.log.Set(func(m *memLog) { m.Cold = true })
			free := f.holdNextRead(func() { f.putKeyed(0, "ann", "lost") })
			lose(f)
			f.compactAway("lost")
			free()
			for _, s := range streams {
				s.ended(code)
			}
		})
	}
}

func TestASleepingStreamFollowsItsTopic(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		streams := f.followEach("key=ann")
		f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":2}`)
		f.putKeyed(1, "ann", "a")
		f.broker.AdvanceTimers(time.Second)
		streams[0].values("a")
		f.expect(200, "DELETE", "/broker/topics/t", "")
		f.broker.AdvanceTimers(time.Second)
		for _, s := range streams {
			s.ended("unknown_topic")
		}
		f.awaitNoSubscriptions()
		f.onLoops(func(l *loop) {
			if !l.keyWatches.Empty() {
				t.Errorf("loop %d has kept an index", l.index)
			}
		})
	})
}

func TestAKeyForEverybodyWakesMoreStreamsThanOneTurnDoes(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	var streams []*live
	for i := range keywatch.NotifiedPerTurn + 2 {
		streams = append(streams, f.follow(fmt.Sprint(wholeTopic, "any_key=all&any_key=", i), wire.LinesType))
	}
	f.putKeyed(0, "all", "a")
	for _, s := range streams {
		s.values("a")
	}
}

func TestAnyKeysMessageEndsASearchByTime(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	streams := f.followEach("key=ann&from_ts_ms=5")
	f.expect(200, "POST", "/broker/topics/t/produce?key=ann&ts_ms=1", "before")
	f.expect(200, "POST", "/broker/topics/t/produce?key=other&ts_ms=5", "")
	f.awaitScans()
	f.expect(200, "POST", "/broker/topics/t/produce?key=ann&ts_ms=2", "after")
	for _, s := range streams {
		s.values("after")
	}
}

const byPattern = "/broker/consume?pattern=t*&"

func TestAStreamOfAPatternReadsOnlyItsKeys(t *testing.T) {
	f, offsets := newCountingFixture(t)
	f.create(2)
	var streams []*live
	for _, filter := range []string{"key=ann", "any_key=ann&any_key=all", "key_prefix=an"} {
		streams = append(streams, f.follow(byPattern+filter, wire.LinesType))
	}
	const others = 100
	f.putOthers(1, others)
	f.putKeyed(1, "ann", "a")
	for _, s := range streams {
		s.values("a")
	}
	if got := offsets.Load(); got != uint64(others+1+len(streams)) {
		t.Errorf("%d messages were read: want each once by the loop, and one by each stream", got)
	}
}

func TestASleepingStreamOfAPatternFollowsItsTopics(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		f.putKeyed(0, "ann", "old")
		s := f.follow(byPattern+"offset=earliest&key=ann", wire.LinesType) // which a loss would end
		s.values("old")
		f.putOthers(0, 3)
		f.awaitScans()
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":4}`)
		f.putKeyed(0, "ann", "after retention")
		s.values("after retention")

		f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":2}`)
		f.putKeyed(1, "ann", "grown")
		f.broker.AdvanceTimers(time.Second)
		s.values("grown")

		f.putOthers(1, 3)
		f.awaitScans()
		f.expect(200, "DELETE", "/broker/topics/t", "")
		f.broker.AdvanceTimers(time.Second)
		f.create(1)
		f.putKeyed(0, "ann", "new topic")
		s.values("new topic")

		f.onLoops(func(l *loop) { l.endStreams(everyStream) })
		f.awaitNoSubscriptions()
		f.onLoops(func(l *loop) {
			if !l.keyWatches.Empty() {
				t.Errorf("loop %d has kept an index", l.index)
			}
		})
	})
}

// The stream is busy with one partition when its watch first looks, and then finds the other emptied by retention.
func TestAStreamOfAPatternSleepsInAPartitionThatItFoundEmpty(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	deleteBefore := func(offset int) {
		f.expect(200, "POST", "/broker/delete-before",
			fmt.Sprintf(`{"topic":"t","partition":1,"before_offset":%d}`, offset))
	}
	f.putKeyed(0, "ann", "old")
	f.putOthers(1, 3)
	deleteBefore(3)
	f.log.Set(func(m *memLog) { m.Cold = true })
	var s *live
	free := f.holdNextRead(func() { s = f.follow(byPattern+"offset=earliest&key=ann", wire.LinesType) })
	f.awaitScans()
	free()
	s.values("old")

	f.putOthers(1, 3)
	f.awaitScans()
	deleteBefore(6)
	f.putKeyed(1, "ann", "new")
	s.values("new")
}

func TestHeartbeatMovesTheIDOfASleepingStreamOfAPattern(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"asleep": func(*fixture) {},
		"woken without a message": func(f *fixture) {
			f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":2}`)
			f.broker.AdvanceTimers(time.Second)
			f.awaitLoops()
		},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFixture(t, "auto")
			f.create(1)
			s := f.follow(byPattern+"key=ann", wire.EventsType)
			nextID := func() string {
				f.broker.AdvanceTimers(patternIDEvery)
				for {
					line, err := s.r.ReadString('\n')
					testkit.Must(t, err)
					if id := eventID.FindStringSubmatch(line); id != nil {
						return id[1]
					}
				}
			}
			beginsID := func() (begun bool) {
				f.eachStream(func(s *eventStream) {
					s.heartbeat(s.conn.loop)
					begun = s.source.(*patternSubscriber).idBegun
				})
				return begun
			}
			nextID()
			f.putOthers(0, 3)
			f.awaitScans()
			meanwhile(f)
			if !beginsID() {
				t.Fatal("the client keeps an id from before the messages, so retention would seem to take them from it")
			}
			if id := nextID(); !strings.HasPrefix(id, fmt.Sprint(f.broker.Applied(), "-")) {
				t.Errorf("%s does not cover the last frame", id)
			}
			if beginsID() {
				t.Error("an idle stream goes on making ids")
			}
		})
	}
}
