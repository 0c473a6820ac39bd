package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/internal/record"
	"ayder/test/testkit"
)

const queuePath = "/broker/queues/t/g"

type takenMessage struct {
	Offset, Partition, Attempt int
	Key, Value, Receipt        string
	TimeMs                     uint64 `json:"ts_ms"`
	DeliverAtMs                uint64 `json:"deliver_at_ms"`
	Headers                    map[string]string
}

type takenPage struct {
	Messages []takenMessage
	Limited  string
}

func (f *fixture) messagesOf(method, path string) (p takenPage) {
	f.t.Helper()
	f.decode(&p, method, path, "")
	return p
}

func (f *fixture) takeNow(query string) takenPage {
	f.t.Helper()
	return f.messagesOf("POST", queuePath+"/take?"+query)
}

// takeOne waits for a message.
func (f *fixture) takeOne(query string) (m takenMessage) {
	f.t.Helper()
	got := f.takeNow("wait_ms=30000&" + query).Messages
	if len(got) != 1 {
		f.t.Fatalf("took %+v", got)
	}
	return got[0]
}

func (f *fixture) verdict(status int, verb string, m takenMessage, query string) map[string]any {
	f.t.Helper()
	return f.expect(status, "POST", queuePath+"/"+verb+"?receipt="+m.Receipt+"&"+query, "")
}

// awaitQueue waits until the group's description has this text.
func (f *fixture) awaitQueue(text string) {
	f.t.Helper()
	waitFor(f.t, text, func() bool {
		_, got, _ := f.raw("GET", queuePath, "")
		return strings.Contains(string(got), text)
	})
}

// queueFixture has the topic t, and its group g with these settings and leases that outlast the test.
func (f *fixture) queueFixture(partitions int, settings string) {
	f.t.Helper()
	f.create(partitions)
	f.expect(201, "PUT", queuePath, `{"lease_ms":3600000`+settings+`}`)
}

func (f *fixture) enqueue(query, value string, header ...string) {
	f.t.Helper()
	f.expect(200, "POST", "/broker/topics/t/produce?"+query, value, header...)
}

const someReceipts = `{"receipts":["1-1-1-1-1"]}`

// prepare gives a call of a queue group what it needs to succeed, and returns its body.
func (f *fixture) prepare(r *route, body string) string {
	if routeNames[r.id] == "POST /broker/delete-topics" {
		f.call("POST", "/broker/topics", `{"name":"t-doomed","partitions":1}`)
		_, preview := f.call("GET", withQuery(r.path), "")
		return strings.Replace(body, "CODE", fmt.Sprint(preview["confirm"]), 1)
	}
	if !strings.HasPrefix(r.path, "/broker/queues/") {
		return body
	}
	f.call("PUT", queuePath, `{"lease_ms":3600000,"dead_letter_topic":"t-rows"}`) // a topic that those tests have
	if body == someEndpoint {
		f.call("PUT", queuePath+"/push", body)
	}
	if body == someJob {
		return fmt.Sprint(`{"partition":0,"offset":`,
			f.expect(200, "POST", "/broker/topics/t/produce?partition=0", "v")["offset"], "}")
	}
	if body != someReceipts {
		return body
	}
	f.enqueue("", "v")
	return `{"receipts":["` + f.takeOne("").Receipt + `"]}`
}

func eachQueueServer(t *testing.T, test func(*testing.T, *fixture)) {
	for _, c := range []struct {
		name, backend string
		loops         int
		cold          bool
	}{{"evio", "evio", 1, false}, {"four loops", "auto", 4, false}, {"cold", "auto", 2, true}} {
		subtest(t, c.name, func(t *testing.T) {
			f := newFixture(t, c.backend, func(o *settings) { o.Loops = c.loops })
			f.log.Set(func(l *memLog) { l.Cold = c.cold })
			test(t, f)
		})
	}
}

