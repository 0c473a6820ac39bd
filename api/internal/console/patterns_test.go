package console_test

import "testing"

func TestPatternsInTheConsole(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"o.a","partitions":1}`)
	post(t, s, "/broker/topics", `{"name":"o.b","partitions":1}`)
	post(t, s, "/broker/groups/g/join", `{"pattern":"o.*","session_ms":300000}`)
	p.open(s.Addr, "dev", "#/groups")
	p.sees("o.* (o.a, o.b)")
	p.run(`location.hash = "#/groups/g"`)
	p.sees("Reads the topics that match o.*")
	p.press("Reset offsets")
	p.until(`document.querySelector("dialog select")?.value === "o.*"`)

	p.run(`location.hash = "#/topics"`)
	p.press("Retention by pattern")
	p.fill("Pattern", "o.*")
	p.fill("Keep for", "7")
	p.sees("Messages beyond that will be permanently deleted")
	p.press("Save")
	p.sees("Retention of o.* is changed.")

	p.press("Delete by pattern")
	p.fill("Pattern", "o.*")
	p.sees("2 topics with 0 messages")
	post(t, s, "/broker/topics", `{"name":"o.later","partitions":1}`)
	p.press("Delete these topics")
	p.sees("Deleted 2 topics.")
	p.run(`location.hash = "#/topics/o.later"`)
	p.sees("This comes from the policy of a pattern")
	p.mustBeClean()
}
