package console_test

import (
	"encoding/json"
	"testing"

	"ayder/internal/health"
)

func TestOverviewShowsEveryKindOfProblem(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/")
	p.sees("Nothing is wrong")
	var list health.List
	for _, k := range health.Kinds {
		name := string(k.Kind)
		list.Add(health.Problem{Kind: k.Kind, Node: "n1", Reason: "why " + name, Advice: "mend " + name})
	}
	text, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	p.view("#/topics")
	p.run(`const real = fetch; window.fetch = async (url, o) => !String(url).includes("/admin/problems") ? real(url, o) :
		window.broken ? Promise.reject() :
		Response.json({ healthy: false, omitted: 0, ...` + string(text) + `, ...window.changes })`)
	p.view("#/")
	p.sees("why no_leader")
	p.run(`document.querySelector(".problems summary").click()`)
	for _, k := range health.Kinds {
		p.sees("n1: why " + string(k.Kind))
		p.sees("Mend " + string(k.Kind))
	}
	p.until(`document.querySelector("main section").matches(".problems")`)
	p.run(`window.changes = { healthy: true,
		problems: [{ kind: "writes_refused", severity: "notice", reason: "why", advice: "mend" }] }`)
	p.view("#/topics")
	p.view("#/")
	p.sees("1 notice")
	p.run(`window.changes = { omitted: 29, counts: { slow: 1, edge: 30 }, problems: [
		{ kind: "slow", severity: "warning", reason: "why", advice: "mend" },
		{ kind: "edge", severity: "notice", reason: "why", advice: "mend" }] }`)
	p.view("#/topics")
	p.view("#/")
	p.sees("1 problem")
	p.run(`window.broken = true`)
	p.view("#/cluster")
	p.sees("Problems are unknown")
	p.mustBeClean()
}
