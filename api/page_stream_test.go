package api

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/internal/binarypage"
	"ayder/test/testkit"
)

const (
	forLong       = "&wait_ms=30000&stream_ms=30000"
	streamedFirst = "/broker/consume/t/g/0?offset=0" + forLong
)

// pagesReader reads a response with stream_ms.
type pagesReader struct {
	t        testing.TB
	conn     net.Conn
	r        *bufio.Reader // of the connection
	response *http.Response
	last     streamedPage
}

type streamedPage struct {
	assignmentAnswer
	Next   uint64 `json:"next_offset"`
	values []string
	sentMs uint32
	codec  string
}

func pagesRequest(path, version, token string) string {
	return fmt.Sprintf("GET %s HTTP/%s\r\nHost: x\r\nAuthorization: Bearer %s\r\nAccept: %s\r\n\r\n",
		path, version, token, binarypage.Accept)
}

// askForPages sends a request, and does not wait for its response.
func (f *fixture) askForPages(request string) *pagesReader {
	f.t.Helper()
	s := &pagesReader{t: f.t}
	s.conn, s.r = f.dial()
	fmt.Fprint(s.conn, request)
	return s
}

// openPages wants a stream, so there must be a message for its first page.
func (f *fixture) openPages(path string) *pagesReader {
	f.t.Helper()
	return f.askForPages(pagesRequest(path, "1.1", "dev")).begins(wire.PagesType)
}

func (s *pagesReader) begins(contentType string) *pagesReader {
	s.t.Helper()
	var err error
	s.response, err = http.ReadResponse(s.r, nil)
	testkit.Must(s.t, err)
	if s.response.StatusCode != 200 || s.response.Header.Get("Content-Type") != contentType {
		s.t.Fatalf("want %s: %s %v", contentType, s.response.Status, s.response.Header)
	}
	return s
}

// next reads a page into last, as docs/openapi.yaml describes it. It returns io.EOF at a good end.
func (s *pagesReader) next() error {
	var head [8]byte
	if _, err := io.ReadFull(s.response.Body, head[:]); err != nil {
		return err
	}
	text := make([]byte, binary.LittleEndian.Uint32(head[:]))
	if _, err := io.ReadFull(s.response.Body, text); err != nil {
		return io.ErrUnexpectedEOF
	}
	codec := map[byte]string{1: "gzip", 2: "snappy", 4: "zstd"}[head[7]]
	head[7] = 0
	messages, end, err := binarypage.Split(expanded(s.t, codec, text))
	if err != nil {
		return err
	}
	s.last = streamedPage{sentMs: binary.LittleEndian.Uint32(head[4:]), codec: codec}
	for m := new(binarypage.Message); messages.Len() > 0; {
		messages.Take(m)
		s.last.values = append(s.last.values, string(m.Value))
	}
	return json.Unmarshal(end, &s.last)
}

func (s *pagesReader) want(values string) {
	s.t.Helper()
	if err := s.next(); err != nil || strings.Join(s.last.values, " ") != values {
		s.t.Fatalf("got %.40q and %v, want %.40q", s.last.values, err, values)
	}
}

func (s *pagesReader) wantEnd() {
	s.t.Helper()
	if err := s.next(); err != io.EOF {
		s.t.Fatalf("got %+v and %v, want the end", s.last, err)
	}
}

// thenGets wants the end, and an answer to one more request on the same connection.
func (s *pagesReader) thenGets(path, want string) {
	s.t.Helper()
	s.wantEnd()
	fmt.Fprint(s.conn, get(path))
	status, body := answer(s.t, s.r, "GET")
	if code, part, _ := strings.Cut(want, " "); fmt.Sprint(status) != code || !strings.Contains(body, part) {
		s.t.Fatalf("the next request: %d %s, want %s", status, body, want)
	}
}

