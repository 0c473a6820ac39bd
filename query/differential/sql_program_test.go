//go:build linux && !race

package differential

// Running a statement in package query, as a query and as a pipeline's operator.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"

	"ayder/query"
	"ayder/query/querytest"
	"ayder/query/sql"
)

// program is a statement with its lookup tables filled.
type program struct {
	*query.Program
	plan    *query.Select
	streams []*query.Table
	tables  []*query.LookupTable
	data    *dataset
}

func (d *dataset) compile(text string, params []json.RawMessage) (*program, error) {
	parsed, err := sql.Parse(text, params, 0)
	if err != nil {
		return nil, err
	}
	p := &program{plan: parsed.Select, streams: parsed.Select.Streams(), data: d}
	formats := slices.Repeat([]query.Format{query.JSONFormat()}, len(p.plan.Tables()))
	if p.Program, err = p.plan.Compile(formats); err != nil {
		return nil, err
	}
	p.tables = p.NewTables()
	for i, table := range p.tables {
		rows := messages(d.messagesOf(&p.plan.Tables()[len(p.streams)+i].Source))
		table.Open(querytest.NewTable(nil, query.JSONFormat(), rows), 0)
	}
	return p, nil
}

// isRead applies a source's range as the server does, so that rows are missing if a condition has narrowed it too much.
func (r *record) isRead(s *query.Source) bool {
	return r.isIn(cmp.Or(s.Topic, s.Pattern)) &&
		(s.Partition == nil || r.Partition == *s.Partition) && r.Offset >= s.LeastOffset &&
		(s.Offset == nil || r.Offset >= *s.Offset) && (s.ToOffset == nil || r.Offset < *s.ToOffset) &&
		(s.FromTsMs == nil || r.TimeMs >= *s.FromTsMs) && (s.ToTsMs == nil || r.TimeMs < *s.ToTsMs)
}

func (d *dataset) messagesOf(s *query.Source) (all []query.Message) {
	for _, r := range d.records {
		if r.isRead(s) {
			all = append(all, r.Message)
		}
	}
	return all
}

// query returns the rows as JSON too.
func (d *dataset) query(text string, params []json.RawMessage) (lines []string, rows *query.Rows, err error) {
	p, err := d.compile(text, params)
	if err != nil {
		return nil, nil, err
	}
	var sources []iter.Seq[*query.Message]
	for _, t := range p.streams {
		sources = append(sources, messages(d.messagesOf(&t.Source)))
	}
	limits := query.Limits{SpareBytes: len(text) % 2 << 30} // half of the deduplications read twice
	if rows, err = p.Run(limits, p.tables, sources...); err != nil {
		return nil, nil, err
	}
	if rows.Truncated {
		return nil, nil, errors.New("truncated by " + rows.TruncatedBy)
	}
	for line := range rows.All() {
		lines = append(lines, string(line))
	}
	return lines, rows, nil
}

func (s *statement) createPipeline(name string) string {
	return "CREATE PIPELINE " + name + " INTO " + name + s.options + " AS " + s.asPipeline
}

// stream is an operator that is paused, and replaced by a saved copy, at random.
type stream struct {
	*program
	rng   *rand.Rand
	op    query.Operator
	lines []string
	table foldedRows
	lost  error

	saves, pauses int
}

func (s *stream) emit(r query.Row) {
	if r.Lost == nil {
		s.lines = append(s.lines, string(r.JSON))
		s.table.take(r.Key, r.JSON)
	} else if !strings.Contains(r.Lost.Error(), "is missing or null") { // as the time of an outer join's row may be
		s.lost = cmp.Or(s.lost, r.Lost)
	}
}

func (s *stream) newOperator() (err error) {
	if s.op, err = s.Operator(s.tables); err != nil {
		return err
	}
	if f, ok := s.op.(query.Flusher); ok {
		f.PauseWhen(func() bool { return s.rng.IntN(4) == 0 })
	}
	return nil
}

func (s *stream) saveAndLoad() error {
	s.saves++
	next := s.op.Save()
	if err := s.newOperator(); err != nil {
		return err
	}
	for {
		piece, last := next(nil, pick(s.rng, 1, 100, 1<<20))
		loaded, err := s.op.Load(piece)
		clear(piece)
		switch {
		case err != nil || (last && loaded):
			return err
		case last != loaded:
			return errors.New("Save and Load disagree about the last piece")
		}
	}
}

// settle follows each Push and Advance, and takes its error.
func (s *stream) settle(err error) error {
	for err == nil {
		f, ok := s.op.(query.Flusher)
		pending := ok && f.Pending()
		switch n := s.rng.IntN(30); {
		case n == 0:
			s.op.Shrink()
		case n == 1 && !pending:
			err = s.saveAndLoad()
		case n < 6 && !pending:
			s.update(false)
		case !pending:
			return nil
		default:
			s.pauses++
			err = f.Flush(s.emit)
		}
	}
	return err
}

// run pushes all messages, and then lets time pass until no row waits for it.
func (s *stream) run() error {
	s.table = foldedRows{}
	if err := s.newOperator(); err != nil {
		return err
	}
	for _, r := range s.data.records {
		for _, side := range s.rng.Perm(len(s.streams)) {
			if !r.isRead(&s.streams[side].Source) {
				continue
			}
			m := r.Message
			m.Value, m.Key = slices.Clone(m.Value), slices.Clone(m.Key)
			err := s.op.Push(side, &m, s.emit)
			clear(m.Value)
			clear(m.Key)
			if late, _ := s.op.Dropped(); late {
				return fmt.Errorf("%s is late", r.Value)
			}
			if err := s.settle(err); err != nil {
				return err
			}
		}
	}
	end := s.data.start.AddDate(200, 0, 0).UnixMilli()
	for due := query.AsWindowed(s.op) != nil; due; {
		for side := range s.streams {
			if err := s.settle(query.AsWindowed(s.op).Advance(side, end, s.emit)); err != nil {
				return err
			}
		}
		due = false
		for side := range s.streams {
			_, waits := query.AsWindowed(s.op).NextDue(side)
			due = due || waits
		}
	}
	if s.plan.Live {
		s.update(true)
		s.lines = s.table.lines()
	}
	return s.lost
}
