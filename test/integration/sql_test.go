package integration

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const sales = `{"user":{"country":"DE"},"price":0.1,"quantity":3,"at":1000}
{"user":{"country":"FR"},"price":20,"quantity":1,"at":2000}
{"user":{"country":"DE"},"price":0.2,"quantity":1,"at":61000}
`

const (
	salesByCountry = "SELECT user.country, sum(price * quantity) AS total FROM sales GROUP BY 1 ORDER BY total DESC"
	salesRows      = `"columns":["country","total"],"rows":[{"country":"FR","total":20},{"country":"DE","total":0.5}]`
)

func (p patternTest) sql(statement string, texts ...string) string {
	p.Helper()
	return p.do("POST /broker/sql "+statement, texts...)
}

// awaitRows waits until a query has exactly these rows.
func (p patternTest) awaitRows(statement, rows string) {
	p.Helper()
	var got string
	if !testkit.Within(testkit.HangGuard, func() bool {
		got = p.sql(statement)
		return strings.Contains(got, `"rows":[`+rows+`],"`)
	}) {
		p.Fatalf("%s: %s, want %s", statement, got, rows)
	}
}

func (p patternTest) awaitText(request, text string) {
	p.Helper()
	var got string
	if !testkit.Within(testkit.HangGuard, func() bool {
		got = p.do(request)
		return strings.Contains(got, text)
	}) {
		p.Fatalf("%s: %s, want %s", request, got, text)
	}
}

// putTable makes a compacted topic of keys and values.
func (p patternTest) putTable(topic string, pairs ...string) {
	p.Helper()
	p.do(`POST /broker/topics {"name":"`+topic+`","compact":true}`, "!error")
	for i := 0; i < len(pairs); i += 2 {
		p.do(fmt.Sprintf("POST /broker/topics/%s/produce?key=%s %s", topic, url.QueryEscape(pairs[i]), pairs[i+1]),
			"!error")
	}
}

func TestSQLQueries(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", sales)
	p.putTable("countries", "DE", `{"name":"Prussia"}`, "DE", `{"name":"Germany"}`)
	p.sql(salesByCountry, `{"ok":true,`+salesRows+`,"truncated":false,"stats":{"scanned":3,`,
		`"warnings":[],"limits":{"timeout_ms":30000,`)
	p.sql(`{"sql":"SELECT at FROM sales WHERE user.country = $1 AND price > $2","params":["DE",0.1]}`,
		`"rows":[{"at":61000}]`)
	p.sql(`{"sql":"SELECT at FROM sales WHERE user.country = $1","params":["' OR 1=1 --"]}`, `"rows":[]`)
	p.sql(`SELECT _topic, count(*) AS n FROM "sal*" GROUP BY 1`, `"rows":[{"_topic":"sales","n":3}]`)
	p.sql(`SELECT c.name FROM sales s LEFT JOIN TABLE countries c ON c._key = s.user.country`,
		`"rows":[{"name":"Germany"},{"name":null},{"name":"Germany"}]`)
	p.sql(`SELECT b.at FROM sales a JOIN sales b ON a.user.country = b.user.country `+
		`AND b.at BETWEEN a.at + INTERVAL '1 second' AND a.at + INTERVAL '1 minute'`, `"rows":[{"at":61000}]`)
	p.sql(`SELECT count(*) AS n FROM sales WHERE _time > now() + INTERVAL '1 hour'`, `[{"n":0}]`, `"scanned":0`)
	p.sql(`SELECT count(*) AS n FROM sales WHERE _partition = 99`, `[{"n":0}]`)
	p.sql(`SELECT _offset FROM sales WHERE _partition = 0 AND _offset = 1`, `[{"_offset":1}]`, `"scanned":1`)
	p.sql(`SELECT _offset FROM "sal*" WHERE _offset > 1`, `[{"_offset":2}]`, `"scanned":1`)
	p.sql(`SELECT _offset FROM sales WHERE _offset > 99`, `"rows":[]`, `"scanned":0`)

	p.sql(`SELECT * FROM "none.*"`, `"rows":[]`, `the pattern \"none.*\" matches no topic`)
	p.sql(`SELECT prize FROM sales`, `"missing":{"prize":3}`, "did you mean price?")
	p.sql("SELECT *\n  FROM sale", `"unknown_topic"`, `did you mean \"sales\"?`, `"line":2,"column":8`)
	p.sql("SELECT * FROM countries c JOIN TABLE sales s ON s._key = c.name", "needs a compacted topic", `"column":38`)
	p.sql("SELECT * FROM sales WITH (format = 'avro', schema_id = 9)", "schema_id: there is no schema 9", `"line":1`,
		"!decode")
}

