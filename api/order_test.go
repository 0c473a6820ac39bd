package api

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

// Answers leave in request order, whatever became ready first. Each test here makes a later request's
// answer ready before an earlier one's.

func TestDuplicateInFlightKeepsItsPlace(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce?idempotency_key=x", "x"))
	waitFor(t, "the first commit", func() bool { return f.log.Commits() == 1 })
	fmt.Fprint(c, post("/broker/topics/t/produce", "y")+post("/broker/topics/t/produce?idempotency_key=x", "x"))
	waitFor(t, "the second commit", func() bool { return f.log.Commits() == 2 })
	f.log.Release()
	for i, want := range []string{
		`"offset":0,"partition":0,"batch_id":2,`, `"offset":1,"partition":0,"batch_id":3,`, `"duplicate":true`,
	} {
		if _, body := answer(t, r, "POST"); !strings.Contains(body, want) {
			t.Fatalf("answer %d is %s, want %s", i, body, want)
		}
	}
}

// TestDuplicateBehindCommitsInFlight has nothing in the open batch that the duplicate could wait with.
func TestDuplicateBehindCommitsInFlight(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	c, r := f.dial()
	for i, body := range []string{"x", "y"} {
		fmt.Fprint(c, post("/broker/topics/t/produce?idempotency_key="+body, body))
		waitFor(t, "the commits", func() bool { return f.log.Commits() == i+1 })
	}
	fmt.Fprint(c, post("/broker/topics/t/produce?idempotency_key=x", "x")+get("/health"))
	time.Sleep(10 * time.Millisecond) // too short only makes the test weaker
	f.log.Release()
	for i, want := range []string{
		`"offset":0,`, `"offset":1,`,
		`"offset":0,"partition":0,"batch_id":0,"sealed":true,"durable":true,"mode":"sealed","duplicate":true,` +
			`"synced":null`, `{"ok":true}`,
	} {
		if _, body := answer(t, r, "POST"); !strings.Contains(body, want) {
			t.Fatalf("answer %d is %s, want %s", i, body, want)
		}
	}
}

