package api

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"ayder/broker"
	"ayder/broker/brokertest"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/raftlog"
	"ayder/test/testkit"
)

func opsOf(ops ...string) string { return `{"ops":[` + strings.Join(ops, ",") + `]}` }

func withKey(key, body string) string { return `{"idempotency_key":"` + key + `",` + body[1:] }

func putOp(namespace, value, more string) string {
	return fmt.Sprintf(`{"put":{"namespace":%q,"key":"k","value":%q%s}}`, namespace, value, more)
}

func produceOp(partition int, more string) string {
	return fmt.Sprintf(`{"produce":{"topic":"t","partition":%d,"value":"v"%s}}`, partition, more)
}

func ackOp(receipt string) string {
	return fmt.Sprintf(`{"ack":{"topic":"t","group":"q","receipt":%q}}`, receipt)
}

// namespaceOn finds a namespace of one of three shards.
func namespaceOn(shard int) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("n", i); int(engine.KVBucketOf([]byte(name))%3) == shard {
			return name
		}
	}
}

var (
	ns0 = namespaceOn(0)
	ns1 = namespaceOn(1)
	ns2 = namespaceOn(2)
)

// withAnyLoops runs a test on one shard and on three, where it must mean the same. Topic t has three partitions.
func withAnyLoops(t *testing.T, test func(*testing.T, *fixture), change ...func(*settings)) {
	for _, loops := range []int{1, 4} {
		subtest(t, fmt.Sprint(loops, " loops"), func(t *testing.T) {
			f := newFixture(t, "auto", append(slices.Clip(change), func(o *settings) { o.Loops = loops })...)
			f.create(3)
			test(t, f)
		})
	}
}

func (f *fixture) frameCount() (n int) {
	f.log.Set(func(l *brokertest.Log) { n = len(l.Frames) })
	return n
}

// takeJob produces a job, and returns its receipt.
func (f *fixture) takeJob() string {
	f.t.Helper()
	f.expect(200, "POST", "/broker/topics/t/produce?partition=0", "job")
	var taken struct{ Messages []struct{ Receipt string } }
	f.decode(&taken, "POST", "/broker/queues/t/q/take", "")
	return taken.Messages[0].Receipt
}

func (f *fixture) mustHaveValue(namespace, want string) {
	f.t.Helper()
	if status, got, _ := f.raw("GET", "/kv/"+namespace+"/k?raw=1", ""); (want != "" && string(got) != want) ||
		(want == "" && status != 404) {
		f.t.Errorf("%s: %d %s, want %q", namespace, status, got, want)
	}
}

func mustBeJSON(t *testing.T, got any, want string) {
	t.Helper()
	var v any
	testkit.Must(t, json.Unmarshal([]byte(want), &v))
	if !reflect.DeepEqual(got, v) {
		t.Errorf("%v, want %s", got, want)
	}
}

