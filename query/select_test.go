package query_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/querytest"
	"ayder/query/sql"
	"ayder/test/testkit"
)

// topics are the messages of a test, by topic. A message is its JSON, after "key=" if it has a key. Its timestamp is
// its offset in seconds.
type topics map[string][]string

func (all topics) messages(topic string) iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		for i, text := range all[topic] {
			m := query.Message{TopicName: topic, Offset: uint64(i), TimeMs: uint64(i) * 1000, Value: []byte(text)}
			if key, value, found := strings.Cut(text, "="); found && !strings.ContainsAny(key, `{"`) {
				m.HasKey = true
				m.Key, m.Value = []byte(key), []byte(value)
			}
			if !yield(&m) {
				return
			}
		}
	}
}

func (all topics) compile(t testing.TB, statement string) (*query.Program, []*query.LookupTable) {
	t.Helper()
	s, err := sql.Parse(statement, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Select.Compile(slices.Repeat([]query.Format{query.JSONFormat()}, len(s.Select.Tables())))
	if err != nil {
		t.Fatal(err)
	}
	tables := p.NewTables()
	for i, table := range tables {
		all.open(table, p.Tables()[len(p.Streams())+i].Topic)
	}
	return p, tables
}

func (all topics) open(table *query.LookupTable, topic string) {
	table.Open(querytest.NewTable(nil, query.JSONFormat(), all.messages(topic)), 0)
}

func (all topics) run(t testing.TB, statement string, l query.Limits) (*query.Rows, []string) {
	t.Helper()
	p, tables := all.compile(t, statement)
	var sources []iter.Seq[*query.Message]
	for _, from := range p.Streams() {
		sources = append(sources, all.messages(from.Topic))
	}
	found, err := p.Run(l, tables, sources...)
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for row := range found.All() {
		rows = append(rows, string(row))
	}
	return found, rows
}

func (all topics) operator(t testing.TB, statement string) query.Operator {
	t.Helper()
	p, tables := all.compile(t, "CREATE PIPELINE p INTO out AS "+statement)
	op, err := p.Operator(tables)
	if err != nil {
		t.Fatal(err)
	}
	return op
}

var shop = topics{
	"orders": {
		`a={"id":1,"user":{"name":"ann"},"price":0.1,"quantity":3,"at":1000}`,
		"b={\"id\":2,\n\"user\":{\r\n\"name\":\"bob\"},\"price\":\"7\",\"quantity\":1,\"at\":2000}",
		`{"id":3,"user":{"name":"ann"},"price":0.2,"quantity":3}`,
		`not json`,
	},
	"payments": {`{"id":9,"order":1,"at":1500}`, `{"id":8,"order":2,"at":1500}`},
	"names":    {`1={"name":"old"}`, `1={"name":"one"}`, `{"name":"no key"}`},
	"numbers":  {` 21.5 `, `"text"`, `null`, `{}`},
}

func TestSelectGivesRowsAndSaysWhatItLeftOut(t *testing.T) {
	const skipped = "skipped 1 message, first at offset 3"
	for _, c := range []struct {
		statement, columns, rows, stats string
		warnings                        []string
	}{
		{
			"SELECT user.name, sum(price * quantity) AS total, sum(price) FROM orders GROUP BY 1 ORDER BY total",
			"name total sum(price)", `{"name":"ann","total":0.9,"sum(price)":0.3} ` +
				`{"name":"bob","total":null,"sum(price)":null}`,
			`"scanned":4,"matched":3,"skipped":1,"missing":{},"unusable":{"price":1}`,
			[]string{skipped, "price has an unusable value in 1 row"},
		},
		{
			`SELECT quantiti, name, "paid", at FROM orders WHERE id = 3`, "quantiti name paid at",
			`{"quantiti":null,"name":null,"paid":null,"at":null}`, `"at":1,"name":3,"quantiti":3}`,
			[]string{"did you mean user.name?", "text takes single quotes", "did you mean quantity?", skipped},
		},
		{
			"SELECT _offset AS id, *, _key, _time FROM orders WHERE orders.id = 2 LIMIT 1",
			"id id_1 user price quantity at _key _time", `{"id":1,"id_1":2,"user":{"name":"bob"},"price":"7",` +
				`"quantity":1,"at":2000,"_key":"b","_time":"1970-01-01T00:00:01Z"}`, `"scanned":2`, nil,
		},
		{"SELECT value FROM numbers LIMIT 2", "value", `{"value":21.5} {"value":"text"}`, "", nil},
		{"SELECT * FROM numbers", "value", `{"value":21.5} {"value":"text"} {"value":null} {}`, "", nil},
		{
			"SELECT p.*, n.* FROM payments p LEFT JOIN TABLE names n ON n._key = p.order", "p.id p.order p.at n.name",
			`{"p.id":9,"p.order":1,"p.at":1500,"n.name":"one"} {"p.id":8,"p.order":2,"p.at":1500}`, "",
			[]string{"the table n ignores 1 message without a key"},
		},
		{
			"SELECT o.id, p.id AS paid FROM orders o LEFT JOIN payments p ON p.order = o.id " +
				"AND p.at BETWEEN o.at AND o.at + INTERVAL '1 second' ORDER BY 1", "id paid",
			`{"id":1,"paid":9} {"id":2,"paid":null} {"id":3,"paid":null}`, `"scanned":6,"matched":3`,
			[]string{skipped},
		},
		{
			"SELECT o.id FROM orders o JOIN payments p ON p.order = o._key " +
				"AND p._time BETWEEN o._time AND o._time + INTERVAL '1 second'", "id", "", "",
			[]string{"never match", skipped},
		},
		{"SELECT price * 3 AS p FROM orders WHERE id = 1 GROUP BY price", "p", `{"p":0.3}`, "", []string{skipped}},
		{"SELECT count(*) AS n, max(id) AS m FROM empty", "n m", `{"n":0,"m":null}`, `"scanned":0`, nil},
	} {
		found, rows := shop.run(t, c.statement, query.Limits{})
		if got := strings.Join(rows, " "); got != c.rows || found.Truncated {
			t.Errorf("%s:\ngot  %s (%s)\nwant %s", c.statement, got, found.TruncatedBy, c.rows)
		}
		if got := strings.Join(found.Columns, " "); got != c.columns {
			t.Errorf("%s: the columns are %s", c.statement, got)
		}
		if got := string(found.AppendStats(nil)); !strings.Contains(got, c.stats) {
			t.Errorf("%s: %s lacks %s", c.statement, got, c.stats)
		}
		if !slices.EqualFunc(found.Warnings, c.warnings, strings.Contains) {
			t.Errorf("%s: the warnings are %q", c.statement, found.Warnings)
		}
	}
}

func randomTopic(r *rand.Rand, n int) (messages []string) {
	for i := range n {
		messages = append(messages, fmt.Sprintf(`{"i":%d,"k":%d,"v":%d,"at":%d,"pad":%q}`,
			i, r.IntN(8), r.IntN(40), 100*i+r.IntN(100), strings.Repeat("x", r.IntN(200))))
	}
	return messages
}

func TestATruncatedSelectIsTheBeginningOfTheWholeResult(t *testing.T) {
	testkit.Slow(t)
	truncated := map[string]int{}
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		all := topics{"t": randomTopic(r, 300)}
		statement := "SELECT i, v, pad FROM t" + []string{
			"", " LIMIT %d", " ORDER BY v", " ORDER BY v DESC LIMIT %d", " ORDER BY v LIMIT %d WITH TIES",
			" ORDER BY i DESC LIMIT %d", " ORDER BY v LIMIT 20 OFFSET %d", " OFFSET %d",
		}[r.IntN(8)]
		statement = strings.Replace(statement, "%d", fmt.Sprint(r.IntN(80)), 1)
		_, whole := all.run(t, statement, query.Limits{})
		limits := query.Limits{StateBytes: r.IntN(80_000), OutputBytes: r.IntN(30_000)}
		found, rows := all.run(t, statement, limits)
		if len(rows) > len(whole) || !slices.Equal(rows, whole[:len(rows)]) ||
			(len(rows) < len(whole) && !found.Truncated) {
			t.Fatalf("seed %d, %s: %d of %d rows, truncated by %q", seed, statement, len(rows), len(whole),
				found.TruncatedBy)
		}
		truncated[found.TruncatedBy]++
	}
	if len(truncated) != 3 {
		t.Errorf("the runs ended by %v; want memory, output and nothing", truncated)
	}
}

