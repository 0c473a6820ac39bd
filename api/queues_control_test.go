package api

import (
	"fmt"
	"strings"
	"testing"

	"ayder/engine"
)

const someJob = `{"partition":0,"offset":0}`

// jobs lists all pages, of two jobs each.
func (f *fixture) jobs(query string) string {
	f.t.Helper()
	var all []string
	for after := any(""); after != nil; {
		page := f.expect(200, "GET", fmt.Sprint(queuePath, "/jobs?limit=2&after=", after, "&", query), "")
		for _, j := range page["jobs"].([]any) {
			j := j.(map[string]any)
			all = append(all, fmt.Sprint(j["state"], " ", j["partition"], "/", j["offset"], " ", j["attempts"]))
		}
		after = page["next"]
	}
	return strings.Join(all, ", ")
}

// waitingTake returns once a take waits. The function reads its response.
func (f *fixture) waitingTake(t *testing.T) func() string {
	c, r := f.dial()
	fmt.Fprint(c, post(queuePath+"/take?wait_ms=30000", ""))
	f.awaitWaiting(1)
	return func() string { _, body := answer(t, r, "POST"); return body }
}

func TestLateVerdictsAndReleases(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, `,"max_attempts":2`)
	f.enqueue("", "slow")
	late := f.takeOne("lease_ms=1")
	f.awaitQueue(`"in_flight":0`)
	f.verdict(200, "ack", late, "")

	f.enqueue("", "v")
	m := f.takeOne("")
	for range 3 {
		f.verdict(200, "release", m, "")
		f.verdict(409, "ack", m, "")
		again := f.takeOne("")
		f.verdict(409, "ack", m, "")
		if m = again; m.Attempt != 1 {
			t.Fatal(m)
		}
	}
	body := `{"reason":"x` + strings.Repeat("é", 10_000) + `"}`
	f.expect(200, "POST", queuePath+"/reject?receipt="+m.Receipt, body)
	f.awaitQueue(`"dead_letters":1`)
	h := f.messagesOf("GET", "/broker/consume/t.g.dead/g/0").Messages[0].Headers
	if h["ayder-dead-attempts"] != "1" ||
		h["ayder-dead-reason"] != "rejected: x"+strings.Repeat("é", engine.QueueReasonMax/2-1) {
		t.Error(h)
	}
}

func TestTakeWaitsForItsTopicAndForResume(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		if m := f.expect(200, "POST", queuePath+"/take?wait_ms=1", ""); m["count"] != 0.0 || m["warning"] == nil {
			t.Error(m)
		}
		f.expect(404, "POST", queuePath+"/take?wait_ms=30000&ack=1-1-1-1-1", "")
		response := f.waitingTake(t)
		f.enqueue("", "first")
		f.awaitQueue(`"in_flight":1`)
		if body := response(); !strings.Contains(body, `"first"`) || !strings.Contains(body, `"created":true`) {
			t.Error(body)
		}
		f.expect(200, "POST", queuePath+"/pause", "")
		f.enqueue("", "second")
		if page := f.takeNow(""); len(page.Messages) > 0 || page.Limited != "paused" {
			t.Error(page)
		}
		response = f.waitingTake(t)
		f.expect(200, "POST", queuePath+"/resume", "")
		f.awaitQueue(`"delivered":2`)
		if body := response(); !strings.Contains(body, `"second"`) || strings.Contains(body, "created") {
			t.Error(body)
		}
		if m := f.expect(200, "PUT", queuePath, `{"start":"latest"}`); m["warning"] == nil {
			t.Error(m)
		}
	})
}

func TestJobsAreListedCancelledAndPurged(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(2, "")
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=0", "0\n1\n2\n3\n4\n")
		f.verdict(200, "release", f.takeOne(""), "delay_ms=3600000")
		held := f.takeOne("")
		f.expect(200, "POST", "/broker/topics/t/produce-ndjson?partition=1&delay_ms=3600000", "0\n1\n2\n")
		for _, status := range []int{200, 404} {
			f.expect(status, "POST", queuePath+"/cancel", `{"partition":0,"offset":3}`)
			f.expect(status, "POST", queuePath+"/cancel", `{"partition":1,"offset":1}`)
		}
		for query, want := range map[string]string{
			"":              "delayed 0/0 0, leased 0/1 1, delayed 1/0 0, delayed 1/2 0",
			"state=delayed": "delayed 0/0 0, delayed 1/0 0, delayed 1/2 0",
			"state=leased":  "leased 0/1 1",
		} {
			if got := f.jobs(query); got != want {
				t.Errorf("%q: %s", query, got)
			}
		}
		if got := f.takeOne("").Value + f.takeOne("").Value; got != "24" {
			t.Error(got)
		}
		if m := f.expect(200, "POST", queuePath+"/purge", ""); m["count"] != 6.0 || f.jobs("") != "" {
			t.Error(m)
		}
		f.verdict(409, "nack", held, "")
		f.awaitQueue(`"expired":0,"cancelled":8`)
		f.enqueue("", "new")
		if f.takeOne("").Value != "new" {
			t.Error("a purged job has come")
		}
	})
}

func TestOneDeadLetterIsRedriven(t *testing.T) {
	eachQueueServer(t, func(t *testing.T, f *fixture) {
		f.queueFixture(1, "")
		for i := range 4 { // the letters get the even offsets
			f.enqueue("", fmt.Sprint(i))
			f.verdict(200, "reject", f.takeOne(""), "")
			f.awaitQueue(fmt.Sprint(`"dead_letters":`, i+1))
			f.expect(200, "POST", "/broker/topics/t.g.dead/produce", "somebody else's")
		}
		f.expect(404, "POST", queuePath+"/redrive", `{"offset":1}`)
		f.expect(200, "POST", queuePath+"/redrive", `{"offset":4}`)
		f.expect(404, "POST", queuePath+"/redrive", `{"offset":4}`)
		f.expect(200, "POST", queuePath+"/cancel", `{"topic":"t.g.dead","partition":0,"offset":2}`)
		f.awaitQueue(`"dead_letters":2`)
		one := f.takeOne("limit=9")
		if got := f.jobs("state=dead"); one.Value != "2" || one.Offset != 2 || got != "dead 0/0 1, dead 0/6 1" {
			t.Error(one, got)
		}
		f.expect(200, "POST", queuePath+"/redrive", "{}")
		if got := f.takeOne("").Value + f.takeOne("").Value; got != "03" || len(f.takeNow("").Messages) > 0 {
			t.Error(got)
		}
		f.verdict(200, "ack", one, "")
	})
}

func TestListOfJobsDoesNotSearchABacklogWithoutDelays(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	for _, query := range []string{"delay_ms=3600000", ""} {
		f.enqueue(query, "v")
	}
	// A page ends at the first message that is searched once it is full.
	if page := f.expect(200, "GET", queuePath+"/jobs?limit=1", ""); page["count"] != 1.0 || page["next"] != nil {
		t.Error(page)
	}
}
