package api

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

// expectLimit checks each place that names the limit of the fixture's group.
func (f *fixture) expectLimit(limit string) {
	f.t.Helper()
	const take = "POST " + queuePath + "/take"
	for _, call := range []string{"GET " + queuePath, "GET /broker/queues", take, take + "?wait_ms=1"} {
		f.answersWith(call, 200, fmt.Sprintf(`"limited":%q`, limit))
	}
	want := map[string]string{fmt.Sprintf(`group="g",limit=%q,topic="t"`, limit): "1"}
	if got := f.metric("ayder_queue_group_limited"); !maps.Equal(got, want) {
		f.t.Errorf("the metric is %v, want %v", got, want)
	}
}

func (f *fixture) expectNoLimit() {
	f.t.Helper()
	limit, series := f.expect(200, "GET", queuePath, "")["limited"], f.metric("ayder_queue_group_limited")
	if limit != nil || len(series) > 0 {
		f.t.Errorf("the limit is %v, and the metric %v", limit, series)
	}
}

// newQueueAtJobMemory has a group whose retries take all memory for jobs, and no other messages.
func newQueueAtJobMemory(t *testing.T, loops int) *fixture {
	f := newFixture(t, "auto", func(o *settings) {
		o.Loops = loops
		o.Engine = engine.New(engine.Config{Shards: loops, JobBytesMax: 1})
	})
	f.queueFixture(4, "")
	for f.expect(200, "GET", queuePath, "")["limited"] == nil {
		f.enqueue("", "fails")
		f.verdict(200, "nack", f.takeOne(""), "delay_ms=3600000")
	}
	return f
}

func TestALimitThatHoldsJobsBackIsAProblem(t *testing.T) {
	for _, loops := range []int{1, 4} {
		subtest(t, fmt.Sprint(loops, " loops"), func(t *testing.T) {
			f := newQueueAtJobMemory(t, loops)
			f.expectLimit("job_memory")
			f.awaitProblems("queue_limit", nil)

			f.enqueue("partition=3", "held")
			f.awaitProblems("queue_limit", 1.0)
			for _, part := range []string{
				`"healthy":false`, `"subject":"t/g"`, "raise --memory-limit",
				"the queue group g holds back jobs of the topic t at its limit job_memory",
			} {
				f.answersWith("GET /admin/problems", 200, part)
			}

			f.expect(200, "POST", queuePath+"/purge", "")
			f.enqueue("", "free")
			f.expectNoLimit()
			f.awaitProblems("queue_limit", nil)
		})
	}
}

func TestDeferredJobsAreAProblemOnlyIfTheLimitHoldsThemBack(t *testing.T) {
	f := newFixture(t, "auto", stopClock, func(o *settings) {
		o.Loops = 1
		o.Engine = engine.New(engine.Config{Shards: 1, JobBytesMax: 1})
	})
	expectHeld := func(when string, want int) {
		held, err := f.broker.HeldQueues()
		testkit.Must(t, err)
		if len(held) != want {
			t.Errorf("%s, %d groups hold jobs back", when, len(held))
		}
	}
	f.queueFixture(1, `,"ordered":true`)
	f.enqueueMany("delay_ms=1000", 40)
	f.enqueueMany("key=k", 5)
	f.takeNow("limit=2")
	for f.expect(200, "GET", queuePath, "")["limited"] == nil {
		f.enqueue("", "slow")
		f.takeOne("")
	}
	expectHeld("while jobs wait for their key", 0)
	f.advance(2 * time.Second)
	expectHeld("while jobs wait for a take", 0)
	f.takeNow("limit=40")
	expectHeld("when no more of them may be leased", 1)
}

func TestOnlyTokensThatReachAGroupSeeItsLimit(t *testing.T) {
	f := newQueueAtJobMemory(t, 1)
	f.enqueue("", "held")
	f.awaitProblems("queue_limit", 1.0)
	f.server.options.Tokens.Swap(mustTokens(t, "dev:owner@read/t:tenant@read/other."))
	for token, want := range map[string]bool{"owner": true, "tenant": false} {
		status, text, _ := f.raw("GET", "/admin/problems", "", "Authorization", "Bearer "+token)
		if status != 200 || strings.Contains(string(text), "queue_limit") != want {
			t.Errorf("%s gets %d %s", token, status, text)
		}
	}
}

func TestALimitThatWasChosenIsNoProblem(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, `,"max_in_flight":1`)
	f.put(0, numbered(0, 2)...)
	f.expectNoLimit()
	f.takeOne("")
	f.expectLimit("max_in_flight")
	f.awaitProblems("queue_limit", nil)
	f.expect(200, "POST", queuePath+"/pause", "")
	f.expectLimit("paused")
	f.awaitProblems("queue_limit", nil)
}

func TestDeadLettersThatFillMaxInFlightAreAProblem(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, `,"max_in_flight":3`)
	f.expect(201, "POST", "/broker/topics", `{"name":"t.g.dead","mode":"rocket"}`)
	f.put(0, numbered(0, 4)...)
	taken := f.takeNow("limit=3").Messages
	f.verdict(200, "reject", taken[0], "")
	f.awaitQueue(`"dead_letter_error"`)
	f.awaitProblems("queue_limit", nil) // the group is mostly busy

	f.verdict(200, "reject", taken[1], "")
	f.awaitProblems("queue_limit", 1.0)
	f.answersWith("GET /admin/problems", 200, "cannot be written take 2 of its 3 places: needs_sealed")

	f.expect(200, "POST", queuePath+"/cancel", `{"partition":0,"offset":3}`)
	f.expectLimit("max_in_flight")
	f.awaitProblems("queue_limit", nil) // no job waits
}
