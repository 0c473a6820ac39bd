package query_test

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

// BenchmarkBlocks reports the time for one order of three lines, of which one in ten is a duplicate.
func BenchmarkBlocks(b *testing.B) {
	const orders = 100_000
	var messages []*query.Message
	for i := range orders {
		id := i - min(i, 5*(1-min(i%10, 1)))
		line := fmt.Sprintf(`{"sku":"p%d","price":%d.50,"quantity":2}`, id%500, id%90)
		value := fmt.Appendf(nil, `{"id":%d,"user":"u%d","at":%d,"total":%d.25,"lines":[%s,%[5]s,%[5]s]}`,
			id, id%5000, 1_700_000_000_000+id*1000, id%300, line)
		messages = append(messages, &query.Message{Offset: uint64(i), TimeMs: 1.7e12 + uint64(i), Value: value})
	}
	const (
		unique = "SELECT * FROM orders QUALIFY row_number() OVER (PARTITION BY id ORDER BY _time) = 1"
		hourly = " GROUP BY 1, TUMBLE(at, INTERVAL 1 HOUR)"
	)
	for _, c := range [][2]string{
		{"window", "SELECT user, sum(total) FROM orders" + hourly},
		{"subquery", "SELECT user, sum(total) FROM (SELECT * FROM orders)" + hourly},
		{"unnest", "SELECT l.sku, sum(l.price * l.quantity) FROM orders, unnest(lines) l" + hourly},
		{"unique", unique},
		{"guide", "SELECT l.sku, sum(l.price * l.quantity) FROM (" + unique + "), unnest(lines) l" + hourly},
		{"lag", "SELECT id, total - lag(total) OVER (PARTITION BY user ORDER BY _time) FROM orders"},
		{"total", "SELECT id, sum(total) OVER (PARTITION BY user ORDER BY _time) FROM orders"},
	} {
		perOrder := func(b *testing.B) {
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*orders), "ns/order")
		}
		b.Run("query/"+c[0], func(b *testing.B) {
			p, _ := topics{}.compile(b, c[1])
			limits := query.Limits{OutputBytes: 1 << 20, Stream: func(*query.Rows) error { return nil }}
			for b.Loop() {
				_, err := p.Run(limits, nil, iter.Seq[*query.Message](slices.Values(messages)))
				testkit.Must(b, err)
			}
			perOrder(b)
		})
		b.Run("pipeline/"+c[0], func(b *testing.B) {
			for b.Loop() {
				op := topics{}.operator(b, c[1])
				query.AsWindowed(op).Upgrade()
				for _, m := range messages {
					if err := op.Push(0, m, func(query.Row) {}); err != nil {
						b.Fatal(err)
					}
				}
			}
			perOrder(b)
		})
	}
}