// awaitIdleStreams waits until so many streams have sent their pages, and wait for messages.
func (f *fixture) awaitIdleStreams(want int) {
	f.t.Helper()
	waitFor(f.t, "streams that wait for messages", func() bool {
		n := 0
		f.onLoops(func(l *loop) {
			for lp := range l.longPolls.waiting {
				if lp.meta.flags&midStream != 0 && (len(lp.subscriptions) > 0 || lp.poll != nil) {
					n++
				}
			}
		})
		return n == want
	})
}

// eachReader runs a test with a member and with the reader of a partition, on every backend, on four loops and over
// TLS. The topic has the message "a", and path is the request for a stream of it.
func eachReader(t *testing.T, test func(t *testing.T, f *fixture, path string)) {
	run := func(t *testing.T, backend string, loops int) {
		for _, reader := range []string{"member", "partition"} {
			subtest(t, reader, func(t *testing.T) {
				f := newFixture(t, backend, func(o *settings) { o.Loops = loops })
				f.create(4)
				f.put(0, "a")
				path := streamedFirst
				if reader == "member" {
					path = f.streamedPoll("a")
				}
				test(t, f, path)
			})
		}
	}
	eachWay(t, run)
	subtest(t, "tls", func(t *testing.T) { run(t, "auto"+overTLS, 1) })
}

// streamedPoll has a member join the group g, and returns its first poll.
func (f *fixture) streamedPoll(member string) string {
	f.t.Helper()
	return fmt.Sprintf("/broker/groups/g/poll?member=%s&generation=%d&after=start%s",
		member, f.join("g", member, "t").Generation, forLong)
}

// after is the request that follows the last page of the response to path.
func (s *pagesReader) after(path string) string {
	return strings.NewReplacer(
		"after=start", "after="+s.last.Page, "offset=0", fmt.Sprint("offset=", s.last.Next), forLong, "",
	).Replace(path)
}

func TestPagesComeUntilTheirTimeIsOver(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.openPages(path)
		s.want("a")
		if s.last.sentMs != 0 || s.response.Header.Get("X-Accel-Buffering") != "no" {
			t.Errorf("%+v %v", s.last, s.response.Header)
		}
		for _, value := range []string{"b", strings.Repeat("c", 300<<10), "d", "e"} { // One is made by a worker.
			f.put(0, value)
			s.want(value)
		}
		f.awaitIdleStreams(1)
		before := s.last.sentMs
		time.Sleep(2 * time.Millisecond)
		f.broker.AdvanceTimers(30 * time.Second)
		s.want("")
		if s.last.sentMs < before+2 {
			t.Errorf("the last page was sent at %d ms, and the one before at %d", s.last.sentMs, before)
		}
		f.put(0, "f")
		s.thenGets(s.after(path), `200 "count":1,`)
		if got := f.metric("ayder_pages_streamed_total")[""]; got != "6" {
			t.Errorf("%s pages were counted", got)
		}
	})
}

func TestTheRequestIsTheCreditOfAllPages(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.openPages(path + "&limit=3")
		s.want("a")
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=0", "1\n2\n3\n")
		s.want("1 2")
		s.thenGets(s.after(path), `200 "count":1,`)

		s = f.openPages(path + "&max_bytes=20000")
		s.want("a 1 2 3")
		for _, value := range []string{strings.Repeat("x", 12_000), strings.Repeat("y", 12_000)} {
			f.put(0, value)
			s.want(value)
		}
		s.wantEnd()
	})
}