func TestSQLRowFormats(t *testing.T) {
	t.Parallel()
	a := asker{t, servertest.Start(t, servertest.Options{}).Addr}
	a.want(200, `POST /broker/topics/t/produce?partition=0 {"s":"=1+1","n":-1}`)
	patternTest{t, a.addr, "dev"}.do("POST /broker/topics/t/produce?partition=0 {\"s\":\"\",\"o\":[1,\n2]}")
	const named = ` SELECT s, n AS "-n" FROM t`
	for request, want := range map[string]string{
		"?format=ndjson" + named:                        `{"s":"=1+1","-n":-1}` + "\n" + `{"s":"","-n":null}` + "\n",
		"?format=csv" + named:                           "s,-n\r\n=1+1,-1\r\n\"\",\r\n",
		named + "\nAccept: text/csv":                    "s,-n\r\n=1+1,-1\r\n\"\",\r\n",
		"?format=spreadsheet" + named:                   "\uFEFFs,\"'-n\"\r\n\"'=1+1\",-1\r\n\"\",\r\n",
		"?format=csv SELECT * FROM t":                   "s,n,o\r\n=1+1,-1,\r\n\"\",,\"[1,2]\"\r\n",
		"?format=csv SELECT s FROM t WHERE s = 'other'": "s\r\n",
	} {
		r := a.want(200, "POST /broker/sql"+request)
		if string(r.Body) != want || !strings.HasPrefix(r.Header.Get("Ayder-Stats"), "scanned=2, ") ||
			strings.HasPrefix(r.Header.Get("Content-Type"), "text/csv") == strings.Contains(request, "ndjson") {
			t.Errorf("%s: %q, %v", request, r.Body, r.Header)
		}
	}
	r := a.want(200, `POST /broker/sql?format=csv {"sql":"SELECT \"é\r\nX-Made: up\" FROM t"}`)
	if w := r.Header.Get("Ayder-Warning"); !strings.Contains(w, `\u00e9\r\n`) || r.Header.Get("X-Made") != "" {
		t.Errorf("the header is %v", r.Header)
	}

	// nginx answers 502 to a head above 4 KiB.
	columns := ""
	for i := range 20 {
		columns += fmt.Sprintf(", %s%d", strings.Repeat("温度", 20), i)
	}
	r = a.want(200, "POST /broker/sql?format=csv SELECT s"+columns+" FROM t")
	if w := r.Header.Values("Ayder-Warning"); len(w) < 8 || len(strings.Join(w, "")) > 2500 {
		t.Errorf("the warnings are %q", w)
	}
}

func TestSQLReadsAvroAndProtobuf(t *testing.T) {
	p, _ := startPatternTest(t)
	p.do(`POST /broker/schemas {"type":"avro","schema_text":"{\"type\":\"record\",\"name\":\"R\",`+
		`\"fields\":[{\"name\":\"n\",\"type\":\"long\"}]}"}`, `"id":1`)
	p.do(`POST /broker/schemas {"type":"proto","schema_text":"syntax = \"proto3\"; message M { int32 n = 1; }"}`,
		`"id":2`)
	produce := func(topic, value string) { p.do("POST /broker/topics/"+topic+"/produce?partition=0 "+value, "!error") }
	produce("avro", "\x02")
	produce("proto", "\x08\x02")
	for _, value := range []string{"\x00\x00\x00\x00\x01\x02", "\x00\x00\x00\x00\x02\x00\x08\x02", `{"n":3}`} {
		produce("mixed", value)
	}
	const all = `{"n":1},{"n":2},{"n":3}`
	p.sql("SELECT n FROM avro WITH (format = 'avro', schema_id = 1)", `"rows":[{"n":1}]`, `"warnings":[]`)
	p.sql("SELECT * FROM proto WITH (format = 'proto', schema_id = 2)", `"rows":[{"n":2}]`)
	p.sql("SELECT n FROM mixed", all)
	p.sql("SELECT n FROM mixed WITH (format = 'json')", `"rows":[{"n":3}]`, `"skipped":2`, "!name their format")
	p.sql("SELECT n FROM avro", `"rows":[]`, "name their format")
	p.sql("CREATE PIPELINE m INTO plain AS SELECT n FROM mixed", `"id"`)
	p.sql("CREATE PIPELINE a INTO doubled AS SELECT 2 * n AS n FROM avro WITH (format = 'avro', schema_id = 1)", `"id"`)
	p.awaitRows("SELECT * FROM plain", all)
	p.awaitRows("SELECT * FROM doubled", `{"n":2}`)
}