func TestQueueNeedsNoSetUp(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		for i := range 20 {
			f.enqueue(fmt.Sprint("partition=", i%8), fmt.Sprint(i))
		}
		values, receipts := map[string]bool{}, []string{}
		for page := f.takeNow("limit=7"); len(page.Messages) > 0; page = f.takeNow("limit=7") {
			for _, m := range page.Messages {
				values[m.Value], receipts = true, append(receipts, m.Receipt)
			}
		}
		if len(values) != 20 || len(receipts) != 20 {
			t.Fatal(values, receipts)
		}
		f.awaitQueue(`"waiting":0,"in_flight":20`)
		f.verdict(200, "ack", takenMessage{Receipt: receipts[3]}, "")
		body, _ := json.Marshal(map[string]any{"receipts": append(receipts, receipts[0])})
		m := f.expect(409, "POST", queuePath+"/ack", string(body))
		if m["error"] != "stale_receipt" || m["count"] != 19.0 || fmt.Sprint(m["stale"]) != fmt.Sprint(receipts[3:4]) {
			t.Error(m)
		}
		f.awaitQueue(`"delivered":20,"retried":0,"acked":20`)
		if n := len(f.messagesOf("GET", "/broker/consume/t/g").Messages); n != 20 {
			t.Errorf("a plain reader sees %d messages", n)
		}
	})
}

func TestLeaseRunsOut(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(2, `,"backoff_ms":0`)
		f.enqueue("", "v")
		first := f.takeOne("lease_ms=1")
		second := f.takeOne("")
		f.verdict(409, "ack", first, "")
		f.verdict(200, "extend", second, "lease_ms=1")
		third := f.takeOne("")
		f.verdict(200, "nack", third, "delay_ms=3600000")
		if got := f.takeNow(""); first.Attempt != 1 || second.Attempt != 2 || third.Attempt != 3 ||
			len(got.Messages) > 0 {
			t.Error(first, second, third, got)
		}
		f.awaitQueue(`"waiting":0,"in_flight":0,"delayed":1`)
	})
}

func TestDelayedMessagesHoldNobodyUp(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, "")
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?delay_ms=3600000", strings.Repeat("1\n", 1000))
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?envelope=1&deliver_at_ms=1",
			`{"value":"late","delay_ms":3600000}`+"\n"+`{"value":"past"}`)
		if got := f.takeNow("").Messages; len(got) != 1 || got[0].Value != "past" || got[0].DeliverAtMs != 1 {
			t.Fatal(got)
		}
		f.awaitQueue(`"waiting":0,"in_flight":1,"delayed":1001`)
		f.enqueue("delay_ms=100", "soon")
		answered := uint64(time.Now().UnixMilli())
		if m := f.takeOne(""); m.DeliverAtMs < m.TimeMs+100 || m.DeliverAtMs > answered+100 ||
			uint64(time.Now().UnixMilli()) < m.DeliverAtMs-2 {
			t.Error(m)
		}
		m := f.messagesOf("GET", "/broker/consume/t/g/0?offset=1000").Messages[0]
		if m.Value != "late" || m.DeliverAtMs < m.TimeMs+3600000 || m.DeliverAtMs > answered+3600000 {
			t.Error(m)
		}
	})
}

func TestOrderedQueueHandsOutOneOfAKey(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, `,"ordered":true,"max_in_flight":3`)
		for _, value := range []string{"a1", "a2", "b1", "c1", "d1"} {
			f.enqueue("key="+value[:1], value)
		}
		page := f.takeNow("limit=10")
		if m := page.Messages; len(m) != 3 || m[0].Value+m[1].Value+m[2].Value != "a1b1c1" ||
			page.Limited != "max_in_flight" {
			t.Fatal(page)
		}
		f.verdict(200, "nack", page.Messages[0], "delay_ms=0")
		again := f.takeOne("")
		f.verdict(200, "ack", again, "")
		if next := f.takeOne(""); again.Value != "a1" || next.Value != "a2" {
			t.Error(again, next)
		}
	})
}

func TestTakeAcknowledgesTheJobBefore(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, `,"ordered":true`)
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?key=k", "1\n2\n")
		first := f.takeOne("")
		second := f.takeOne("ack=" + first.Receipt)
		f.expect(409, "POST", queuePath+"/take?ack="+first.Receipt, "")
		c, r := f.dial()
		fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000&ack="+second.Receipt, ""))
		f.awaitQueue(`"acked":2`)
		f.enqueue("key=k", "3")
		if status, body := answer(t, r, "POST"); second.Value != "2" || !strings.Contains(body, `"value":"3"`) {
			t.Error(second, status, body)
		}
	})
}

func TestEachWaitingTakerGetsOneMessage(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(3, "")
		const takers = 100
		var answers []func() string
		for range takers {
			c, r := f.dial()
			fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
			answers = append(answers, func() string { _, body := answer(t, r, "POST"); return body })
		}
		f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":4}`)
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=3", strings.Repeat("1\n", takers))
		seen := map[int]bool{}
		for _, next := range answers {
			var p takenPage
			if body := next(); json.Unmarshal([]byte(body), &p) != nil || len(p.Messages) != 1 {
				t.Fatal(body)
			}
			seen[p.Messages[0].Offset] = true
		}
		if len(seen) != takers {
			t.Error(seen)
		}
		c, r := f.dial()
		fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
		f.expect(200, "DELETE", "/broker/topics/t", "")
		f.enqueue("", "anew")
		if status, body := answer(t, r, "POST"); !strings.Contains(body, "anew") {
			t.Error(status, body)
		}
	})
}

