package query_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ayder/query"
)

func (all topics) table(t *testing.T, options, statement string) *piped {
	t.Helper()
	p, err := all.pipe(t, options, statement)
	if err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	return p
}

// send pushes messages at that time of the log, and returns what is written of them.
func (p *piped) send(ms uint64, lines ...string) string {
	p.rows, p.updateEvery = nil, 1<<30
	for _, line := range lines {
		p.push(0, &query.Message{TimeMs: ms, Value: []byte(line)})
	}
	p.update()
	return strings.Join(p.rows, " ")
}

func (p *piped) wants(got, want string) {
	p.t.Helper()
	if got != want {
		p.t.Errorf("%s\n got %s\nwant %s", p.statement, got, want)
	}
}

func TestALiveTableEqualsItsQuery(t *testing.T) {
	const (
		changes = "WITH (emit = 'changes')"
		paid    = " orders o LEFT JOIN payments p ON p.order = o.id AND p.at BETWEEN o.at AND o.at + INTERVAL 2 SECOND"
		unique  = " (SELECT * FROM orders QUALIFY row_number() OVER (PARTITION BY id ORDER BY at) = 1)"
	)
	for statement, options := range map[string]string{
		"SELECT who AS _key, count(*), median(id), list(id), count(DISTINCT id) FROM orders GROUP BY 1": "",
		"SELECT who, id FROM orders GROUP BY ALL HAVING count(*) = 1":                                   "",
		"SELECT count(*), sum(id) FROM orders WHERE id > 9":                                             "",
		"SELECT who, sum(id) FROM" + unique + " GROUP BY who":                                           "",
		"SELECT o.who, sum(p.sum), count(*) FROM" + paid + " GROUP BY 1":                                "",
		"SELECT count(*) FROM (SELECT at FROM orders UNION ALL SELECT at FROM payments)":                "",
		"SELECT p.name, sum(l.n) FROM orders o, unnest(o.lines) AS t(l) " +
			"LEFT JOIN TABLE products p ON p._key = l.sku GROUP BY 1": "",
		"SELECT who, max(n) FROM (SELECT who, count(*) AS n FROM orders " +
			"GROUP BY who, TUMBLE(at, INTERVAL 1 SECOND)) GROUP BY who": "",
		"SELECT who, window_end, count(*) FROM orders GROUP BY who, TUMBLE(at, INTERVAL 1 DAY, 'Asia/Tokyo')": changes,
		"SELECT window_start, count(*) FROM" + paid + " GROUP BY TUMBLE(o.at, INTERVAL 5 SECOND)":             changes,
		"SELECT window_start, max(who) FROM" + unique + " GROUP BY HOP(at, INTERVAL 1 SECOND, INTERVAL 3 SECOND) " +
			"HAVING count(*) = 1": changes,
	} {
		want, _, err := store.queried(statement, query.Limits{})
		for every := 1; every <= 4; every++ {
			p := store.table(t, options, statement)
			p.must(err)
			p.updateEvery = every
			p.feed()
			p.wants(fmt.Sprint(slices.Sorted(maps.Values(p.table))), fmt.Sprint(slices.Sorted(slices.Values(want))))
		}
	}
}

func TestALiveTableGetsOnlyWhatHasChanged(t *testing.T) {
	p := store.table(t, "", "SELECT k, max(v) AS v FROM t GROUP BY k HAVING max(v) BETWEEN 1 AND 5")
	p.wants(p.send(0, `{"k":"b","v":1}`, `{"k":"a","v":1}`, `{"k":"b","v":2}`), `{"k":"b","v":2} {"k":"a","v":1}`)
	p.wants(p.send(0, `{"k":"b","v":1}`, `{"k":"c","v":0}`, `{"k":"d","v":1}`, `{"k":"d","v":9}`), "")
	p.wants(p.send(0, `{"k":"a","v":6}`, `{"k":"c","v":3}`), `delete a {"k":"c","v":3}`)
	p.wants(p.send(1<<50, `{"k":"a","v":7}`), "")

	p.statement = strings.Replace(p.statement, "1 AND 5", "3 AND 7", 1)
	p.steps = 0 // so it adopts
	p.restart()
	p.send(0)
	p.wants(fmt.Sprint(p.table), `map[a:{"k":"a","v":7} c:{"k":"c","v":3}]`)
	p.wants(fmt.Sprint(len(p.rows)), "2")
}

