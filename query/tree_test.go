package query_test

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/query/sql"
)

// store has each message's time in its field at, and in order.
var store = topics{
	"orders": {
		`a={"id":1,"who":"ann","at":1000,"lines":[{"sku":"x","n":2},{"sku":"y","n":1}],"to":{"city":"Ulm","zip":1}}`,
		`a={"id":1,"who":"ann","at":1000,"lines":[{"sku":"x","n":2},{"sku":"y","n":1}],"to":{"city":"Ulm","zip":1}}`,
		`b={"id":2,"who":"bob","at":2000,"lines":[],"to":null}`,
		`c={"id":3,"who":"ann","at":12000,"lines":[{"sku":"x","n":5,"tags":["p","q"]}]}`,
		`d={"id":4,"who":"bob","at":12000}`,
	},
	"payments":  {`{"order":1,"at":1500,"sum":7}`, `{"order":3,"at":13000,"sum":9}`},
	"shipments": {`{"order":1,"at":4000}`},
	"products":  {`x={"name":"nail","parts":["head","tip"]}`},
	"visits": {
		`{"n":2,"at":"2024-03-10T09:00:00+01:00","zip":"9"}`, `{"n":1,"at":"2024-03-10T08:00:00Z","zip":"10"}`,
		`{"n":3,"at":"2024-03-10 08:00:01","zip":"10"}`,
	},
	"readings": {
		`{"at":1000,"all":[{"at":1000,"v":1},{"at":11000,"v":2}]}`, `{"at":2000,"all":[{"at":2000,"v":3}]}`,
	},
}

func (all topics) program(statement string) (*query.Program, []*query.LookupTable, error) {
	s, err := sql.Parse(statement, nil, 0)
	if err != nil {
		return nil, nil, err
	}
	p, err := s.Select.Compile(slices.Repeat([]query.Format{query.JSONFormat()}, len(s.Select.Tables())))
	if err != nil {
		return nil, nil, err
	}
	tables := p.NewTables()
	for i, table := range tables {
		all.open(table, p.Tables()[len(p.Streams())+i].Topic)
	}
	return p, tables, nil
}

// withHeaders gives each message of a topic two.
func (all topics) withHeaders(topic string) iter.Seq[*query.Message] {
	return func(yield func(*query.Message) bool) {
		for m := range all.messages(topic) {
			m.Headers = []query.Header{
				{Name: []byte("Trace"), Value: fmt.Appendf(nil, "t%d", m.Offset)},
				{Name: []byte("raw"), Value: []byte{0xff}},
			}
			if !yield(m) {
				return
			}
		}
	}
}

// queried returns the rows of a query and its warnings, or its error.
func (all topics) queried(statement string, l query.Limits) (rows, warnings []string, err error) {
	p, tables, err := all.program(statement)
	if err != nil {
		return nil, nil, err
	}
	var streams []iter.Seq[*query.Message]
	for _, t := range p.Streams() {
		streams = append(streams, all.withHeaders(t.Topic))
	}
	found, err := p.Run(l, tables, streams...)
	if err != nil {
		return nil, nil, err
	}
	if found.Truncated {
		return nil, nil, fmt.Errorf("truncated by %s", found.TruncatedBy)
	}
	for row := range found.All() {
		rows = append(rows, string(row))
	}
	return rows, found.Warnings, nil
}

// piped is a pipeline that pauses before each row, and is saved and loaded, adopted or shrunk after each message.
type piped struct {
	t         *testing.T
	all       topics
	statement string
	op        query.Operator
	steps     int

	rows          []string
	table         map[string]string // by key
	updateEvery   int               // messages, if it writes a live table
	late, skipped int
	paused        bool
}

func (all topics) pipe(t *testing.T, options, statement string) (*piped, error) {
	p := &piped{t: t, all: all, statement: "CREATE PIPELINE p INTO out " + options + " AS " + statement}
	p.table, p.updateEvery = map[string]string{}, 2
	var err error
	p.op, err = p.fresh()
	return p, err
}

func (p *piped) fresh() (query.Operator, error) {
	program, tables, err := p.all.program(p.statement)
	if err != nil {
		return nil, err
	}
	op, err := program.Operator(tables)
	if err != nil {
		return nil, err
	}
	if w := query.AsWindowed(op); w != nil {
		w.Upgrade()
	}
	op.(query.Flusher).PauseWhen(func() bool { return p.paused })
	return op, nil
}

func (p *piped) emit(row query.Row) {
	p.paused = true
	switch {
	case row.Lost != nil:
		p.skipped++
	case row.Tombstone:
		p.rows = append(p.rows, "delete "+string(row.Key))
		delete(p.table, string(row.Key))
	default:
		p.rows = append(p.rows, string(row.JSON))
		p.table[string(row.Key)] = string(row.JSON)
	}
}

