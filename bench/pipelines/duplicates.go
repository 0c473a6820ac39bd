package main

import (
	"fmt"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/pipetest"
)

const (
	uniqueIDs     = 10_000_000
	idsInBatch    = 5000
	repeatedOneIn = 10

	deduplication = `CREATE PIPELINE p INTO rows AS
		SELECT * FROM orders QUALIFY row_number() OVER (PARTITION BY id ORDER BY _time) = 1`
)

// orders has an id like a UUID in each message, and repeats some from long ago.
type orders struct {
	*servers
	ids, batches int
}

// send produces so many new ids, or only repeats them, and waits until the pipeline has read all.
func (o *orders) send(count int, fresh bool) pipetest.Description {
	for ; count > 0; count -= idsInBatch {
		var lines []byte
		for i := range min(count, idsInBatch) {
			if fresh {
				lines = appendOrder(lines, o.ids)
				o.ids++
			}
			if !fresh || i%repeatedOneIn == 0 {
				lines = appendOrder(lines, (o.batches*idsInBatch+i)*7919%o.ids)
			}
		}
		o.batches++
		target := fmt.Sprint("/broker/topics/orders/produce-ndjson?idempotency_key=", o.batches)
		o.call("POST", target, string(lines), nil)
	}
	return o.await(func(d pipetest.Description) bool { return d.State == "running" && d.Lag == 0 })
}

func appendOrder(b []byte, id int) []byte {
	x := uint64(id) * 0x9e3779b97f4a7c15
	return fmt.Appendf(b, `{"id":"%016x-%019d","amount":%d.50,"status":"paid"}`+"\n", x, id, id%1000)
}

// duplicates measures the worst moment too: see resume.
func (c *config) duplicates() error {
	limited := *c
	limited.flags = append([]string{"--memory-limit=1GiB"}, c.flags...)
	return limited.withServers(1, func(s *servers) {
		o, n := &orders{servers: s}, s.Nodes[0]
		s.call("POST", "/broker/topics", `{"name":"orders"}`, nil)
		s.call("POST", "/broker/sql", deduplication, nil)
		var d pipetest.Description
		cpu := s.cpuDuring(func() { d = o.send(uniqueIDs/c.shrink, true) })
		s.call("POST", "/broker/pipelines/p/pause", "", nil)
		s.await(func(d pipetest.Description) bool { return d.MemoryBytes == 0 })
		s.call("POST", "/broker/pipelines/p/resume", "", nil)
		o.send(d.StateBytes*9/10/len(appendOrder(nil, o.ids)), false)
		_, peak, err := procfs.Memory(n.Process().Pid())
		s.ok(err)
		began := time.Now()
		if s.ok(n.Server.Kill()) {
			s.ok(s.Launch(n))
		}
		rows := o.send(1, true).Rows
		took := time.Since(began)
		_, peakAfter, err := procfs.Memory(n.Process().Pid())
		if s.ok(err) && rows != o.ids {
			s.ok(fmt.Errorf("%d rows for %d ids", rows, o.ids))
		}
		if s.err == nil {
			c.report("resume", took.Seconds(), "s", fmt.Sprintf("target 10; cpu %.1f s", s.cpuOfOthers(nil).Seconds()))
			c.report("memory of the server", float64(max(peak, peakAfter))/mib, "MiB", fmt.Sprintf(
				"target 1024; state %d MiB, %d in memory", d.StateBytes/mib, d.MemoryBytes/mib))
			c.report("cpu for an id, with its produce", cpu.Seconds()*1e6/float64(o.ids), "µs", "")
		}
	})
}
