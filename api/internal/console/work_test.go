package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// The daily work on topics, groups, queries and schemas. What a dialog promises is compared with what the server does.

const avroSchema = `{"type":"avro","schema_text":` +
	`"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`

// column waits until a column of the first table with that caption has these cells.
func (p *tab) column(caption string, index int, cells string) {
	p.Helper()
	p.until(fmt.Sprintf(`[...[...document.querySelectorAll("table")].find((t) => t.caption.textContent === %s).tBodies[0].rows]
		.map((row) => row.cells[%d].textContent).join(" ") === %s`, quoted(caption), index, quoted(cells)))
}

// mustSay wants a part in the server's answer.
func mustSay(t *testing.T, s node, target, part string) {
	t.Helper()
	if r, err := s.Connect(t).Get(target); err != nil || !strings.Contains(string(r.Body), part) {
		t.Errorf("%s lacks %s: %s %v", target, part, r.Body, err)
	}
}

func TestTopicsSearchedAndPaged(t *testing.T) {
	p, s := newTab(t), server(t)
	c := s.Connect(t)
	for i := range 60 {
		testkit.Must(t, c.CreateTopic(fmt.Sprintf("t%02d", i), 1))
	}
	post(t, s, "/broker/topics/t57/produce", "x")
	p.open(s.Addr, "dev", "#/topics")
	p.sees("1–50 of 60 topics")
	p.press("Next")
	p.sees("51–60 of 60 topics")
	p.fill("Search", "7")
	p.column("Topics", 0, "t07 t17 t27 t37 t47 t57")
	p.fill("Sort by", "-messages")
	p.column("Topics", 0, "t57 t07 t17 t27 t37 t47")
	p.press("t57")
	p.sees("Live: 1 message")
	p.run(`history.back()`)
	p.column("Topics", 0, "t57 t07 t17 t27 t37 t47")
	p.fill("Search", "none")
	p.sees("No topic has that in its name.")
	p.mustBeClean()
}