func (p *piped) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s: %v", p.statement, err)
	}
}

func (p *piped) flush() {
	for f := p.op.(query.Flusher); f.Pending(); {
		p.paused = false
		p.must(f.Flush(p.emit))
	}
	p.paused = false
}

func (p *piped) push(source int, m *query.Message) {
	p.must(p.op.Push(source, m, p.emit))
	if late, why := p.op.Dropped(); late {
		p.late++
	} else if why != nil {
		p.skipped++
	}
	p.flush()
	p.restart()
	if p.steps%p.updateEvery == 0 {
		p.update()
	}
}

func (p *piped) update() {
	for u := query.AsUpdater(p.op); u != nil && u.Changed(); p.paused = false {
		u.UpdateNext(p.emit)
	}
}

func (p *piped) restart() {
	next, err := p.fresh()
	p.must(err)
	p.steps++
	switch p.steps % 3 {
	case 0:
		p.op.Shrink()
		return
	case 1:
		p.must(next.CanAdopt(p.op))
		next.Adopt(p.op)
	default:
		save, size := p.op.Save(), 0
		for last := false; !last; {
			var piece []byte
			piece, last = save(nil, 1)
			size += len(piece)
			loaded, err := next.Load(piece)
			p.must(err)
			if loaded != last {
				p.t.Fatalf("%s: the last piece is %t, and loading says %t", p.statement, last, loaded)
			}
		}
		if size > p.op.StateBytes() {
			p.t.Fatalf("%s: saved %d bytes, and counted %d", p.statement, size, p.op.StateBytes())
		}
	}
	p.op = next
}

// feed gives the pipeline all messages by their event times, and lets time pass until it has no more rows.
func (p *piped) feed() {
	type placed struct {
		query.Message
		source int
		ms     int64
	}
	var messages []placed
	program, _, _ := p.all.program(p.statement)
	for source, t := range program.Streams() {
		for m := range p.all.withHeaders(t.Topic) {
			ms := int64(m.TimeMs)
			if w := query.AsWindowed(p.op); w != nil && w.Clock(source) != nil {
				ms, _ = w.Clock(source)(m)
			}
			messages = append(messages, placed{*m, source, ms})
		}
	}
	slices.SortStableFunc(messages, func(a, b placed) int { return cmp.Compare(a.ms, b.ms) })
	for _, m := range messages {
		p.push(m.source, &m.Message)
	}
	p.drain(len(program.Streams()))
	p.update()
}

func (p *piped) drain(sources int) {
	for turns := 0; query.AsWindowed(p.op) != nil; turns++ {
		ms, due := query.AsWindowed(p.op).NextDue(0)
		if !due {
			return
		} else if turns > 1000 {
			p.t.Fatalf("%s: time stands still at %d", p.statement, ms)
		}
		for source := range sources {
			p.must(query.AsWindowed(p.op).Advance(source, ms, p.emit))
			p.flush()
		}
		p.restart()
	}
}

// outcomeOfBlocks has the lines that testdata/blocks.txt describes.
func outcomeOfBlocks(t *testing.T, statement string) (lines []string) {
	rows, warnings, err := store.queried(statement, query.Limits{})
	if err != nil {
		return []string{"error: " + err.Error()}
	}
	for _, w := range warnings {
		lines = append(lines, "warning: "+w)
	}
	p, err := store.pipe(t, "", statement)
	if err != nil {
		text := err.Error()
		if e, ok := err.(*sql.Error); ok {
			text = e.Message
		}
		return slices.Concat(rows, lines, []string{"no pipeline: " + text})
	}
	p.feed()
	if query.AsUpdater(p.op) != nil {
		p.rows = slices.Collect(maps.Values(p.table))
	}
	if !slices.Equal(slices.Sorted(slices.Values(rows)), slices.Sorted(slices.Values(p.rows))) || p.late > 0 {
		t.Errorf("%s\nthe query gives %q\nthe pipeline    %q, and %d are late", statement, rows, p.rows, p.late)
	}
	return append(rows, lines...)
}

func TestStatementsOfSeveralBlocks(t *testing.T) {
	text, err := os.ReadFile("testdata/blocks.txt")
	if err != nil {
		t.Fatal(err)
	}
	for c := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		statement, want, _ := strings.Cut(c, "\n==>")
		if strings.HasPrefix(c, "#") {
			if os.Getenv("DUMP") != "" {
				fmt.Printf("%s\n\n", c)
			}
			continue
		}
		got := strings.Join(outcomeOfBlocks(t, statement), "\n")
		if os.Getenv("DUMP") != "" {
			fmt.Printf("%s\n==>\n%s\n\n", statement, got)
		} else if got != strings.TrimSpace(want) {
			t.Errorf("%s\ngot\n%s\nwant%s", statement, got, want)
		}
	}
}
