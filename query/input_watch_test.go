package query_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"ayder/internal/codec"
	"ayder/query"
)

// watched is a pipeline that is restarted, with its watch, whenever it has been given some messages.
type watched struct {
	t     *testing.T
	all   topics
	text  string
	watch query.InputWatch
}

// send pushes n messages, and returns the changes that are reported then.
func (w *watched) send(n int, message func(i int) string) string {
	op := w.all.operator(w.t, w.text)
	w.watch.Follow(op)
	for i := range n {
		if err := op.Push(0, &query.Message{Value: []byte(message(i))}, func(query.Row) {}); err != nil {
			w.t.Fatal(err)
		}
	}
	changes := w.watch.Report().Changes
	state := codec.NewReader(w.watch.AppendState(nil))
	w.watch = query.InputWatch{}
	w.watch.ReadState(&state)
	if !state.Done() {
		w.t.Fatal("the state cannot be read")
	}
	return strings.Join(changes, "; ")
}

// inTurn gives the messages in turn.
func inTurn(messages ...string) func(int) string {
	return func(i int) string { return messages[i%len(messages)] }
}

func TestAPipelineReportsChangesOfItsInputByOneRule(t *testing.T) {
	type phase struct {
		n        int
		messages string // in turn, between spaces
		want     string
	}
	const (
		alert   = "SELECT * FROM t WHERE v > 80"
		gone    = "the field v was a number, and is now missing or null"
		retyped = "the field v was a number, and is now text"
		lookup  = "SELECT l.name FROM t JOIN TABLE l ON l._key = v"
		good    = `{"v":1}`
	)
	for name, c := range map[string]struct {
		text   string
		phases []phase
	}{
		"renamed, and back": {alert, []phase{
			{100, good, ""},
			{19, `{"w":1}`, ""},
			{1, `{"w":1}`, gone},
			{5080, `{}`, gone},
			{99, good, gone},
			{1, good, ""},
			{900, good, ""},
			{20, `{"v":null}`, gone},
		}},
		"across two hundreds": {alert, []phase{{190, good, ""}, {29, `{}`, ""}, {1, `{}`, gone}}},
		"by one producer of 4": {alert, []phase{
			{100, good, ""}, {100, `{"v":1} {"v":1.5} {"v":2} {"v":"1"}`, retyped},
		}},
		"though it is usable":  {"SELECT v FROM t", []phase{{100, good, ""}, {20, `{"v":"1"}`, retyped}}},
		"after a few odd ones": {alert, []phase{{2, `{"v":"N/A"}`, ""}, {98, good, ""}, {20, `{}`, gone}}},
		"added later":          {alert, []phase{{100, `{}`, ""}, {1000, good, ""}, {20, `{}`, gone}}},
		"optional":             {alert, []phase{{5000, good + ` {}`, ""}, {5000, `{}`, ""}}},
		"optional, in runs":    {alert, []phase{{100, `{}`, ""}, {900, good, ""}, {500, `{}`, ""}}},
		"among other events": {"SELECT v FROM t WHERE k = 1", []phase{
			{200, `{"k":1,"v":1} {"k":2}`, ""}, {500, `{"k":2}`, ""}, {40, `{"k":1} {"k":2}`, gone},
		}},
		"among bursts of other events": {"SELECT v FROM t WHERE v > 80 AND k = 1", []phase{
			{200, `{"k":1,"v":1}`, ""}, {500, `{"k":2}`, ""}, {20, `{"k":1}`, gone},
		}},
		"in a filter, among other events": {"SELECT v FROM t WHERE k = 1 AND v > 80", []phase{
			{200, `{"k":1,"v":1} {"k":2}`, ""}, {40, `{"k":1} {"k":2}`, gone},
		}},
		"Debezium's deletes": {`SELECT count(l.name) FROM t JOIN TABLE l ON l._key = after.v WHERE op <> 'd'
			GROUP BY TUMBLE(after.ts, '1s')`, []phase{
			{200, `{"op":"c","after":{"v":1,"ts":1}}`, ""}, {200, `{"op":"d","after":null}`, ""},
		}},
		"in a join, among bursts": {`SELECT a.v FROM t a JOIN t b ON a.v = b.v AND a.k = 1
			AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1s'`, []phase{
			{200, `{"k":1,"v":1,"ts":1}`, ""},
			{200, `{"k":2}`, ""},
			{20, `{"k":1,"ts":1}`, "the field a.v was a number, and is now missing or null"},
		}},
		"on a slow topic": {alert, []phase{
			{20, good, ""},
			{19, `{"w":1}`, ""},
			{1, `{"w":1}`, gone},
			{500, `{}`, gone},
			{1, good, ""},
			{500, `{}`, ""},
		}},
		"at the end of the first hundred": {"SELECT v FROM t", []phase{
			{90, good, ""}, {19, `{}`, ""}, {1, `{}`, gone}, {2000, `{}`, gone},
		}},
		"mended": {alert, []phase{
			{300, `{"v":"1"}`, "v has many unusable values, which count as null"}, {1100, good, ""}, {20, `{}`, gone},
		}},
		"optional from early on": {alert, []phase{{19, good, ""}, {500, `{}`, ""}}},
		"a list of exceptions": {"SELECT v FROM t LEFT JOIN TABLE l ON l._key = v WHERE l._key IS NULL", []phase{
			{500, `{"v":2}`, ""},
		}},
		"never usable": {"SELECT v + 1 FROM t WHERE k = 1", []phase{
			{200, `{"k":1,"v":"1"}` + strings.Repeat(` {"k":2}`, 9), "v has many unusable values, which count as null"},
			{180, `{"k":1,"v":1}`, ""},
		}},
		"a lookup's keys": {lookup, []phase{
			{100, good, ""}, {20, `{"v":2}`, "the lookup in l found its rows, and now misses many"}, {180, good, ""},
		}},
		"a lookup without a match": {lookup, []phase{
			{19, `{"v":2}`, ""},
			{1, `{"v":3}`, "the lookup in l has never matched: the table has keys such as '1', " +
				"and it has looked for '3'"},
			{1, good, ""},
			{500, `{"v":2}`, ""},
		}},
		"a lookup that cannot match": {"SELECT l.name FROM t JOIN TABLE l ON l._key.id = v", []phase{
			{1, good, `the lookup in l has never matched: the table has keys such as '1', and it has looked for ` +
				`'{"id":1}'; compare l._key with one value`},
			{0, good, "the lookup in l has never matched: the table has keys such as '1'"},
		}},
		"a lookup's column": {lookup, []phase{
			{100, good, ""}, {20, `{"v":9}`, "the field l.name was text, and is now missing or null"},
		}},
	} {
		w := watched{t: t, all: topics{"l": {`1={"name":"one"}`, `9={"title":"nine"}`}}, text: c.text}
		for i, p := range c.phases {
			if got := w.send(p.n, inTurn(strings.Fields(p.messages)...)); got != p.want {
				t.Errorf("%s, phase %d: got %q, want %q", name, i, got, p.want)
			}
		}
	}
}

