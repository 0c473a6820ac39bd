package api

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"ayder/api/wire"
)

// histories matches one as a suffix, a member or a parameter.
var histories = regexp.MustCompile(`(\.|,"history":"|&history=)(\w+\.){3}[\w-]{10}`)

// withoutHistories is for tests of the rest of a text, since a history is random.
func withoutHistories[T string | []byte](text T) string {
	bare := histories.ReplaceAllStringFunc(string(text), func(h string) string {
		if h[0] == ',' {
			return "\x00"
		}
		return ""
	})
	return strings.ReplaceAll(bare, "\x00\"", "")
}

// expect reads exactly this text, apart from histories.
func (s *live) expect(want string) {
	s.t.Helper()
	for line := range strings.Lines(want) {
		got, err := make([]byte, len(line)), error(nil)
		if strings.HasSuffix(line, "\n") {
			got, err = s.r.ReadBytes('\n')
		} else {
			_, err = io.ReadFull(s.r, got)
		}
		if err != nil || withoutHistories(got) != line {
			s.t.Fatalf("%q, %v; want %q of %q", got, err, line, want)
		}
	}
}

// eachStream runs do on the loop of every open stream.
func (f *fixture) eachStream(do func(*eventStream)) {
	for _, l := range f.server.loops {
		done := make(chan struct{})
		l.net.Post(func() {
			defer close(done)
			for c := range l.conns {
				if c.stream != nil {
					do(c.stream)
				}
			}
		})
		<-done
	}
}

const retryText = "retry: 1000\n\n"

func resetText(reason string) string {
	return retryText + "event: reset\ndata: {\"reason\":\"" + reason + "\"}\n"
}

func TestStreamsBeginWithAnID(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.put(1, "a", "b")
		f.kv("PUT", "ns/a", "1", 200)
		for path, want := range map[string]string{
			"/broker/consume/t/g/1?offset=latest":              "id:1-1-2\n\n",
			"/broker/consume/t/g/1?offset=latest&from_ts_ms=1": "id:1-1-2\n\n",
			"/broker/consume/t/g/1?from_ts_ms=1":               "id: 0\ndata:",
			"/cloudevents/t?partition=1&offset=latest":         "id:1-1-2\n\n",
			"/kv/ns?watch=1": "id:0\n\n",
		} {
			f.follow(path, wire.EventsType).expect(retryText + want)
		}
	})
}

func TestStreamResetsAtAnIDThatIsGone(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.put(1, "0", "1", "2")
		f.call("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":2}`)
		for _, tt := range []struct {
			id, reason    string
			from, ofLines int
		}{
			{"1-1-1", "deleted", 1, 410},
			{"0", "deleted", 1, 410},
			{"1-1-4", "restored", 4, 416},
			{"3", "restored", 4, 416},
			{"9-1-3", "restored", 3, 400},
		} {
			for _, path := range []string{"/broker/consume/t/g/1?offset=latest", "/cloudevents/t?partition=1"} {
				s := f.follow(path, wire.EventsType, "Last-Event-ID", tt.id)
				const data = `{"reason":%q,"resets":[{"topic":"t","partition":1,"reason":%[1]q,"from":%d,"to":2}]}`
				s.expect(retryText + "event: reset\ndata: " + fmt.Sprintf(data, tt.reason, tt.from))
				s.expect("\nid:1-1-2\n\nid: 2\n")
			}
			s := f.tryFollow("/broker/consume/t/g/1", wire.LinesType, "Last-Event-ID", tt.id)
			if s.resp.StatusCode != tt.ofLines {
				t.Errorf("lines after %s: %s", tt.id, s.resp.Status)
			}
		}
	})
}

func TestStreamResumesOverAnElection(t *testing.T) {
	f := newClusterFixture(t, "auto")
	f.depose("")
	const path = "/broker/consume/t/g/0?consistency=leader"
	s := f.follow(path, wire.EventsType, "Last-Event-ID", "1-0-0")
	s.ended("")
	if s.resp.Header.Get("Content-Type") != wire.EventsType {
		t.Error(s.resp.Header)
	}
	if s := f.tryFollow(path, wire.EventsType); s.resp.StatusCode != 503 {
		t.Error(s.resp.Status)
	}
}

func TestKVWatchAfterARestore(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.kv("PUT", "ns/a", "1", 200)
		s := f.follow("/kv/ns?watch=1", wire.EventsType, "Last-Event-ID", "1")
		s.expect(resetText("restored") + "\nid:-1\n\n")
		next := s.nextOfWatch
		wantEvents(t, next, " put a=1@1", "0 synced =@0")
		f.kv("PUT", "ns/a", "2", 200)
		wantEvents(t, next, "1 put a=2@2")
	})
	f := newClusterFixture(t, "auto")
	f.follow("/kv/ns?watch=1", wire.EventsType, "Last-Event-ID", "7").expect(retryText + "id:7\n\n")
	f.lead()
	f.follow("/kv/ns?watch=1", wire.EventsType, "Last-Event-ID", "7").expect(resetText("restored"))
}

// Every line stays JSON, the last one too.
func TestHeartbeatsOfLines(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		lines := f.follow("/broker/consume/t/g/0", wire.LinesType)
		feed := f.follow(feedPath("t", "1-1", 0, "_last")+"&stream=y", wire.LinesType)
		beQuiet := func(s *eventStream) {
			s.wroteAt -= int64(heartbeatEvery)
			s.setHeartbeat()
		}
		awaitSpace := func() {
			if b, err := lines.r.Peek(1); string(b) != " " {
				t.Fatalf("%q, %v", b, err)
			}
		}
		f.eachStream(beQuiet)
		feed.expect(strings.Repeat(`{"cursor":"1-0-0"}`+"\n", 2))
		awaitSpace()
		f.put(0, "x")
		lines.message(0)
		f.eachStream(beQuiet)
		awaitSpace()
		f.eachStream(func(s *eventStream) { s.end() })
		rest, err := io.ReadAll(lines.r)
		if err != nil || !json.Valid(rest) || !strings.Contains(string(rest), `"stream_ended"`) {
			t.Errorf("%q, %v", rest, err)
		}
	})
}

func TestLinkRepeatsTheRequest(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(2)
		f.put(1, "a", "b")
		const same = "&limit=1&max_bytes=900&wait_ms=5&consistency=leader"
		for query, want := range map[string]string{
			"offset=earliest" + same:   "offset=1" + same,
			"from_ts_ms=1" + same:      "offset=1" + same,
			"from_ts_ms=9000000000000": "offset=2&from_ts_ms=9000000000000",
		} {
			_, _, h := f.raw("GET", "/cloudevents/t?partition=1&"+query, "")
			got := withoutHistories(h.Get("Link"))
			if got != fmt.Sprintf(`</cloudevents/t?partition=1&%s>; rel="next"`, want) {
				t.Errorf("%s: %s", query, got)
			}
		}
	})
}
