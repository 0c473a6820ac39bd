package query_test

import (
	"cmp"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// The texts agree in their first eight bytes, and the large numbers as doubles, so only their keys tell them apart.
func TestOverInAQuerySortsEachPartition(t *testing.T) {
	type row struct{ n, k, a, b int }
	random := testkit.Random(t)
	for _, spelling := range []string{"%d", `"the same beginning %d"`, "900719925474099200%d"} {
		var rows []row
		all := topics{}
		for n := range 300 {
			r := row{n, random.IntN(1 + random.IntN(40)), random.IntN(6), random.IntN(2)}
			rows = append(rows, r)
			all["t"] = append(all["t"], fmt.Sprintf(`{"n":%d,"k":%d,"a":`+spelling+`,"b":%d}`, r.n, r.k, r.a, r.b))
		}
		for order, sign := range map[string]int{"a, b": 1, "a DESC, b DESC": -1} {
			var want []string
			for _, r := range rows {
				number, rank := 1, 1
				var sum, whole int
				for _, o := range rows {
					if o.k != r.k {
						continue
					}
					whole++
					c := sign * cmp.Or(o.a-r.a, o.b-r.b)
					if c < 0 {
						rank++
					}
					if c <= 0 {
						sum += o.n
					}
					if cmp.Or(c, sign*(o.n-r.n)) < 0 {
						number++
					}
				}
				want = append(want, fmt.Sprintf(`{"i":%d,"r":%d,"s":%d,"c":%d}`, number, rank, sum, whole))
			}
			got, _, err := all.queried("SELECT row_number() OVER w AS i, rank() OVER w AS r, sum(n) OVER w AS s, "+
				"count(*) OVER (PARTITION BY k) AS c FROM t WINDOW w AS (PARTITION BY k ORDER BY "+order+")",
				query.Limits{})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s by %s: %v\n got %s\nwant %s", spelling, order, err, got, want)
			}
		}
	}
}

func TestOverInAQueryCountsItsMemoryAndAllocatesLittle(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const count = 30_000
	var messages []*query.Message
	for i := range count {
		value := fmt.Appendf(nil, `{"k":"u%d","n":%d,"at":"the same beginning %d"}`, i%(count/3), i, i%7)
		messages = append(messages, &query.Message{Offset: uint64(i), Value: value})
	}
	heap := func() (m runtime.MemStats) {
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m
	}
	for _, rows := range []string{
		"SELECT lag(n) OVER (PARTITION BY k ORDER BY n) AS v FROM t",
		"SELECT rank() OVER (ORDER BY at) AS v FROM t",
		"SELECT at AS v FROM t QUALIFY row_number() OVER (PARTITION BY k ORDER BY n DESC) = 1",
	} {
		p, _ := topics{}.compile(t, "SELECT count(v) FROM ("+rows+")")
		before := heap()
		var most, looks int
		_, err := p.Run(query.Limits{SpareBytes: 1 << 30, Reserve: func(bytes int) bool {
			most, looks = max(most, bytes), looks+1
			if looks%32 != 0 {
				return true
			}
			if held := int(heap().HeapAlloc) - int(before.HeapAlloc); held > bytes+256<<10 {
				t.Errorf("%s: it holds %d bytes, and counts %d", rows, held, bytes)
			}
			return true
		}}, nil, slices.Values(messages))
		if made := heap().Mallocs - before.Mallocs; err != nil || made > count/10 || most > 160*count {
			t.Errorf("%s: %v, %d allocations, %d bytes for each row", rows, err, made, most/count)
		}
	}
}

func TestDeduplicationReadsOnceIfItCanSpareTheMemory(t *testing.T) {
	const count = 3000
	all := topics{}
	for i := range count {
		all["t"] = append(all["t"], fmt.Sprintf(`{"n":%d,"k":%d,"at":%d,"text":"%s"}`,
			i, i*7%1000, i*13%11, strings.Repeat("x", 400+i%9)))
	}
	all["t"] = append(all["t"], `{"n":0,"k":-1,"text":""}`) // the window skips it
	p, _ := all.compile(t, "SELECT list(n) AS ns, sum(length(text)) AS bytes FROM (SELECT * FROM t QUALIFY "+
		"row_number() OVER (PARTITION BY k ORDER BY at DESC) = 1) GROUP BY TUMBLE(at, INTERVAL 1 HOUR)")
	var want string
	for _, c := range []struct{ spare, memory, reads int }{
		{0, 1 << 30, 2}, {1 << 30, 1 << 30, 1}, {100 << 10, 1 << 30, 2}, {1 << 30, 300 << 10, 2},
	} {
		reads := 0
		l := query.Limits{SpareBytes: c.spare, Reserve: func(bytes int) bool { return bytes <= c.memory }}
		found, err := p.Run(l, nil, iter.Seq[*query.Message](func(yield func(*query.Message) bool) {
			reads++
			all.messages("t")(yield)
		}))
		testkit.Must(t, err)
		got := fmt.Sprintf("%s %s", slices.Collect(found.All()), found.AppendStats(nil))
		want = cmp.Or(want, got)
		if got != want || reads != c.reads || found.Truncated || found.FirstSkipped.Offset != count {
			t.Errorf("%+v: %d reads\n got %s\nwant %s", c, reads, got, want)
		}
	}
}

func TestOverCountsEachRowWhoseResultDoesNotFit(t *testing.T) {
	all := topics{"t": {`{"k":1,"n":1e400}`, `{"k":2,"n":1e400}`, `{"k":1,"n":1}`, `{"k":2,"n":1}`, `{"k":3,"n":1}`}}
	for _, over := range []string{"PARTITION BY k", "PARTITION BY k ORDER BY k", "PARTITION BY k ORDER BY n DESC"} {
		_, warnings, err := all.queried("SELECT sum(n) OVER ("+over+") FROM t", query.Limits{})
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "unusable value in 4 rows") {
			t.Errorf("%s: %v, %q", over, err, warnings)
		}
	}
}
