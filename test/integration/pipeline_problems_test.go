package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// awaitText repeats a request until its response has all of the texts.
func (c bearer) awaitText(request string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		body := ""
		if !testkit.Within(testkit.HangGuard, func() bool {
			body = c.expect(200, request)
			return strings.Contains(body, text)
		}) {
			c.t.Fatalf("%s: %.3000s, want %s", request, body, text)
		}
	}
}

// startForPipelines starts a server that has these topics, with one partition each.
func startForPipelines(t *testing.T, topics ...string) (*servertest.Server, bearer) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:other@read/other."}})
	c := connectWith(t, s.Addr, "dev")
	for _, topic := range topics {
		c.expect(201, `POST /broker/topics {"name":"`+topic+`","partitions":1}`)
	}
	return s, c
}

func TestMessagesThatAPipelineDropsAreReported(t *testing.T) {
	s, c := startForPipelines(t, "in")
	began := time.Now()
	const counts = `"query":{"source":{"topic":"in"},"window":{"size_ms":1000,"ts_field":"at"},` +
		`"aggregate":{"measures":[{"op":"count"}]}}}`
	c.expect(201, `POST /broker/pipelines {"name":"drops","into":"a",`+counts)
	c.expect(201, `POST /broker/pipelines {"name":"keeps","into":"b","dead_letter_topic":"b.dead",`+counts)
	c.expect(200, `POST /broker/topics/in/produce {"at":90000}`)
	for _, name := range []string{"drops", "keeps"} {
		c.awaitText("GET /broker/pipelines/"+name, `"scanned":1`, `"watermark_ms":90000`)
	}
	awaitProblems(t, s.Addr)
	for _, message := range []string{`{"at":1}`, `{"at":2}`, `text`} {
		c.expect(200, "POST /broker/topics/in/produce "+message)
	}
	const late = " has left out messages that came after their windows had closed: 2 in all"
	const skipped = " has skipped messages that it could not use: 1 in all; the first: "
	awaitProblems(t, s.Addr,
		"pipeline_loss single the pipeline drops"+late, "pipeline_loss single the pipeline drops"+skipped,
		"pipeline_dead_letters single the pipeline keeps"+late,
		"pipeline_dead_letters single the pipeline keeps"+skipped)
	c.awaitText("GET /admin/problems", "allowed_lateness_ms", "dead_letter_topic")
	c.awaitText("GET /metrics", `ayder_pipeline_late_messages_total{pipeline="drops"} 2`,
		`ayder_pipeline_skipped_messages_total{pipeline="drops"} 1`, "ayder_pipeline_lost_messages_total counter")
	connectWith(t, s.Addr, "other").expectText(200, "GET /admin/problems", `"healthy":true`)
	if n := strings.Count(s.Log(), "pipeline=drops"); n == 0 || n > 1+int(time.Since(began).Minutes()) {
		t.Errorf("%d warnings in the log, want one a minute:\n%s", n, s.Log())
	}
	c.expect(200, "DELETE /broker/pipelines/drops")
	c.awaitText("GET /admin/problems", `"healthy":true`)
}

func TestWhatAPipelineDropsInItsFirstStepIsReported(t *testing.T) {
	s, c := startForPipelines(t, "in")
	c.expect(200, "POST /broker/topics/in/produce text")
	c.expect(201, `POST /broker/pipelines {"name":"p","into":"out","query":{"source":{"topic":"in"}}}`)
	awaitProblems(t, s.Addr, "pipeline_loss single the pipeline p has skipped messages")
}

func TestAPipelineGoesOnWhenItsDeadLetterTopicIsBack(t *testing.T) {
	s, c := startForPipelines(t, "in")
	const create = `POST /broker/pipelines {"name":"p","into":"out","dead_letter_topic":"bad",` +
		`"query":{"source":{"topic":"in"}}}`
	c.expect(201, create)
	c.expect(200, "POST /broker/topics/in/produce {}")
	c.awaitText("GET /broker/pipelines/p", `"rows":1`)
	c.expect(200, "DELETE /broker/topics/bad")
	c.expect(200, "POST /broker/topics/in/produce text")
	c.awaitText("GET /admin/problems", "repeat the pipeline's creation")
	c.expect(200, create)
	c.awaitText("GET /broker/consume/bad/g/0", `"value":"text"`)
	c.awaitText("GET /broker/pipelines/p", `"rows":1`, `"state":"running"`)
	awaitProblems(t, s.Addr, "pipeline_dead_letters single the pipeline p has skipped messages")
}