func TestDeadLettersAndRedrive(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(2, `,"max_attempts":2,"backoff_ms":0,"dead_letter_topic":"d"`)
		f.enqueue("partition=1&key=k&ts_ms=7", "poison", "X-Ayder-H-Trace", "x")
		f.verdict(200, "nack", f.takeOne(""), "")
		f.verdict(200, "nack", f.takeOne(""), "reason=no+such+user")
		f.awaitQueue(`"dead_letters":1,"dead_pending":0`)
		m := f.messagesOf("GET", "/broker/consume/d/g/0").Messages[0]
		delete(m.Headers, "ayder-dead-id")
		want := "map[Trace:x ayder-dead-attempts:2 ayder-dead-group:g ayder-dead-offset:0 ayder-dead-partition:1 " +
			"ayder-dead-reason:nacked: no such user ayder-dead-topic:t]"
		if m.Key != "k" || m.Value != "poison" || m.TimeMs != 7 || fmt.Sprint(m.Headers) != want {
			t.Error(m)
		}
		f.expect(200, "POST", "/broker/topics/d/produce", "somebody else's")
		f.enqueue("partition=0", "slow")
		f.takeOne("lease_ms=1")
		f.takeOne("lease_ms=1")
		f.awaitQueue(`"dead_letters":2,"dead_pending":0`)
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
		for _, want := range []float64{2, 0} {
			if got := f.expect(200, "POST", queuePath+"/redrive", ""); got["count"] != want {
				t.Error(got)
			}
		}
		first, second := f.takeOne(""), f.takeOne("")
		if first.Value != "poison" || first.Partition != 1 || first.Attempt != 1 || second.Value != "slow" ||
			second.Offset != 0 || second.Headers["ayder-dead-reason"] != "lease_expired" {
			t.Error(first, second)
		}
		f.verdict(200, "ack", second, "")
		f.verdict(200, "reject", first, "")
		f.awaitQueue(`"waiting":0,"in_flight":0,"delayed":0,"oldest_ms":0,"dead_letters":1,"dead_pending":0`)
		all := f.messagesOf("GET", "/broker/consume/d/g/0").Messages
		if h := all[len(all)-1].Headers; len(all) != 4 || h["ayder-dead-reason"] != "rejected" ||
			h["ayder-dead-partition"] != "1" {
			t.Error(all)
		}
		f.expect(200, "DELETE", "/broker/topics/d", "")
		got := f.expect(200, "POST", queuePath+"/redrive", "")
		if got["count"] != 0.0 || len(f.takeNow("").Messages) > 0 {
			t.Error(got)
		}
	})
}

func TestRetentionOvertakesQueue(t *testing.T) {
	testkit.Slow(t)
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, "")
		f.enqueue("delay_ms=3600000", "delayed")
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson", "1\n2\n3\n4\n")
		held := f.takeOne("")
		f.expect(200, "POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":4}`)
		if m := f.takeOne(""); m.Value != "4" {
			t.Error(m)
		}
		f.verdict(200, "ack", held, "")
		f.awaitQueue(`"acked":1,"dead":0,"expired":3`)
	})
}

func TestDeadLettersWaitForTheirTopic(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.expect(201, "POST", "/broker/topics", `{"name":"t.g.dead","mode":"rocket"}`)
	f.enqueue("", "v")
	f.verdict(200, "reject", f.takeOne(""), "")
	f.awaitQueue(`"dead_pending":1,"dead_letter_error":"needs_sealed`)
	f.expect(200, "PUT", queuePath, `{"dead_letter_topic":"other"}`)
	f.awaitQueue(`"dead_letters":1,"dead_pending":0,"totals"`)
}

// takeThenHoldCommits leases the only job of a queue that has a dead-letter topic. From then on the test commits.
func (f *clusterFixture) takeThenHoldCommits() takenMessage {
	f.t.Helper()
	f.lead()
	f.queueFixture(1, "")
	f.expect(201, "POST", "/broker/topics", `{"name":"t.g.dead","partitions":1}`)
	f.enqueue("", "v")
	m := f.takeOne("")
	f.rep.with(func() { f.rep.manual = true })
	return m
}

