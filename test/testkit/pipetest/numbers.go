package pipetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"ayder/test/testkit"
)

const (
	batchMessages = 500   // messages in a request
	stepMs        = 10    // of event time between two messages
	endMs         = 1e12  // event time of the message that closes all windows
	latenessMs    = 60000 // allowed_lateness_ms
)

var pipelines = map[string]string{
	"sevenths": `"query":{"source":{"topic":"in"},"filter":[{"field":"n","op":"ge","value":0},` +
		`{"field":"s","op":"eq","value":0}],"transform":{"left_fields":["n"]}}`,
	"windows": fmt.Sprintf(`"query":{"source":{"topic":"in"},`+
		`"window":{"size_ms":1000,"ts_field":"ts","allowed_lateness_ms":%d},`+
		`"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"sum","field":"n"}]}}`, latenessMs),
	"pairs": fmt.Sprintf(`"join":{"left":{"topic":"in"},"right":{"topic":"pays"},`+
		`"on":{"left_key":"n","right_key":"n"},`+
		`"window":{"size_ms":5000,"ts_field":"ts","allowed_lateness_ms":%d},`+
		`"emit":{"left_fields":["n"],"right_fields":["n"]}}`, latenessMs),
}

// Numbers creates a topic for numbered messages over four partitions, a second one for every third number, and three
// pipelines: the filter "sevenths", the aggregate "windows" and the join "pairs".
func Numbers(tb testing.TB, do func(method, target string, body []byte) testkit.Response) *Driver {
	p := &Driver{TB: tb, Do: do}
	p.Must(201, "POST", "/broker/topics", `{"name":"in","partitions":4}`)
	p.Must(201, "POST", "/broker/topics", `{"name":"pays","partitions":1}`)
	for name, what := range pipelines {
		p.Must(201, "POST", "/broker/pipelines", fmt.Sprintf(`{"name":%q,%s,"into":%q}`, name, what, "rows."+name))
	}
	return p
}

// Produce puts the next batch in, once, however often it has to be tried.
func (p *Driver) Produce() {
	p.Helper()
	var in, pays bytes.Buffer
	for n := p.Sent; n < p.Sent+batchMessages; n++ {
		fmt.Fprintf(&in, `{"n":%d,"k":%d,"s":%d,"ts":%d}`+"\n", n, n%5, n%7, n*stepMs)
		if n%3 == 0 {
			fmt.Fprintf(&pays, `{"n":%d,"ts":%d}`+"\n", n, n*stepMs+3)
		}
	}
	target := fmt.Sprintf("/broker/topics/in/produce-ndjson?partition=%d&idempotency_key=%d",
		p.Sent/batchMessages%4, p.Sent)
	p.Must(200, "POST", target, in.String())
	p.Must(200, "POST", fmt.Sprintf("/broker/topics/pays/produce-ndjson?partition=0&idempotency_key=%d", p.Sent),
		pays.String())
	p.Sent += batchMessages
}

// Finish closes all windows and waits until everything was read.
func (p *Driver) Finish() {
	p.Helper()
	for _, topic := range []string{"in", "pays"} {
		p.Must(200, "POST", "/broker/topics/"+topic+"/produce?partition=0&idempotency_key=end",
			fmt.Sprintf(`{"n":-1,"ts":%d}`, int64(endMs)))
	}
	for name := range pipelines {
		testkit.Eventually(p.TB, name+" reads everything", func() bool {
			d := p.Describe(name)
			return d.State == "running" && d.Lag == 0
		})
	}
}

// Check compares all rows with what has to be there.
func (p *Driver) Check() {
	p.Helper()
	seen := make([]int, p.Sent)
	p.Rows("sevenths", func(row []byte) { seen[p.number(row)]++ })
	for n, times := range seen {
		if want := (n%7 + 6) / 7; times != 1-want {
			p.Fatalf("sevenths: %d is there %d times", n, times)
		}
	}
	clear(seen)
	p.Rows("pairs", func(row []byte) {
		var r struct{ Left, Right struct{ N int } }
		if err := json.Unmarshal(row, &r); err != nil || r.Left != r.Right {
			p.Fatalf("pairs: %s %v", row, err)
		}
		if r.Left.N >= 0 {
			seen[r.Left.N]++
		}
	})
	for n, times := range seen {
		if want := n%3 == 0; times > 1 || want != (times == 1) {
			p.Fatalf("pairs: %d is there %d times", n, times)
		}
	}
	p.checkWindows()
}

// number is a row's n.
func (p *Driver) number(row []byte) int {
	var r struct{ N int }
	if err := json.Unmarshal(row, &r); err != nil || r.N < 0 || r.N >= p.Sent {
		p.Fatalf("row %s of %d: %v", row, p.Sent, err)
	}
	return r.N
}

// checkWindows compares windows with what a query finds, and with what is known of them.
func (p *Driver) checkWindows() {
	p.Helper()
	got, want := map[Cell]windowRow{}, map[Cell]windowRow{}
	p.Rows("windows", func(row []byte) {
		var r windowRow
		if err := json.Unmarshal(row, &r); err != nil {
			p.Fatalf("windows: %s %v", row, err)
		}
		if _, twice := got[r.cell()]; twice {
			p.Fatalf("windows: twice: %s", row)
		}
		got[r.cell()] = r
	})
	for n := range p.Sent {
		at := Cell{n * stepMs / 1000 * 1000, n % 5}
		r := want[at]
		r.Group.K = at.K
		r.Start = at.Start
		r.Count++
		r.Sum += n
		want[at] = r
	}
	p.sameWindows("the numbers", got, want)
	if p.Sent >= 100_000 { // more than a query looks at
		return
	}
	var found struct{ Aggregates []windowRow }
	q := `{"source":{"topic":"in","limit":100000},"filter":[{"field":"n","op":"ge","value":0}],` +
		`"window":{"size_ms":1000,"ts_field":"ts"},` +
		`"aggregate":{"group_by":["k"],"measures":[{"op":"count"},{"op":"sum","field":"n"}]}}`
	if err := json.Unmarshal(p.Must(200, "POST", "/broker/query", q).Body, &found); err != nil {
		p.Fatal(err)
	}
	clear(want)
	for _, r := range found.Aggregates {
		want[r.cell()] = r
	}
	p.sameWindows("the query", got, want)
}

func (p *Driver) sameWindows(whose string, got, want map[Cell]windowRow) {
	p.Helper()
	for at, r := range want {
		if got[at] != r {
			p.Fatalf("window %+v is %+v, by %s %+v", at, got[at], whose, r)
		}
	}
	if len(got) != len(want) {
		p.Fatalf("%d windows, by %s %d", len(got), whose, len(want))
	}
}
