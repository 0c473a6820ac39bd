package api

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/engine"
)

func TestProduceThenConsume(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		for i := range 3 {
			status, m := f.call("POST", "/broker/topics/t/produce?partition=1&key=k%201&ts_ms=77", fmt.Sprint("v", i),
				"X-Ayder-H-Trace", "abc")
			if status != 200 || m["offset"] != float64(i) || m["partition"] != 1.0 || m["durable"] != true ||
				m["synced"] != true || m["sealed"] != true || m["mode"] != "sealed" {
				t.Fatalf("%d %v", status, m)
			}
			if m["batch_id"].(float64) < 1 {
				t.Fatalf("batch_id %v", m["batch_id"])
			}
		}
		_, m := f.call("GET", "/broker/consume/t/g/1?limit=2", "")
		delete(m, "history")
		want := `map[committed_offset:0 count:2 messages:[map[headers:map[Trace:abc] ` +
			`key:k 1 offset:0 partition:1 ts_ms:77 value:v0] map[headers:map[Trace:abc] ` +
			`key:k 1 offset:1 partition:1 ts_ms:77 value:v1]] next_offset:2 truncated:true]`
		if got := fmt.Sprint(m); got != want {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
		_, m = f.call("GET", "/broker/consume/t/g/1?offset=2&encoding=b64", "")
		delete(m, "history")
		got := fmt.Sprint(m)
		if got != `map[committed_offset:0 count:1 messages:[map[headers:map[Trace:abc] `+
			`key_b64:ayAx offset:2 partition:1 ts_ms:77 value_b64:djI=]] next_offset:3 truncated:false]` {
			t.Fatal(got)
		}
	})
}

func TestAnswersWaitForTheCommit(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce", "a"),
		post("/broker/topics/t/produce?timeout_ms=20", "b"), get("/health"))
	time.Sleep(50 * time.Millisecond)
	if n := r.Buffered(); n != 0 {
		t.Fatal("an answer came before the commit")
	}
	_, m := f.call("GET", "/broker/consume/t/g/0", "")
	if m["count"] != 0.0 {
		t.Fatalf("a message that is not durable was shown: %v", m)
	}
	f.log.Release()
	for i, want := range []string{`"offset":0,"partition":0`, `"offset":1,"partition":0`, `{"ok":true}`} {
		if status, body := answer(t, r, "POST"); status != 200 || !strings.Contains(body, want) {
			t.Fatalf("answer %d: %d %s", i, status, body)
		}
	}
}

func TestTimeouts(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend, func(o *settings) { o.CommitTimeoutNs = int64(30 * time.Millisecond) })
		f.create(1)
		f.log.Set(func(m *memLog) { m.Hold = true })
		status, m := f.call("POST", "/broker/topics/t/produce?timeout_ms=1", "a")
		if status != 200 || m["synced"] != false || m["durable"] != false || m["offset"] != 0.0 {
			t.Fatal(status, m)
		}
		status, m = f.call("POST", "/broker/topics/t/produce?timeout_ms=0", "b")
		if status != 200 || m["synced"] != false || m["offset"] != 1.0 {
			t.Fatal(status, m)
		}
		status, m = f.call("POST", "/broker/topics/t/produce", "c")
		if status != 504 || m["error"] != "commit_timeout" {
			t.Fatal(status, m)
		}
		f.log.Release()
		waitFor(t, "all three messages", func() bool {
			_, m = f.call("GET", "/broker/consume/t/g/0", "")
			return m["count"] == 3.0
		})
	})
}

func TestStorageFailure(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics/t/produce?partition=0", "kept")
	f.log.Set(func(m *memLog) { m.Failure = errors.New("input/output error") })
	for range 3 {
		status, m := f.call("POST", "/broker/topics/t/produce?partition=0", "lost")
		if status != 500 || m["error"] != "storage_failed" {
			t.Fatal(status, m)
		}
	}
	status, m := f.call("GET", "/ready", "")
	if status != 503 || !strings.Contains(fmt.Sprint(m["reason"]), "input/output error") {
		t.Fatal(status, m)
	}
	if status, m := f.call("GET", "/broker/consume/t/g/0", ""); status != 200 || m["count"] != 1.0 {
		t.Fatal(status, m)
	}
}

