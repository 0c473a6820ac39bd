package integration

import (
	"testing"

	"ayder/server/servertest"
)

func TestAPipelineUpdatesATable(t *testing.T) {
	t.Parallel()
	s := startSingle(t, servertest.Options{})
	p := patternTest{t, s.Addr, "dev"}
	const (
		totals = " AS SELECT customer_id AS _key, count(*) AS orders, sum(total) AS spent FROM orders GROUP BY 1"
		lookup = "SELECT t.orders, t.spent FROM asked a JOIN TABLE customer_totals t ON t._key = a.id"
	)
	p.put("orders", `{"customer_id":17,"total":2.5}`+"\n"+`{"customer_id":18,"total":1}`)
	p.put("asked", `{"id":17}`+"\n"+`{"id":18}`)
	p.sql("CREATE PIPELINE totals INTO asked"+totals, "compaction_conflict", "needs a compacted topic")
	p.sql("CREATE PIPELINE totals INTO customer_totals"+totals, `"ok":true`)
	p.awaitRows("SELECT * FROM customer_totals WHERE _key = '17'", `{"_key":17,"orders":1,"spent":2.5}`)

	p.put("orders", `{"customer_id":17,"total":4}`)
	s.crash()
	p.addr = s.Addr
	p.awaitRows(lookup, `{"orders":2,"spent":6.5},{"orders":1,"spent":1}`)

	const replace = "CREATE OR REPLACE PIPELINE totals INTO customer_totals"
	p.sql(replace+" WITH (open_windows = 'discard')"+totals, "pipeline_conflict", "cannot be rebuilt")
	p.sql(replace+totals+" HAVING spent > 5", `"revision":1`)
	p.awaitRows(lookup, `{"orders":2,"spent":6.5}`)

	p.sql("CREATE PIPELINE pairs INTO pairs AS SELECT count(*) AS n FROM orders GROUP BY customer_id, total",
		`"ok":true`)
	p.awaitRows("SELECT t.n FROM asked a JOIN TABLE pairs t ON t._key.customer_id = a.id AND t._key.total = 4",
		`{"n":1}`)

	p.put("orders", `{"customer_id":"17","total":9}`)
	p.awaitRows("SELECT spent FROM customer_totals ORDER BY spent", `{"spent":6.5},{"spent":9}`)
	p.sql("CREATE PIPELINE sums INTO sums AS SELECT sum(spent) FROM customer_totals", "retractions")
}