func TestAtomicWritesOneFrame(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		receipt := f.takeJob()
		f.expect(200, "PUT", "/kv/"+ns2+"/k", "old")
		before := f.frameCount()
		m := f.expect(200, "POST", "/broker/atomic", opsOf(
			ackOp(receipt), putOp(ns0, "a", `,"cas":0`), putOp(ns1, "b", `,"ttl_ms":900000`),
			`{"delete":{"namespace":"`+ns2+`","key":"k","cas":1}}`, `{"delete":{"namespace":"n","key":"none"}}`,
			`{"check":{"namespace":"n","key":"absent","cas":0}}`,
			produceOp(1, `,"expected_offset":0,"key":"x","headers":{"h":"1"},"ts_ms":7`),
			produceOp(1, `,"expected_offset":1`), produceOp(2, `,"writer":"w","to":"1","delay_ms":5`),
			`{"produce":{"topic":"t","partition":2,"null":true}}`,
			`{"commit":{"topic":"t","group":"g","partition":0,"offset":1}}`))
		mustBeJSON(t, m, fmt.Sprintf(`{"ok":true,"durable":true,"batch_id":%d,"results":[{},{"cas":1},{"cas":1},`+
			`{"deleted":true,"cas":2},{"deleted":false},{},{"partition":1,"offset":0},{"partition":1,"offset":1},`+
			`{"partition":2,"offset":0},{"partition":2,"offset":1},{}],"history":%q}`, before+1,
			f.broker.HistoryAt(uint64(before+1)).AppendTo(nil)))
		if n := f.frameCount() - before; n != 1 {
			t.Errorf("%d frames", n)
		}
		f.mustHaveValue(ns0, "a")
		f.mustHaveValue(ns1, "b")
		f.mustHaveValue(ns2, "")
		f.expect(409, "POST", "/broker/queues/t/q/ack?receipt="+receipt, "")
		for target, part := range map[string]string{
			"/broker/consume/t/g/1":    `"ts_ms":7`,
			"/broker/consume/t/h/1":    `"headers":{"h":"1"}`,
			"/broker/consume/t/g/2":    `"null":true`,
			"/broker/consume/t/g/0":    `"count":0`,
			"/broker/topics/t/writers": `"position":"1"`,
			"/kv/" + ns1 + "/k/meta":   `"ttl_ms":`,
		} {
			if _, body, _ := f.raw("GET", target, ""); !strings.Contains(string(body), part) {
				t.Errorf("%s lacks %s: %s", target, part, body)
			}
		}
		m = f.expect(200, "POST", "/broker/atomic", opsOf(`{"check":{"namespace":"`+ns0+`","key":"k","cas":1}}`,
			`{"check":{"namespace":"`+ns1+`","key":"k","cas":1}}`))
		mustBeJSON(t, m, `{"ok":true,"durable":true,"batch_id":0,"results":[{},{}]}`)
	})
}

