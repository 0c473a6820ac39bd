package console_test

import (
	"strings"
	"testing"

	"ayder/test/testkit"
)

// edit opens a pipeline's Change, replaces a part of the statement, and saves.
func (p *tab) edit(old, with string) {
	p.Helper()
	p.press("Change")
	p.retype(old, with)
}

func (p *tab) retype(old, with string) {
	p.Helper()
	const editor = `document.querySelector("dialog[open] textarea")`
	p.until(editor)
	p.fill("The statement", strings.Replace(p.ask(editor+`.value`), old, with, 1))
	p.press("Replace the definition")
}

func (p *tab) saved() { p.Helper(); p.until(`!document.querySelector("dialog")`) }

func TestEditsOfAPipelineAddUp(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	post(t, s, "/broker/sql",
		"CREATE PIPELINE p INTO out WITH (dead_letter_topic = 'bad') AS SELECT id AS a FROM orders")
	p.open(s.Addr, "dev", "#/pipelines/p")
	p.sees("running")
	p.run(`Object.defineProperty(document, "hidden", { value: true })`) // no poll comes to help
	for _, c := range []struct{ old, with, stored string }{
		{"FROM orders", "FROM orders WHERE id = 1", "id AS a FROM orders WHERE id = 1"},
		{"AS a", "AS b", "id AS b FROM orders WHERE id = 1"},
		{"'bad'", "'worse'", `"dead_letter_topic":"worse"`},
		{"WITH (dead_letter_topic = 'worse') ", "", `WHERE id = 1"}`},
		{"CREATE PIPELINE p INTO out AS", "/* bare */", `"into":"out","into_partition":0,"sql":"/* bare */ SELECT`},
	} {
		p.edit(c.old, c.with)
		p.saved()
		mustSay(t, s, "/broker/pipelines/p", c.stored)
	}
	p.mustBeClean()
}

func TestTheAdviceForAnotherWindowWorks(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	const counts = "SELECT count(*) AS n FROM orders GROUP BY TUMBLE(_time, INTERVAL '1 hour')"
	post(t, s, "/broker/sql", "CREATE PIPELINE p INTO out AS "+counts)
	p.open(s.Addr, "dev", "#/pipelines/p")
	p.edit("1 hour", "2 hours")
	p.refuses("write CREATE OR REPLACE PIPELINE, and add WITH (open_windows = 'discard') after INTO")
	p.retype("CREATE PIPELINE p INTO out", "CREATE OR REPLACE PIPELINE p INTO out WITH (open_windows = 'discard')")
	p.saved()
	mustSay(t, s, "/broker/pipelines/p", "2 hours")

	post(t, s, "/broker/pipelines", `{"name":"bare","into":"other","sql":`+quoted(counts)+`}`)
	p.open(s.Addr, "dev", "#/pipelines/bare")
	p.edit("1 hour", "2 hours")
	p.refuses(`set open_windows to "discard"`)
	p.fill("Open windows", "discard")
	p.press("Replace the definition")
	p.saved()
	mustSay(t, s, "/broker/pipelines/bare", "2 hours")
}

func TestTheFirstSkippedMessageOutlastsAPause(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/t/produce?partition=0", "not JSON")
	for name, statement := range map[string]string{
		"plain": "SELECT * FROM t", "windows": "SELECT count(*) FROM t GROUP BY TUMBLE(_time, INTERVAL '1 day')",
	} {
		post(t, s, "/broker/sql", "CREATE PIPELINE "+name+" INTO "+name+" AS "+statement)
		p.open(s.Addr, "dev", "#/pipelines/"+name)
		p.sees("first offset 0 of partition 0: ")
		p.press("Pause")
		p.press("Pause the pipeline")
		p.sees("is paused.")
		p.press("Resume")
		p.sees("first offset 0 of partition 0: ")
		p.press("Resume the pipeline")
		p.sees("is resumed.")
	}
	post(t, s, "/broker/topics/t/produce?partition=0", "nor this")
	p.view("#/pipelines")
	p.until(`document.body.innerText.split("It skipped 2 messages, first offset 0 of partition 0: ").length === 3`)
}

func TestAPipelineSaysWhatItWaitsForAfterARestart(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	post(t, s, "/broker/sql", "CREATE PIPELINE p INTO out WITH (idle_timeout = INTERVAL '1 hour') AS "+
		"SELECT count(*) FROM orders GROUP BY TUMBLE(_time, INTERVAL '1 day')")
	testkit.Must(t, s.Stop())
	s.Start()
	p.open(s.Addr, "dev", "#/pipelines/p")
	p.sees(`waiting for: a message in "orders" with a time of 2024-01-02`)
	p.sees("or its idle timeout")
}

func TestWritingAPipeline(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	const statement = "CREATE PIPELINE p INTO out AS SELECT id FROM orders"
	p.open(s.Addr, "dev", "#/pipelines")
	p.press("Write a query")
	p.until(`document.querySelector("textarea")?.value`)
	p.fill("Statement", statement)
	p.reload()
	p.until(`document.querySelector("textarea")?.value === ` + quoted(statement))
	p.hold("/broker/sql")
	p.doubleClick("main [type=submit]")
	p.run(`release()`)
	p.sees("Pipeline p is created.")

	p.sees("to out")
	p.doubleClick("main .danger")
	p.sees("Delete this pipeline?")
	p.release()
	if n := p.ask(`document.querySelectorAll("dialog").length`); n != "1" {
		t.Errorf("%s dialogs are open", n)
	}

	p.view("#/queries/orders")
	p.until(`document.querySelector("textarea")?.value.includes("source")`)
	const query = `{"source":{"topic":"payments"}}`
	p.fill("Query or join", query)
	p.reload()
	p.until(`document.querySelector("textarea")?.value === ` + quoted(query))
	p.hold("/broker/query")
	p.doubleClick("main [type=submit]")
	p.run(`release()`)
	p.sees("3 rows")

	p.press("Sign out")
	p.sees("Sign in")
	if kept := p.ask(`Object.keys(sessionStorage)`); kept != "" {
		t.Errorf("after the sign-out, the tab has %s", kept)
	}
}
