package console_test

import (
	"fmt"
	"strings"
	"testing"
)

// pagedWithWarning gives each message 200 rows, and names a column that none has.
const pagedWithWarning = `SELECT window_start, count(*) AS n, max(nothing) AS most FROM orders
GROUP BY HOP(_time, INTERVAL '1 second', INTERVAL '200 seconds')`

// sql runs a statement with Ctrl+Enter.
func (p *tab) sql(statement string) {
	p.Helper()
	p.until(`document.querySelector("button.primary")?.textContent === "Run"`)
	p.fill("Statement", statement)
	p.run(`document.activeElement.dispatchEvent(new KeyboardEvent("keydown", {key: "Enter", ctrlKey: true}))`)
}

func TestSQLQuery(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/shop.eu-1/produce-ndjson?partition=0",
		`{"id":9007199254740993,"price":1234567890.123456789012,"note":"<b>bold</b>"}`+"\n"+
			`{"id":2,"note":"=1+1","constructor":"NULL"}`+"\n")
	post(t, s, "/broker/topics/plain/produce?partition=0", "not JSON")
	p.open(s.Addr, "dev", "#/sql/plain")
	p.until(`document.querySelector("textarea")?.value`)
	p.press("Run")
	p.sees("Warning: no message could be used")

	p.view("#/topics/shop.eu-1")
	p.until(`document.querySelector("h1").textContent === "shop.eu-1"`)
	p.press("SQL")
	p.until(`document.querySelector("textarea")?.value`)
	p.press("Run")
	p.sees("2 rows in")
	p.column("Rows", 3, "9007199254740993 2")
	p.column("Rows", 4, "1234567890.123456789012 NULL")
	p.column("Rows", 5, "<b>bold</b> =1+1")
	p.column("Rows", 6, "NULL NULL")
	p.until(`document.querySelectorAll("td:last-child .null").length === 1`)

	p.sql(`SELECT id, note, prize FROM "shop.eu-1"`)
	p.until(`/^Warning: .*prize/.test(document.querySelector(".results .notice")?.textContent)`)
	p.until(`document.querySelector(".status [role=status]").textContent.endsWith("1 warning.")`)
	want := "\ufeffid,note,prize\r\n9007199254740993,<b>bold</b>,\r\n2,\"'=1+1\",\r\n"
	if got := p.downloadCSV("result.csv"); got != want {
		t.Errorf("downloaded %q", got)
	}

	p.sql("SELECT id,\n'😀' AS face FROM shoq")
	p.sees("Line 2, column 18")
	p.until(`(({value, selectionStart: from, selectionEnd: to}) => value?.slice(from, to))(document.activeElement) ===
		"shoq" && !document.querySelector(".results").checkVisibility()`)
	p.mustBeClean()
}

