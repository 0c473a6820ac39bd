package pipetest

import (
	"encoding/json"

	"ayder/test/testkit"
)

// Post sends requests, which must succeed.
func (p *Driver) Post(requests ...Request) {
	p.Helper()
	for _, q := range requests {
		if r := p.Do("POST", q.Target, []byte(q.Body)); r.Status/100 != 2 {
			p.Fatalf("POST %s %.100s: %s", q.Target, q.Body, &r)
		}
	}
}

// Begin creates a stream's topics, and a pipeline that has the stream's name.
func (p *Driver) Begin(s *Stream) {
	p.Helper()
	p.Post(s.Topics()...)
	p.Post(s.Pipeline(s.Topic))
}

// Feed produces the next messages of a stream.
func (p *Driver) Feed(s *Stream, messages int) {
	p.Helper()
	for end := s.Sent + messages; s.Sent < end; {
		p.Post(s.Next(end - s.Sent)...)
	}
}

// Await polls a pipeline until ok. A large state may take long, so the wait begins anew with every step.
func (p *Driver) Await(name, what string, ok func(Description) bool) (d Description) {
	p.Helper()
	for done := false; !done; {
		steps := d.Steps
		moved := testkit.Within(testkit.HangGuard, func() bool {
			d = p.Describe(name)
			done = ok(d)
			return done || d.Steps != steps
		})
		if !moved {
			p.Fatalf("waited %v in vain until %s %s: %+v", testkit.HangGuard, name, what, d)
		}
	}
	return d
}

// Settled waits until a pipeline runs and has read all of its input.
func (p *Driver) Settled(name string) Description {
	p.Helper()
	return p.Await(name, "has read everything", func(d Description) bool {
		return d.State == "running" && d.Lag == 0
	})
}

// Verify waits for all rows that a pipeline makes of a stream that has ended, and wants each exactly once.
func (p *Driver) Verify(name string, s *Stream) {
	p.Helper()
	p.AwaitRows(name, s)
	if s.Kind == Join {
		p.verifyPairs(name, s)
		return
	}
	want := s.windows()
	p.Rows(name, func(row []byte) {
		var r struct {
			windowRow
			End int `json:"window_end_ms"`
		}
		err := json.Unmarshal(row, &r)
		if err != nil || r.Count == 0 || want[r.cell()] != (window{r.End, r.Count, r.Sum}) {
			p.Fatalf("%s: the row %s is there twice, or should be %+v; %v", name, row, want[r.cell()], err)
		}
		delete(want, r.cell())
	})
	if len(want) > 0 {
		p.Fatalf("%s: %d rows are missing", name, len(want))
	}
}

// AwaitRows waits until a pipeline has written as many rows as a stream that has ended must give.
func (p *Driver) AwaitRows(name string, s *Stream) {
	p.Helper()
	rows := s.Sent
	if s.Kind != Join {
		rows = len(s.windows())
	}
	d := p.Await(name, "has all its rows", func(d Description) bool { return d.Rows >= rows && d.Lag == 0 })
	if d.Rows != rows {
		p.Fatalf("%s: want %d rows: %+v", name, rows, d)
	}
}

func (p *Driver) verifyPairs(name string, s *Stream) {
	p.Helper()
	seen, count := make([]bool, s.Sent), 0
	var pad []byte
	p.Rows(name, func(row []byte) {
		var r struct {
			Left struct {
				N   int
				Pad string
			}
			Right *struct{ N int }
		}
		err := json.Unmarshal(row, &r)
		n := r.Left.N
		if err != nil || n < 0 || n >= s.Sent || seen[n] {
			p.Fatalf("%s: the row %.200s is there twice, or of no message; %v", name, row, err)
		}
		pad = s.appendPad(pad[:0], n)
		paired := r.Right != nil
		if r.Left.Pad != string(pad) || paired != (n%partnerEvery == 0) || (paired && r.Right.N != n) {
			p.Fatalf("%s: wrong row %s", name, row)
		}
		seen[n] = true
		count++
	})
	if count != s.Sent {
		p.Fatalf("%s: %d rows, want %d", name, count, s.Sent)
	}
}

// window is what the model knows of a row.
type window struct{ EndMs, Count, Sum int }

// windows is the model: it puts each message into its windows.
func (s *Stream) windows() map[Cell]window {
	all := map[Cell]window{}
	sessions := make([]Cell, s.Keys) // the latest of each key
	for n := range s.Sent {
		k, ms := n%s.Keys, s.timeMs(n)
		add := func(startMs, endMs int) {
			w := all[Cell{startMs, k}]
			all[Cell{startMs, k}] = window{endMs, w.Count + 1, w.Sum + n}
		}
		switch {
		case s.Kind == Tumbling:
			add(ms-ms%tumblingMs, ms-ms%tumblingMs+tumblingMs)
		case s.Kind == Hopping:
			for start := ms - ms%advanceMs; start+hoppingMs > ms; start -= advanceMs {
				add(start, start+hoppingMs)
			}
		case s.phase(n) != 0:
			if all[sessions[k]].EndMs < ms {
				sessions[k] = Cell{ms, k}
			}
			add(sessions[k].Start, ms+gapMs)
		}
	}
	return all
}
