package query_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

func TestAQueryMakesLongTextsWithLittleWaste(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const textBytes = 3_000_000
	all := topics{}
	var branches string
	for i := range 8 {
		all["t"] = append(all["t"], fmt.Sprintf(`{"id":%d,"s":"a"}`, i))
		branches += fmt.Sprintf(" WHEN %d THEN length(lpad(s, %d, 'x'))", i, textBytes)
	}
	for _, c := range []struct {
		column string
		texts  int // that it may allocate
		fails  bool
	}{
		{"CASE id" + branches + " END", 1, false},
		{strings.Repeat("length(reverse(lpad(s, 50000, 'x'))) + ", 30) + "0", 3, false},
		{"lpad(s, 3000000, 'x')", 3, false}, // with the row, and its copy in the result
		{"lpad(s, 3000000, '\x01')", 1, true},
	} {
		p, _ := all.compile(t, "SELECT "+c.column+" AS c FROM t")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := p.Run(query.Limits{OutputBytes: 1 << 20}, nil, all.messages("t"))
		runtime.ReadMemStats(&after)
		made := int(after.TotalAlloc - before.TotalAlloc)
		if made > c.texts*textBytes+textBytes/2 || (err != nil) != c.fails {
			t.Errorf("%.50s has allocated %d bytes, with the error %v", c.column, made, err)
		}
	}
}