func TestSQLPipelines(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p, a := patternTest{t, s.Addr, "dev"}, asker{t, s.Addr}
	p.put("sales", sales)
	const (
		head    = "PIPELINE p INTO totals AS "
		window  = " FROM sales GROUP BY TUMBLE(at, INTERVAL '1 minute')"
		counts  = head + "SELECT count(*) AS n" + window
		sql     = "POST /broker/sql "
		replace = sql + "CREATE OR REPLACE "
	)
	a.want(201, sql+"CREATE "+counts, `{"ok":true,"name":"p","id":`)
	a.want(200, sql+"CREATE "+counts)
	a.want(200, sql+"CREATE  "+counts+"; -- again")
	a.want(409, sql+"CREATE "+counts+" HAVING n > 1", "pipeline_exists")
	p.awaitRows("SELECT * FROM totals", `{"n":2}`)
	p.awaitText("GET /broker/pipelines/p", "WITH (idle_timeout = ")
	a.want(200, "GET /broker/pipelines/p", `"sql":"CREATE `+counts+`"`, `"revision":0`)

	a.want(200, replace+counts+" HAVING n > 0", `"revision":1`)
	a.want(409, replace+strings.Replace(counts, "1 minute", "1 hour", 1), "pipeline_conflict", "discard")
	a.want(409, replace+"PIPELINE p INTO other AS SELECT * FROM sales", "the output cannot be changed")
	s.crash()
	p.addr, a.addr = s.Addr, s.Addr
	a.want(200, replace+head+"SELECT count(at) AS n"+window, `"revision":2`) // its open window is rebuilt
	p.put("sales", `{"at":120000}`)
	p.awaitRows("SELECT * FROM totals", `{"n":2},{"n":1}`)

	a.want(200, replace+"PIPELINE p INTO totals WITH (open_windows = 'discard') AS SELECT prize AS n FROM sales")
	p.put("sales", `{"price":1}`)
	p.awaitRows("SELECT * FROM totals", `{"n":2},{"n":1},{"n":null}`)
	p.awaitText("GET /broker/pipelines/p", "has the column prize")
	a.want(200, sql+"DROP PIPELINE p", `"deleted":true`)
	a.want(404, sql+"DROP PIPELINE p", "unknown_pipeline")
	a.want(200, sql+"DROP PIPELINE IF EXISTS p", `"deleted":false`)

	a.want(201, replace+counts)
	a.want(200, "DELETE /broker/topics/totals")
	a.want(201, replace+counts)
	p.awaitRows("SELECT * FROM totals", `{"n":2},{"n":1}`)
}

// A program sends its statement at every start, and the option stays in it after the change that needed it.
func TestARepeatedStatementDiscardsNoWindows(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", `{"at":1000}`)
	const statement = "CREATE OR REPLACE PIPELINE p INTO totals WITH (open_windows = 'discard') AS " +
		"SELECT count(*) AS n FROM sales GROUP BY " + tumbling
	p.sql(statement, `"id"`)
	p.awaitText("GET /broker/pipelines/p", `"scanned":1`)
	p.sql(statement, `"revision":0`)
	p.do(`PUT /broker/pipelines/p {"sql":"`+statement+`"}`, `"revision":0`)
	p.sql(statement+"; -- respelled", `"revision":1`)
	p.put("sales", `{"at":60000}`)
	p.awaitRows("SELECT * FROM totals", `{"n":1}`)

	p.do(`PUT /broker/pipelines/p {"open_windows":"discard","sql":"`+statement+`"}`, `"revision":2`)
	p.put("sales", `{"at":120000}`+"\n"+`{"at":120000}`+"\n"+`{"at":180000}`)
	p.awaitRows("SELECT * FROM totals", `{"n":1},{"n":1},{"n":2}`)
}