func TestFullDiskIsRefusedAndSurvived(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics/t/produce?partition=0", "a")
	f.log.Set(func(m *memLog) { m.Refusal = aof.ErrNoSpace })
	status, m := f.call("POST", "/broker/topics/t/produce?partition=0", "b")
	if status != 507 || m["error"] != "disk_full" {
		t.Fatal(status, m)
	}
	f.log.Set(func(m *memLog) { m.Refusal = nil })
	if status, m := f.call("POST", "/broker/topics/t/produce?partition=0", "b"); status != 200 || m["offset"] != 1.0 {
		t.Fatal(status, m)
	}
}

func TestBusyLogHoldsRequestsBack(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics/t/produce?partition=0", "a")
	f.log.Set(func(m *memLog) { m.Refusal = aof.ErrBusy })
	c, r := f.dial()
	fmt.Fprint(c, post("/broker/topics/t/produce?partition=0", "b"), post("/broker/topics/t/produce?partition=0", "c"))
	time.Sleep(20 * time.Millisecond)
	f.log.Set(func(m *memLog) { m.Refusal = nil })
	f.server.loops[0].net.Post(func() {})
	for i := range 2 {
		status, body := answer(t, r, "POST")
		if status != 200 || !strings.Contains(body, fmt.Sprintf(`"offset":%d`, i+1)) {
			t.Fatal(status, body)
		}
	}
}

func TestIdempotency(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	f.log.Set(func(m *memLog) { m.Hold = true })
	c, r := f.dial()
	same := post("/broker/topics/t/produce?idempotency_key=x", "a")
	fmt.Fprint(c, same, same, post("/broker/topics/t/produce?idempotency_key=y", "b"))
	time.Sleep(20 * time.Millisecond)
	f.log.Release()
	for _, want := range []string{`"offset":0`, `"duplicate":true,"synced":null`, `"offset":1`} {
		if status, body := answer(t, r, "POST"); status != 200 || !strings.Contains(body, want) {
			t.Fatal(status, body, want)
		}
	}
	fmt.Fprint(c, same, get("/health"))
	_, body := answer(t, r, "POST")
	if !strings.Contains(body, `"offset":0,`) || !strings.Contains(body, `"duplicate":true,"synced":null`) {
		t.Fatal(body)
	}
	answer(t, r, "GET")
	nd := post("/broker/topics/t/produce-ndjson?idempotency_key=z", "1\n2\n\n3\r\n")
	fmt.Fprint(c, nd, nd)
	for range 2 {
		if _, body := answer(t, r, "POST"); !strings.Contains(body, `"first_offset":2,"count":3`) {
			t.Fatal(body)
		}
	}
}

func TestExpectedOffset(t *testing.T) {
	f := newFixture(t, "auto")
	f.call("POST", "/broker/topics/t/produce?partition=0&expected_offset=0", "a")
	status, m := f.call("POST", "/broker/topics/t/produce?partition=0&expected_offset=0", "b")
	if status != 412 || m["next_offset"] != 1.0 {
		t.Fatal(status, m)
	}
}

func TestPipelinedOutcomesKeepTheirOrder(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.call("POST", "/broker/topics", `{"name":"t","partitions":1}`)
		c, r := f.dial()
		var all string
		var want []string
		for i := range 40 {
			switch i % 5 {
			case 0, 1:
				all += post("/broker/topics/t/produce", "x")
				want = append(want, `"ok":true,"offset"`)
			case 2:
				all += post("/broker/topics/t/produce?partition=9", "x")
				want = append(want, `unknown_partition`)
			case 3:
				all += post("/broker/topics/t/produce?timeout_ms=0", "x")
				want = append(want, `"synced":false`)
			case 4:
				all += get("/broker/consume/t/g/0?limit=1")
				want = append(want, `"messages"`)
			}
		}
		go func() { fmt.Fprint(c, all) }()
		for i, w := range want {
			if _, body := answer(t, r, "POST"); !strings.Contains(body, w) {
				t.Fatalf("answer %d: %s, want %s", i, body, w)
			}
		}
	})
}