var windowedStatements = []string{
	"SELECT k, window_end, sum(v) FROM t GROUP BY k, TUMBLE(at, INTERVAL '2 seconds') HAVING sum(v) > 50",
	"SELECT k, window_start, count(*) FROM t GROUP BY k, SESSION(at, INTERVAL '1 second') HAVING count(*) <> 2",
	"SELECT k, window_end, count(*) AS n FROM t GROUP BY k, HOP(at, INTERVAL '1 second', INTERVAL '3 seconds') " +
		"ORDER BY n DESC LIMIT 2 WITH TIES PER WINDOW",
	"SELECT a.k, window_end, count(*), count(b.i) FROM t a LEFT JOIN t b ON a.k = b.k AND a.v < b.v AND b.at " +
		"BETWEEN a.at AND a.at + INTERVAL '1 second' GROUP BY a.k, TUMBLE(a.at, INTERVAL '2 seconds')",
	"SELECT window_end, max(a.v) FROM t a JOIN t b ON a.k = b.k AND b.at BETWEEN a.at - INTERVAL '3 seconds' " +
		"AND a.at GROUP BY TUMBLE(b.at, INTERVAL '1 second')",
	"SELECT k, v, count(*) FROM t GROUP BY k, v, TUMBLE(at, INTERVAL '4 seconds') ORDER BY k DESC " +
		"LIMIT 3 WITH TIES PER WINDOW",
	"SELECT k, v, sum(i) FROM t GROUP BY k, v, TUMBLE(at, INTERVAL '2 seconds') ORDER BY v, k " +
		"LIMIT 2 PER WINDOW OFFSET 1",
}

