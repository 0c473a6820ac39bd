package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/api/plain"
)

type noStorage struct{}

func (noStorage) Synced() uint64   { return 0 }
func (noStorage) DiskBytes() int64 { return 0 }

func (noStorage) Reclaim() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}

// answersWith makes a request, "METHOD path [body]", and expects a status and a part of the answer.
func (f *fixture) answersWith(request string, status int, part string, header ...string) {
	f.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	got, text, _ := f.raw(method, path, body, header...)
	if got != status || !strings.Contains(string(text), part) {
		f.t.Errorf("%.150s: %d %.300s, want %d %s", request, got, text, status, part)
	}
}

func commitOfG(query string, offset int) string {
	return fmt.Sprintf(`POST /broker/commit%s {"topic":"t","group":"g","partition":0,"offset":%d}`, query, offset)
}

func TestCRequestsNeedNoSwitch(t *testing.T) {
	f := newFixture(t, "auto")
	const produce, consume = "POST /broker/topics/t/produce", "GET /broker/consume/t/g/0"
	f.answersWith(produce+"?partition=0&durable=1&idempotency_key=k {}", 200, `"duplicate":false`)
	f.answersWith(produce+"?partition=0&idempotency_key=k {}", 200, `"duplicate":true`)
	f.answersWith(produce+"-ndjson?partition=0&durable=1 "+strings.Repeat("{}\n", 1100), 200, `"count":1100`)
	f.answersWith(`POST /broker/topics {"name":"r","mode":"rocket"}`, 201, "")
	f.answersWith("POST /broker/topics/r/produce?durable=1 v", 400, "needs_sealed")
	f.answersWith(commitOfG("?timeout_ms=0", 5), 200, "")
	f.answersWith(consume+"?offset=-1&limit=5000&timeout_ms=1&linearizable_timeout_ms=1", 200,
		`"count":1000,"next_offset":1000,"committed_offset":5`)
	f.answersWith(consume+"?offset=-1&limit=1050", 200, `"offset":1049`, "Accept", "application/x-ndjson")

	const query = `QUERY /broker/query {"source":{"topic":"t",`
	f.answersWith(query+`"partition":0,"from_offset":2,"to_offset":5}}`, 200, `:5,"remaining":0,"consumed":3`)
	f.answersWith(query+`"partition":-1,"to_offset":7,"group":"g"}}`, 200, `"7":0},"remaining":0,"consumed":2`)
	f.answersWith(query+`"to_offset":3,"group":"g"}}`, 200, `"consumed":0`)
	f.answersWith(query+`"from_offset":2,"to_offset":1}}`, 400, "to_offset")
	f.answersWith(query+`"from_offset":2,"offset":2}}`, 400, "from_offset")
	f.answersWith(query+`"partition":-2}}`, 400, "source.partition")
	f.answersWith(`POST /broker/pipelines {"name":"p","into":"o","query":{"source":{"topic":"t","to_offset":1}}}`,
		400, "no end")
	f.answersWith("QUERY /broker/commit {}", 405, "")

	f.answersWith(`POST /broker/retention {"topic":"t","partition":-1,"ttl_ms":9000000}`, 200,
		`"t","ttl_ms":9000000,"max_bytes":0,"ttl_applied":true,"size_applied":false`)
	f.answersWith(`POST /broker/retention {"topic":"t","partition":-2,"ttl_ms":1}`, 400, "partition")

	f.log.Set(func(m *memLog) { m.Hold = true })
	f.answersWith(commitOfG("?timeout_ms=1", 6), 504, "commit_timeout")
}

func TestCRequestsInACluster(t *testing.T) {
	f := newLeader(t, "auto", 1)
	f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
	f.answersWith("GET /broker/consume/t/g/0?timeout_ms=1", 503, "within 1ms")
	f.answersWith("GET /broker/consume/t/g/0?linearizable_timeout_ms=2&timeout_ms=600000", 503, "within 2ms")
	f.answersWith("GET /broker/consume/t/g?timeout_ms=1", 503, "within 1ms")
	waitFor(t, "a barrier", func() bool { return f.cluster.barriers() == 1 })
	f.cluster.set(func(c *fakeCluster) { c.hold = false })
	f.cluster.pass(nil)
	f.answersWith("GET /broker/consume/t/g/0?timeout_ms=600000", 200, `"count":0`)
	f.answersWith(`POST /ha/membership/add {"node_id":"n6","advertise_addr":"h:1","http_addr":"http://h:2"}`, 200, "")
	f.depose("n2")
	_, text, h := f.rawNoFollow("POST", "/broker/commit", "{}")
	leader := strings.TrimSuffix(h.Get("Location"), "/broker/commit")
	if !strings.Contains(string(text), `"leader_url":"`+leader+`"`) {
		t.Errorf("%s does not name %s", text, leader)
	}
}

