package query_test

import (
	"fmt"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// pushAll gives a pipeline messages like "a 1000", with that key in k and that time in at.
func (p *piped) pushAll(messages string) {
	for i, text := range strings.Split(messages, ", ") {
		key, at, _ := strings.Cut(text, " ")
		value := fmt.Appendf(nil, `{"k":%q,"at":%s,"n":%d}`, key, at, i)
		p.push(0, &query.Message{Offset: uint64(i), TimeMs: uint64(i), HasKey: true, Key: []byte(key), Value: value})
	}
}

func TestOverInAPipeline(t *testing.T) {
	const (
		before  = "SELECT n, lag(n) OVER (PARTITION BY k ORDER BY at) AS v FROM t"
		count   = "SELECT n, count(*) OVER (PARTITION BY k ORDER BY at) AS v FROM t"
		unique  = "SELECT n, 1 AS v FROM t QUALIFY row_number() OVER (PARTITION BY k ORDER BY at) = 1"
		patient = "WITH (allowed_lateness = '10 milliseconds')"
		brief   = "WITH (state_expiry = '100 milliseconds')"
	)
	for _, c := range []struct {
		what, options, statement, messages, rows string
		late, skipped                            int
	}{
		{"a row comes at once", "", before, "a 1, b 2, a 3", "0:null 1:null 2:0", 0, 0},
		{"rows wait for earlier ones", patient, before, "a 5, a 3, a 14", "1:null", 0, 0},
		{"and are put in order", patient, before, "a 5, a 3, b 15", "1:null 0:1", 0, 0},
		{"a row is late only in its partition", "", before, "a 5, b 3, a 4, a 5", "0:null 1:null 3:0", 1, 0},
		{
			"within a millisecond too", "", before, `a "2024-01-01T00:00:00.0002Z", a "2024-01-01T00:00:00.0001Z"`,
			"0:null", 1, 0,
		},
		{"a row without a time is skipped", "", before, `a null, a "soon", a 1`, "2:null", 0, 2},
		{"peers wait for each other", "", count, "a 1, a 1, a 2", "0:2 1:2", 0, 0},
		{"and one that comes after them is late", "", count, "a 1, b 2, a 1", "0:1", 1, 0},
		{"a partition expires", brief, before, "a 1, a 100, a 200", "0:null 1:0 2:null", 0, 0},
		{"a row of an expired one is late", brief, before, "a 1, b 150, a 90", "0:null 1:null", 1, 0},
		{"after seven days", "", before, `a "2024-01-01", a "2024-01-07", a "2024-01-14"`, "0:null 1:0 2:null", 0, 0},
		{
			"unless there is only one", "", "SELECT n, lag(n) OVER (ORDER BY at) AS v FROM t",
			`a "2024-01-01", a "2024-04-01"`, "0:null 1:0", 0, 0,
		},
		{
			"or its rows are months", "",
			"SELECT max(n) AS n, lag(max(n)) OVER (PARTITION BY k ORDER BY window_end) AS v " +
				"FROM t GROUP BY k, TUMBLE(at, INTERVAL 1 MONTH)",
			`a "2024-01-05", a "2024-03-05", a "2024-04-01"`, "0:null 1:0", 0, 0,
		},
		{"the earliest duplicate stays", patient, unique, "a 5, a 3, b 30, a 4", "1:1", 0, 0},
		{"a duplicate renews its key", brief, unique, "a 1, a 90, a 180, a 280", "0:1 3:1", 0, 0},
		{"an old key is new once", brief, unique, "a 500, b 1, b 1", "0:1 1:1", 0, 0},
	} {
		p, err := topics{}.pipe(t, c.options, c.statement)
		if err != nil {
			t.Fatal(err)
		}
		p.pushAll(c.messages)
		rows := strings.NewReplacer(`{"n":`, "", `,"v"`, "", "}", "").Replace(strings.Join(p.rows, " "))
		if rows != c.rows || p.late != c.late || p.skipped != c.skipped {
			t.Errorf("%s: got %s, %d late, %d skipped", c.what, rows, p.late, p.skipped)
		}
	}
}

func TestDeduplicationKeepsFewBytesForEachLiveKey(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	const live = 50_000
	p, err := topics{}.pipe(t, "WITH (state_expiry = '50 seconds')",
		"SELECT * FROM t QUALIFY row_number() OVER (PARTITION BY id ORDER BY _time) = 1")
	if err != nil {
		t.Fatal(err)
	}
	rows, ms := 0, 0
	m := new(query.Message)
	push := func() {
		ms++
		m.TimeMs, m.Value = uint64(ms), fmt.Appendf(m.Value[:0], `{"id":"a long name that ends in %d"}`, ms)
		p.must(p.op.Push(0, m, func(query.Row) { rows++ }))
	}
	for range 4 * live {
		push()
	}
	if n := p.op.MemoryBytes(); rows != ms || n > live*25 {
		t.Errorf("%d rows of %d, and %d bytes for each live key", rows, ms, n/live)
	}
	if n := testing.AllocsPerRun(1000, push); n > 2 { // those of this test
		t.Errorf("%.0f allocations for a message", n)
	}
	p.must(query.AsWindowed(p.op).Advance(0, int64(ms+live), p.emit))
	if n := p.op.MemoryBytes(); n > 64<<10 {
		t.Errorf("%d bytes when all keys have expired", n)
	}
}

func TestAStateIsKeptOnlyIfItMeansTheSame(t *testing.T) {
	const statement = "WITH u AS (SELECT id, k, price * 2 AS v, at FROM t WHERE id > 0 " +
		"QUALIFY row_number() OVER (PARTITION BY id ORDER BY at) = 1) " +
		"SELECT k, sum(v) AS total FROM u GROUP BY k, TUMBLE(at, INTERVAL 1 MINUTE)"
	old := topics{}.operator(t, statement)
	for change, want := range map[[2]string]string{
		{"id > 0", "id > 5"}:                   "",
		{"AS total", "AS revenue"}:             "",
		{"price * 2", "price * 3"}:             "the columns of the rows that have OVER would change",
		{"PARTITION BY id", "PARTITION BY k"}:  "PARTITION BY, or the functions with OVER would change",
		{"1 MINUTE", "2 MINUTES"}:              "the window's type or length would change",
		{"ORDER BY at", "ORDER BY _time"}:      "the order or the frame of OVER would change",
		{"total FROM u", "total FROM t AS u2"}: "whether it aggregates, or is written in SQL would change",
	} {
		got, changed := "", topics{}.operator(t, strings.Replace(statement, change[0], change[1], 1))
		if err := changed.CanAdopt(old); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: %q, want %q", change, got, want)
		}
	}
}