func TestTopicChanged(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"changed","partitions":2}`)
	post(t, s, "/broker/topics/changed/produce-ndjson?partition=0&envelope=1", numbered(0, 100))
	post(t, s, "/broker/topics/changed/produce-ndjson?partition=1", "1\n2\n3\n")
	post(t, s, "/broker/commit", `{"topic":"changed","group":"slow","partition":0,"offset":10}`)
	p.open(s.Addr, "dev", "#/topics/changed")
	p.sees("the slowest is 93 behind")
	p.press("Add partitions")
	p.fill("Partitions in all", "3")
	p.sees("This adds 1 empty partition")
	p.press("Add")
	p.sees("in 3 partitions")

	p.press("Delete old messages")
	p.fill("Time", "2024-01-01T00:00:30")
	p.sees("30 of 103 messages")
	p.sees("The group slow has not read 20 of them.")
	mustSay(t, s, "/broker/topics/changed", `"messages":100`)
	p.press("Delete the messages")
	p.sees("Deleted 30 messages")
	mustSay(t, s, "/broker/topics/changed", `"earliest_offset":30`)

	p.press("Change retention")
	p.sees("No stored message is deleted now.")
	p.fill("Keep for", "2")
	p.sees("About 70 of 73 messages")
	p.press("Save")
	p.sees("Retention of changed is changed.")
	mustSay(t, s, "/broker/topics/changed", `"mode":"sealed","ttl_ms":172800000`)

	p.press("Change retention")
	p.fill("Jobs that all queues have finished", "unfinished")
	p.sees("even if other readers have not. Apart from those:")
	p.press("Save")
	p.sees(". Messages are deleted once all its queues have finished them")
	mustSay(t, s, "/broker/topics/changed", `"retain":"unfinished"`)

	p.press("Delete")
	p.sees("the offsets of 1 group in it: slow")

	post(t, s, "/broker/topics/new/move",
		`{"step":"create","from":"x","settings":{"partitions":1,"own_retention":[{}]}}`)
	p.view("#/topics/new")
	p.sees("This topic is closed, because it is still being moved here")
	p.mustBeClean()
}

func TestGroups(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"bills","partitions":2}`)
	post(t, s, "/broker/topics/bills/produce-ndjson?partition=0&envelope=1", numbered(0, 10))
	post(t, s, "/broker/topics/bills/produce-ndjson?partition=1&envelope=1", numbered(0, 20))
	post(t, s, "/broker/commit", `{"topic":"bills","group":"payers","partition":0,"offset":6}`)
	post(t, s, "/broker/groups/team/join", `{"member":"worker-1","topics":["bills"],"session_ms":300000}`)
	p.open(s.Addr, "dev", "#/groups")
	p.column("Groups", 0, "team payers")
	p.column("Groups", 4, "30 24") // payers has never been to partition 1
	p.press("team")
	p.sees("bills/0, bills/1")
	p.press("Reset offsets")
	p.sees("The group has 1 member. Stop its consumers first")
	p.view("#/groups/payers")
	p.column("Lag per partition", 2, "nothing 6")
	p.sees("d old")
	p.sees("stalled")
	p.until(`document.querySelector(".plot polyline").points.length > 1`)

	p.press("Reset offsets")
	p.sees("The group will read 6 messages again.")
	p.fill("Reset to", "latest")
	p.sees("The group will skip 24 messages.")
	p.sees("It also skips what arrives before you confirm.")
	p.fill("Reset to", "offset")
	p.fill("Offset", "15")
	p.column("Offsets before and after", 2, "10 15")
	p.fill("Reset to", "time")
	p.fill("Time", "2024-01-01T00:00:04")
	p.sees("The group will read 2 messages again and skip 4 messages.")
	mustSay(t, s, "/broker/groups/payers", `"committed_offset":6`)
	p.press("Reset")
	p.column("Lag per partition", 4, "16 6")
	p.press("4")
	p.spans("1/4", "1/19")

	p.view("#/groups/payers")
	p.press("Delete")
	p.sees("reads 8 messages again")
	p.fill("Type payers to confirm", "payers")
	p.press("Delete the group")
	p.column("Groups", 0, "team")

	post(t, s, "/broker/commit", `{"topic":"bills","group":"late","partition":1,"offset":2}`)
	post(t, s, "/broker/delete-before", `{"topic":"bills","partition":1,"before_offset":5}`)
	p.view("#/groups/late")
	p.column("Lag per partition", 6, "3 0")

	post(t, s, "/broker/topics", `{"name":"more","partitions":1}`)
	post(t, s, "/broker/topics/more/produce", "1")
	post(t, s, "/broker/groups/late/join", `{"member":"m","pattern":"mo*"}`)
	post(t, s, "/broker/groups/late/leave", `{"member":"m"}`)
	p.sees("more")
	p.press("Remove a topic")
	p.fill("Topic", "bills")
	p.sees("offsets in this topic will be forgotten")
	p.press("Delete its offsets")
	p.column("Lag per partition", 4, "1")
	p.press("Reset offsets")
	p.fill("Topic", "mo*")
	p.fill("Reset to", "latest")
	p.sees("The group will skip 1 message.")
	p.press("Reset")
	p.column("Lag per partition", 4, "0")
	p.mustBeClean()
}

// shop fills the topics orders and payments.
func shop(t *testing.T, s *servertest.Server) {
	t.Helper()
	var orders, payments []byte
	for n := range 40 {
		ms := startOf2024.Add(time.Duration(n) * time.Minute).UnixMilli()
		orders = fmt.Appendf(orders, `{"value":{"id":%d,"country":%q,"amount":%d},"ts_ms":%d}`+"\n",
			n, []string{"DE", "FR"}[n%2], 10*n, ms)
		if n < 3 {
			payments = fmt.Appendf(payments, `{"value":{"order_id":%d,"paid":true},"ts_ms":%d}`+"\n", n, ms)
		}
	}
	post(t, s, "/broker/topics/orders/produce-ndjson?partition=1&envelope=1", string(orders))
	post(t, s, "/broker/topics/payments/produce-ndjson?partition=0&envelope=1", string(payments))
}

