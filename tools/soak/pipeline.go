package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// pipelineClient runs a pipeline that copies one person's messages from one topic to another. It owns both, so it can
// predict the rows: exactly one per matching message. It also joins the first topic with itself, where each message has
// one partner.
type pipelineClient struct {
	*client
	life int   // of the topics, which are made anew
	who  int   // whom the pipeline is for
	want []int // numbers that its rows have to have, in order
	n    int   // messages
}

func newPipelineClient(c *client) workload { return &pipelineClient{client: c} }

func (p *pipelineClient) nameFor(what string) string {
	return fmt.Sprintf("%s.%s%d", p.name, what, p.life)
}

func (p *pipelineClient) step() error {
	switch {
	case p.n == 0:
		return p.begin()
	case p.oneIn(20):
		return p.join()
	case p.n > pipeMessagesMax:
		if err := p.audit(); err != nil {
			return err
		}
		return p.end()
	}
	return p.produce(1 + p.random.IntN(50))
}

func (p *pipelineClient) begin() error {
	for _, what := range []string{"from", "into"} {
		if _, err := p.do(post("/broker/topics", `{"name":%q,"partitions":1}`, p.nameFor(what)), 201); err != nil {
			return err
		}
	}
	p.who, p.want = p.random.IntN(len(people)), nil
	_, err := p.do(post("/broker/pipelines",
		`{"name":%q,"into":%q,"query":{"source":{"topic":%q},"filter":[{"field":"who","op":"eq","value":%q}],`+
			`"transform":{"left_fields":["n"]}}}`,
		p.nameFor("pipe"), p.nameFor("into"), p.nameFor("from"), people[p.who]), 201)
	if err != nil {
		return err
	}
	return p.produce(1)
}

func (p *pipelineClient) produce(lines int) error {
	var body strings.Builder
	for range lines {
		p.n++
		who := p.random.IntN(len(people))
		if who == p.who {
			p.want = append(p.want, p.n)
		}
		fmt.Fprintf(&body, `{"n":%d,"who":%q}`+"\n", p.n, people[who])
	}
	_, err := p.do(post("/broker/topics/"+p.nameFor("from")+"/produce-ndjson?ts_ms=1", "%s", body.String()), 200)
	return err
}

// audit waits until the pipeline has come to the end, and reads its rows.
func (p *pipelineClient) audit() error {
	if p.n == 0 {
		return nil
	}
	var now struct {
		State, Reason string
		Lag, Rows     int
	}
	var err error
	done := func() bool { return now.Lag == 0 && now.Rows == len(p.want) }
	testkit.Within(busyWait, func() bool {
		err = p.json(get("/broker/pipelines/%s", p.nameFor("pipe")), &now)
		return err != nil || done() || now.State == "failed"
	})
	if err != nil || !done() {
		return cmp.Or(err, fmt.Errorf("%s has to write %d rows: %+v", p.nameFor("pipe"), len(p.want), now))
	}
	for next := 0; next < len(p.want); {
		page, err := p.page(get("/broker/consume/%s/p/0?encoding=b64&limit=1000&offset=%d", p.nameFor("into"), next))
		if err != nil {
			return err
		}
		if page.Count == 0 {
			return fmt.Errorf("%s ends at row %d of %d", p.nameFor("into"), next, len(p.want))
		}
		for _, m := range page.Messages {
			var row struct{ N int }
			if err := json.Unmarshal(m.ValueB64, &row); err != nil || next >= len(p.want) || row.N != p.want[next] {
				return fmt.Errorf("%s, row %d: %.100s, not %v",
					p.nameFor("into"), next, m.ValueB64, p.want[next:min(next+1, len(p.want))])
			}
			next++
		}
	}
	return nil
}

func (p *pipelineClient) end() error {
	for _, what := range []string{
		"/broker/pipelines/" + p.nameFor("pipe"), "/broker/topics/" + p.nameFor("from"),
		"/broker/topics/" + p.nameFor("into"),
	} {
		if _, err := p.do(remove(what), 200); err != nil {
			return err
		}
	}
	p.life++
	p.n = 0
	return nil
}

// join pairs the topic with itself: each message with itself, and with nothing else.
func (p *pipelineClient) join() error {
	var got struct {
		Rows      []struct{ Left, Right struct{ N int } }
		Truncated bool
	}
	side := fmt.Sprintf(`{"topic":%q,"limit":100000}`, p.nameFor("from"))
	err := p.result(post("/broker/join",
		`{"left":%s,"right":%s,"on":{"left_key":"n","right_key":"n"},"emit":{"max_rows":100000}}`, side, side), &got)
	if err != nil {
		return err
	}
	seen := map[int]bool{}
	for _, r := range got.Rows {
		if r.Left != r.Right || seen[r.Left.N] {
			return fmt.Errorf("%s joined with itself has the row %+v", p.nameFor("from"), r)
		}
		seen[r.Left.N] = true
	}
	if len(seen) != p.n || got.Truncated {
		return fmt.Errorf("%s joined with itself has %d rows, not %d", p.nameFor("from"), len(seen), p.n)
	}
	return nil
}
