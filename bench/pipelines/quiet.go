package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

const (
	quietRounds = 5
	rowsLimit   = time.Minute
	idleSettle  = 6 * time.Second  // until the pipelines have given their buffers back
	idleTime    = 30 * time.Second // each pipeline that waits for the clock looks at it once in this time
)

// row is one of a window that counts.
type row struct {
	Count int
	EndMs int64 `json:"window_end_ms"`
}

// rowsFrom waits for a pipeline's rows from an offset on. Unlike polling its status, that costs the server little.
func (s *servers) rowsFrom(name string, offset int) (rows []row) {
	for began := time.Now(); len(rows) == 0 && s.err == nil; {
		if time.Since(began) > rowsLimit {
			s.ok(fmt.Errorf("%s has written no row for %v: were messages late?", name, rowsLimit))
		}
		var page testkit.Page
		const target = "/broker/consume/rows.%s/g/0?offset=%d&limit=1000&encoding=b64&wait_ms=1000"
		s.call("GET", fmt.Sprintf(target, name, offset), "", &page)
		rows = make([]row, len(page.Messages))
		for i, m := range page.Messages {
			s.ok(json.Unmarshal(m.ValueB64, &rows[i]))
		}
	}
	return rows
}

func (c *config) quiet() error {
	return c.withServers(1, func(s *servers) {
		s.call("POST", "/broker/topics", `{"name":"in","partitions":4}`, nil)
		s.call("POST", "/broker/pipelines", `{"name":"p","into":"rows.p","query":{"source":{"topic":"in"},
			"window":{"size_ms":1000},"aggregate":{"measures":[{"op":"count"}]}}}`, nil)
		var delays []float64
		for round := range max(quietRounds/c.shrink, 1) {
			s.call("POST", "/broker/topics/in/produce", "{}", nil)
			for _, r := range s.rowsFrom("p", round) {
				delays = append(delays, time.Since(time.UnixMilli(r.EndMs)).Seconds())
			}
		}
		if s.err == nil {
			c.report("from a window's end to its row", slices.Max(delays), "s",
				fmt.Sprintf("target 2; median round %.2f", result.Median(delays)))
		}
	})
}

func (c *config) idle() error {
	return c.withServers(1, func(s *servers) {
		for _, topic := range []string{"in", "other", "rows"} {
			s.call("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":2}`, topic), nil)
		}
		conn, err := s.Dial(s.Nodes[0].Addr())
		if !s.ok(err) {
			return
		}
		pipelines, d := pipetest.IdleMax/c.shrink, idleTime/time.Duration(c.shrink)
		s.postMany(conn, 0, pipelines, func(i int) (target, body string) {
			return "/broker/pipelines", pipetest.Idle(i)
		})
		conn.Close()
		s.call("POST", "/broker/topics/in/produce", pipetest.IdleMessage, nil)
		s.call("POST", "/broker/topics/other/produce", pipetest.IdleMessage, nil)
		time.Sleep(idleSettle / time.Duration(c.shrink))
		used := s.cpuDuring(func() { time.Sleep(d) })
		if s.err == nil {
			c.report(fmt.Sprintf("%d pipelines, of a core", pipelines), 100*used.Seconds()/d.Seconds(), "%", "target 1")
		}
	})
}