func TestCurrentRowsOfACompactedTopic(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"devices","partitions":1,"compact":true}`)
	post(t, s, "/broker/topics/devices/produce?key=pump", `{"state":"off"}`)
	post(t, s, "/broker/topics/devices/produce?key=fan", `{"state":"off"}`)
	post(t, s, "/broker/topics/devices/produce?key=pump", `{"state":"on"}`)
	post(t, s, "/broker/topics/devices/produce?key=fan&null=1", "")
	p.open(s.Addr, "dev", "#/topics/devices")
	p.sees("Current rows")
	p.press("Current rows")
	p.column("Rows", 1, "pump")
	p.column("Rows", 3, "on")
	p.mustBeClean()
}

// downloadCSV returns the file, which must have that name.
func (p *tab) downloadCSV(name string) string {
	p.Helper()
	p.run(`const make = URL.createObjectURL; URL.createObjectURL = (blob) => make(window.saved = blob);
		HTMLAnchorElement.prototype.click = function () { window.savedAs = this.download; }`)
	p.press("Download CSV")
	p.until(`window.savedAs === ` + quoted(name))
	return p.ask(`saved.arrayBuffer().then((b) => new TextDecoder("utf-8", {ignoreBOM: true}).decode(b))`)
}

func TestSQLLargeResult(t *testing.T) {
	p, s := newTab(t), server(t)
	for range 11 {
		post(t, s, "/broker/topics/big/produce-ndjson?partition=0", strings.Repeat("{}\n", 10_000))
	}
	p.open(s.Addr, "dev", "#/sql/big")
	p.sql("SELECT _offset FROM big LIMIT 100000")
	p.sees("Rows 1–100 of 100,000")
	p.press("Next")
	p.sees("Rows 101–200 of 100,000")
	p.fill("Page", "5000")
	p.sees("Rows 99,901–100,000 of 100,000")
	p.until(`document.querySelectorAll("tbody tr").length === 100 &&
		document.querySelector("tbody tr:last-child td").textContent === "99999"`)
	p.sql("SELECT _offset, lpad('', 200, 'x') AS x FROM big")
	p.sees("Only the first rows are shown. The download has all.")
	if lines := strings.Count(p.downloadCSV("result.csv"), "\n"); lines != 110_001 {
		t.Errorf("the file has %d lines", lines)
	}

	p.sql("SELECT lpad('', 200, 'x') AS x, lpad('', CASE _offset WHEN 109999 THEN 9000000 ELSE 1 END, 'x') AS y, " +
		"lpad('', CASE _offset WHEN 109999 THEN 7000000 ELSE 1 END, '\"') AS z FROM big")
	p.sees("Only the first rows are shown.")
	p.press("Download CSV")
	p.sees("The download broke off")

	var members []string
	for i := range 100_001 {
		members = append(members, fmt.Sprintf(`"%d":1`, i))
	}
	post(t, s, "/broker/topics/wide/produce-ndjson?partition=0", `{"a":1}`+"\n{"+strings.Join(members, ",")+"}\n")
	p.sql("SELECT * FROM wide")
	p.sees("finds more than 100000 columns")
	p.press("Show the incomplete result")
	p.sees("This result is incomplete: the query stopped at its limit of columns.")

	// The next request gets no response, and ends only if the page gives it up.
	p.run(`const real = fetch;
		window.fetch = (url, init) => !url.includes("/broker/sql") ? real(url, init) : new Promise((_, fail) => {
			window.waiting = init.signal;
			init.signal.addEventListener("abort", fail);
		})`)
	p.sql("SELECT count(*) FROM big")
	p.until(`window.waiting`)
	p.press("Stop")
	p.sees("Stopped.")
	p.until(`waiting.aborted && !document.querySelector(".results").checkVisibility()`)
	p.mustBeClean()
}

func TestSQLPipeline(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"users","partitions":1,"compact":true}`)
	post(t, s, "/broker/topics/users/produce?key=ann", `{"city":"Oslo"}`)
	post(t, s, "/broker/topics/orders/produce?partition=0", `{"who":"ann"}`)
	const create = "CREATE PIPELINE cities INTO placed AS SELECT u.city, o.%s FROM orders o " +
		"JOIN TABLE users u ON u._key = o.who"
	p.open(s.Addr, "dev", "#/sql")
	p.sql(fmt.Sprintf(create, "prize"))
	p.until(`location.hash === "#/pipelines/cities"`)
	p.until(`document.querySelector("pre")?.textContent === ` + quoted(fmt.Sprintf(create, "prize")))
	p.column("Lookup tables", 0, "users")
	p.column("Lookup tables", 1, "1")
	p.until(`/^Warning: .*prize/.test(document.querySelector(".by-line").textContent)`)

	p.press("Change")
	p.fill("The statement", fmt.Sprintf(create, "who"))
	p.press("Replace the definition")
	p.sees("Pipeline cities is changed.")
	mustSay(t, s, "/broker/pipelines/cities", "u.city, o.who")

	p.view("#/sql")
	p.until(`document.querySelector("textarea")?.value.startsWith("CREATE PIPELINE")`)
	p.sql("DROP PIPELINE cities")
	p.sees("Pipeline cities is deleted.")
	mustSay(t, s, "/broker/pipelines/cities", "unknown_pipeline")
	p.sql("DROP PIPELINE IF EXISTS cities")
	p.sees("Pipeline cities does not exist.")
	p.mustBeClean()
}

func TestSpacesInCellsCanBeSeen(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/t/produce-ndjson?partition=0", `{"c":"DE"}`+"\n"+`{"c":"DE "}`+"\n"+`{"c":"D  E"}`)
	const looks = `[...document.querySelectorAll(".results tbody td:last-child > span")]
		.map((c) => c.innerText + (getComputedStyle(c, "::after").content === "none" ? "" : "<")).join() === "DE,DE <,D  E"`
	p.open(s.Addr, "dev", "#/sql/t")
	p.sql("SELECT c FROM t")
	p.until(looks)
	p.view("#/queries/t")
	p.until(`document.querySelector("textarea")?.value.includes("source")`)
	p.fill("Query or join", `{"source":{"topic":"t"}}`)
	p.press("Run")
	p.until(looks)
}