func TestAPageThatIsAlsoTheLastIsOrdinary(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	poll := f.streamedPoll("a")
	ordinary := func(method, path, body string) {
		t.Helper()
		status, _, header := f.raw(method, path, body, "Accept", binarypage.Accept)
		if status != 200 || header.Get("Content-Type") != wire.PageType || header.Get("Content-Length") == "" {
			t.Errorf("%s %s: %d %v", method, path, status, header)
		}
	}
	for _, path := range []string{poll, streamedFirst} {
		ordinary("GET", strings.Replace(path, "wait_ms=30000", "wait_ms=0", 1), "")
	}
	f.put(0, "a", "b")
	for _, path := range []string{poll, streamedFirst} {
		ordinary("GET", path+"&limit=1", "")
		ordinary("GET", path+"&limit=2", "")
		ordinary("GET", strings.Replace(path, "stream_ms=30000", "stream_ms=0", 1), "")
	}
	ordinary("HEAD", streamedFirst, "")
	ordinary("POST", poll, `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`)
	f.join("g", "b", "t")
	ordinary("GET", poll, "")
}

func TestStreamsThatAreRefused(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	poll := f.streamedPoll("a")
	f.answersWith("GET "+poll, 400, "stream_ms needs application/x-ndjson or")
	f.answersWith("GET "+strings.Replace(poll, "&after=start", "", 1), 400, "after=start", "Accept", wire.PageType)
	for _, accept := range []string{wire.JSONType, wire.LinesType, wire.EventsType} {
		f.answersWith("GET /broker/consume/t/g/0?stream_ms=1", 400, "stream_ms needs", "Accept", accept)
	}
}

func TestARefusalEndsAStreamAndMeetsTheNextRequest(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.openPages(path)
		s.want("a")
		f.awaitIdleStreams(1)
		if path == streamedFirst {
			f.expect(200, "DELETE", "/broker/topics/t", "")
			s.thenGets(s.after(path), "404 unknown_topic")
			return
		}
		f.join("g", "b", "t")
		s.thenGets(s.after(path), "409 page_unknown")
		if got := f.expect(200, "GET", "/broker/groups/g", "")["state"]; got != "rebalancing" {
			t.Errorf("the group is %v, although its member has not named the new generation", got)
		}
	})
}

func TestAStreamKeepsItsFilterAndItsStart(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		const produce = "/broker/topics/t/produce?partition=0&key="
		f.expect(200, "POST", produce+"k", "old")
		for _, start := range []string{"offset=latest", "from_ts_ms=1"} {
			s := f.askForPages(pagesRequest("/broker/consume/t/g/0?key="+start[:1]+"&"+start+forLong, "1.1", "dev"))
			f.awaitWaiting(1)
			f.expect(200, "POST", produce+start[:1], "a")
			s.begins(wire.PagesType).want("a")
			f.expect(200, "POST", produce+"k", "other")
			f.expect(200, "POST", produce+start[:1], "b")
			s.want("b")
			_ = s.conn.Close()
			f.awaitWaiting(0)
			f.awaitNoSubscriptions()
		}
	})
}

func TestPagesAsLines(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.put(0, "a")
	request := strings.Replace(pagesRequest(f.streamedPoll("a")+"&limit=2", "1.1", "dev"),
		binarypage.Accept, wire.LinesType, 1)
	lines := bufio.NewScanner(f.askForPages(request).begins(wire.LinesType).response.Body)
	f.put(0, "b\n")
	var got []string
	for lines.Scan() {
		var page assignmentAnswer
		testkit.Must(t, json.Unmarshal(lines.Bytes(), &page))
		got = append(got, page.read())
	}
	if fmt.Sprint(got) != "[t/0@0 t/0@1]" || lines.Err() != nil {
		t.Error(got, lines.Err())
	}
}

func TestPagesOverHTTP10(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.askForPages(pagesRequest(path+"&limit=2", "1.0", "dev")).begins(wire.PagesType)
		s.want("a")
		f.put(0, "b")
		s.want("b")
		s.wantEnd()
		if !s.response.Close || s.response.TransferEncoding != nil {
			t.Errorf("%+v", s.response)
		}
	})
}

func TestARequestWaitsBehindAStream(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.askForPages(pagesRequest(path+"&limit=2", "1.1", "dev") + get("/health")).begins(wire.PagesType)
		s.want("a")
		f.put(0, "b")
		s.want("b")
		s.wantEnd()
		expect(t, s.r, `200 {"ok":true}`)
	})
}

