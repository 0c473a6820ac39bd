package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/pipetest"
)

const (
	tableKeys      = 10_000_000
	keysInBatch    = 5000
	keyQueries     = 2000
	ordersToLookUp = 20_000
	sharers        = 10

	restSpan = 12 * time.Second
	restCPU  = 200 * time.Millisecond
)

func (s *servers) fillTable(keys int) {
	s.call("POST", "/broker/topics", `{"name":"users","compact":true}`, nil)
	for from := 0; from < keys; from += keysInBatch {
		var lines []byte
		for id := from; id < min(from+keysInBatch, keys); id++ {
			lines = fmt.Appendf(lines, `{"key":"user-%d","value":{"id":%[1]d,"plan":"gold","spent":%d.50}}`+"\n",
				id, id*7919%10_000)
		}
		s.call("POST", "/broker/topics/users/produce-ndjson?envelope=1&route=key", string(lines), nil)
	}
}

func (s *servers) queryKey(id int) {
	var a struct{ Rows []struct{ ID int } }
	s.call("POST", "/broker/sql", fmt.Sprintf("SELECT * FROM users WHERE _key = 'user-%d'", id), &a)
	if len(a.Rows) != 1 || a.Rows[0].ID != id {
		s.ok(fmt.Errorf("user %d has the rows %v", id, a.Rows))
	}
}

// lookUp runs one more pipeline over all orders. It returns the memory that all have reserved, and the process's.
func (s *servers) lookUp(name string, orders int) (reserved, resident float64) {
	s.call("POST", "/broker/sql", "CREATE PIPELINE "+name+" INTO "+name+
		" AS SELECT o.id, u.plan FROM orders o JOIN TABLE users u ON u._key = o.user", nil)
	d := s.awaitNamed(name, func(d pipetest.Description) bool { return d.State == "running" && d.Lag == 0 })
	if d.Rows != orders {
		s.ok(fmt.Errorf("%d rows for %d orders", d.Rows, orders))
	}
	now, _, err := procfs.Memory(s.Nodes[0].Process().Pid())
	s.ok(err)
	r, err := s.client.Do(s.ctx, "GET", "/metrics", nil)
	if s.ok(err) {
		_, value, _ := strings.Cut(string(r.Body), `ayder_memory_held_bytes{kind="pipelines"} `)
		_, err = fmt.Sscan(value, &reserved)
		s.ok(err)
	}
	return reserved, float64(now)
}

func (c *config) lookups() error {
	limited := *c
	limited.flags = append([]string{"--memory-limit=2GiB"}, c.flags...)
	keys, queries := tableKeys/c.shrink, keyQueries/c.shrink
	orders := ordersToLookUp / c.shrink
	return limited.withServers(1, func(s *servers) {
		s.fillTable(keys)
		rest := func() { s.ok(procfs.AwaitRest(s.Nodes[0].Process().Pid(), restCPU, restSpan/time.Duration(c.shrink))) }
		rest() // compaction looks at the topic once
		first := s.cpuDuring(func() { s.queryKey(0) })
		rest() // the collector follows the new index
		later := s.cpuDuring(func() {
			for range queries {
				s.queryKey(rand.IntN(keys))
			}
		})
		var lines []byte
		for id := range orders {
			lines = fmt.Appendf(lines, `{"id":%d,"user":"user-%d"}`+"\n", id, rand.IntN(keys))
		}
		s.call("POST", "/broker/topics/orders/produce-ndjson", string(lines), nil)
		var one, all [2]float64
		cold := s.cpuDuring(func() { one[0], one[1] = s.lookUp("p0", orders) })
		warm := s.cpuDuring(func() {
			for i := 1; i < sharers; i++ {
				all[0], all[1] = s.lookUp(fmt.Sprint("p", i), orders)
			}
		})
		if s.err != nil {
			return
		}
		c.report("cpu for the first query", first.Seconds(), "s", "it reads all keys")
		c.report("cpu for a query by a random key", later.Seconds()*1e3/float64(queries), "ms", "target 1")
		c.report("cpu for a first lookup", cold.Seconds()*1e6/float64(orders), "µs", "")
		c.report("cpu for a repeated lookup", warm.Seconds()*1e6/float64(orders*(sharers-1)), "µs", "")
		c.report("memory of ten pipelines", all[0]/one[0], "times", fmt.Sprintf(
			"target 1.2; %.0f MiB, and the process %.0f after %.0f", all[0]/mib, all[1]/mib, one[1]/mib))
	})
}