func TestAPausedPipelineIsAProblemOnlyIfItLosesMessages(t *testing.T) {
	s, c := startForPipelines(t, "in")
	const p = " /broker/pipelines/p"
	c.expect(201, `POST /broker/pipelines {"name":"p","into":"out","query":{"source":{"topic":"in"}}}`)
	c.expect(200, "POST"+p+"/pause")
	c.awaitText("GET"+p, `"state":"paused"`)
	for range 3 {
		c.expect(200, "POST /broker/topics/in/produce {}")
	}
	awaitProblems(t, s.Addr)
	c.awaitText("GET /metrics", `ayder_pipeline_paused{pipeline="p"} 1`, `ayder_pipeline_waiting{pipeline="p"} 0`)

	c.expect(200, `POST /broker/delete-before {"topic":"in","partition":0,"before_offset":2}`)
	const lost = "pipeline_loss single the pipeline p has lost messages that were deleted before it read them: 2 in all"
	awaitProblems(t, s.Addr, lost)
	c.awaitText("GET /admin/problems", "ayder pipeline resume p")
	c.awaitText("GET /metrics", `ayder_pipeline_lost_pending_messages{pipeline="p"} 2`)

	c.expect(200, "POST"+p+"/resume")
	c.awaitText("GET"+p, `"rows":1`, `"lost":2,"lost_pending":0`)
	awaitProblems(t, s.Addr, lost)
	c.awaitText("GET /metrics", `ayder_pipeline_lost_messages_total{pipeline="p"} 2`)
}

func TestAMessageWhoseRowsAreTooLargeStopsNothing(t *testing.T) {
	s, c := startForPipelines(t, "left", "right")
	const p = " /broker/pipelines/p"
	large := fmt.Sprintf(`{"k":1,"text":%q}`, strings.Repeat("x", 1<<19))
	for range 17 {
		c.expect(200, "POST /broker/topics/left/produce?ts_ms=1 "+large)
	}
	c.expect(200, `POST /broker/topics/left/produce?ts_ms=5 {"k":2}`)
	c.expect(200, `POST /broker/topics/left/produce?ts_ms=9 {"k":3}`)
	c.expect(200, `POST /broker/topics/right/produce?ts_ms=3 {"k":0}`)
	c.expect(200, `POST /broker/topics/right/produce?ts_ms=4 {"k":1}`) // its rows are too large
	c.expect(200, `POST /broker/topics/right/produce?ts_ms=6 {"k":2}`)
	c.expect(201, `POST /broker/pipelines {"name":"p","into":"out","join":{"left":{"topic":"left"},`+
		`"right":{"topic":"right"},"on":{"left_key":"k","right_key":"k"}}}`)
	awaitProblems(t, s.Addr, "pipeline_loss single the pipeline p has skipped messages that it could not use: 1 in all")
	c.awaitText("GET"+p, `"state":"running"`, `"skipped":1`, `"lag":0`)
}

// The message that closes a window fails the pipeline, if the window's rows are too large to be sorted.
func TestTheAdviceForAFailedPipelineWorks(t *testing.T) {
	testkit.Slow(t)
	s, c := startForPipelines(t, "left")
	const p = " /broker/pipelines/p"
	for i := range 20 {
		c.expect(200, fmt.Sprintf(`POST /broker/topics/left/produce?ts_ms=1 {"k":%d}`, i))
	}
	c.expect(200, `POST /broker/topics/left/produce?ts_ms=5000 {"k":0}`)
	c.expect(201, `POST /broker/sql CREATE PIPELINE p INTO out AS SELECT lpad(k::VARCHAR, 2000000, 'x') AS s `+
		`FROM "left" GROUP BY k, TUMBLE(_time, INTERVAL '1 second') ORDER BY count(*)`)
	awaitProblems(t, s.Addr, "pipeline single the pipeline p has failed: ")
	c.awaitText("GET /admin/problems", "ayder pipeline resume p --skip-message")
	c.awaitText("GET"+p, `"can_skip":true`)
	c.expect(200, "POST"+p+`/resume {"skip_message":true}`)
	c.awaitText("GET"+p, `"state":"running"`, `"skipped":1`)
}