func TestAFieldThatIsMissingAtRandomIsNoChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, percent := range []int{1, 3, 5, 10, 20, 50, 99} {
		w, missing := watched{t: t, text: "SELECT v FROM t"}, 0
		for range 200 {
			got := w.send(100, func(int) string {
				if rng.IntN(100) >= percent {
					return `{"v":1}`
				}
				missing++
				return "{}"
			})
			if got != "" {
				t.Fatalf("%d%%: %s", percent, got)
			}
		}
		w.watch.Follow(w.all.operator(t, w.text))
		if got := fmt.Sprint(w.watch.Report().Missing); got != fmt.Sprintf("map[v:%d]", missing) {
			t.Errorf("%d%%: %s, want %d", percent, got, missing)
		}
	}
}

func FuzzInputWatchState(f *testing.F) {
	w := watched{all: topics{"l": {`1={}`}}, text: "SELECT v + 1 FROM t JOIN TABLE l ON l._key = v"}
	f.Add([]byte{0, 1, 1, 1, 0xe4, 0xa2, 1, 5, 3, 1, 0, 0, 1, 1, 0, 1, 'v', 1, 1, 0})
	f.Fuzz(func(t *testing.T, state []byte) {
		w.t = t
		w.watch = query.InputWatch{}
		w.watch.ReadState(new(codec.NewReader(state)))
		w.send(150, inTurn(`{"v":1}`, `{"v":"x"}`))
	})
}

func TestAWatchDoesNotDependOnWhenItIsAsked(t *testing.T) {
	const text = "SELECT a + 1, b, c, l.name FROM t LEFT JOIN TABLE l ON l._key = v WHERE k = 1 AND w > 0"
	all := topics{"l": {`1={"name":"one"}`, `2={}`}}
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var often, once query.InputWatch
		ops := []query.Operator{all.operator(t, text), all.operator(t, text)}
		often.Follow(ops[0])
		once.Follow(ops[1])
		fields := []string{`"a":1`, `"b":1`, `"c":1`, `"k":1`, `"v":1`, `"w":1`}
		for range 40 {
			m := &query.Message{Value: []byte("{" + strings.Join(fields, ",") + "}")}
			for range 1 + rng.IntN(1<<rng.IntN(9)) {
				for _, op := range ops {
					if err := op.Push(0, m, func(query.Row) {}); err != nil {
						t.Fatal(err)
					}
				}
				often.Report()
			}
			i := rng.IntN(len(fields))
			fields[i] = fields[i][:4] + []string{`1`, `1`, `1`, `2`, `0`, `null`, `"x"`}[rng.IntN(7)]
		}
		if got, want := once.AppendState(nil), often.AppendState(nil); string(got) != string(want) {
			t.Errorf("seed %d: %x, want %x", seed, got, want)
		}
	}
}
