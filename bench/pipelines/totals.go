package main

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

const (
	totalsRate   = 100_000 // messages a second
	totalsGroups = 100
	totalsTime   = 10 * time.Second

	totalsPipeline = `CREATE PIPELINE p INTO totals AS
		SELECT customer AS _key, count(*) AS orders, sum(total) AS spent FROM orders GROUP BY 1`
)

// totals sends a batch at each tick, which has the same number of messages for each group. So a row's count says which
// batches it shows. A delay runs from the moment at which a batch is due until a consumer has such a row.
func (c *config) totals() error {
	return c.withServers(1, func(s *servers) {
		const tick, each = time.Second / ticksPerSecond, totalsRate / ticksPerSecond
		batches := max(int(totalsTime/tick)/c.shrink, 1)
		s.call("POST", "/broker/topics", `{"name":"orders"}`, nil)
		s.call("POST", "/broker/topics", `{"name":"totals","partitions":1,"compact":true}`, nil)
		s.call("POST", "/broker/sql", totalsPipeline, nil)
		var lines []byte
		for i := range each {
			lines = fmt.Appendf(lines, `{"customer":%d,"total":%d.50,"status":"paid"}`+"\n", i%totalsGroups, i)
		}
		reader := &servers{Cluster: s.Cluster, client: s.NewClient(0), ctx: s.ctx, err: s.err}
		reader.client.KeepAlive = true
		defer reader.client.Close()
		var delays []float64
		var reading sync.WaitGroup
		began := time.Now()
		cpu := s.cpuDuring(func() {
			reading.Go(func() {
				reader.followTotals(batches*each/totalsGroups, func(orders int) {
					for len(delays) < orders/(each/totalsGroups) {
						delays = append(delays, time.Since(began.Add(time.Duration(len(delays))*tick)).Seconds()*1000)
					}
				})
			})
			for i := range batches {
				time.Sleep(time.Until(began.Add(time.Duration(i) * tick)))
				s.call("POST", "/broker/topics/orders/produce-ndjson", string(lines), nil)
			}
			reading.Wait()
		})
		s.ok(reader.err)
		d := s.await(func(d pipetest.Description) bool { return d.Lag == 0 })
		if s.err == nil {
			c.report("from a message to its row, median", result.Median(delays), "ms", "target 100")
			c.report("rows, of the messages", 100*float64(d.Rows)/float64(batches*each), "%", "target 5")
			c.report("cpu for a message, with its produce", cpu.Seconds()*1e6/float64(batches*each), "µs", "")
		}
	})
}

// followTotals reports the count of each row of the last group, until that has so many orders.
func (s *servers) followTotals(orders int, seen func(orders int)) {
	for offset, last := 0, 0; last < orders && s.err == nil; {
		var page testkit.Page
		const target = "/broker/consume/totals/g/0?offset=%d&limit=1000&encoding=b64&wait_ms=1000"
		s.call("GET", fmt.Sprintf(target, offset), "", &page)
		for _, m := range page.Messages {
			var row struct {
				Customer int `json:"_key"`
				Orders   int
			}
			if s.ok(json.Unmarshal(m.ValueB64, &row)) && row.Customer == totalsGroups-1 {
				last = row.Orders
				seen(last)
			}
			offset = int(m.Offset) + 1
		}
	}
}