func TestAPipelineIsAProblemBeforeAndWhileItLacksMemory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{
		"AYDER_BEARER_TOKENS=dev:tenant@read+write+admin/t.", "AYDER_MEMORY_LIMIT=128MiB",
	}})
	c := connectWith(t, s.Addr, "tenant")
	for _, side := range []string{"t.left", "t.right"} {
		c.expect(201, `POST /broker/topics {"name":"`+side+`","partitions":1}`)
	}
	c.expect(200, `POST /broker/topics/t.right/produce?ts_ms=2 {"k":0}`)
	c.expect(201, `POST /broker/pipelines {"name":"t.p","into":"t.out","join":{"left":{"topic":"t.left"},`+
		`"right":{"topic":"t.right"},"on":{"left_key":"k","right_key":"k"}}}`)
	const messageBytes = 1 << 19
	_, limit := s.Broker().PipelineMemory()
	fill := func(percentOfShare int64) {
		for range limit / 2 * percentOfShare / 100 / messageBytes {
			c.expect(200, fmt.Sprintf(`POST /broker/topics/t.left/produce?ts_ms=1 {"k":1,"text":%q}`,
				strings.Repeat("x", messageBytes)))
		}
	}
	fill(50)
	c.awaitText("GET /broker/pipelines/t.p", `"lag":0`)
	c.expectText(200, "GET /admin/problems", `"healthy":true`)
	fill(35)
	c.awaitText("GET /admin/problems", "the pipeline t.p may soon have to wait", "its tenant's share")
	fill(30)
	c.awaitText("GET /admin/problems", "the pipeline t.p is held up", "raise --memory-limit")
	c.awaitText("GET /metrics", `ayder_pipeline_waiting{pipeline="t.p"} 1`)
	c.expect(200, "POST /broker/pipelines/t.p/pause")
	c.awaitText("GET /admin/problems", `"healthy":true`)
}

func TestAPipelineIsOperatedThroughAnyNode(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{})
	const p = " /broker/pipelines/p"
	const above = ` {"name":"p","into":"out","dead_letter_topic":"bad",` +
		`"query":{"source":{"topic":"in"},"filter":[{"field":"n","op":"gt","value":%d}]}}`
	do := func(request string) {
		method, target, body, _ := route("", request).parts(nil)
		g.MustDo(method, target, body)
	}
	for _, message := range []string{`{"n":1}`, "text"} {
		g.Produce("in", 0, []byte(message))
	}
	do("POST /broker/pipelines" + fmt.Sprintf(above, 0))
	connectWith(t, g.Follower().Addr(), "dev").awaitText("GET /broker/pipelines", `"rows":1`, `"skipped":1`)
	do("POST" + p + "/pause")
	do("PUT" + p + fmt.Sprintf(above, 2))

	g.Crash(g.Leader())
	for _, message := range []string{`{"n":2}`, `{"n":3}`} {
		g.Produce("in", 0, []byte(message))
	}
	c := connectWith(t, g.Leader().Addr(), "dev")
	c.awaitText("GET"+p, `"state":"paused"`, `"lag":2`, `"revision":1`)
	do("POST" + p + "/resume")
	c.awaitText("GET"+p, `"lag":0`, `"rows":2`, `"skipped":1`)
}

func TestTheDescriptionOfAPatternIsBounded(t *testing.T) {
	_, c := startForPipelines(t, "in.z")
	c.expect(201, `POST /broker/topics {"name":"in.wide","partitions":150}`)
	c.expect(201, `POST /broker/topics {"name":"in.table","compact":true}`)
	c.expect(201, `POST /broker/pipelines {"name":"p","into":"in.rows","query":{"source":{"pattern":"in.*"}}}`)
	c.expect(200, "POST /broker/pipelines/p/pause")
	c.awaitText("GET /broker/pipelines/p", `"state":"paused"`)
	c.expect(200, "POST /broker/topics/in.z/produce {}")
	c.awaitText("GET /broker/pipelines/p", `"positions":[{"side":"source","topic":"in.z",`,
		`"positions_omitted":51`, `"ignored":[{"topic":"in.table","reason":"`)
	c.awaitText("GET /broker/topics/in.z/move", "pipeline p reads it through a pattern")
}