func TestRefusedSQLPipelines(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", sales)
	p.putTable("countries")
	const lookup = "SELECT * FROM sales s JOIN TABLE %s c ON c._key = s.id"
	for rest, why := range map[string]string{
		"out AS SELECT * FROM sale":                                    `did you mean \"sales\"?","line":1,"column":45`,
		"out AS SELECT count(*) FROM sales LIMIT 1":                    `"line":1`,
		"out AS " + fmt.Sprintf(lookup, "countrie"):                    `did you mean \"countries\"`,
		"out AS " + fmt.Sprintf(lookup, "sales"):                       "needs a compacted topic",
		"countries AS " + fmt.Sprintf(lookup, "countries"):             "also an input",
		"countries AS SELECT count(*) FROM sales GROUP BY " + tumbling: "a column named _key",
	} {
		p.sql("CREATE PIPELINE p INTO "+rest, `"ok":false`, why)
	}
	p.do("GET /broker/topics", `"count":2`)
	p.do("GET /broker/pipelines", `"count":0`)
}

const tumbling = "TUMBLE(at, INTERVAL '1 minute')"

func TestTheRoutesOfPipelinesTakeSQL(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", sales)
	const create, whole = "POST /broker/pipelines ", `"sql":"CREATE PIPELINE w INTO whole AS SELECT at FROM sales"`
	p.do(create+`{"name":"p","into":"out","query":{"source":{"topic":"sales"}}}`, `"id"`)
	p.awaitRows("SELECT count(*) AS n FROM out", `{"n":3}`)
	p.do(`PUT /broker/pipelines/p {"into":"out","sql":"SELECT at + $1 AS at FROM sales","params":[1]}`, `"revision":1`)
	p.do("GET /broker/pipelines/p", `"sql":"SELECT at + $1 AS at FROM sales","params":[1]`)
	p.put("sales", `{"at":5}`)
	p.awaitRows("SELECT at FROM out WHERE _offset >= 3", `{"at":6}`)
	p.do(`PUT /broker/pipelines/p {"into":"out","query":{"source":{"topic":"sales"}}}`, `"revision":2`)
	p.put("sales", `{"at":7}`)
	p.awaitRows("SELECT at FROM out WHERE _offset >= 3", `{"at":6},{"at":7}`)

	p.do(create+`{`+whole+`}`, `"name":"w"`)
	p.do(create+`{"name":"w","into":"whole","into_partition":0,`+whole+`}`, `"name":"w"`)
	p.sql("CREATE PIPELINE w INTO whole AS SELECT at FROM sales", `"name":"w"`)
	for body, why := range map[string]string{
		`"name":"x",` + whole:                                   "name differs",
		`"into":"x",` + whole:                                   "into differs",
		`"dead_letter_topic":"x",` + whole:                      "dead_letter_topic differs",
		`"query":{},` + whole:                                   "cannot be combined",
		`"name":"x","sql":"SELECT * FROM sales"`:                "into is required",
		`"name":"x","into":"x","sql":"DROP PIPELINE w"`:         "must be a SELECT",
		`"name":"x","into":"x","query":{},"params":[1]`:         "only with sql",
		`"name":"x","into":"x","sql":"SELECT * FROM sal"`:       `"line":1,"column":15`,
		`"name":"x","into":"x","sql":"SELECT now() FROM sales"`: `"line":1,"column":8`,
	} {
		p.do(create+"{"+body+"}", `"ok":false`, why)
	}
}