// Leadership is lost at each commit of a move to the dead-letter topic, which the next leader may find committed or
// not.
func TestDeadLetterIsWrittenOnceWhereverLeadershipIsLost(t *testing.T) {
	testkit.Slow(t)
	for i := range 6 {
		commits, committed := i/2, i%2 == 0
		subtest(t, fmt.Sprint(commits, committed), func(t *testing.T) {
			f := newClusterFixture(t, "auto", func(o *settings) { o.Loops = 2 })
			_, r := f.rejectAndCommit(1 + commits)
			if status, body := answer(t, r, "POST"); status != 200 {
				t.Fatal(status, body)
			}
			f.awaitProposal()
			lost := f.depose("n2")
			if committed {
				f.foreign(lost[0].frame)
			}
			f.rep.with(func() { f.rep.manual = false })
			f.lead()
			f.awaitQueue(`"dead_letters":1,"dead_pending":0`)
			if all := f.messagesOf("GET", "/broker/consume/t.g.dead/g/0").Messages; len(all) != 1 {
				t.Error(all)
			}
		})
	}
}

func TestTakeIsAnsweredOnlyWhenItsLeaseIsCommitted(t *testing.T) {
	for _, committed := range []bool{false, true} {
		f := newClusterFixture(t, "auto")
		f.lead()
		f.queueFixture(1, "")
		f.enqueue("", "v")
		f.rep.with(func() { f.rep.manual = true })
		c, r := f.dial()
		fmt.Fprint(c, post(queuePath+"/take", ""))
		waitFor(t, "the take", func() bool { return f.rep.proposed() > 0 })
		lost := f.depose("n2")
		if status, body := answer(t, r, "POST"); status != 503 {
			t.Fatal(status, body)
		}
		if committed {
			f.foreign(lost[0].frame)
		}
		f.rep.with(func() { f.rep.manual = false })
		f.lead()
		if got := f.takeNow("").Messages; committed != (len(got) == 0) || (!committed && got[0].Attempt != 1) {
			t.Error(committed, got)
		}
	}
}

func TestQueueRefusals(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.expect(201, "POST", "/broker/topics", `{"name":"r","mode":"rocket"}`)
	for _, c := range [][4]string{
		{"POST", "/broker/queues/none/g/take", "", "unknown_topic"},
		{"POST", "/broker/queues/r/g/take", "", "needs_sealed"},
		{"POST", "/broker/queues/t/none/ack?receipt=1-1-1-1-1", "", "unknown_queue"},
		{"POST", queuePath + "/take?lease_ms=0", "", "bad_parameter"},
		{"POST", queuePath + "/take", `{"limit":5}`, "unknown_field"},
		{"POST", queuePath + "/ack", "", "bad_receipt"},
		{"POST", queuePath + "/ack?receipt=x", "", "bad_parameter"},
		{"POST", queuePath + "/ack", `{"receipts":["x"]}`, "bad_receipt"},
		{"POST", queuePath + "/ack", `{"receipts":[]}`, "bad_json"},
		{"POST", queuePath + "/ack?receipt=1-1-1-1-1", `{"receipts":["1-1-1-1-1"]}`, "bad_receipt"},
		{"POST", queuePath + "/ack?receipt=1-1-zz-1-1", "", "stale_receipt"},
		{"POST", queuePath + "/redrive", `{"offsets":[1]}`, "unknown_field"},
		{"POST", queuePath + "/redrive", `{"offset":null}`, "bad_json"},
		{"POST", queuePath + "/redrive", `{"offset":0}`, "unknown_job"},
		{"POST", queuePath + "/cancel", `{"offset":0}`, "bad_json"},
		{"POST", queuePath + "/cancel", someJob, "unknown_job"},
		{"POST", queuePath + "/cancel", `{"partition":9,"offset":0}`, "unknown_job"},
		{"POST", queuePath + "/purge", someJob, "unknown_field"},
		{"POST", "/broker/queues/t/none/pause", "", "unknown_queue"},
		{"GET", queuePath + "/jobs?after=1-0-0x", "", "bad_parameter"},
		{"POST", queuePath + "/ack?receipt=1-1-1-1-1", `{"reason":"x"}`, "bad_json"},
		{"PUT", queuePath, `{"lease_ms":0}`, "bad_json"},
		{"PUT", queuePath, `{"max_in_flight":1000001}`, "bad_json"},
		{"PUT", queuePath, `{"backoff_ms":2,"backoff_max_ms":1}`, "bad_json"},
		{"PUT", queuePath, `{"dead_letter_topic":"t"}`, "bad_json"},
		{"PUT", queuePath, `{"dead_letter_topic":"r"}`, "needs_sealed"},
		{"PUT", queuePath, `{"start":"now"}`, "bad_json"},
		{"GET", "/broker/queues/t/none", "", "unknown_queue"},
		{"DELETE", "/broker/queues/t/none", "", "unknown_queue"},
		{"POST", "/broker/topics/r/produce?delay_ms=1", "v", "needs_sealed"},
		{"POST", "/broker/topics/t/produce?delay_ms=1&deliver_at_ms=1", "v", "bad_parameter"},
		{"POST", "/broker/topics/t/produce?deliver_at_ms=1800000000000000", "v", "bad_parameter"},
		{"POST", "/broker/topics/t/produce-ndjson?envelope=1", `{"value":1,"delay_ms":1e15}`, "bad_ndjson"},
	} {
		if _, m := f.call(c[0], c[1], c[2]); m["error"] != c[3] {
			t.Errorf("%v: %v", c, m)
		}
	}
	reader := []string{"Authorization", "Bearer reader"}
	f.expect(403, "POST", "/broker/queues/t/new/take", "", reader...)
	f.expect(200, "POST", queuePath+"/take", "", reader...)
}

