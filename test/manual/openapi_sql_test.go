package manual

import (
	"fmt"
	"strings"

	"ayder/test/testkit"
)

var sqlCalls = []documentCall{
	{201, "POST", "/broker/topics", `{"name":"sales","partitions":1}`, ""},
	{200, "POST", "/broker/topics/sales/produce-ndjson", `{"n":1}` + "\n" + `{"n":"x"}` + "\n{}\n", ""},
	{200, "POST", "/broker/topics/sales/produce", "no JSON", ""},
	{200, "POST", "/broker/sql?timeout_ms=30000&consistency=leader", "SELECT sum(n) FROM sales", ""},
	{200, "POST", "/broker/sql?format=json", `{"sql":"SELECT * FROM sales WHERE n = $1","params":[1]}`, ""},
	{200, "POST", "/broker/sql?format=ndjson&partial=true", "SELECT n FROM sales", ""},
	{200, "POST", "/broker/sql?format=spreadsheet", "SELECT none FROM sales", ""},
	{200, "POST", "/broker/sql?max_bytes=1", "SELECT n FROM sales", ""},
	{200, "POST", "/broker/query?partial=true", `{"source":{"topic":"sales"}}`, ""},
	{201, "POST", "/broker/topics", `{"name":"wide","partitions":1}`, ""},
	{200, "POST", "/broker/topics/wide/produce", wideObject("a"), ""},
	{200, "POST", "/broker/topics/wide/produce", wideObject("b"), ""},
	{422, "POST", "/broker/sql", "SELECT * FROM wide", ""},
	{400, "POST", "/broker/sql", "SELECT FROM", ""},
	{201, "POST", "/broker/sql", "CREATE PIPELINE s INTO sold AS SELECT n FROM sales", ""},
	{200, "POST", "/broker/sql", "CREATE OR REPLACE PIPELINE s INTO sold AS SELECT n AS m FROM sales", ""},
	{200, "PUT", "/broker/pipelines/s", `{"into":"sold","sql":"SELECT n + $1 AS m FROM sales","params":[1]}`, ""},
	{200, "GET", "/broker/pipelines/s", "", ""},
	{200, "POST", "/broker/sql", "DROP PIPELINE s", ""},
	{
		201, "POST", "/broker/pipelines",
		`{"sql":"CREATE PIPELINE s INTO sold AS SELECT n + $1 AS m FROM \"unsold.*\"","params":[1]}`, "",
	},
	{200, "GET", "/broker/pipelines/s", "", ""},
	{200, "DELETE", "/broker/pipelines/s", "", ""},
}

// wideObject has over half of the columns that a result may have.
func wideObject(prefix string) string {
	members := make([]string, 51_000)
	for i := range members {
		members[i] = fmt.Sprintf(`"%s%d":0`, prefix, i)
	}
	return "{" + strings.Join(members, ",") + "}"
}

// lookups describes a pipeline once it has loaded a table, of which one message does not decode.
func (d *documentTest) lookups() {
	const create = "CREATE PIPELINE s INTO sold AS SELECT p.n FROM sales s JOIN TABLE prices p ON p._key = s.n"
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"prices","compact":true}`, ""})
	d.call(documentCall{200, "POST", "/broker/topics/prices/produce?key=1", "{", ""})
	d.call(documentCall{201, "POST", "/broker/sql", create, ""})
	testkit.Eventually(d.T, "the table is loaded", func() bool {
		_, tables, _ := strings.Cut(string(d.send("GET", "/broker/pipelines/s", "", "").Body), `"tables"`)
		return strings.Contains(tables, "first_skipped")
	})
	d.call(documentCall{200, "GET", "/broker/pipelines/s", "", ""})
	d.call(documentCall{200, "DELETE", "/broker/pipelines/s", "", ""})
	d.changedInput()
}

// changedInput has a tombstone, a lookup that misses, and a field that goes.
func (d *documentTest) changedInput() {
	const lookup = "SELECT n FROM changing JOIN TABLE prices p ON p._key = n"
	lines := strings.Repeat(`{"value":"{\"n\":1}"}`+"\n", 100) + strings.Repeat(`{"value":"{}"}`+"\n", 20) +
		`{"key":"k","null":true}`
	d.call(documentCall{201, "POST", "/broker/topics", `{"name":"changing","partitions":1}`, ""})
	d.call(documentCall{200, "POST", "/broker/topics/changing/produce-ndjson?envelope=1", lines, ""})
	d.call(documentCall{200, "POST", "/broker/sql", lookup, ""})
	d.call(documentCall{200, "POST", "/broker/query", `{"source":{"topic":"changing"}}`, ""})
	d.call(documentCall{201, "POST", "/broker/sql", "CREATE PIPELINE s INTO sold AS " + lookup, ""})
	testkit.Eventually(d.T, "it has read all", func() bool {
		return strings.Contains(string(d.send("GET", "/broker/pipelines/s", "", "").Body), `"tombstones":1`)
	})
	d.call(documentCall{200, "GET", "/broker/pipelines", "", ""})
	d.call(documentCall{200, "GET", "/broker/pipelines/s", "", ""})
	d.call(documentCall{200, "DELETE", "/broker/pipelines/s", "", ""})
}