func TestSQLRights(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, "dev\nreader@read\nadmin@admin\nblind@read+write+admin/v.\n"+
		"tenant@read+write+admin/v.,view=limits;name=vendor")
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) patternTest { return patternTest{t, s.Addr, token} }
	root, tenant := as("dev"), as("tenant")
	root.put("v.in", `{"id":"a"}`)
	root.put("w.ins", `{}`)
	root.putTable("limits", "a", `{"most":5}`)
	const lookup = `SELECT l.most FROM "v.in" i JOIN TABLE limits l ON l._key = i.id`
	const create = `CREATE PIPELINE "v.p" INTO "v.out" AS ` + lookup
	as("reader").sql(lookup, `[{"most":5}]`)
	as("reader").sql(create, "forbidden")
	as("admin").sql(lookup, "lacks the read role")
	as("admin").sql("DROP PIPELIN x", "bad_query")
	as("admin").sql("-- old\n/* a /* b */ */drop/**/PIPELINE 'x", "bad_query")
	as("blind").sql(lookup, `no access to topic \"limits\"","line":1,"column":40`)
	as("blind").sql(create, "forbidden")
	tenant.sql(`SELECT * FROM "v.ins"`, `did you mean \"v.in\"?`)
	root.do("DELETE /broker/topics/v.in")
	tenant.sql(`SELECT * FROM "v.ins"`, "unknown_topic", "!did you mean")
	root.sql(`SELECT * FROM "v.ins"`, `did you mean \"w.ins\"?`)
	tenant.sql(`SELECT * FROM "w.in"`, "forbidden", "!did you mean")

	root.put("v.in", `{"id":"a"}`)
	tenant.sql(create, `"id"`)
	tenant.awaitRows(`SELECT * FROM "v.out"`, `{"most":5}`)
	as("blind").do("GET /broker/pipelines", `"count":0`)
	as("blind").do("GET /broker/pipelines/v.p", "forbidden")
	as("blind").sql(`DROP PIPELINE "v.p"`, "forbidden")
	as("reader").sql(`DROP PIPELINE "v.p"`, "lacks the admin role")
	root.do("GET /admin/problems", "!pipeline_rights")
	file.replace(",view=limits", "")
	s.Reload()
	root.do("GET /admin/problems", "the pipeline v.p waits: the token")
	as("admin").sql(`DROP PIPELINE "v.p"`, `"deleted":true`)
}

func TestSQLIsAuditedLikeTheCallsOfPipelines(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{Env: []string{"AYDER_BEARER_TOKENS=dev:reader@read"}})
	root, reader := newAuditedClient(t, s.Addr, "dev"), newAuditedClient(t, s.Addr, "reader")
	p := patternTest{t, s.Addr, "dev"}
	p.put("t", "{}")
	const create = "CREATE PIPELINE p INTO out AS SELECT * FROM t WHERE email = 'private'"
	const call = ` @ call="POST /broker/sql" settings="statement=`
	reader.leaves(s.Log, "POST /broker/sql "+create,
		"outcome=refused token=#2@read"+call+`create name=p into=out table.1=t" error=forbidden`)
	root.leaves(s.Log, "POST /broker/sql "+create+strings.Repeat(" ", 5000),
		"outcome=done …"+call+`create name=p into=out table.1=t"…`)
	root.leaves(s.Log, "POST /broker/sql DROP PIPELINE p", "outcome=done …"+call+`drop name=p"…`)
	root.leaves(s.Log, `POST /broker/pipelines {"sql":"`+create+`"}`,
		`outcome=done … settings="sql=(hidden) sql.statement=create sql.name=p sql.into=out sql.table.1=t"…`)
	root.leaves(s.Log, "POST /broker/sql "+create+" AND", "outcome=refused … error=bad_query")
	p.sql("SELECT * FROM t", `"rows"`)
	if lines := auditLines(s.Log(), "/broker/sql"); len(lines) != 4 || strings.Contains(s.Log(), "private") {
		t.Errorf("the log has %s", s.Log())
	}
}

