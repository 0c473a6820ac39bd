package api

import (
	"fmt"
	"strings"
	"testing"
)

const pipelinesPath = "/broker/pipelines"

// pipelineOf is the body of a pipeline that copies a source, which is a topic or has a star.
func pipelineOf(name, source, into string, more ...string) string {
	member := "topic"
	if strings.Contains(source, "*") {
		member = "pattern"
	}
	return fmt.Sprintf(`{"name":%q,"query":{"source":{%q:%q}},"into":%q%s}`,
		name, member, source, into, strings.Join(more, ""))
}

func withDead(topic string) string { return fmt.Sprintf(`,"dead_letter_topic":%q`, topic) }

func TestPipelinesMakeNoCycleThroughPatternsOrDeadLetters(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "in")
	f.expect(201, "POST", pipelinesPath, pipelineOf("own", "a.*", "a.rows", withDead("a.bad")))
	f.expect(201, "POST", pipelinesPath, pipelineOf("next", "a.rows", "b.rows"))
	f.expect(201, "POST", pipelinesPath, pipelineOf("unrelated", "in", "a.more"))
	for what, body := range map[string]string{
		"into a topic that an earlier pattern will match": pipelineOf("p", "b.rows", "a.new"),
		"two patterns":         pipelineOf("p", "b.*", "a.new"),
		"the same pattern":     pipelineOf("p", "a.*", "a.new"),
		"from dead letters":    pipelineOf("p", "a.bad", "a.new"),
		"into dead letters":    pipelineOf("p", "b.rows", "c.rows", withDead("a.new")),
		"from a later pattern": pipelineOf("p", "b.*", "in"),
	} {
		f.refused("POST", pipelinesPath, body).want(t, what, 400, "bad_query", "cycle")
	}
	f.refused("PUT", pipelinesPath+"/next", pipelineOf("next", "a.rows", "b.rows", withDead("a.new"))).
		want(t, "a replacement", 400, "bad_query", "cycle")
	for _, topic := range []string{"a.new", "c.rows"} {
		f.expect(404, "GET", "/broker/topics/"+topic, "")
	}
	f.expect(201, "POST", pipelinesPath, pipelineOf("p", "b.rows", "c.rows", withDead("a.dead")))
}

func TestAPipelinesDeadLetterTopicIsCheckedLikeItsOutput(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "in")
	f.expect(201, "POST", "/broker/topics", `{"name":"fast","mode":"rocket"}`)
	f.expect(201, "POST", "/broker/topics", `{"name":"table","compact":true}`)
	refused := func(dead string) refusal {
		return f.refused("POST", pipelinesPath, pipelineOf("p", "in", "out", withDead(dead)))
	}
	refused("in").want(t, "the input", 400, "bad_query", "dead_letter_topic is")
	refused("out").want(t, "the output", 400, "bad_query", "must differ")
	refused("a b").want(t, "no name", 400, "bad_topic", "")
	refused("fast").want(t, "a rocket topic", 400, "needs_sealed", "fast")
	refused("table").want(t, "a compacted topic", 409, "compaction_conflict", "table")
	f.expect(404, "GET", "/broker/topics/out", "")

	body := pipelineOf("p", "in", "out", withDead("bad"))
	f.expect(201, "POST", pipelinesPath, body)
	f.expect(200, "POST", pipelinesPath, body)
	f.expect(200, "DELETE", "/broker/topics/bad", "")
	wantAt(t, f.expect(200, "POST", pipelinesPath, body), `1`, "id")
	f.expect(200, "GET", "/broker/topics/bad", "")
}

func TestRepeatingTheCreationOfAPipelineChangesNothing(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(1, "in.a")
	for i, source := range []string{`"topic":"in.a","start":"latest"`, `"pattern":"in.*","start":"latest"`} {
		name := fmt.Sprint("p", i)
		body := fmt.Sprintf(`{"name":%q,"query":{"source":{%s}},"into":"out"}`, name, source)
		f.expect(201, "POST", pipelinesPath, body)
		f.expect(200, "POST", pipelinesPath+"/"+name+"/pause", "")
		f.produceTo("in.a", 0, "{}")
		f.topicsOf(1, "in."+name)
		f.expect(200, "POST", pipelinesPath, body)
		if !f.broker.Engine().Pipeline([]byte(name)).Spec().Paused {
			t.Error("the creation has resumed", name)
		}
	}
}

func TestWhatAReplacementMayChange(t *testing.T) {
	f := newFixture(t, "auto")
	f.topicsOf(2, "in", "other")
	f.produceTo("in", 0, "{}", "{}")
	const counts = `{"into":"out","query":{"source":{"topic":"in","partition":0,"offset":0},"filter":[],` +
		`"window":{"size_ms":1000},"aggregate":{"measures":[{"op":"count"}]}}}`
	with := func(old, text string) string { return strings.Replace(counts, old, text, 1) }
	const path = pipelinesPath + "/p"
	f.refused("PUT", path, counts).want(t, "none", 404, "unknown_pipeline", "")
	f.expect(201, "POST", pipelinesPath, with(`{`, `{"name":"p",`))
	for _, c := range []struct{ old, text, says string }{
		{`"out"`, `"new"`, "the output cannot"},
		{`"out"`, `"out","into_partition":1`, "the output cannot"},
		{`"in"`, `"other"`, "the input cannot"},
		{`"partition":0`, `"partition":1`, "the input cannot"},
		{`"offset":0`, `"offset":1`, "where reading starts"},
		{`1000`, `2000`, `set open_windows to "discard"`},
	} {
		f.refused("PUT", path, with(c.old, c.text)).want(t, c.text, 409, "pipeline_conflict", c.says)
	}
	f.refused("PUT", path, with(`{`, `{"name":"q",`)).want(t, "a name", 400, "bad_query", "renamed")
	f.refused("PUT", path, with(`{`, `{"open_windows":"flush",`)).want(t, "a choice", 400, "bad_query", "discard")
	f.expect(404, "GET", "/broker/topics/new", "")

	f.expect(200, "POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":1}`)
	f.expect(200, "POST", path+"/pause", "")
	filtered := with(`[]`, `[{"field":"n","op":"exists"}]`)
	for _, c := range []struct{ body, revision string }{
		{counts, "0"},
		{filtered, "1"},
		{filtered, "1"},
		{with(`,"offset":0`, ``), "2"},
		{strings.NewReplacer(`,"offset":0`, ``, `1000`, `2000`, `"into"`, `"open_windows":"discard","into"`).
			Replace(counts), "3"},
	} {
		m := f.expect(200, "PUT", path, c.body)
		wantAt(t, m, c.revision, "revision")
		wantAt(t, m, `true`, "paused")
	}
	wantAt(t, f.describePipeline("p"), `2000`, "spec", "query", "window", "size_ms")

	f.expect(200, "DELETE", "/broker/topics/in", "")
	f.refused("POST", path+"/resume", "").want(t, "no input", 409, "pipeline_conflict", "create it again")

	f.expect(201, "POST", pipelinesPath, pipelineOf("q", "a.*", "a.rows", withDead("a.bad")))
	f.refused("PUT", pipelinesPath+"/q", pipelineOf("q", "a.*", "a.rows")).
		want(t, "its own letters", 409, "pipeline_conflict", "pattern matches")
}
