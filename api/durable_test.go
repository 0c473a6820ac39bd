package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"ayder/broker/brokertest"
	"ayder/test/testkit"
)

// The protocol's own suite runs in tools/streams. These are about what it cannot see.

const chat = "/v1/stream/allowed.chat/1"

// eachStreamSetup has the streams on the connection's loop, and mostly on another.
func eachStreamSetup(t *testing.T, test func(t *testing.T, f *fixture), change ...func(*settings)) {
	for _, loops := range []int{1, 4} {
		subtest(t, fmt.Sprint(loops, " loops"), func(t *testing.T) {
			setup := func(o *settings) { o.Loops, o.StreamPollNs = loops, int64(testkit.HangGuard) }
			test(t, newFixture(t, "auto", append([]func(*settings){setup}, change...)...))
		})
	}
}

// onStream wants a status, and returns body and header. The request is JSON unless header says otherwise.
func (f *fixture) onStream(want int, method, path, body string, header ...string) (string, http.Header) {
	f.t.Helper()
	status, text, h := f.raw(method, path, body, append([]string{"Content-Type", "application/json"}, header...)...)
	if status != want {
		f.t.Fatalf("%s %s: %d %s, want %d", method, path, status, text, want)
	}
	return string(text), h
}

func producing(seq int, more ...string) []string {
	return append([]string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", fmt.Sprint(seq)}, more...)
}

func TestStreamAnswersWaitForWhatTheyCountOn(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, "")
	f.log.Set(func(l *brokertest.Log) { l.Hold = true })
	statuses := make(chan int, 3)
	send := func(header ...string) {
		status, _, _ := f.raw("POST", chat, "1", append(header, "Content-Type", "application/json")...)
		statuses <- status
	}
	go send(producing(0, "Stream-Closed", "true")...)
	testkit.Eventually(t, "the append is in flight", func() bool { return f.log.Commits() == 1 })
	go send(producing(0, "Stream-Closed", "true")...) // a duplicate of it
	go send()                                         // refused because of it
	if body, h := f.onStream(200, "GET", chat, ""); body != "[]" || h.Get("Stream-Closed") != "" {
		t.Errorf("before its commit a reader sees %s %v", body, h)
	}
	select {
	case status := <-statuses:
		t.Fatal("answered before the commit:", status)
	case <-time.After(100 * time.Millisecond):
	}
	f.log.Release()
	if sum := <-statuses + <-statuses + <-statuses; sum != 200+204+409 {
		t.Error("the statuses add up to", sum)
	}
}

func TestStreamIsReadFromTheDisk(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		large := `"` + strings.Repeat("x", 600<<10) + `"`
		f.onStream(201, "PUT", chat, " [1, 2 ]\n")
		for range 3 {
			f.onStream(204, "POST", chat, large)
		}
		f.onStream(400, "POST", chat, large+"}")
		f.log.Set(func(l *brokertest.Log) { l.Cold = true })
		first, h := f.onStream(200, "GET", chat, "")
		if first != "[1, 2,"+large+","+large+"]" || h.Get("Stream-Up-To-Date") != "" {
			t.Fatalf("%.30s, %d bytes, %v", first, len(first), h)
		}
		if rest, h := f.onStream(200, "GET", chat+"?offset="+h.Get("Stream-Next-Offset"), ""); rest != "["+large+"]" {
			t.Fatalf("%.30s %v", rest, h)
		}
		f.onStream(204, "POST", chat, "", "Stream-Closed", "true")
		events, _ := f.onStream(200, "GET", chat+"?offset=-1&live=sse", "")
		if strings.Count(events, large) != 3 || strings.Count(events, `"streamClosed":true`) != 1 {
			t.Fatalf("%.200s", events)
		}
		f.awaitNoSubscriptions()
	})
}