func TestSQLInACluster(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{Env: []string{cluster.Redirecting}})
	g.MustDo("POST", "/broker/topics", `{"name":"sales","partitions":1}`)
	for line := range strings.Lines(sales) {
		g.Produce("sales", 0, []byte(line))
	}
	mustAnswerEverywhere(t, g, "/broker/sql", salesByCountry, func(t *testing.T, answer []byte) {
		patternTest{T: t}.has(string(answer), salesRows)
	})
	const create = "CREATE PIPELINE p INTO totals AS SELECT count(*) AS n FROM sales GROUP BY " + tumbling
	g.Steadily(func(leader *cluster.Node) error {
		for _, statement := range []string{create, "DROP PIPELINE p"} {
			if r, err := g.Ask(g.Others(leader)[0], "POST", "/broker/sql", []byte(statement)); r.Status != 307 {
				return fmt.Errorf("%s: %s, %v", statement, r.String(), err)
			}
		}
		return nil
	})
	g.MustDo("POST", "/broker/sql", create)
	await := func(rows string) {
		t.Helper()
		testkit.Eventually(t, "the pipeline has written "+rows, func() bool {
			r := g.Do("POST", "/broker/sql", []byte("SELECT * FROM totals"))
			return strings.Contains(string(r.Body), `"rows":[`+rows+`]`)
		})
	}
	await(`{"n":2}`)
	g.Crash(g.Leader())
	g.Produce("sales", 0, []byte(`{"at":120000}`))
	await(`{"n":2},{"n":1}`)
}

func TestAFollowerForwardsSQL(t *testing.T) {
	t.Parallel()
	g := servertest.StartCluster(t, 3, servertest.Options{})
	g.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	g.Produce("t", 0, []byte(`{"n":1}`))
	g.Steadily(func(leader *cluster.Node) error {
		follower := g.Others(leader)[0]
		r, err := g.Ask(follower, "POST", "/broker/sql?consistency=leader&format=csv", []byte("SELECT n, m FROM t"))
		if string(r.Body) != "n,m\r\n1,\r\n" || !strings.Contains(r.Header.Get("Ayder-Warning"), "column m") ||
			!strings.HasPrefix(r.Header.Get("Content-Type"), "text/csv") {
			return fmt.Errorf("%s, %v, %v", r.String(), r.Header, err)
		}
		r, err = g.Ask(follower, "POST", "/broker/sql", []byte("CREATE PIPELINE p INTO out AS SELECT n FROM t"))
		if err != nil || r.Status > 201 {
			return fmt.Errorf("%s, %v", r.String(), err)
		}
		return nil
	})
	g.MustDo("GET", "/broker/pipelines/p?consistency=leader", "")
}

func TestSQLIsRoutedByItsNames(t *testing.T) {
	t.Parallel()
	r := servertest.StartRouted(t, 1, "far. far", servertest.Options{})
	p, far := patternTest{t, r.Clusters["main"].Addrs()[0], "dev"}, patternTest{t, r.Clusters["far"].Addrs()[0], "dev"}
	p.put("far.t", `{"n":1}`)
	p.putTable("near")
	p.sql(`SELECT n FROM "far.t"`, `[{"n":1}]`)
	p.sql(`{"sql":"SELECT n FROM \"far.*\""}`, `[{"n":1}]`)
	p.sql(`SELECT n FROM "f*"`, "spans the clusters")
	const create, selectAll = `CREATE PIPELINE "far.p" INTO "far.out" `, `AS SELECT * FROM "far.t" t`
	for _, statement := range []string{
		`SELECT * FROM "far.t" t JOIN TABLE near l ON l._key = t.n`,
		create + selectAll + ` JOIN TABLE near l ON l._key = t.n`,
		create + `WITH (dead_letter_topic = 'dead') ` + selectAll,
		`CREATE PIPELINE "far.p" INTO out ` + selectAll,
		`CREATE PIPELINE p INTO "far.out" ` + selectAll,
	} {
		p.sql(statement, "two_clusters")
		if strings.HasPrefix(statement, "CREATE") {
			p.do(fmt.Sprintf(`POST /broker/pipelines {"sql":%q}`, statement), "two_clusters")
		}
	}
	for _, request := range []string{
		"POST /broker/sql " + create + selectAll, fmt.Sprintf(`POST /broker/pipelines {"sql":%q}`, create+selectAll),
	} {
		p.do(request, `"id"`)
		far.do("GET /broker/pipelines", `"count":1`)
		p.sql(`DROP PIPELINE "far.p"`, `"deleted":true`)
	}
}