func TestCommitOfTheLastOffset(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.CommitIsLast = true })
	f.sections(2)
	const consume = "GET /broker/consume/t/g/0"
	f.answersWith(consume, 200, `"committed_offset":null`)
	_, _, before := f.raw("GET", "/broker/consume/t/g/0?offset=0", "")
	f.answersWith(commitOfG("", 0), 200, "")
	f.answersWith(consume+"?offset=0", 200, `"committed_offset":0`, "If-None-Match", before.Get("ETag"))
	f.answersWith(commitOfG("", 3), 416, "")
	f.answersWith(commitOfG("", 2), 200, "")
	f.put(0, "not skipped")
	f.answersWith(consume, 200, `"count":1,"next_offset":3,"committed_offset":1`)
	f.answersWith(`POST /broker/groups/g/reset {"topic":"t","to":"earliest"}`, 200, `"committed_offset":null`)
	// The client libraries commit like this, and cannot know the server's setting.
	f.answersWith(`POST /broker/groups/g/commit {"offsets":[{"topic":"t","partition":0,"offset":1}]}`, 200, "")
	f.answersWith(consume, 200, `"count":2,"next_offset":3,"committed_offset":0`)
	const atomic = `POST /broker/atomic {"ops":[{"commit":{"topic":"t","group":"g","partition":0,"offset":2}}]}`
	f.answersWith(atomic, 200, "", "Ayder-Compat", "off")
	f.answersWith(consume, 200, `"count":1,"next_offset":3,"committed_offset":1`)
	f.answersWith(atomic, 200, "")
	f.answersWith(consume, 200, `"count":0,"next_offset":3,"committed_offset":2`)
}

func TestAnswersLikeC(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) {
			o.LikeC = true
			o.CommitIsLast = true
			o.Loops = loops
		})
		differs := func(request, part string, ownStatus int, header ...string) {
			t.Helper()
			f.answersWith(request, 200, part, header...)
			f.answersWith(request, ownStatus, "", append(header, "Ayder-Compat", "off")...)
		}
		const consume = "GET /broker/consume/t/g/0"
		differs("GET /health", `{"ok":1}`, 200)
		differs(consume, `{"messages":[],"count":0,"next_offset":0,"committed_offset":null`, 404)
		f.answersWith(consume+"?wait_ms=1", 404, "unknown_topic")
		f.answersWith(consume, 401, "", "Authorization", "")

		differs("POST /broker/topics/t/produce-ndjson?partition=0 a b\r\n\xff\n\n\"x\\\"\"\n\"a\",\"b\"", `:4,`, 400)
		for _, value := range []string{`"a b"`, `"/w=="`, `"x\\\""`, `"\"a\",\"b\""`} {
			f.answersWith(consume, 200, ":"+value+",")
		}
		f.answersWith(commitOfG("", 1), 200, "")
		f.answersWith(`POST /broker/delete-before {"topic":"t","partition":0,"before_offset":1}`, 200, "")
		differs(consume+"?offset=0", `[{"offset":1,`, 410)
		differs(consume+"?offset=9", `"count":0,"next_offset":9,"committed_offset":1,"truncated":false`, 416)

		differs("GET /metrics", `topic="t"`, 401, "Authorization", "")
		differs("GET /metrics_ha", "", 401, "Authorization", "")
		differs("GET /kv/n/k", `{"ok":false,"error":"not_found"`, 404)
		differs("GET /kv/n/k/meta", `"not_found"`, 404)
		f.answersWith("GET /kv/n/k?raw=1", 404, "unknown_key")
		f.answersWith("HEAD /kv/n/k", 404, "")
		differs("POST /kv/n/k?cas=7 v", `"current":0`, 409)
		differs("POST /broker/query {", `"invalid_json"`, 400)
		differs("POST /broker/join {}", `"ok":false`, 400)
	}
}

func eraseNothing([]string) (plain.Erased, error) { return plain.Erased{Kept: []plain.Kept{}}, nil }