func TestCommitOfTheSameOffsetInFlightKeepsItsPlace(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.call("POST", "/broker/topics/t/produce", "a")
	commit := post("/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	c, r := f.dial()
	fmt.Fprint(c, commit)
	waitFor(t, "the first commit", func() bool { return f.log.Commits() == 1 })
	fmt.Fprint(c, post("/broker/topics/t/produce", "b")+commit+commit)
	waitFor(t, "the second commit", func() bool { return f.log.Commits() == 2 })
	f.log.Release()
	for i, want := range []string{`{"ok":true}`, `"offset":1,`, `{"ok":true}`, `{"ok":true}`} {
		if _, body := answer(t, r, "POST"); !strings.Contains(body, want) {
			t.Fatalf("answer %d is %s, want %s", i, body, want)
		}
	}
}

// TestFailureAnswersInOrder: the answer that closes the connection must be the last one, although
// its batch was still open when the log failed.
func TestFailureAnswersInOrder(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.log.Set(func(m *memLog) { m.Hold, m.Failure = true, errors.New("input/output error") })
	c, r := f.dial()
	for i := range 2 {
		fmt.Fprint(c, post("/broker/topics/t/produce", "a"))
		waitFor(t, "the commits", func() bool { return f.log.Commits() == i+1 })
	}
	fmt.Fprint(c, post("/broker/topics/t/produce", "b")+
		strings.Replace(post("/broker/topics/t/produce", "c"), "Host", "Connection: close\r\nHost", 1))
	time.Sleep(10 * time.Millisecond)
	f.log.Release()
	for i := range 4 {
		head := readHead(t, r, "POST")
		closes := strings.Contains(head, "Connection: close")
		if !strings.HasPrefix(head, "HTTP/1.1 500 ") || closes != (i == 3) {
			t.Fatalf("answer %d: %s", i, head)
		}
	}
	if _, err := r.ReadByte(); err == nil {
		t.Fatal("the connection was not closed")
	}
}

// TestMixedPipeline sends every kind of request in one go, in several orders, and knows each answer.
func TestMixedPipeline(t *testing.T) {
	testkit.Slow(t)
	chunked := func(path, body string) string {
		text := "POST " + path +
			" HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\nTransfer-Encoding: chunked\r\n\r\n"
		for len(body) > 0 {
			n := min(3, len(body))
			text += fmt.Sprintf("%x;ext=1\r\n%s\r\n", n, body[:n])
			body = body[n:]
		}
		return text + "0\r\nTrailer: x\r\n\r\n"
	}
	kinds := []struct{ request, want string }{
		{post("/broker/topics/t/produce", "x"), `"ok":true,"offset"`},
		{chunked("/broker/topics/t/produce", "0123456789"), `"ok":true,"offset"`},
		{chunked("/broker/topics/t/produce-ndjson", "1\n2\n3\n"), `"count":3`},
		{post("/broker/topics/t/produce?timeout_ms=0", "x"), `"synced":false`},
		{post("/broker/topics/t/produce?idempotency_key=k", "x"), `"offset":0`},
		{post("/broker/topics/t/produce?partition=9", "x"), `unknown_partition`},
		{post("/broker/topics/t/produce?nope=9", "x"), `unknown_parameter`},
		{post("/broker/topics/new/produce?partition=3", "x"), `"partition":3`},
		{get("/broker/consume/t/g/0?limit=1"), `"messages"`},
		{post("/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":0}`), `{"ok":true}`},
		{get("/health"), `{"ok":true}`},
		{get("/nowhere"), `not_found`},
		{get("/metrics"), `ayder_`},
		{get("/admin/timing"), `{`},
		{post("/broker/topics", `{"name":"t","partitions":1}`), `"topic":"t"`},
		{"\r\nOPTIONS /health HTTP/1.1\r\nHost: x\r\n\r\n", ``},
	}
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
		f.call("POST", "/broker/topics/t/produce?idempotency_key=k", "first")
		c, r := f.dial()
		var all strings.Builder
		var want []string
		for i := range 12 * len(kinds) { // strides that are prime to the number of kinds: every pair is adjacent once
			k := kinds[i*(1+2*(i/len(kinds)))%len(kinds)]
			all.WriteString(k.request)
			want = append(want, k.want)
		}
		go func() { fmt.Fprint(c, all.String()) }()
		for i, w := range want {
			if _, body := answer(t, r, "POST"); !strings.Contains(body, w) {
				t.Fatalf("answer %d: %s, want %s", i, body, w)
			}
		}
	})
}

// TestWhatFollowsACommandFindsItDone: requests that are sent in one go after a change of the topics build on it.
func TestWhatFollowsACommandFindsItDone(t *testing.T) {
	for _, loops := range []int{1, 3} {
		f := newFixture(t, readsOn(t), func(o *settings) { o.AutoCreate, o.Loops = false, loops })
		f.create(1)
		c, r := f.dial()
		fmt.Fprint(c, post("/broker/topics", `{"name":"new","partitions":1}`)+post("/broker/topics/new/produce", "v")+
			post("/broker/topics/t/partitions", `{"partitions":2}`)+post("/broker/topics/t/produce?partition=1", "v")+
			"DELETE /broker/topics/t HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer dev\r\n\r\n"+
			post("/broker/topics/t/produce", "v"))
		expect(t, r, `201 "new"`, `200 "offset":0`, `200 "partitions":2`, `200 "partition":1`, `200 "deleted":true`,
			"404 unknown_topic")
	}
}

// TestATimeoutKeepsItsPlace: a request waits for what somebody else has under way, and is given up before the answer to
// the one before it, which has more time, is ready.
func TestATimeoutKeepsItsPlace(t *testing.T) {
	for name, waits := range map[string]string{
		"for a topic": post("/broker/topics/new/produce", "v"),
		"for offsets": post("/broker/topics/fast/produce?partition=0", "v"),
		"for offsets of a batch": strings.Replace(post("/cloudevents/fast?partition=0", "["+cloudEvent("1", "")+"]"),
			"Host", "Content-Type: "+cloudBatchType+"\r\nHost", 1),
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFixture(t, readsOn(t), func(o *settings) { o.CommitTimeoutNs = int64(300 * time.Millisecond) })
			f.create(1)
			waitFor(t, "the other topic", func() bool {
				status, _ := f.call("POST", "/broker/topics", `{"name":"fast","partitions":1,"mode":"rocket"}`)
				return status != 504
			})
			f.log.Set(func(m *memLog) { m.Hold = true })
			first, r1 := f.dial()
			fmt.Fprint(first, waits)
			waitFor(t, "the commit that all wait for", func() bool { return f.log.Commits() == 1 })
			c, r := f.dial()
			fmt.Fprint(c, post("/broker/topics/t/produce?timeout_ms=600000", "v")+waits)
			waitFor(t, "both to wait", func() bool { return f.parked() == 3 })
			last, r2 := f.dial()
			fmt.Fprint(last, waits)
			expect(t, r1, "504 commit_timeout")
			expect(t, r2, "504 commit_timeout") // it came last, and its time is up
			f.log.Release()
			expect(t, r, `200 "offset":0,"partition":0,"batch_id"`)
			if status, body := answer(t, r, "POST"); status != 200 && status != 504 {
				t.Error(status, body)
			}
		})
	}
}