func TestAnOpenWindowIsUpdated(t *testing.T) {
	p := store.table(t, "WITH (emit = 'changes')",
		"SELECT count(*) AS n FROM t GROUP BY k, TUMBLE(_time, INTERVAL 1 DAY)")
	p.wants(p.send(0, `{"k":1}`, `{"k":2}`), `{"n":1} {"n":1}`)
	p.push(0, &query.Message{Value: []byte(`{"k":1}`)})
	p.wants(p.send(864e5, `{"k":1}`), `{"n":2} {"n":1}`)
	p.wants(fmt.Sprint(p.table), `map[{"k":1,"window_start":"1970-01-01T00:00:00Z"}:{"n":2} `+
		`{"k":1,"window_start":"1970-01-02T00:00:00Z"}:{"n":1} {"k":2,"window_start":"1970-01-01T00:00:00Z"}:{"n":1}]`)
}

func TestGroupsExpire(t *testing.T) {
	const expiry = "WITH (group_expiry = INTERVAL 1 SECOND)"
	for _, from := range []string{"t", "(SELECT * FROM t QUALIFY row_number() OVER (PARTITION BY _time, k) = 1)"} {
		p := store.table(t, expiry, "SELECT k, count(*) AS n FROM "+from+" GROUP BY k")
		p.send(5000, `{"k":"a"}`, `{"k":"b"}`)
		p.send(5999, `{"k":"a"}`)
		p.send(6000, `{"k":"c"}`)
		p.wants(fmt.Sprint(p.table), `map[a:{"k":"a","n":2} c:{"k":"c","n":1}]`)
		p.drain(1)
		p.wants(fmt.Sprint(p.table, p.late), "map[] 0")
	}

	p := store.table(t, expiry, "SELECT k, count(*) AS n FROM t GROUP BY k")
	p.wants(p.send(5000, `{"k":"a"}`, `{"k":"a"}`), `{"k":"a","n":2}`)
	p.wants(p.send(6000, `{"k":"a"}`), `{"k":"a","n":1}`)
	p.wants(p.send(0, `{"k":"a"}`, `{"k":"b"}`), `{"k":"a","n":2} {"k":"b","n":1}`)
	p.wants(p.send(6999, `{"k":"a"}`), `{"k":"a","n":3}`)
}

func TestEachGroupHasAKeyOfItsOwn(t *testing.T) {
	for _, c := range []struct{ statement, values, keys string }{
		{"SELECT k AS _key FROM t GROUP BY 1", `17 "17" 1.50 null "null" true`, `17|"17"|1.5|null|"null"|"true"     `},
		{"SELECT k FROM t GROUP BY k", `"17" 17 "null" null ""`, `17|"17" |"null"|null|""`},
		{"SELECT k FROM t GROUP BY k", `"[1]" [1]`, `"[1]"|"[1]"            `},
		{"SELECT 1 FROM t GROUP BY k", `{"b":1,"a":2} {"a":2,"b":1}`, `{"a":2,"b":1}`},
		{"SELECT k AS a FROM t GROUP BY k, j", `17 "17"`, `{"a":17,"j":null}|{"a":"17","j":null}`},
		{
			"SELECT if(k = 1, to_timestamp(1767225600), k) AS a FROM t GROUP BY 1, j", `1 "2026-01-01T00:00:00Z"`,
			`{"a":"2026-01-01T00:00:00Z","j":null}|{"a":"2026-01-01T00:00:00Z" ,"j":null}`,
		},
		{"SELECT count(*) FROM t", `1 2`, `all`},
		{"SELECT 'shop' AS _key, count(*) FROM t", `1 2`, `shop`},
	} {
		p := store.table(t, "", c.statement)
		for v := range strings.FieldsSeq(c.values) {
			p.send(0, `{"k":`+v+`}`)
		}
		p.wants(fmt.Sprintf("%q", slices.Sorted(maps.Keys(p.table))),
			fmt.Sprintf("%q", slices.Sorted(strings.SplitSeq(c.keys, "|"))))
	}
}

// Each of the windows would keep its own copy.
func TestOneMessageAddsBoundedMemoryToOpenWindows(t *testing.T) {
	p := store.table(t, "WITH (emit = 'changes')",
		"SELECT count(DISTINCT v) FROM t GROUP BY HOP(_time, INTERVAL 1 SECOND, INTERVAL 1000 SECOND)")
	p.must(p.op.Push(0, &query.Message{Value: fmt.Appendf(nil, `{"v":"%0100000d"}`, 0)}, p.emit))
	if n := p.op.MemoryBytes(); n > 32<<20 {
		t.Errorf("it takes %d bytes", n)
	}
}