func TestQueriesAndPipelines(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	p.open(s.Addr, "dev", "#/queries")
	p.until(`[...document.querySelectorAll("option")].some((o) => o.text.startsWith("Join"))`)
	p.fill("Query or join", `{"source":{"topic":"orders"},"filter":[{"field":"amount","op":"gt","value":"8"}]}`)
	p.press("Run")
	p.sees("No value of amount is usable")
	for _, c := range []struct{ example, shows string }{
		{"Messages per 30 s", `document.querySelectorAll(".plot polyline").length === 1`},
		{"Sum of amount per 30 s, by country", `document.querySelectorAll(".plot polyline").length === 2`},
		{"Count by country", `/DE\s+20/.test(result) && !document.querySelector(".plot")`},
		{"Range of amount", `/0\s+195\s+390/.test(result)`},
		{"The first messages", `result.includes("40 rows from 40 messages")`},
		{"Join with payments on order_id", `result.includes("3 rows") && result.includes("right.paid")`},
		{"Messages with a high amount", `result.includes("4 rows")`},
	} {
		p.fill("Example", c.example)
		p.press("Run")
		p.until(`((result) => ` + c.shows + `)(document.querySelector(".results").innerText)`)
	}
	p.press("Keep running")
	p.fill("Name of the pipeline", "large")
	p.fill("Write rows to the topic", "large-orders")
	p.press("Create the pipeline")
	p.sees("to large-orders")
	post(t, s, "/broker/topics/orders/produce?partition=1", "not JSON")
	p.sees("It skipped 1 message, first offset 40 of partition 1")
	p.press("Show its rows")
	p.sees("Live: 4 messages")

	p.view("#/queries/orders")
	p.until(`document.querySelector("textarea").value`)
	for request, says := range map[string]string{
		`{"source":`: "This is not JSON", `{"source":{"topic":"orders"},"filtre":[]}`: "filtre",
		`{"source":{"topic":"orders"},"filter":[{"field":"amont","op":"exists"}]}`: "No message has the field amont.",
	} {
		p.fill("Query or join", request)
		p.press("Run")
		p.sees(says)
	}
	if r, err := s.Connect(t).Do("DELETE", "/broker/topics/orders", nil); err != nil || r.Status != 200 {
		t.Fatal(r.Status, err)
	}
	p.view("#/pipelines")
	p.column("Pipelines", 1, "failed")
	p.sees("It has failed: an input topic was deleted.")
	p.press("large")
	p.press("Delete")
	p.fill("Type large to confirm", "large")
	p.press("Delete the pipeline")
	p.sees("There is no pipeline yet.")
	p.mustBeClean()
}

func TestOperatingAPipeline(t *testing.T) {
	p, s := newTab(t), server(t)
	shop(t, s)
	post(t, s, "/broker/topics", `{"name":"order-table","compact":true}`)
	const counts = `{"source":{"pattern":"order*"},"window":{"size_ms":%d},"aggregate":{"measures":[{"op":"count"}]}}`
	post(t, s, "/broker/pipelines", `{"name":"p","into":"counts","query":`+fmt.Sprintf(counts, 1000)+`}`)
	p.open(s.Addr, "dev", "#/pipelines/p")
	p.column("Ignored topics", 0, "order-table")
	p.press("Pause")
	p.press("Pause the pipeline")
	p.sees("Pipeline p is paused.")
	p.press("Change")
	p.fill("The query", fmt.Sprintf(counts, 2000))
	p.press("Replace the definition")
	p.sees("The open windows cannot be kept")
	p.fill("Open windows", "discard")
	p.press("Replace the definition")
	p.sees(`"size_ms": 2000`)
	p.press("Resume")
	p.press("Resume the pipeline")
	p.sees("running")
	p.mustBeClean()
}

func TestSchemas(t *testing.T) {
	p, s := newTab(t), server(t)
	p.open(s.Addr, "dev", "#/schemas")
	p.press("Add a schema")
	p.fill("Schema", `{"type":"recrod"}`)
	p.press("Add")
	p.until(`document.querySelector("dialog .notice").textContent.includes("recrod")`)
	p.fill("Schema", `{"type":"record","name":"Order","fields":[{"name":"total","type":"long"}]}`)
	p.press("Add")
	p.sees("Added as schema 1.")
	p.sees(`"name": "total"`)
	p.press("Schemas")
	p.column("Schemas", 1, "Avro")
	post(t, s, "/broker/topics/encoded/produce?partition=0", "\x00\x00\x00\x00\x01\x54")
	p.view("#/queries/encoded")
	p.until(`document.querySelector("textarea").value.includes("confluent")`)
	p.fill("Example", "Range of total")
	p.press("Run")
	p.column("Aggregates", 1, "42")
	p.mustBeClean()
}