func TestWaitingReadersOfAStream(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		const readers = 6
		answers := make(chan string, 2*readers)
		wait := func(live string) {
			status, body, _ := f.raw("GET", chat+"?offset=now&live="+live, "")
			answers <- fmt.Sprint(status, " ", strings.Count(string(body), "[7]"))
		}
		want := func(answer string) {
			t.Helper()
			for range readers {
				if got := <-answers; got != answer {
					t.Fatalf("%s, want %s", got, answer)
				}
			}
		}
		f.onStream(201, "PUT", chat, "7")
		for range readers {
			go wait("sse")
			go wait("long-poll")
		}
		f.awaitWaiting(readers)
		f.awaitStreaming(readers)
		f.onStream(204, "POST", chat, "7")
		want("200 1")
		f.onStream(204, "DELETE", chat, "")
		want("200 1")

		f.onStream(201, "PUT", chat, "7")
		for range readers {
			go wait("long-poll")
		}
		f.awaitWaiting(readers)
		f.onStream(204, "DELETE", chat, "")
		want("404 0")
		f.awaitNoSubscriptions()
	})
}

func TestOffsetOfADeletedStreamIsRefused(t *testing.T) {
	f := newFixture(t, "auto")
	_, h := f.onStream(201, "PUT", chat, "1")
	f.onStream(204, "DELETE", chat, "")
	f.onStream(201, "PUT", chat, "2")
	f.onStream(410, "GET", chat+"?offset="+h.Get("Stream-Next-Offset"), "")
}

func TestStreamsExpireByThemselvesUnlessFollowed(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		f.onStream(201, "PUT", chat, "", "Stream-TTL", "2")
		c, r := f.dial()
		fmt.Fprint(c, get(chat+"?offset=now&live=sse"))
		if head := readHead(t, r, "GET"); !strings.Contains(head, " 200 ") {
			t.Fatal(head)
		}
		f.awaitStreaming(1)
		f.onStream(201, "PUT", "/v1/stream/idle", "", "Stream-TTL", "3")
		freed := f.broker.Engine().Freed
		for range 4 {
			f.advance(time.Second)
		}
		testkit.Eventually(t, "a stream that nobody asks for is deleted", func() bool { return freed() > 0 })
		f.onStream(404, "HEAD", "/v1/stream/idle", "")
		f.onStream(200, "HEAD", chat, "")
		_ = c.Close()
		testkit.Eventually(t, "the other is deleted once its reader has left", func() bool {
			f.advance(time.Second)
			return freed() > 1
		})
	}, stopClock)
}

func TestStreamsNeedTokens(t *testing.T) {
	f := newFixture(t, "auto")
	const writer, reader = "Bearer writer", "Bearer reader"
	anonymous := func(want int, method, path string) {
		t.Helper()
		c, r := f.dial()
		fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: 1\r\n\r\n5",
			method, path)
		if status, body := answer(t, r, method); status != want {
			t.Errorf("%s %s: %d %s, want %d", method, path, status, body, want)
		}
	}
	anonymous(401, "PUT", chat)
	f.onStream(403, "PUT", chat, "", "Authorization", reader)
	f.onStream(403, "PUT", "/v1/stream/other", "", "Authorization", writer)
	f.onStream(201, "PUT", chat, "1", "Authorization", writer)
	f.onStream(403, "GET", chat, "", "Authorization", writer)
	f.onStream(403, "PUT", chat+"/fork", "", "Authorization", writer, "Stream-Forked-From", chat)

	ticket := func(method string) string {
		_, got := f.call("POST", "/broker/tickets", fmt.Sprintf(`{"url":%q,"method":%q}`, chat, method))
		_, query, _ := strings.Cut(fmt.Sprint(got["url"]), "?")
		return query
	}
	anonymous(200, "GET", chat+"?offset=-1&"+ticket("GET")+"&live=long-poll")
	anonymous(204, "POST", chat+"?"+ticket("POST"))
	anonymous(401, "POST", chat+"?"+ticket("GET"))
	anonymous(401, "DELETE", chat+"?"+ticket("POST"))
	anonymous(401, "GET", chat+"/fork?"+ticket("GET"))
	f.onStream(400, "POST", "/broker/tickets", `{"url":"`+chat+`","method":"PUT"}`)

	f = newFixture(t, "auto", func(o *settings) { o.OpenStreams = true })
	anonymous(201, "PUT", chat)
	anonymous(401, "GET", "/broker/streams")
	f.onStream(401, "GET", chat, "", "Authorization", "Bearer wrong")
}