// reload returns a new operator with the state of op.
func reload(t *testing.T, op, into query.Operator) query.Operator {
	t.Helper()
	saved, estimate := 0, op.StateBytes()
	for next, last := op.Save(), false; !last; {
		var piece []byte
		piece, last = next(nil, 100)
		saved += len(piece)
		if loaded, err := into.Load(piece); err != nil || loaded != last {
			t.Fatalf("Load: %v, %v; the piece was the last: %v", loaded, err, last)
		}
	}
	if saved > estimate {
		t.Fatalf("saved %d bytes; StateBytes was %d", saved, estimate)
	}
	return into
}

func TestASelectOperatorClosesItsWindowsWhenNextDueSays(t *testing.T) {
	for _, statement := range windowedStatements {
		r := rand.New(rand.NewPCG(1, 0))
		all := topics{"t": randomTopic(r, 200)}
		_, want := all.run(t, statement, query.Limits{})
		var got []string
		emit := func(row query.Row) { got = append(got, string(row.JSON)) }
		op, sources := all.operator(t, statement), 1+strings.Count(statement, "JOIN")
		for m := range all.messages("t") {
			for source := range sources {
				if err := op.Push(source, m, emit); err != nil {
					t.Fatal(err)
				}
			}
			switch r.IntN(20) {
			case 0:
				op = reload(t, op, all.operator(t, statement))
			case 1:
				op.Shrink()
			case 2:
				old := op
				op = all.operator(t, statement)
				op.Adopt(old)
			}
		}
		w := query.AsWindowed(op)
		for steps := 0; steps < 1000; steps++ {
			ms, due := w.NextDue(0)
			if !due {
				break
			}
			before := len(got)
			for _, to := range []int64{ms - 1, ms} {
				if len(got) > before {
					t.Fatalf("%s: a row came before the time that NextDue gave", statement)
				}
				for source := range sources {
					if err := w.Advance(source, to, emit); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if len(want) < 15 || !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %v\nwant %v", statement, got, want)
		}
	}
}

// A replay knows only after how many rows a step has paused. So at a pause, a row must be ready.
func TestASelectOperatorPausesOnlyBeforeARow(t *testing.T) {
	for _, statement := range windowedStatements[:3] {
		all := topics{"t": randomTopic(rand.New(rand.NewPCG(2, 0)), 200)}
		op := all.operator(t, statement)
		flusher := op.(query.Flusher)
		space, pauses := 0, 0
		flusher.PauseWhen(func() bool { return space == 0 })
		emit := func(query.Row) { space-- }
		for m := range all.messages("t") {
			err := op.Push(0, m, emit)
			for ; err == nil && flusher.Pending(); pauses++ {
				space = 1
				err = flusher.Flush(emit)
				if space != 0 {
					t.Fatalf("%s: it was pending without a row", statement)
				}
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if _, rows := all.run(t, statement, query.Limits{}); pauses < len(rows)/2 {
			t.Errorf("%s: %d pauses for %d rows", statement, pauses, len(rows))
		}
	}
}

func TestASelectOperatorKeysItsRows(t *testing.T) {
	const tumble = "TUMBLE(_time, INTERVAL '1 second')"
	for statement, want := range map[string]string{
		"SELECT id FROM orders":                                                 `"a" "b" none`,
		"SELECT nullif(id, 2) AS _key FROM orders":                              `"1" none "3"`,
		"SELECT user.name FROM orders GROUP BY 1, " + tumble:                    `"name=ann" "name=bob"`,
		"SELECT max(id) AS _key FROM orders GROUP BY " + tumble + " ORDER BY 1": `"1" "2"`,
	} {
		var keys []string
		op := shop.operator(t, statement)
		for m := range shop.messages("orders") {
			err := op.Push(0, m, func(row query.Row) {
				keys = append(keys, fmt.Sprintf("%q", row.Key))
				if row.Key == nil {
					keys[len(keys)-1] = "none"
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: the keys are %s, want %s", statement, got, want)
		}
	}
}

func TestASelectOperatorAdoptsWindowsThatMeanTheSame(t *testing.T) {
	const from = " FROM t WHERE v > 1 GROUP BY k, TUMBLE(at, INTERVAL '2 seconds')"
	old := shop.operator(t, "SELECT k, sum(v)"+from)
	for statement, want := range map[string]string{
		"select SUM(t.v) * 2 as twice" + strings.Replace(from, "> 1", "> 2", 1) + " HAVING twice > 4": "<nil>",
		"SELECT k, avg(v)" + from:                                      "the aggregates",
		"SELECT sum(v)" + strings.Replace(from, "BY k", "BY k + 1", 1): "GROUP BY",
		"SELECT k, sum(v)" + strings.Replace(from, "(at", "(_time", 1): "the window's time",
		"SELECT k FROM t":     "whether it aggregates",
		windowedStatements[3]: "whether it joins",
	} {
		if got := fmt.Sprint(shop.operator(t, statement).CanAdopt(old)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", statement, got, want)
		}
	}
	if old.CanAdopt(shop.operator(t, windowedStatements[3])) == nil {
		t.Error("windows can adopt a join")
	}
}

func TestASelectAllocatesNothingForAMessage(t *testing.T) {
	all := topics{"t": randomTopic(rand.New(rand.NewPCG(3, 0)), 1), "names": {`0={"name":"x"}`}}
	for _, statement := range []string{
		"SELECT i, v * 0.9 AS p, _time, n.name FROM t JOIN TABLE names n ON n._key = i WHERE pad LIKE '%'",
		"SELECT * FROM t",
		"SELECT k % 2, sum(v * 0.5), max(pad) FROM t GROUP BY 1, TUMBLE(at, INTERVAL '1 hour')",
	} {
		op := all.operator(t, statement)
		for m := range all.messages("t") {
			if n := testing.AllocsPerRun(100, func() { _ = op.Push(0, m, func(query.Row) {}) }); n > 0 {
				t.Errorf("%s: %v allocations", statement, n)
			}
		}
		if counts := op.(query.Counted).Counts(); counts.Matched != counts.Scanned {
			t.Errorf("%s: %+v", statement, counts)
		}
	}
}

func TestTheKeysOfAJoinAreEqualAsInAnyOtherCondition(t *testing.T) {
	all := topics{
		"a": {`{"day":"1970-01-01","ms":0}`},
		"b": {`{"day":"1970-01-01T01:00:00+01:00"}`},
	}
	for on, want := range map[string]string{
		"a.day = b.day":                      "",
		"a.day = b._time":                    "",
		"a.day = date_trunc('day', b._time)": "",
		"a.ms::timestamp = b.day":            "",
		"a.ms = b._time":                     "never match",
	} {
		found, rows := all.run(t, "SELECT 1 FROM a JOIN b ON "+on+" AND"+withinADay, query.Limits{})
		warnings := strings.Join(found.Warnings, "; ")
		if (len(rows) == 1) != (want == "") || !strings.Contains(warnings, want) {
			t.Errorf("%s: %d rows, and the warnings %q", on, len(rows), warnings)
		}
	}
}

func TestAMemberThatGivesWayToAColumnTakesNoOtherMembersName(t *testing.T) {
	all := topics{"t": {`{"id_1":1,"id":2,"id_2":3}`, `{"id":4}`}}
	_, rows := all.run(t, "SELECT *, 0 AS id FROM t", query.Limits{})
	if got := strings.Join(rows, " "); got != `{"id_1":1,"id_3":2,"id_2":3,"id":0} {"id_1":4,"id":0}` {
		t.Errorf("got %s", got)
	}
}

func TestAJoinWithLessLatenessGivesItsOuterRowsBeforeTheirWindowCloses(t *testing.T) {
	const statement = "SELECT count(*) AS n FROM t a LEFT JOIN t b ON a.k = b.k AND b.at BETWEEN a.at AND a.at + " +
		"INTERVAL '1 second' GROUP BY TUMBLE(a.at, INTERVAL '1 second')"
	p, _ := shop.compile(t, "CREATE PIPELINE p INTO out WITH (allowed_lateness = INTERVAL '1 hour') AS "+statement)
	op, err := p.Operator(nil)
	var rows []string
	push := func(source, key, ms int) {
		m := query.Message{Value: fmt.Appendf(nil, `{"k":%d,"at":%d}`, key, ms)}
		if err == nil {
			err = op.Push(source, &m, func(row query.Row) { rows = append(rows, string(row.JSON)) })
		}
	}
	push(0, 1, 0)
	push(0, 2, 60_000)
	push(1, 3, 60_000)
	old := op
	op = shop.operator(t, statement)
	op.Adopt(old)
	push(1, 4, 10) // late
	push(1, 5, 60_000)
	if err != nil || !slices.Equal(rows, []string{`{"n":1}`}) {
		t.Errorf("got %v, %v", rows, err)
	}
}

func TestASelectOperatorKeepsOnlyTheRowsThatCanBeFirst(t *testing.T) {
	const statement = "SELECT i, v FROM t GROUP BY i, v, TUMBLE(at, INTERVAL '1 hour') ORDER BY v DESC, i LIMIT "
	all := topics{"t": randomTopic(rand.New(rand.NewPCG(4, 0)), 10_000)}
	op := all.operator(t, statement+"2")
	for m := range all.messages("t") {
		if err := op.Push(0, m, nil); err != nil {
			t.Fatal(err)
		}
	}
	if n := op.StateBytes(); n > 1000 {
		t.Errorf("the state has %d bytes", n)
	}
	if all.operator(t, statement+"3").CanAdopt(op) == nil {
		t.Error("a larger LIMIT can adopt windows whose third row is gone")
	}
}

func TestShortKeysThatDifferInAnyByteAreDifferentGroups(t *testing.T) {
	keys := []string{`0`, `1`, `-1`, `1.5`, `"1"`, `null`, `true`}
	for size := range 19 {
		keys = append(keys, fmt.Sprintf("%q", strings.Repeat("a", size)), `"`+strings.Repeat(`\u0000`, size+1)+`"`)
		for at := range size {
			keys = append(keys, `"`+strings.Repeat("a", at)+"b"+strings.Repeat("a", size-at-1)+`"`)
		}
	}
	for i := range 3000 { // more than are remembered
		keys = append(keys, fmt.Sprint(i+2))
	}
	var messages []string
	for _, key := range slices.Repeat(keys, 3) {
		messages = append(messages, `{"k":`+key+`}`)
	}
	_, rows := topics{"t": messages}.run(t, "SELECT k FROM t GROUP BY k HAVING count(*) = 3", query.Limits{})
	if len(rows) != len(keys) {
		t.Errorf("%d of %d keys have all their messages", len(rows), len(keys))
	}
}

func TestTheSumOfAConditionCountsTheRowsThatMeetIt(t *testing.T) {
	_, rows := shop.run(t, "SELECT sum(quantity > 1) AS a, sum(at IN (5, 6)) AS b FROM orders", query.Limits{})
	if !slices.Equal(rows, []string{`{"a":2,"b":0}`}) {
		t.Errorf("got %v", rows)
	}
}
