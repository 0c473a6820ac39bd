package pipetest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Driver sends the requests of one test, and fails it if a response is wrong.
type Driver struct {
	testing.TB
	Do   func(method, target string, body []byte) testkit.Response // retries until there is a response
	Sent int                                                       // numbered messages, or batches of keys
}

// Must sends a request and wants a status.
func (p *Driver) Must(status int, method, target, body string) testkit.Response {
	p.Helper()
	r := p.Do(method, target, []byte(body))
	if r.Status != status && (status != 201 || r.Status != 200) { // a try that lost its answer may have created it
		p.Fatalf("%s %s %.100s: %s", method, target, body, r.String())
	}
	return r
}

// Description is the part of a pipeline's description that tests look at.
type Description struct {
	State, Reason                string
	Lag, Rows, Steps, Late, Lost int
	StateBytes                   int `json:"state_bytes"`
	MemoryBytes                  int `json:"memory_bytes"`
}

// Describe asks the leader about a pipeline, which must not have failed, or have missed a message.
func (p *Driver) Describe(name string) (d Description) {
	p.Helper()
	r := p.Must(200, "GET", "/broker/pipelines/"+name+"?consistency=leader", "")
	if err := r.JSON(&d); err != nil || d.State == "failed" || d.Late+d.Lost > 0 {
		p.Fatalf("%s: %+v %v", name, d, err)
	}
	return d
}

// CaughtUp waits until a pipeline has read all of its input.
func (p *Driver) CaughtUp(name string) {
	p.Helper()
	testkit.Eventually(p.TB, name+" reads everything", func() bool { return p.Describe(name).Lag == 0 })
}

// Rows visits what a pipeline has written.
func (p *Driver) Rows(name string, visit func(row []byte)) {
	p.Helper()
	for offset := uint64(0); ; {
		target := fmt.Sprintf("/broker/consume/rows.%s/g/0?offset=%d&limit=1000&encoding=b64&consistency=leader",
			name, offset)
		r := p.Must(200, "GET", target, "")
		var page testkit.Page
		if err := r.JSON(&page); err != nil {
			p.Fatal(err)
		}
		for i := range page.Messages {
			visit(page.Messages[i].ValueB64)
		}
		offset = page.Next
		if !page.Truncated {
			return
		}
	}
}

// windowRow is a row of the windows, and an aggregate of a query.
type windowRow struct {
	Group struct{ K int }
	Start int `json:"window_start_ms"`
	Count int
	Sum   int `json:"sum_n"`
}

// Cell names a row of a window: its start in milliseconds, and its group.
type Cell struct{ Start, K int }

func (r *windowRow) cell() Cell { return Cell{r.Start, r.Group.K} }

// Counts are the rows of a pipeline that counts, which must all differ.
func (p *Driver) Counts(name string) map[Cell]int {
	p.Helper()
	counts := map[Cell]int{}
	p.Rows(name, func(row []byte) {
		var r windowRow
		if err := json.Unmarshal(row, &r); err != nil || counts[r.cell()] > 0 {
			p.Fatalf("%s is there twice, or %v", row, err)
		}
		counts[r.cell()] = r.Count
	})
	return counts
}

// CountByK creates the topic "in" and the pipeline "p", which counts its messages by window and by their member k.
func (p *Driver) CountByK(partitions int, window string) {
	p.Helper()
	p.Must(201, "POST", "/broker/topics", fmt.Sprintf(`{"name":"in","partitions":%d}`, partitions))
	p.Must(201, "POST", "/broker/pipelines", `{"name":"p","into":"rows.p","query":{"source":{"topic":"in"},"window":`+
		window+`,"aggregate":{"group_by":["k"],"measures":[{"op":"count"}]}}}`)
}

// ProduceKeys writes a message for each k below n, once, and waits until "p" has read them.
func (p *Driver) ProduceKeys(n, ts int) {
	p.Helper()
	var lines strings.Builder
	for k := range n {
		fmt.Fprintf(&lines, `{"k":%d,"ts":%d}`+"\n", k, ts)
	}
	p.Sent++
	target := fmt.Sprint("/broker/topics/in/produce-ndjson?partition=0&idempotency_key=", p.Sent)
	p.Must(200, "POST", target, lines.String())
	p.CaughtUp("p")
}

// WantCounts waits until "p" has written that many rows, each of which must have the count.
func (p *Driver) WantCounts(rows, count int) {
	p.Helper()
	testkit.Eventually(p.TB, "all rows", func() bool { return p.Describe("p").Rows >= rows })
	counts := p.Counts("p")
	for cell, n := range counts {
		if n != count || len(counts) != rows {
			p.Fatalf("%+v counts %d, want %d; %d rows, want %d", cell, n, count, len(counts), rows)
		}
	}
}