func TestAtomicRefusalsWriteNothing(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		receipt, stale := f.takeJob(), f.takeJob()
		f.expect(200, "POST", "/broker/queues/t/q/ack?receipt="+stale, "")
		f.expect(201, "POST", "/broker/topics", `{"name":"r","mode":"rocket"}`)
		f.expect(201, "POST", "/broker/topics", `{"name":"c","compact":true}`)
		f.expect(200, "POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
		commit := func(more string) string { return `{"commit":{"topic":"t","group":"g","partition":1,` + more + `}}` }
		before, large := f.frameCount(), strings.Repeat("v", engine.KVValueBytesMax+1)
		for _, tt := range []struct{ want, op string }{
			{"409 cas_mismatch", putOp(ns1, "v", `,"cas":3`)},
			{"409 cas_mismatch", `{"check":{"namespace":"n","key":"k2","cas":1}}`},
			{"409 cas_mismatch", `{"delete":{"namespace":"n","key":"k2","cas":1}}`},
			{"412 unexpected_offset", produceOp(1, `,"expected_offset":1`)},
			{"412 unexpected_offset", produceOp(2, `,"expected_offset":0`)},
			{"409 position_mismatch", produceOp(1, `,"writer":"w","from":"1","to":"2"`)},
			{"404 unknown_partition", produceOp(3, "")},
			{"409 stale_receipt", ackOp(stale)},
			{"404 unknown_queue", strings.Replace(ackOp(stale), `"q"`, `"none"`, 1)},
			{"404 unknown_topic", strings.Replace(ackOp(stale), `"t"`, `"none"`, 1)},
			{"416 offset_out_of_range", commit(`"offset":1`)},
			{"409 fenced", commit(`"offset":0,"member":"m","generation":99`)},
			{"409 unknown_member", commit(`"offset":0,"member":"x","generation":1`)},
			{"400 needs_sealed", `{"produce":{"topic":"r","value":1}}`},
			{"400 key_required", `{"produce":{"topic":"c","value":1}}`},
			{"404 unknown_partition", `{"produce":{"topic":"new","value":1,"partition":99}}`},
			{"400 named_twice", `{"check":{"namespace":"` + ns0 + `","key":"k","cas":0}}`},
			{"400 named_twice", ackOp(receipt)},
			{"413 body_too_large", putOp("n", large, "")},
			{"400 bad_namespace", putOp("a/b", "v", "")},
			{"400 unknown_field", putOp("n", "v", `,"ttl":1`)},
			{"400 bad_receipt", ackOp("?")},
			{"400 missing_topic", `{"produce":{"value":1}}`},
			{"400 bad_key", `{"delete":{"namespace":"n","key":""}}`},
			{"400 bad_json", `{"check":{"namespace":"n","key":"k2"}}`},
			{"400 bad_json", `{"put":{"namespace":"n","key":"k2"}}`},
			{"400 bad_json", `{"produce":{"topic":"t","value":null}}`},
			{"400 bad_json", `{"produce":{"topic":"t","value":1,"writer":"w","to":"1"}}`},
			{"400 bad_json", `{"ack":{},"check":{}}`},
			{"400 bad_json", `{}`},
			{"400 bad_json", `null`},
			{"400 bad_json", commit(`"offset":0,"member":"m"`)},
			{"400 bad_json", produceOp(1, `,"writer":"w","from":"1","to":"1"`)},
		} {
			// The last fails too, on the loop that is asked first.
			status, m := f.call("POST", "/broker/atomic", opsOf(ackOp(receipt), putOp(ns0, "v", ""), produceOp(2, ""),
				tt.op, `{"check":{"namespace":"`+ns0+`","key":"last","cas":5}}`))
			if got := fmt.Sprint(status, " ", m["error"]); got != tt.want || m["index"] != 3.0 {
				t.Errorf("%.100s: %d %v, want %s at 3", tt.op, status, m, tt.want)
			}
		}
		many := strings.Split(strings.Repeat(produceOp(0, "")+"\n", broker.AtomicOpsMax)+produceOp(1, ""), "\n")
		for body, want := range map[string]string{
			opsOf(many...): "too_many_operations", opsOf(): "bad_json", `{"ops":{}}`: "bad_json", ``: "bad_json",
			withKey("", opsOf(many[0])): "bad_json", opsOf(produceOp(0, `,"key":"\ud800"`)): "bad_json",
		} {
			if m := f.expect(400, "POST", "/broker/atomic", body); m["error"] != want {
				t.Errorf("%.100s: %v", body, m)
			}
		}
		if n := f.frameCount() - before; n != 0 {
			t.Errorf("%d frames were written", n)
		}
		f.expect(200, "POST", "/broker/atomic", opsOf(append(many[2:], ackOp(receipt))...))
	})
}

func TestAtomicBeyondOneFrame(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		body := opsOf(putOp(ns0, strings.Repeat("v", 100<<10), ""), putOp(ns1, "", ""))
		m := f.expect(413, "POST", "/broker/atomic", body)
		if !strings.Contains(m["message"].(string), "frame") {
			t.Error(m)
		}
	}, func(o *settings) { o.FrameBytesMax = 128 << 10 })
}

func TestAtomicCreatesTopicsAsAProduceDoes(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		m := f.expect(200, "POST", "/broker/atomic",
			opsOf(`{"produce":{"topic":"a","value":1,"key":"k"}}`, `{"produce":{"topic":"b","value":1}}`))
		alone := f.expect(200, "POST", "/broker/topics/a/produce?key=k", "1")
		mustBeJSON(t, m["results"].([]any)[0], fmt.Sprintf(`{"partition":%v,"offset":0}`, alone["partition"]))
	})
}

