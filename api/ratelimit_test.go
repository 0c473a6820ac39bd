package api

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"ayder/internal/auth"
	"ayder/test/testkit"
)

func TestRateLimits(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		tokens, err := auth.Parse("dev:slow@read+write+admin;rate=1/s;burst=3:small@write;bytes=1000/s")
		if err != nil {
			t.Fatal(err)
		}
		f := newFixture(t, backend, func(o *settings) { o.DefaultPartitions, o.Tokens = 1, auth.NewHolder(tokens) })
		send := func(token, body string, n int) (accepted, refused int) {
			c, r := f.dial()
			for range n { // pipelined: so many within a second on any machine, were they let in
				fmt.Fprintf(c, "POST /broker/topics/t/produce HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n"+
					"Content-Length: %d\r\n\r\n%s", token, len(body), body)
			}
			for range n {
				head := readHead(t, r, "POST")
				switch {
				case strings.HasPrefix(head, "HTTP/1.1 200 "):
					accepted++
				case strings.HasPrefix(head, "HTTP/1.1 429 "):
					refused++
					_, after, ok := strings.Cut(head, "Retry-After: ")
					seconds, err := strconv.Atoi(strings.SplitN(after, "\r\n", 2)[0])
					if !ok || err != nil || seconds < 1 || seconds > 2 {
						t.Fatalf("Retry-After %d %v:\n%s", seconds, err, head)
					}
				default:
					t.Fatal(head)
				}
			}
			return accepted, refused
		}
		if accepted, refused := send("slow", "v", 200); accepted < 3 || refused == 0 {
			t.Errorf("at 1/s and a burst of 3: %d let in, %d refused", accepted, refused)
		}
		if accepted, refused := send("small", strings.Repeat("v", 400), 200); accepted < 3 || refused == 0 {
			t.Errorf("at 1000 bytes/s: %d let in, %d refused", accepted, refused)
		}
		if accepted, _ := send("dev", "v", 200); accepted != 200 {
			t.Errorf("without a limit %d of 200 are let in", accepted)
		}
		status, text, _ := f.raw("GET", "/metrics", "")
		if status != 200 || !strings.Contains(string(text), "rate_limited_total") ||
			strings.Contains(string(text), "rate_limited_total 0\n") {
			t.Error("what was refused is not counted")
		}
		again, err := auth.Parse("slow@read+write+admin;rate=1/s;burst=3")
		if err != nil {
			t.Fatal(err)
		}
		send("slow", "v", 200)
		f.server.options.Tokens.Swap(again)
		if _, refused := send("slow", "v", 200); refused == 0 {
			t.Error("a reload has filled the bucket")
		}
	})
}

// TestARequestCountsOnceAgainstItsLimit: not again by the loop it goes to, nor when the topic that it lacked is there.
func TestARequestCountsOnceAgainstItsLimit(t *testing.T) {
	tokens, err := auth.Parse("dev@read+write+admin;rate=1/s;burst=86400")
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, readsOn(t), func(o *settings) { o.Loops, o.Tokens = 3, auth.NewHolder(tokens) })
	f.direct()
	for i := range 40 {
		status, m := f.call("POST", fmt.Sprintf("/broker/topics/t%d/produce?partition=%d", i, i%8), "v")
		if status != 200 {
			t.Fatal(status, m)
		}
	}
	scope, err := f.server.options.Tokens.Load().Check([]byte("Bearer dev"))
	if err != nil {
		t.Fatal(err)
	}
	left := 0
	for scope.Limit().Take(now(), 0) == 0 {
		left++
	}
	if left < 86400-40 {
		t.Errorf("40 requests used up %d", 86400-left)
	}
}

// limited is a server with the token "app", which has limits, and the header that sends it.
func limited(t *testing.T, limits string) (*fixture, []string) {
	tokens, err := auth.Parse("dev:app@read+write;" + limits)
	testkit.Must(t, err)
	f := newFixture(t, readsOn(t), func(o *settings) { o.Tokens = auth.NewHolder(tokens) })
	f.direct() // two fixtures would draw on one bucket
	f.create(1)
	return f, []string{"Authorization", "Bearer app"}
}

func TestBytesAreChargedOnceDecompressed(t *testing.T) {
	for _, size := range []int{inlineInflateBytes, 4 * inlineInflateBytes} {
		f, app := limited(t, "bytes=10/s")
		f.expect(200, "POST", "/broker/topics/t/produce", compress(t, strings.Repeat("a", size)),
			append(app, "Content-Encoding", "gzip")...)
		status, _, header := f.raw("POST", "/broker/topics/t/produce", "x", app...)
		if after, _ := strconv.Atoi(header.Get("Retry-After")); status != 429 || after < size/20 || after > size/9 {
			t.Errorf("after %d bytes: %d, and a wait of %d s", size, status, after)
		}
		f.expect(200, "GET", "/broker/consume/t/g/0", "", app...)
	}
}

func TestLimitsLeaveMembersAndLeasesAlive(t *testing.T) {
	f, app := limited(t, "daily=1;bytes=1/s")
	f.expect(200, "POST", "/broker/topics/t/produce", strings.Repeat("a", 10_000), app...)
	f.expect(429, "GET", "/broker/consume/t/g/0", "", app...)

	f.expect(200, "POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`, app...)
	f.expect(200, "POST", "/broker/groups/g/heartbeat", `{"member":"m"}`, app...)
	f.expect(429, "GET", "/broker/groups/g/poll?member=m", "", app...)
	f.expect(409, "GET", "/broker/groups/g/poll?member=nobody", "", app...) // so a poll's heartbeat comes first
	f.expect(200, "POST", "/broker/groups/g/leave", `{"member":"m"}`, app...)

	job := f.expect(200, "POST", "/broker/queues/t/q/take?lease_ms=600000", "")["messages"].([]any)[0].(map[string]any)
	f.expect(200, "POST", fmt.Sprint("/broker/queues/t/q/extend?receipt=", job["receipt"]), "", app...)
}

// The poll acknowledges a generation, and so runs again once that is committed.
func TestPollThatWaitsForItsGroupIsCharged(t *testing.T) {
	f, app := limited(t, "daily=1")
	f.expect(200, "POST", "/broker/topics/u/produce", "v", app...)
	f.expect(201, "POST", "/broker/topics", `{"name":"wide","partitions":2}`)
	join := `{"member":%q,"topics":["wide"],"session_ms":300000}`
	f.expect(200, "POST", "/broker/groups/g/join", fmt.Sprintf(join, "m"), app...)
	generation := f.expect(200, "POST", "/broker/groups/g/join", fmt.Sprintf(join, "n"), app...)["generation"]
	f.expect(429, "GET", fmt.Sprint("/broker/groups/g/poll?member=m&generation=", generation), "", app...)
}

func TestAPollThatWaitsCountsOnceAgainstItsLimit(t *testing.T) {
	f, app := limited(t, "daily=1")
	generation := f.join("g", "a", "t").Generation
	c, r := f.dial()
	request := get(fmt.Sprint("/broker/groups/g/poll?member=a&wait_ms=30000&generation=", generation))
	fmt.Fprint(c, strings.Replace(request, "Bearer dev", "Bearer app", 1))
	f.awaitWaiting(1)
	waitFor(t, "the limit", func() bool {
		status, _, _ := f.raw("GET", "/broker/consume/t/g/0", "", app...)
		return status == 429
	})
	f.put(0, "a")
	expect(t, r, `200 "count":1,`)
}
