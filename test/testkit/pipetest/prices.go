package pipetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"ayder/test/testkit"
)

const (
	pricedKeys = 300 // enough for a state that is larger than several rounds, which are therefore replayed
	roundKeys  = 10  // that a round changes and orders
)

// Prices feeds the pipeline "priced", which sums up the prices that its orders have in the compacted topic "prices".
type Prices struct {
	*Driver
	round  int
	prices map[int]int
	want   map[int]int // sums, by key
}

// Prices creates the topics and the pipeline, and orders each key once.
func (p *Driver) Prices() *Prices {
	p.Helper()
	p.Post(Request{"/broker/topics", `{"name":"orders","partitions":1}`},
		Request{"/broker/topics", `{"name":"prices","partitions":2,"compact":true}`},
		Request{"/broker/sql", `CREATE PIPELINE priced INTO "rows.priced" AS
			SELECT o.k, sum(p.price) AS total FROM orders o JOIN TABLE prices p ON p._key = o.item
			GROUP BY o.k, TUMBLE(o.ts, INTERVAL '1 hour')`})
	l := &Prices{Driver: p, prices: map[int]int{}, want: map[int]int{}}
	l.Change()
	l.order(pricedKeys)
	return l
}

// Change replaces most prices, and deletes the others.
func (l *Prices) Change() {
	l.Helper()
	l.round++
	for item := range roundKeys {
		l.prices[item] = 1000*l.round + item
		target := fmt.Sprint("/broker/topics/prices/produce?key=", item)
		value := fmt.Sprintf(`{"price":%d}`, l.prices[item])
		if (item+l.round)%4 == 0 {
			target, value = target+"&null=1", ""
			delete(l.prices, item)
		}
		l.Must(200, "POST", target, value)
	}
}

// Order orders each item, and waits until the pipeline has read that, so that it is known which prices it saw.
func (l *Prices) Order() { l.order(roundKeys) }

func (l *Prices) order(keys int) {
	l.Helper()
	var lines strings.Builder
	for k := range keys {
		fmt.Fprintf(&lines, `{"k":%d,"item":%d,"ts":1}`+"\n", k, k%roundKeys)
		if price, has := l.prices[k%roundKeys]; has {
			l.want[k] += price
		}
	}
	l.Sent++
	l.Must(200, "POST", fmt.Sprint("/broker/topics/orders/produce-ndjson?idempotency_key=", l.Sent), lines.String())
	l.Settled("priced")
}

// Verify closes the window, and compares the sums.
func (l *Prices) Verify() {
	l.Helper()
	for item := range l.prices {
		l.Must(200, "POST", "/broker/topics/orders/produce", fmt.Sprintf(`{"k":0,"item":%d,"ts":7200000}`, item))
	}
	l.Await("priced", "has all its rows", func(d Description) bool { return d.Rows >= len(l.want) })
	got := map[int]int{}
	l.Rows("priced", func(row []byte) {
		var r struct{ K, Total int }
		testkit.Must(l.TB, json.Unmarshal(row, &r))
		got[r.K] += r.Total
	})
	if !maps.Equal(got, l.want) {
		l.Fatalf("the sums are %v, want %v", got, l.want)
	}
}
