package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestPipelinesWriteTheRowsOfTheModels(t *testing.T) {
	testkit.Slow(t)
	s := &server{Server: proc.Run(t, proc.Options{}), events: generate(testkit.Random(t).Uint64(), 5000, 50)}
	for b := range bids(s.events) {
		b.Price = min(b.Price, 80_000_000) // for ties in q7
	}
	c := s.Connect(t)
	testkit.Must(t, s.load(c))
	for _, q := range queries {
		t.Run(q.name, func(t *testing.T) {
			want := s.expected(q)
			if want.count == 0 {
				t.Fatal("the model has no rows")
			}
			testkit.Must(t, createTopic(c, q.name, want.isTable))
			if want.isTable { // run goes by a pause in its steps, which a busy machine makes too
				testkit.Must(t, c.Call("POST", "/broker/sql", q.statement(), nil))
				testkit.Eventually(t, "the table is complete", func() bool { return want.check(c, q.name) == nil })
				return
			}
			_, err := s.run(c, q, want)
			testkit.Must(t, err)
			testkit.Must(t, want.check(c, q.name))
		})
	}
}

func TestWrongRowsAreFound(t *testing.T) {
	want := expect(query{model: func(_ []event, emit func(moment, row)) {
		emit(0, row{"n": int64(1000), "at": moment(1500)})
		emit(0, row{"n": thousandths(2500), "at": "x"})
	}}, nil, 0)
	const first, second = `{"at":"1970-01-01 00:00:01.5","n":1E+3}`, `{"n":2.50,"at":"x"}`
	c := proc.Run(t, proc.Options{}).Connect(t)
	for topic, rows := range map[string][]string{
		"right":    {second, first},
		"missing":  {first},
		"repeated": {first, first},
		"more":     {first, second, second},
		"number":   {first, `{"n":2.5001,"at":"x"}`},
		"time":     {second, `{"at":"1970-01-01 00:00:01.501","n":1000}`},
		"column":   {first, `{"n":2.5,"at":"x","other":null}`},
	} {
		testkit.Must(t, c.CreateTopic(topic, 1))
		_, err := c.ProduceLines(topic, 0, []byte(strings.Join(rows, "\n")))
		testkit.Must(t, err)
		if err := want.check(c, topic); (err == nil) != (topic == "right") {
			t.Errorf("%s: %v", topic, err)
		}
		if err := want.checkCount(c, topic); (err == nil) != (len(rows) == 2) {
			t.Errorf("the count of %s: %v", topic, err)
		}
	}
}

func TestOnlyTheLastRowsOfATableCount(t *testing.T) {
	want := expect(query{key: "id", model: func(_ []event, emit func(moment, row)) {
		emit(0, row{"id": int64(1), "n": int64(5), "rank_number": int64(1)})
		emit(0, row{"id": int64(1), "n": int64(4), "rank_number": int64(2)})
	}}, nil, 0)
	right := row{"id": 1, "top": []row{{"n": 5}, {"n": 4}}}
	swapped := row{"id": 1, "top": []row{{"n": 4}, {"n": 5}}}
	c := proc.Run(t, proc.Options{}).Connect(t)
	for topic, messages := range map[string][]envelope{
		"right":    {{Key: "1", Value: swapped}, {Key: "1", Value: right}},
		"replaced": {{Key: "1", Value: right}, {Key: "1", Value: swapped}},
		"repeated": {{Key: "1", Value: right}, {Key: "2", Value: right}},
	} {
		testkit.Must(t, fill(c, topic, true, len(messages), func(i int) envelope { return messages[i] }))
		if err := want.checkCount(c, topic); (err == nil) != (topic == "right") {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

func TestTableHasMediansAndLosses(t *testing.T) {
	rounds := func(seconds ...time.Duration) (costs []cost) {
		for _, s := range seconds {
			costs = append(costs, cost{s * time.Second, int64(s) << 20, 1 << 19})
		}
		return costs
	}
	c := &config{events: 800_000}
	all := []*outcome{
		{queries[0], 1234, rounds(9, 1, 1), rounds(8), rounds(4)},
		{queries[1], 5, rounds(4), rounds(2), rounds(1)},
	}
	text := c.table(all) + c.losses(all)
	for _, want := range []string{
		"| 1,234 | 800 k | 100 k | 8.0 | 200 k | 4.0 | 9 MiB | 0.5 MiB | 8 MiB |",
		"mean** | | 400 k | 200 k | 2.0 | 400 k | 1.0 |",
		"Flink is faster: q1.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestFlinkWritesTheSameRows(t *testing.T) {
	testkit.LongOnly(t)
	if _, err := exec.LookPath("mvn"); err != nil {
		t.Skip("needs Maven and a JDK")
	}
	var out strings.Builder
	page := filepath.Join(t.TempDir(), "page.md")
	args := []string{"-events=20000", "-rate=500", "-rounds=1", "-ayder=" + proc.Binary(t), "-page=" + page}
	testkit.Must(t, run(append(args, "-dir="+t.TempDir()), &out))
	text, err := os.ReadFile(page)
	if err != nil || strings.Count(string(text), " MiB |\n") != len(queries) || strings.Contains(string(text), "{") {
		t.Fatalf("%v\n%s\n%s", err, &out, text)
	}
}