func TestAStopEndsPagesInGoodOrder(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.openPages(path)
		s.want("a")
		f.awaitIdleStreams(1)
		go func() { _ = f.net.Shutdown(t.Context()) }()
		s.want("")
		s.wantEnd()
	})
}

func TestARevokedTokenGetsNoMorePages(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s := f.askForPages(pagesRequest(path, "1.1", "reader")).begins(wire.PagesType)
		s.want("a")
		f.awaitIdleStreams(1)
		f.server.options.Tokens.Swap(mustTokens(t, "dev"))
		f.put(0, "b")
		s.wantEnd()
	})
}

func TestEachPageCountsAgainstTheTokensLimit(t *testing.T) {
	for _, member := range []bool{true, false} {
		f, app := limited(t, "daily=3")
		path := streamedFirst
		if member {
			path = f.streamedPoll("a")
		}
		s := f.askForPages(pagesRequest(path, "1.1", "app"))
		f.awaitWaiting(1)
		f.put(0, "a")
		s.begins(wire.PagesType).want("a")
		pages := 1
		for f.put(0, "b"); pages < 10 && s.next() == nil; f.put(0, "b") {
			pages++
		}
		if pages < 3 || pages > 4 { // The last request may leave the daily quota in debt.
			t.Errorf("member %v: %d pages for 3 requests", member, pages)
		}
		f.answersWith("GET "+s.after(path), 429, "rate_limited", app...)
	}
}

// streamed is how many pages were sent in streams, and how many responses have not ended.
func (f *fixture) streamed() (pages, open int) {
	f.onLoops(func(l *loop) {
		pages += int(l.counters.PagesStreamed.Load())
		for c := range l.conns {
			open += c.pending
		}
	})
	return pages, open
}

func TestAClientThatDoesNotReadGetsNoMoreThanItsSocketTakes(t *testing.T) {
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		s, value := f.openPages(path+"&max_bytes=16MiB"), strings.Repeat("x", 32<<10)
		pages, open := 1, 1
		for puts := 1; open > 0; puts++ {
			f.put(0, value)
			waitFor(t, "the page to leave the server, or the end", func() bool {
				pages, open = f.streamed()
				return (pages > puts || open == 0) && f.queuedMost() == 0
			})
		}
		if pages > 64 {
			t.Errorf("it was sent %d pages", pages)
		}
		for s.want("a"); pages > 1; pages-- {
			s.want(value)
		}
		s.wantEnd()
	})
}

func TestNoPageIsMadeBehindOneThatIsQueued(t *testing.T) {
	testkit.Slow(t)
	eachReader(t, func(t *testing.T, f *fixture, path string) {
		large := strings.Repeat("x", 2<<20)
		f.put(0, large)
		s := f.openPages(path + "&max_bytes=16MiB")
		f.put(0, "b", "c")
		if pages, open := f.streamed(); pages != 1 || open != 1 {
			t.Errorf("%d pages, and %d open responses", pages, open)
		}
		f.broker.AdvanceTimers(30 * time.Second)
		// The last run may still be on the partition's loop, and rightly sends a page if this one is taken by then.
		waitFor(t, "the end of the response", func() bool {
			_, open := f.streamed()
			return open == 0
		})
		s.want("a " + large)
		s.wantEnd()
	})
}