func TestAtomicIdempotencyKey(t *testing.T) {
	tokens, err := auth.Parse("dev:tenant@write/n")
	testkit.Must(t, err)
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		body := opsOf(putOp(ns1, "v", `,"cas":0`), putOp(ns2, "v", ""))
		answers := f.atOnce(withKey("k", body), withKey("k", body), withKey("k", body))
		answers = append(answers, f.expect(200, "POST", "/broker/atomic?idempotency_key=k", body))
		firsts := 0
		for _, m := range answers {
			if m["duplicate"] == false {
				firsts++
			}
			if m["ok"] != true || m["batch_id"] != answers[0]["batch_id"] || (m["results"] == nil) != m["duplicate"] {
				t.Error(m)
			}
		}
		if firsts != 1 {
			t.Error(answers)
		}
		// A tenant has keys of its own, and a refused request uses none up.
		f.expect(409, "POST", "/broker/atomic", withKey("k", body), "Authorization", "Bearer tenant")
		f.expect(409, "POST", "/broker/atomic", withKey("refused", body))
		m := f.expect(200, "POST", "/broker/atomic", withKey("refused", opsOf(putOp(ns1, "w", ""))))
		if m["duplicate"] != false {
			t.Error(m)
		}
		f.expect(400, "POST", "/broker/atomic?idempotency_key=other", withKey("k", body))
	}, func(o *settings) { o.Tokens = auth.NewHolder(tokens) })
}

// Or it could have the write of another token answered as a duplicate, and so dropped.
func TestAReaderCannotUseUpTheKeyOfAWrite(t *testing.T) {
	tokens, err := auth.Parse("dev:reader@read")
	testkit.Must(t, err)
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		check := withKey("k", opsOf(`{"check":{"namespace":"n","key":"k","cas":0}}`))
		for _, want := range []bool{false, true} {
			m := f.expect(200, "POST", "/broker/atomic", check, "Authorization", "Bearer reader")
			if m["duplicate"] != want {
				t.Error(m)
			}
		}
		f.expect(200, "POST", "/broker/atomic", withKey("k", opsOf(putOp(ns1, "v", ""))))
		f.mustHaveValue(ns1, "v")
	}, func(o *settings) { o.Tokens = auth.NewHolder(tokens) })
}

// A refusal would say that nothing was written, and a repeat must not bring the topic back.
func TestAtomicRepeatAfterADeletion(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		bodies := []string{
			withKey("a", opsOf(ackOp(f.takeJob()), putOp(ns1, "v", ""))), withKey("b", opsOf(produceOp(0, ""))),
		}
		for _, body := range bodies {
			f.expect(200, "POST", "/broker/atomic", body)
		}
		f.expect(200, "DELETE", "/broker/topics/t", "")
		for _, body := range bodies {
			if status, m := f.call("POST", "/broker/atomic", body); m["duplicate"] != true {
				t.Error(status, m)
			}
		}
		f.expect(404, "GET", "/broker/topics/t", "")
	})
}

// atOnce sends atomic requests while commits are held, so that they meet in one batch or round.
func (f *fixture) atOnce(bodies ...string) []map[string]any {
	f.log.Set(func(l *brokertest.Log) { l.Hold = true })
	answers := make([]map[string]any, len(bodies))
	var clients sync.WaitGroup
	clients.Go(func() { f.call("POST", "/broker/atomic", opsOf(putOp(ns0, "ahead", ""), produceOp(0, ""))) })
	waitFor(f.t, "a commit", func() bool { return f.log.Commits() == 1 })
	for i, body := range bodies {
		clients.Go(func() { _, answers[i] = f.call("POST", "/broker/atomic", body) })
	}
	if f.broker.Shards() > 1 {
		waitFor(f.t, "the requests", func() bool { return f.heldBack() == len(bodies) })
	}
	f.log.Release()
	clients.Wait()
	return answers
}