func TestAPatternDoesNotReadADeadLetterTopicThatWasCreatedAgain(t *testing.T) {
	_, c := startForPipelines(t, "in.a")
	const p = " /broker/pipelines/p"
	const create = `POST /broker/pipelines {"name":"p","into":"out","dead_letter_topic":"in.bad",` +
		`"query":{"source":{"pattern":"in.*"}}}`
	c.expect(201, create)
	c.expect(200, "DELETE /broker/topics/in.bad")
	c.expectText(409, "POST"+p+"/resume", "dead-letter topic was deleted")
	c.expect(201, `POST /broker/topics {"name":"in.bad","partitions":1}`)
	c.expect(200, "POST /broker/topics/in.a/produce {}")
	c.awaitText("GET"+p, `"rows":1`)
	c.expect(200, create)
	c.expect(200, "POST"+p+"/resume")
	c.expect(200, "POST /broker/topics/in.a/produce text")
	c.awaitText("GET /broker/consume/in.bad/g/0", `"value":"text"`)
	c.expect(200, "POST /broker/topics/in.a/produce {}")
	c.awaitText("GET"+p, `"rows":2`)
	c.expectText(200, "GET"+p, `"scanned":3,"skipped":1,`)
	c.expectText(200, "GET"+p, `"lost":0,`)
}

func TestAPatternThatNewRoutesHaveSplitIsAProblem(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "shop. a", servertest.Options{})
	main := firstOf(t, r, "main")
	main.want(201, `POST /broker/pipelines {"name":"p","into":"out","query":{"source":{"pattern":"dev.x.*"}}}`)
	for _, c := range []struct {
		routes string
		split  bool
	}{{"dev.x.far. a", true}, {"dev.y. a", false}, {"dev. a", true}} {
		r.SetRoutes("shop. a\n" + c.routes)
		r.AwaitSettled()
		got := main.want(200, "GET /admin/problems")
		if strings.Contains(string(got.Body), "the pipeline p misses topics") != c.split {
			t.Errorf("with the route %s: %s", c.routes, got.Body)
		}
	}
}

func TestAChangeOfAPipelinesInputIsAProblemUntilItIsReplaced(t *testing.T) {
	s, c := startForPipelines(t, "in")
	c.expect(201, `POST /broker/sql CREATE PIPELINE hot INTO out AS SELECT * FROM "in" WHERE temp > 80`)
	lines := strings.Repeat(`{"temp":95}`+"\n", 100) + strings.Repeat(`{"celsius":95}`+"\n", 30) + `{"temp":"95"}`
	_, err := c.Do("POST", "/broker/topics/in/produce-ndjson", []byte(lines))
	testkit.Must(t, err)
	awaitProblems(t, s.Addr, "pipeline_input single the pipeline hot has other input than it needs: "+
		"the field temp was a number, and is now missing or null")
	c.awaitText("GET /broker/pipelines/hot", `"unusable":{"temp":1},"missing":{"temp":30},"input_changes":["the field`)
	c.awaitText("GET /metrics", `ayder_pipeline_missing_fields_total{pipeline="hot"} 30`,
		`ayder_pipeline_unusable_values_total{pipeline="hot"} 1`, `ayder_pipeline_input_changed{pipeline="hot"} 1`)
	connectWith(t, s.Addr, "other").expectText(200, "GET /admin/problems", `"healthy":true`)
	c.expect(200, `POST /broker/sql CREATE OR REPLACE PIPELINE hot INTO out AS SELECT * FROM "in" WHERE celsius > 80`)
	awaitProblems(t, s.Addr)
}

// Its groups cannot be discarded, as the advice for other pipelines says.
func TestALiveTableAcceptsAChangeOfItsInputByAComment(t *testing.T) {
	s, c := startForPipelines(t, "in")
	const create = `POST /broker/sql CREATE OR REPLACE PIPELINE hot INTO totals AS SELECT max(temp) FROM "in"`
	c.expect(201, create)
	lines := strings.Repeat(`{"temp":95}`+"\n", 100) + strings.Repeat(`{"celsius":95}`+"\n", 30)
	_, err := c.Do("POST", "/broker/topics/in/produce-ndjson", []byte(lines))
	testkit.Must(t, err)
	awaitProblems(t, s.Addr, "pipeline_input single the pipeline hot has other input than it needs")
	c.expectText(200, "GET /admin/problems", "for a live table, add a comment")
	c.expect(200, create+" -- temp is optional")
	awaitProblems(t, s.Addr)
}
