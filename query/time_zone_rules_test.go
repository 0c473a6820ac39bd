package query_test

import (
	"testing"

	"ayder/query"
	"ayder/query/sql"
	"ayder/test/testkit"
)

// Its journal would be replayed with other windows, or other rows in them.
func TestAStateIsNotLoadedWithOtherRulesOfItsZones(t *testing.T) {
	for _, text := range []string{
		"SELECT count(*) FROM t GROUP BY TUMBLE(_time, '1 day', 'CET')",
		"SELECT count(*) FROM t WHERE hour(_time AT TIME ZONE z) = 1 GROUP BY TUMBLE(_time, '1 day')",
		"SELECT count(*) FROM t WHERE at > DATE '2030-01-01' AT TIME ZONE 'CET' GROUP BY TUMBLE(_time, '1 day')",
		"SELECT a.k FROM a JOIN b ON date_trunc('day', a.at, 'CET') = b.day " +
			"AND b._time BETWEEN a._time AND a._time + INTERVAL 1 DAY",
	} {
		operator := func(change string) query.Operator {
			s, err := sql.Parse("CREATE PIPELINE p INTO q AS "+text, nil, 0)
			testkit.Must(t, err)
			s.Select.ZoneRules[0] += change
			p, err := s.Select.Compile([]query.Format{query.JSONFormat(), query.JSONFormat()})
			testkit.Must(t, err)
			op, err := p.Operator(nil)
			testkit.Must(t, err)
			return op
		}
		state, _ := operator("").Save()(nil, 1<<20)
		_, same := operator("").Load(state)
		if _, other := operator("updated").Load(state); same != nil || other == nil {
			t.Errorf("%s: %v, and with other rules %v", text, same, other)
		}
	}
}