// The checks of a round all precede its writes, so rivals in one round would all pass.
func TestAtomicRivalsHaveOneWinner(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		for _, op := range []string{
			ackOp(f.takeJob()), putOp(ns2, "v", `,"cas":0`), `{"delete":{"namespace":"` + ns2 + `","key":"k","cas":1}}`,
			produceOp(1, `,"expected_offset":0`), produceOp(2, `,"writer":"w","to":"1"`),
		} {
			body, winners := opsOf(putOp(ns1, "v", ""), op), 0
			for _, m := range f.atOnce(body, body, body, body) {
				if m["ok"] == true {
					winners++
				} else if m["index"] != 1.0 {
					t.Errorf("%s: %v", op, m)
				}
			}
			if winners != 1 {
				t.Errorf("%s has %d winners", op, winners)
			}
		}
		if m := f.expect(200, "GET", "/kv/"+ns1+"/k/meta", ""); m["cas"] != 5.0 {
			t.Error(m)
		}
	})
}

// A message behind the deletion of its topic is dropped, and the rest of its request would stand alone.
func TestAtomicWaitsForADeletion(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		f.log.Set(func(l *brokertest.Log) { l.Hold = true })
		var clients sync.WaitGroup
		clients.Go(func() { f.expect(200, "DELETE", "/broker/topics/t", "") })
		waitFor(t, "the deletion", func() bool { return f.log.Commits() == 1 })
		clients.Go(func() { f.expect(404, "POST", "/broker/atomic", opsOf(putOp(ns1, "v", ""), produceOp(0, ""))) })
		waitFor(t, "the request", func() bool { return f.parked() >= 2 })
		f.log.Release()
		clients.Wait()
		f.mustHaveValue(ns1, "")
	}, func(o *settings) { o.AutoCreate = false })
}

func TestAtomicTimesOutWithTheDisk(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		f.log.Set(func(l *brokertest.Log) { l.Hold = true })
		f.expect(504, "POST", "/broker/atomic", opsOf(putOp(ns1, "v", ""), putOp(ns2, "v", "")))
		status, _ := f.call("POST", "/broker/atomic", opsOf(putOp(ns0, "v", ""), produceOp(1, "")))
		f.log.Release()
		waitFor(t, "the commits", func() bool {
			done, _ := f.call("POST", "/broker/atomic", opsOf(putOp("n", "v", ""), produceOp(0, ""), produceOp(2, "")))
			return done == 200
		})
		f.mustHaveValue(ns1, "v")
		f.mustHaveValue(ns2, "v")
		f.mustHaveValue(ns0, map[int]string{503: "", 504: "v"}[status])
	}, func(o *settings) { o.CommitTimeoutNs = 50e6 })
}

func TestBatchesOverSeveralLoopsAreOneFrame(t *testing.T) {
	withAnyLoops(t, func(t *testing.T, f *fixture) {
		for name, send := range map[string]func() map[string]any{
			"lines": func() map[string]any {
				return f.expect(200, "POST", routedPath+"&idempotency_key=k", keyedLines(manyKeys, 0))
			},
			"events": func() map[string]any { return f.sendBatch("t", batchOf(0, 50), 200) },
		} {
			before := f.frameCount()
			first, again := send(), send()
			if n := f.frameCount() - before; n != 1 || first["partitions"] == nil || again["duplicate"] != true ||
				!reflect.DeepEqual(first["offsets"], again["offsets"]) {
				t.Errorf("%s: %d frames, %v, and then %v", name, n, first, again)
			}
		}
	})
}

// A round that writes nothing has no commit to prove that its node still leads.
func TestARoundWithoutAFrameNeedsALease(t *testing.T) {
	f := newLeader(t, readsOn(t), 3, func(o *settings) { o.Loops = 3 })
	body := opsOf(putOp(ns1, "v", `,"cas":0`), putOp(ns2, "v", ""))
	f.cluster.set(func(c *fakeCluster) { c.leased, c.refusal = false, raftlog.ErrNotLeader })
	f.expect(200, "POST", "/broker/atomic", body)
	f.expect(503, "POST", "/broker/atomic", body)
	f.cluster.set(func(c *fakeCluster) { c.refusal = nil })
	f.expect(409, "POST", "/broker/atomic", body)
}
