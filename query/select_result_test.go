package query_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

func TestAStreamedResultIsTheWholeResult(t *testing.T) {
	testkit.Slow(t)
	r := rand.New(rand.NewPCG(1, 2))
	all := topics{"t": append(randomTopic(r, 2000), `{"i":2000,"k":1,"at":50,"last":true}`)} // a join must start over
	const join = " JOIN t b ON a.k = b.k AND b.at BETWEEN a.at + INTERVAL '1 millisecond' " +
		"AND a.at + INTERVAL '1 second'"
	for _, statement := range []string{
		"SELECT i, pad FROM t", "SELECT *, _offset FROM t OFFSET 7", "SELECT * FROM t ORDER BY v DESC, pad LIMIT 1500",
		"SELECT i, max(pad) FROM t GROUP BY i", "SELECT DISTINCT max(pad) FROM t GROUP BY i",
		"SELECT a.i, b.i AS j, a.pad FROM t a" + join, "SELECT * FROM t a LEFT" + join,
		"SELECT k, max(pad) FROM t GROUP BY k, TUMBLE(at, INTERVAL '1 second') ORDER BY k DESC LIMIT 3 PER WINDOW",
	} {
		whole, want := all.run(t, statement, query.Limits{})
		for _, columnsFirst := range []bool{false, true} {
			var got []string
			l := query.Limits{OutputBytes: 2000, ColumnsFirst: columnsFirst, Whole: true}
			l.Stream = func(part *query.Rows) error {
				if part.Bytes() > 2000 || (columnsFirst && !slices.Equal(part.Columns, whole.Columns)) {
					t.Fatalf("%s: a part of %d bytes, with the columns %v", statement, part.Bytes(), part.Columns)
				}
				for row := range part.All() {
					got = append(got, string(row))
				}
				return nil
			}
			found, rest := all.run(t, statement, l)
			if len(got) == 0 || !slices.Equal(append(got, rest...), want) || found.Truncated ||
				!slices.Equal(found.Columns, whole.Columns) || found.Scanned != whole.Scanned {
				t.Errorf("%s: %d + %d of %d rows, %+v", statement, len(got), len(rest), len(want), found.Columns)
			}
		}
	}
}

func TestAFailedStreamEndsItsRun(t *testing.T) {
	all := topics{"t": numbered(1000, `{"i":%d}`)}
	gone, parts := errors.New("gone"), 0
	p, _ := all.compile(t, "SELECT i FROM t")
	l := query.Limits{OutputBytes: 100, Stream: func(*query.Rows) error {
		parts++
		return gone
	}}
	if _, err := p.Run(l, nil, all.messages("t")); err != gone || parts != 1 {
		t.Errorf("%v after %d parts", err, parts)
	}
}

// reserving notes the most that a run has asked for, and refuses what exceeds limit.
func reserving(peak *int, limit int) query.Limits {
	return query.Limits{Whole: true, Reserve: func(bytes int) bool {
		*peak = max(*peak, bytes)
		return bytes <= limit
	}}
}

func TestTheMemoryOfAGroup(t *testing.T) {
	const groups = 30_000
	all := topics{"t": numbered(groups, `{"user":"user-%[1]d","n":%[1]d}`)}
	for measure, most := range map[string]int{"count(*)": 60, "sum(n)": 110} {
		var peak int
		statement := "SELECT user FROM t GROUP BY user ORDER BY " + measure + " DESC LIMIT 10"
		if _, rows := all.run(t, statement, reserving(&peak, 1<<30)); len(rows) != 10 || peak > most*groups {
			t.Errorf("%s: %d rows, and %d bytes for each group", measure, len(rows), peak/groups)
		}
	}
}

func TestTiedGroupsComeInTheOrderOfTheirValues(t *testing.T) {
	all := topics{"t": numbered(1000, `{"i":%d}`)}
	rand.New(rand.NewPCG(1, 2)).Shuffle(1000, func(i, j int) { all["t"][i], all["t"][j] = all["t"][j], all["t"][i] })
	for _, limit := range []int{3, 200, 1000} {
		statement := fmt.Sprintf("SELECT i FROM t GROUP BY i ORDER BY count(*) LIMIT %d", limit)
		if _, rows := all.run(t, statement, query.Limits{}); !slices.Equal(rows, numbered(limit, `{"i":%d}`)) {
			t.Errorf("%s: %.100s", statement, fmt.Sprint(rows))
		}
	}
}

func TestAWholeResultIsGivenUpAsSoonAsItsMemoryEnds(t *testing.T) {
	all := topics{"t": numbered(20_000, `{"i":%[1]d,"s":"text %[1]d"}`)}
	for _, statement := range []string{
		"SELECT i, count(*) FROM t GROUP BY i", "SELECT count(DISTINCT s) FROM t", "SELECT s FROM t ORDER BY i",
		"SELECT s FROM t ORDER BY i DESC LIMIT 15000", "SELECT length(lpad(s, 200000, 'x')) FROM t",
		"SELECT count(*) FROM t a JOIN t b ON a.i = b.i AND" + withinADay,
	} {
		found, rows := all.run(t, statement, reserving(new(int), 150_000))
		if found.TruncatedBy != "memory" || found.Scanned > 10_000 || len(rows) > 1 {
			t.Errorf("%s: %d rows of %d messages, by %q", statement, len(rows), found.Scanned, found.TruncatedBy)
		}
	}
}

func TestASmallServerRefusesALongTextInsteadOfMakingItNull(t *testing.T) {
	all := topics{"t": {`{"s":"` + strings.Repeat("x", 600) + `"}`}}
	for _, statement := range []string{
		"SELECT length(lpad(s, 5000, 'x')) FROM t", "SELECT count(*) FROM t WHERE s || s <> ''",
		"SELECT length(max(s) || min(s)) FROM t", "SELECT s, s AS again FROM t",
	} {
		p, _ := all.compile(t, statement)
		_, err := p.Run(query.Limits{RowBytes: 1000}, nil, all.messages("t"))
		if !strings.Contains(fmt.Sprint(err), "--memory-limit") {
			t.Errorf("%s: got %v", statement, err)
		}
	}
}

// The console asks for the first rows only.
func TestUnusableValuesFailAResultThatIsCutAtItsOutputLimit(t *testing.T) {
	all := topics{"t": numbered(1000, `{"i":"n%d"}`)}
	p, _ := all.compile(t, "SELECT i + 1 FROM t")
	_, err := p.Run(query.Limits{OutputBytes: 1000, Whole: true}, nil, all.messages("t"))
	if err == nil || !strings.Contains(err.Error(), "no value of i is usable") {
		t.Error(err)
	}
}
