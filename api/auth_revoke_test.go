package api

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/test/testkit"
)

// openEnded are calls that wait for what comes, by the routes that have such.
func openEnded(t *testing.T, f *fixture) map[string][]string {
	t.Helper()
	_, feed := f.call("GET", "/feed/t", "")
	cursor := fmt.Sprintf("?token=%v&partition=0&cursor=_last", feed["token"])
	member := f.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
	f.raw("PUT", "/broker/queues/t/g", "{}")
	calls := map[string][]string{
		"/broker/queues/{topic}/{group}/take": {"/broker/queues/t/g/take?wait_ms=30000"},
		"/broker/consume/{topic}/{group}/{partition}": {
			"/broker/consume/t/g/0?offset=latest", "/broker/consume/t/g/0?offset=latest&wait_ms=30000",
		},
		"/broker/consume/{topic}/{group}": {"/broker/consume/t/g?offset=latest&wait_ms=30000"},
		"/cloudevents/{topic}": {
			"/cloudevents/t?partition=0&offset=latest", "/cloudevents/t?partition=0&offset=latest&wait_ms=30000",
		},
		"/feed/{topic}":        {"/feed/t" + cursor + "&stream=y", "/feed/t" + cursor + "&wait_ms=30000"},
		"/feed/{topic}/events": {"/feed/t/events" + cursor + "&stream=y", "/feed/t/events" + cursor + "&wait_ms=30000"},
		"/kv/{ns}":             {"/kv/t?watch=1"},

		"/broker/topics/{topic}/link-read": {}, // has the test below
		"/broker/groups/{group}/poll": {
			fmt.Sprintf("/broker/groups/g/poll?member=m&generation=%d&wait_ms=30000", member.Generation),
		},
	}
	for i := range routes {
		r := &routes[i]
		if slices.ContainsFunc([]param{pWait, pStream, pWatch}, r.params.has) && calls[r.path] == nil {
			t.Errorf("%s can wait: this test has to know how", r.path)
		}
	}
	return calls
}

// New tokens end what the old ones had open and they do not allow, and nothing else.
func TestNewTokensEndWhatIsOpen(t *testing.T) {
	for _, now := range []string{"", "leaver@write", "leaver@read/other"} {
		subtest(t, now, func(t *testing.T) {
			eachLoops(t, func(t *testing.T, f *fixture) { endWhatIsOpen(t, f, now) })
		})
	}
}

func endWhatIsOpen(t *testing.T, f *fixture, now string) {
	f.server.options.Tokens.Swap(mustTokens(t, "dev:stayer@read:leaver@read"))
	f.create(1)
	calls := openEnded(t, f)
	open := func(path, token string) chan string {
		c, r := f.dial()
		accept := ""
		if !strings.Contains(path, "wait_ms") && !strings.HasPrefix(path, "/feed") {
			accept = "Accept: " + wire.EventsType + "\r\n"
		}
		method := "GET"
		if strings.Contains(path, "/take") {
			method = "POST"
		}
		fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n%s\r\n", method, path, token, accept)
		answer := make(chan string, 1)
		go func() {
			resp, err := http.ReadResponse(r, nil)
			if err != nil {
				answer <- err.Error()
				return
			}
			var text []byte
			for b := make([]byte, 4096); err == nil && !strings.Contains(string(text), "later"); {
				var n int
				n, err = resp.Body.Read(b)
				text = append(text, b[:n]...)
			}
			if err != nil && err != io.EOF {
				text = append(text, err.Error()...)
			}
			answer <- fmt.Sprint(resp.StatusCode, " ", string(text))
		}()
		return answer
	}
	left, stayed := map[string]chan string{}, map[string]chan string{}
	polls, streams := 0, 0
	for _, paths := range calls {
		for _, path := range paths {
			left[path], stayed[path] = open(path, "leaver"), open(path, "stayer")
			if strings.Contains(path, "wait_ms") {
				polls += 2
			} else {
				streams += 2
			}
		}
	}
	f.awaitWaiting(polls)
	f.awaitStreaming(streams)
	f.server.options.Tokens.Swap(mustTokens(t, strings.TrimSuffix("dev:stayer@read:"+now, ":")))
	f.awaitStreaming(streams / 2)
	f.awaitWaiting(polls / 2)
	f.put(0, "later")
	f.kv("PUT", "t/later", "v", 200)
	for path, answer := range left {
		want := "200 "
		if strings.Contains(path, "wait_ms") {
			want = "40"
		}
		if got := <-answer; !strings.HasPrefix(got, want) || strings.Contains(got, "later") {
			t.Errorf("%s of a token that was taken back: %s", path, got)
		}
	}
	for path, answer := range stayed {
		if got := <-answer; !strings.HasPrefix(got, "200 ") || !strings.Contains(got, "later") {
			t.Errorf("%s of a token that is still good: %s", path, got)
		}
	}
}

func TestAPullWhoseTokenWasTakenBackGetsNoMessage(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.server.options.Tokens.Swap(mustTokens(t, "dev:leaver@read"))
		f.create(1)
		c, r := f.dial()
		ask := func(query string) {
			fmt.Fprintf(c, "POST /broker/topics/t/link-read?wait_ms=30000 HTTP/1.1\r\nHost: x\r\n"+
				"Authorization: Bearer leaver\r\nContent-Length: %d\r\n\r\n%s", len(query), query)
		}
		ask("{}")
		resp, err := http.ReadResponse(r, nil)
		testkit.Must(t, err)
		var page struct{ Source json.RawMessage }
		testkit.Must(t, json.NewDecoder(resp.Body).Decode(&page))
		resp.Body.Close()
		ask(fmt.Sprintf(`{"source":%s,"positions":[{}]}`, page.Source))
		time.Sleep(50 * time.Millisecond) // if it is not waiting by then, it is refused all the same
		f.server.options.Tokens.Swap(mustTokens(t, "dev"))
		f.put(0, "later")
		if resp, err = http.ReadResponse(r, nil); err != nil || resp.StatusCode != 401 {
			t.Error(resp, err)
		}
	})
}
