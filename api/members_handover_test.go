package api

import (
	"strings"
	"testing"
	"time"
)

func TestAHandOverThatHangsIsAProblem(t *testing.T) {
	f := newFixture(t, readsOn(t), fourLoops, stopClock)
	f.create(4)
	stuck := f.join("g", "stuck", "t")
	f.awaitProblems("hand_over", nil)
	next := f.join("g", "next", "t")
	f.advance(time.Second) // The leader notices it.
	f.advance(58 * time.Second)
	f.beat("g", "stuck", stuck.Generation)
	f.awaitProblems("hand_over", nil)

	f.join("g", "third", "t") // A new generation does not begin the time again.
	f.advance(2 * time.Second)
	f.awaitProblems("hand_over", 1.0)
	f.answersWith("GET /admin/problems", 200, "the member stuck of the group g has not handed over t/")
	f.answersWith("GET /admin/problems", 200, `"kind":"hand_over","severity":"notice"`)
	const series = `kind="hand_over",severity="warning"} 1`
	if _, text, _ := f.raw("GET", "/metrics", ""); !strings.Contains(string(text), series) {
		t.Error("ayder_problems lacks it")
	}
	f.server.options.Tokens.Swap(mustTokens(t, "dev:tenant@read/other."))
	_, text, _ := f.raw("GET", "/admin/problems", "", "Authorization", "Bearer tenant")
	if strings.Contains(string(text), "stuck") || !strings.Contains(string(text), `"problems"`) {
		t.Errorf("another tenant sees %s", text)
	}

	f.beat("g", "stuck", f.beat("g", "next", next.Generation).Generation)
	f.awaitProblems("hand_over", nil)
}
