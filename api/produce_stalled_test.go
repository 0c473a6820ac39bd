package api

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/broker"
	"ayder/broker/problem"
)

// Requests that have to wait before anything of them is written, and what they find when they go on.

// TestTopicMadeAnewWhileAProduceWaits: the new one has fewer partitions than the one that the produce has chosen.
func TestTopicMadeAnewWhileAProduceWaits(t *testing.T) {
	const partitions = 64
	key := ""
	for i := 0; broker.PartitionOfKey([]byte(key), partitions) < 8; i++ {
		key = fmt.Sprint(i)
	}
	for _, loops := range []int{1, 3} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
		f.create(partitions)
		f.log.Set(func(m *memLog) { m.Hold = true })
		deleted, produced := make(chan int, 1), make(chan string, 1)
		go func() { status, _ := f.call("DELETE", "/broker/topics/t", ""); deleted <- status }()
		waitFor(t, "the deletion to be in flight", func() bool { return f.log.Commits() == 1 })
		f.log.Set(func(m *memLog) { m.Refusal = aof.ErrBusy })
		go func() {
			_, m := f.call("POST", "/broker/topics/t/produce?key="+key, "v")
			produced <- fmt.Sprint(m["offset"])
		}()
		waitFor(t, "the produce to wait", func() bool { return f.heldBack() == 1 })
		f.log.Release()
		if status := <-deleted; status != 200 {
			t.Fatal("delete: ", status)
		}
		f.log.Set(func(m *memLog) { m.Refusal = nil })
		f.wakeLoops()
		if offset := <-produced; offset != "0" {
			t.Fatal("produce: ", offset)
		}
	}
}

// wakeLoops is what a log does that takes batches again.
func (f *fixture) wakeLoops() {
	for _, l := range f.server.loops {
		l.net.Post(func() {})
	}
}

// TestHeldBackWritesAreGivenUp while the log takes nothing; they are not stored later.
func TestHeldBackWritesAreGivenUp(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.CommitTimeoutNs = int64(300 * time.Millisecond) })
	f.create(1)
	f.log.Set(func(m *memLog) { m.Refusal = aof.ErrBusy })
	for _, path := range []string{
		produceT, produceT + "&timeout_ms=50", produceT + "&timeout_ms=0", "/kv/n/k", "/broker/topics/t/produce-ndjson",
		"/broker/topics/new/produce",
	} {
		f.refused("POST", path, "1").want(t, path, 503, "overloaded", "was dropped")
	}
	f.log.Set(func(m *memLog) { m.Refusal = nil })
	if status, m := f.call("POST", produceT, "v"); status != 200 || m["offset"] != 0.0 {
		t.Error(status, m)
	}
}

// TestRepeatedAfterAStorageFailure: what was under way when the log failed is refused like everything else, however
// often it is asked for, and reads go on.
func TestRepeatedAfterAStorageFailure(t *testing.T) {
	for path, body := range map[string]string{
		"/broker/topics":                `{"name":"u","partitions":2}`,
		"/broker/topics/u/produce":      "v",
		"/broker/topics/t/partitions":   `{"partitions":3}`,
		"/broker/groups/g/join":         `{"member":"new","topics":["t"]}`,
		"/broker/schemas":               `{"type":"avro","schema_text":"\"string\""}`,
		"/broker/pipelines":             `{"name":"p","query":{"source":{"topic":"t"}},"into":"o"}`,
		produceT + "&idempotency_key=a": "v",
		"/kv/n/k":                       "v",
	} {
		subtest(t, strings.ReplaceAll(path, "/", "_"), func(t *testing.T) {
			f := newFixture(t, "auto")
			f.create(2)
			f.call("POST", "/broker/topics", `{"name":"o","partitions":1}`)
			f.call("POST", "/broker/groups/g/join", goodBodies["/broker/groups/{group}/join"])
			f.log.Set(func(m *memLog) { m.Failure = errors.New("input/output error") })
			for range 3 {
				f.refused("POST", path, body).want(t, path, 500, "storage_failed", "")
			}
			if status, m := f.call("GET", "/broker/groups/g/poll?member=m", ""); status != 200 {
				t.Error("a poll: ", status, m)
			}
		})
	}
}

// TestTopicMadeAnewOnTheWay: what was found out about the old one on one loop does not hold for the new one on the
// next.
func TestTopicMadeAnewOnTheWay(t *testing.T) {
	for path, call := range map[string][2]string{
		"/broker/commit": {
			`{"topic":"t","group":"g","partition":%d,"offset":0,"member":"m","generation":%d}`, `"error":"fenced"`,
		},
		"/broker/groups/h/reset": {
			`{"topic":"t","to":"latest"}`,
			`"partitions":[{"partition":0,"committed_offset":0},{"partition":1,"committed_offset":0},` +
				`{"partition":2,"committed_offset":0}]`,
		},
	} {
		subtest(t, path[len("/broker/"):], func(t *testing.T) {
			f := newFixture(t, readsOn(t), func(o *settings) { o.Loops = 3 })
			f.create(3)
			last := 0 // the partition of the last loop
			for p := range 3 {
				f.call("POST", fmt.Sprintf("/broker/topics/t/produce?partition=%d", p), "v")
				if f.broker.Engine().Topic([]byte("t")).Partition(uint32(p)).Shard() == 2 {
					last = p
				}
			}
			_, m := f.call("POST", "/broker/groups/g/join", goodBodies["/broker/groups/{group}/join"])
			body := call[0]
			if strings.Contains(body, "%d") {
				body = fmt.Sprintf(body, last, int(m["generation"].(float64)))
			}
			f.log.Set(func(m *memLog) { m.Busy = 3 })
			answered := make(chan string, 1)
			go func() { _, text, _ := f.raw("POST", path, body); answered <- string(text) }()
			waitFor(t, "the request to be held back", func() bool { return f.heldBack() == 1 })
			if status, m := f.call("DELETE", "/broker/topics/t", ""); status != 200 {
				t.Fatal(status, m)
			}
			f.create(3)
			f.log.Set(func(m *memLog) { m.Busy = 0 })
			f.wakeLoops()
			// it may be looked at between the two
			text := <-answered
			if !strings.Contains(text, call[1]) && !strings.Contains(text, problem.UnknownTopic.Code) {
				t.Errorf("%s, want %s", text, call[1])
			}
		})
	}
}

// TestRetryWhileTheLogFails: the first commit has failed, what was begun after it has not yet come back, and the batch
// that is still open takes nobody any more who would wait for the first.
func TestRetryWhileTheLogFails(t *testing.T) {
	f := newFixture(t, readsOn(t))
	f.create(1)
	f.log.Set(func(m *memLog) { m.Hold, m.Failure = true, errors.New("input/output error") })
	c, r := f.dial()
	fmt.Fprint(c, post(produceT+"&idempotency_key=a", "v"))
	waitFor(t, "the first commit", func() bool { return f.log.Commits() == 1 })
	other, ro := f.dial()
	fmt.Fprint(other, post(produceT, "v"))
	waitFor(t, "the second commit", func() bool { return f.log.Commits() == 2 })
	if status, m := f.call("POST", produceT+"&timeout_ms=0", "v"); status != 200 { // into a batch that nobody waits for
		t.Fatal(status, m)
	}
	f.log.Set(func(m *memLog) { m.Held[0](); m.Held = m.Held[1:] })
	expect(t, r, "500 storage_failed")
	fmt.Fprint(c, post(produceT+"&idempotency_key=a", "v"))
	expect(t, r, "500 storage_failed")
	f.log.Release()
	expect(t, ro, "500 storage_failed")
}