func TestBadStreamRequests(t *testing.T) {
	f := newFixture(t, "auto")
	for _, path := range []string{"", "a//b", "a/", "a/%2E%2E/b", "%00", "%ff", strings.Repeat("a", 1025)} {
		f.onStream(400, "PUT", "/v1/stream/"+path, "")
	}
	f.onStream(404, "PUT", "/v1/stream/__ds/subscriptions/s", "")
	f.onStream(400, "PUT", chat, "", "Content-Type", "no type")
	f.onStream(400, "PUT", chat, "", "Stream-Forked-From", "/broker/topics/t")
	f.onStream(201, "PUT", chat, "")
	f.onStream(400, "POST", chat, "\"\xff\"")
	f.onStream(400, "POST", chat, "1", "Stream-Seq", strings.Repeat("s", 257))
	f.onStream(400, "GET", chat+"?offset=-1&live=yes", "")
	f.onStream(400, "GET", chat+"?offset=0000000000000001_0000000000000001", "")
}

func TestTextSurvivesAsEvents(t *testing.T) {
	f := newFixture(t, "auto")
	f.onStream(201, "PUT", chat, " a\n\n  b \n", "Content-Type", "text/html", "Stream-Closed", "true")
	if _, h := f.onStream(200, "GET", chat, ""); h.Get("Content-Security-Policy") != "sandbox" {
		t.Errorf("a stream may run as a page: %v", h)
	}
	events, _ := f.onStream(200, "GET", chat+"?offset=-1&live=sse", "")
	if want := "event: data\ndata:  a\ndata:\ndata:   b \ndata:\n\n"; !strings.Contains(events, want) {
		t.Errorf("%q", events)
	}
}

func TestStreamsAreListedAndDescribed(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		for _, path := range []string{"a", "b/1", "b/2", "b/3", "c"} {
			f.onStream(201, "PUT", "/v1/stream/"+path, `[1,2]`)
		}
		f.onStream(201, "PUT", "/v1/stream/b/4", "3", "Stream-Forked-From", "/v1/stream/b/2",
			"Stream-Fork-Offset", "-1", "Stream-Fork-Sub-Offset", "1")
		f.onStream(204, "DELETE", "/v1/stream/b/2", "")
		var paths []string
		for after := ""; ; {
			var page struct {
				Streams []struct{ Path string }
				After   string `json:"next_after"`
			}
			body, _ := f.onStream(200, "GET", "/broker/streams?prefix=b/&limit=1&after="+after, "")
			if err := json.Unmarshal([]byte(body), &page); err != nil {
				t.Fatal(err)
			}
			for _, s := range page.Streams {
				paths = append(paths, s.Path)
			}
			if after = page.After; after == "" {
				break
			}
		}
		body, _ := f.onStream(200, "GET", "/broker/streams/b/4?limit=1", "")
		if fmt.Sprint(paths) != "[b/1 b/3 b/4]" || !strings.Contains(body, `"messages":[1]}],"next_offset":1`) {
			t.Errorf("%v %s", paths, body)
		}
	})
}

func TestPipelinedAppendsAreAnsweredInOrder(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		f.onStream(201, "PUT", chat, "")
		var requests strings.Builder
		for _, seq := range []string{"0", "0", "x", "5", "1", "1", "2"} {
			fmt.Fprintf(&requests, "POST %s HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer dev\r\n"+
				"Content-Type: application/json\r\nProducer-Id: p\r\nProducer-Epoch: 0\r\nProducer-Seq: %s\r\n"+
				"Content-Length: 1\r\n\r\n7", chat, seq)
		}
		c, _ := f.dial()
		r := bufio.NewReader(c)
		if _, err := io.WriteString(c, requests.String()); err != nil {
			t.Fatal(err)
		}
		for i, want := range []int{200, 204, 400, 409, 200, 204, 200} {
			if status, body := answer(t, r, "POST"); status != want {
				t.Fatalf("answer %d: %d %s, want %d", i, status, body, want)
			}
		}
	})
}
