package query_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/querytest"
	"ayder/test/testkit"
)

func TestALookupGivesTheSameRowsHoweverMuchItRemembers(t *testing.T) {
	const keys = 300
	random, all := testkit.Random(t), topics{}
	name := func(k int) string { return strings.Repeat("n", k%50) }
	spell := func(k int) string { return strings.Repeat("k", k%20) + fmt.Sprint(k) }
	for k := range keys {
		all["p"] = append(all["p"], fmt.Sprintf(`%s={"name":%q,"cost":%d.25}`, spell(k), name(k), k))
	}
	var want []string
	for range 10 * keys {
		k := random.IntN(keys + keys/10)
		key, row := fmt.Sprintf("%q", spell(k)), `{"name":null,"cost":null}`
		if k%20 == 0 && random.IntN(2) == 0 {
			key = spell(k) // a number
		}
		if k < keys {
			row = fmt.Sprintf(`{"name":%q,"cost":%d.75}`, name(k), 3*k)
		}
		all["t"], want = append(all["t"], `{"k":`+key+`}`), append(want, row)
	}
	for _, bytesMax := range []int{1, 8 << 10, 1 << 20} {
		p, tables := all.compile(t, "SELECT p.name, p.cost * 3 AS cost FROM t LEFT JOIN TABLE p ON p._key = t.k")
		tables[0].Open(querytest.NewTable(nil, query.JSONFormat(), all.messages("p")), bytesMax)
		found, err := p.Run(query.Limits{}, tables, all.messages("t"))
		testkit.Must(t, err)
		var got []string
		for row := range found.All() {
			got = append(got, string(row))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %d bytes:\n got %s\nwant %s", bytesMax, got, want)
		}
	}
}
