package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
	"ayder/test/testkit/proc"
)

//go:embed queries.sql
var statements string

// server is an Ayder server that has the events.
type server struct {
	*proc.Server
	events []event
}

// envelope is a line of a produce request.
type envelope struct {
	Key    string `json:"key,omitempty"`
	TimeMs int64  `json:"ts_ms,omitempty"`
	Value  any    `json:"value"`
}

// with lends a new connection, since the server closes one that idles while Flink runs.
func (s *server) with(use func(*testkit.Client) error) error {
	c, err := testkit.Dial(s.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(c)
}

// load writes the events and the table of q13.
func (s *server) load(c *testkit.Client) error {
	err := fill(c, "nexmark", false, len(s.events), func(i int) envelope {
		return envelope{TimeMs: int64(s.events[i].at + arrivalDelayMs), Value: &s.events[i]}
	})
	return errors.Join(err, fill(c, "labels", true, labelCount, func(i int) envelope {
		return envelope{Key: strconv.Itoa(i), Value: row{"label": label(int64(i))}}
	}))
}

func createTopic(c *testkit.Client, name string, compact bool) error {
	settings := fmt.Appendf(nil, `{"name":%q,"partitions":1,"compact":%t}`, name, compact)
	return c.Call("POST", "/broker/topics", settings, nil)
}

func fill(c *testkit.Client, topic string, compact bool, count int, message func(i int) envelope) error {
	const batch = 500
	err := createTopic(c, topic, compact)
	for from := 0; from < count && err == nil; from += batch {
		var body bytes.Buffer
		lines := json.NewEncoder(&body)
		lines.SetEscapeHTML(false)
		for i := from; i < min(from+batch, count); i++ {
			if err := lines.Encode(message(i)); err != nil {
				return err
			}
		}
		err = c.Call("POST", "/broker/topics/"+topic+"/produce-ndjson?envelope=1&partition=0", body.Bytes(), nil)
	}
	return err
}

// expected leaves out the windows of the last events, which nothing closes.
func (s *server) expected(q query) expected {
	return expect(q, s.events, s.events[len(s.events)-1].at-latenessMs)
}

func (q query) statement() []byte {
	all := strings.Split(statements, ";\n")
	i := slices.IndexFunc(all, func(text string) bool { return strings.Contains(text, "PIPELINE "+q.name+" ") })
	return []byte(all[i])
}

// run creates a query's pipeline, and returns the cost until it has read every event and written its rows. Those
// are then in the topic of the query's name.
func (s *server) run(c *testkit.Client, q query, want expected) (cost, error) {
	m := startMeter(s.Pid(), procfs.RunTime)
	if err := c.Call("POST", "/broker/sql", q.statement(), nil); err != nil {
		return cost{}, err
	}
	stateBytes, err := awaitRows(c, q.name, want)
	if err != nil {
		return cost{}, err
	}
	spent, err := m.stop()
	spent.stateBytes = stateBytes
	return spent, errors.Join(err, c.Call("DELETE", "/broker/pipelines/"+q.name, nil, nil))
}

// quietPolls is how often a pipeline that updates a table must show no new step to be done. It writes its changes every
// 50 ms.
const quietPolls = 10

// awaitRows returns the most memory that the pipeline had meanwhile.
func awaitRows(c *testkit.Client, pipeline string, want expected) (stateBytes int64, _ error) {
	steps, quiet := 0, 0
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		var d pipetest.Description
		err := c.Call("GET", "/broker/pipelines/"+pipeline, nil, &d)
		stateBytes = max(stateBytes, int64(d.MemoryBytes))
		quiet++
		if d.Steps != steps {
			steps, quiet = d.Steps, 0
		}
		done := d.Rows >= want.count
		if want.isTable {
			done = quiet >= quietPolls
		}
		switch {
		case err != nil || (d.Lag == 0 && done):
			return stateBytes, err
		case d.State == "failed" || d.Late+d.Lost > 0 || time.Since(began) > testkit.HangGuard:
			return 0, fmt.Errorf("instead of %d rows: %+v", want.count, d)
		}
	}
}