// Timings and the slow log get a response when its head is made, with the times that Server-Timing shows.
func TestAStreamIsTimedOnceAndWithoutItsWaits(t *testing.T) {
	leader := newLeader(t, "auto", 1)
	for _, via := range []*clusterFixture{leader, newForwarder(t, "auto", leader.addr)} {
		const waited = 50 * time.Millisecond
		began := time.Now()
		s := via.askForPages(pagesRequest(
			"/broker/consume/t/g/0?consistency=leader&offset=latest&limit=2"+forLong, "1.1", "dev"))
		leader.awaitWaiting(1)
		time.Sleep(waited)
		leader.put(0, "a")
		s.begins(wire.PagesType).want("a")
		timing, left := s.response.Header.Get("Server-Timing"), time.Since(began)
		for _, stage := range regexp.MustCompile(`dur=([\d.]+)`).FindAllStringSubmatch(timing, -1) {
			took, err := time.ParseDuration(stage[1] + "ms")
			testkit.Must(t, err)
			left -= took
		}
		if timing == "" || left < waited {
			t.Errorf("the wait is in %q", timing)
		}
		leader.put(0, "b")
		s.want("b")
		s.wantEnd()
		var counts []string
		for labels, n := range via.metric("ayder_http_requests_total") {
			if strings.Contains(labels, "consume") {
				counts = append(counts, n)
			}
		}
		if fmt.Sprint(counts) != "[1]" {
			t.Errorf("responses: %v", counts)
		}
	}
}

func TestPagesEndWithTheLeadersTerm(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newLeader(t, backend, 1, func(o *settings) { o.Loops = loops })
		f.put(0, "a")
		all := []*pagesReader{f.openPages(f.streamedPoll("a")), f.openPages(streamedFirst + "&consistency=leader")}
		anywhere := f.openPages(streamedFirst)
		f.awaitIdleStreams(3)
		f.depose("n2")
		f.broker.EndTerm()
		for _, s := range all {
			s.want("a")
			s.wantEnd()
		}
		anywhere.want("a")
		f.lead()
		f.put(0, "b")
		anywhere.want("b")
	})
}

func TestPagesThroughAnotherNode(t *testing.T) {
	passesOn := func(t *testing.T, via, origin *fixture) {
		origin.put(0, "a")
		path := origin.streamedPoll("a")
		s := via.openPages(path + "&limit=3")
		s.want("a")
		for _, value := range []string{strings.Repeat("b", 300<<10), "c"} {
			origin.put(0, value)
			s.want(value)
		}
		s.thenGets(s.after(path), `200 "count":0,`)

		_ = via.openPages(path).conn.Close()
		origin.awaitWaiting(0)

		s = via.askForPages(pagesRequest(path, "1.0", "dev")).begins(wire.PagesType)
		testkit.Must(t, s.next())
		go func() { _ = via.net.Shutdown(t.Context()) }()
		s.wantEnd()
	}
	eachBackend(t, func(t *testing.T, backend string) {
		subtest(t, "follower", func(t *testing.T) {
			leader := newLeader(t, backend, 1)
			passesOn(t, newForwarder(t, backend, leader.addr).fixture, leader.fixture)
		})
		subtest(t, "other cluster", func(t *testing.T) {
			f := newFixture(t, backend, func(o *settings) { o.Router = newRouter(t, o, "main", "127.0.0.1:1") })
			f.create(1)
			f.startFront(backend)
			passesOn(t, f.front, f)
		})
	})
}

func TestAFollowerBreaksOffOnlyWithinAPage(t *testing.T) {
	const page = "\x03\x00\x00\x00\x00\x00\x00\x00abc"
	large := "\x00\x00\x10\x00\x00\x00\x00\x00" + strings.Repeat("x", 100<<10)
	for sent, want := range map[string]error{page: nil, page + page[:9]: nil, page + large: io.ErrUnexpectedEOF} {
		f := newForwarder(t, "auto", scriptedLeader(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", wire.PagesType)
			fmt.Fprint(w, sent)
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}))
		got, err := io.ReadAll(f.openPages(relayedRead + forLong).response.Body)
		if !errors.Is(err, want) || !strings.HasPrefix(string(got), page) || (err == nil && string(got) != page) {
			t.Errorf("of %d bytes come %d, and %v", len(sent), len(got), err)
		}
	}
}