func TestQueuesAreListedAndDeleted(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 2 })
	f.create(1)
	f.enqueue("ts_ms=1", "old")
	f.expect(201, "PUT", queuePath, "")
	f.expect(201, "PUT", "/broker/queues/t/late", `{"start":"latest"}`)
	list := func(query string) (names []string) {
		for _, q := range f.expect(200, "GET", "/broker/queues?"+query, "")["queues"].([]any) {
			q := q.(map[string]any)
			names = append(names, fmt.Sprint(q["group"], " ", q["waiting"], q["oldest_ms"].(float64) > 1e12))
		}
		return names
	}
	got := slices.Concat(list("limit=1"), list("after=t/g"))
	if !slices.Equal(got, []string{"g 1 true", "late 0 false"}) {
		t.Error(got)
	}
	if _, text, _ := f.raw("GET", "/metrics", ""); !strings.Contains(string(text), `_waiting{group="g",topic="t"} 1`) {
		t.Error("the metrics lack the group")
	}
	m := f.takeOne("")
	f.expect(200, "DELETE", queuePath, "")
	if again := f.takeOne(""); again.Attempt != 1 || again.Receipt == m.Receipt {
		t.Error(m, again)
	}
}

func TestTakeOfDamagedMessageSaysSo(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, "")
		f.enqueue("", "v")
		f.log.Set(func(l *memLog) { l.Damage = record.ErrMalformed })
		f.expect(500, "POST", queuePath+"/take", "")
		f.log.Set(func(l *memLog) { l.Damage = nil })
		if m := f.takeOne(""); m.Attempt != 1 {
			t.Error(m)
		}
	})
}

// A delay counts from the request, not from when its batch was opened.
func TestADelayInAnOldBatchIsNotCutShort(t *testing.T) {
	f := newFixture(t, "evio", stopClock)
	f.queueFixture(1, "")
	f.createTopic("other", 1)
	f.log.Set(func(m *memLog) { m.Hold = true })
	for range 3 { // two in flight, and one that opens the batch
		f.sendHeld("/broker/topics/other/produce")
	}
	f.advance(time.Second)
	status := f.sendHeld("/broker/topics/t/produce?delay_ms=1000")
	f.log.Release()
	if got := status(); got != 200 {
		t.Fatal(got)
	}
	f.advance(990 * time.Millisecond)
	if early := f.takeNow("").Messages; len(early) > 0 {
		t.Errorf("a job with a delay of 1s was handed out after 990ms: %v", early)
	}
	f.advance(2 * time.Second)
	f.takeOne("")
}

func (f *clusterFixture) awaitProposal() {
	f.t.Helper()
	waitFor(f.t, "a proposal", func() bool { return f.rep.proposed() > 0 })
}

// rejectAndCommit rejects a job, and lets only so many commits through. It returns the job, and its worker's responses.
func (f *clusterFixture) rejectAndCommit(commits int) (takenMessage, *bufio.Reader) {
	f.t.Helper()
	m := f.takeThenHoldCommits()
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/reject?receipt="+m.Receipt, ""))
	for range commits {
		f.awaitProposal()
		f.commit(1)
	}
	return m, r
}