func TestSeveralLoopsForward(t *testing.T) {
	f := newFixture(t, "uring", func(o *settings) { o.Loops = 3 })
	f.call("POST", "/broker/topics", `{"name":"t","partitions":16}`)
	c, r := f.dial()
	var all string
	for i := range 64 {
		all += post(fmt.Sprintf("/broker/topics/t/produce?partition=%d", i%16), fmt.Sprint(i))
	}
	go func() { fmt.Fprint(c, all) }()
	for i := range 64 {
		status, body := answer(t, r, "POST")
		if status != 200 || !strings.Contains(body, fmt.Sprintf(`"offset":%d,"partition":%d,`, i/16, i%16)) {
			t.Fatal(i, status, body)
		}
	}
	for p := range 16 {
		if _, m := f.call("GET", fmt.Sprintf("/broker/consume/t/g/%d", p), ""); m["count"] != 4.0 {
			t.Fatal(p, m)
		}
	}
	f.call("POST", "/broker/topics/auto/produce", "x")
	if status, m := f.call("GET", "/broker/topics/auto", ""); status != 200 || m["partitions"] != 8.0 {
		t.Fatal(status, m)
	}
}

// TestIdempotencyWithoutAPartition: what is sent again finds the first try, wherever the request lets it go.
func TestIdempotencyWithoutAPartition(t *testing.T) {
	f := newFixture(t, "auto")
	for _, path := range []string{"/broker/topics/t/produce", "/broker/topics/t/produce-ndjson", "/cloudevents/t"} {
		used := map[any]bool{}
		for i := range 20 {
			path, body := fmt.Sprintf("%s?idempotency_key=%s%d", path, path[1:3], i), cloudEvent("1", "")
			_, first := f.call("POST", path, body)
			status, m := f.call("POST", path, body)
			if status != 200 || m["duplicate"] != true || m["partition"] != first["partition"] {
				t.Fatalf("%s: %d %v after %v", path, status, m, first)
			}
			used[first["partition"]] = true
		}
		if len(used) < 2 {
			t.Error(path, ": all in ", used)
		}
	}
}

// TestWhatIsRefusedMakesNoTopic: the first produce to a topic that it would make, and a pipeline into one.
func TestWhatIsRefusedMakesNoTopic(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	f.call("POST", "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"o"}`)
	rocket := newFixture(t, "auto", func(o *settings) { o.DefaultMode = engine.Rocket })
	for _, tt := range []struct {
		f          *fixture
		path, body string
		status     int
		code       string
	}{
		{f, "/broker/topics/new/produce?partition=8", "v", 404, "unknown_partition"},
		{f, "/broker/topics/new/produce?expected_offset=1", "v", 412, "unexpected_offset"},
		{f, "/broker/topics/new/produce-ndjson?partition=8", "1", 404, "unknown_partition"},
		{f, "/cloudevents/new?partition=8", cloudEvent("1", ""), 404, "unknown_partition"},
		{f, "/broker/pipelines", `{"name":"p","query":{"source":{"topic":"t"}},"into":"new"}`, 409, "pipeline_exists"},
		{rocket, "/broker/topics/new/produce?idempotency_key=k", "v", 400, "needs_sealed"},
		{rocket, "/cloudevents/new?dedupe=1", cloudEvent("1", ""), 400, "needs_sealed"},
	} {
		tt.f.refused("POST", tt.path, tt.body).want(t, tt.path, tt.status, tt.code, "")
		if status, _ := tt.f.call("GET", "/broker/topics/new", ""); status != 404 {
			t.Fatal(tt.path, ": the topic is there")
		}
	}
	f.refused("POST", "/broker/topics/new/produce", "v", "X-Ayder-H-"+strings.Repeat("a", 300), "v").
		want(t, "a long header", 400, "bad_message_header", "")
	if status, _ := f.call("GET", "/broker/topics/new", ""); status != 404 {
		t.Error("a long header: the topic is there")
	}
}

// TestCreatedAgainAfterAChange: a script that creates its topics at every start finds them, whatever other calls have
// set since.
func TestCreatedAgainAfterAChange(t *testing.T) {
	f := newFixture(t, "auto")
	create := func(want int, partitions any) {
		t.Helper()
		status, m := f.call("POST", "/broker/topics", `{"name":"t","partitions":2}`)
		if status != want || m["partitions"] != partitions {
			t.Fatal(status, m)
		}
	}
	create(201, 2.0)
	f.call("POST", "/broker/retention", `{"topic":"t","ttl_ms":100000,"max_bytes":100000}`)
	create(200, 2.0)
	f.call("POST", "/broker/topics/t/partitions", `{"partitions":3}`)
	create(200, 3.0)
}
