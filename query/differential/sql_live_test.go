//go:build linux && !race

package differential

// Statements that a pipeline runs as live tables.

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ayder/query"
	"ayder/test/testkit"
)

// notLive has the refusals of a statement that aggregates, but can be no live table.
var notLive = regexp.MustCompile(`retractions are not|in a pipeline that updates a table|emit applies only|` +
	`needs TUMBLE or HOP|in a pipeline, |one watermark|an upper bound on _`)

// goLive makes the statement's pipeline one that updates a table if it can be, but only every third with a window.
func (s *statement) goLive(d *dataset) (problem string) {
	live := *s
	switch {
	case s.refusal:
		live.asPipeline, live.perWindows = s.texts[ayder], s.texts[ayder]
	case s.asPipeline != "" && s.seed%3 == 0:
		live.options = strings.TrimSuffix(cmp.Or(s.options, " WITH (start = 'earliest')"), ")") + ", emit = 'changes')"
	default:
		return ""
	}
	p, err := d.compile(live.createPipeline("p"), s.params)
	if err == nil {
		_, err = p.Operator(p.tables)
	}
	switch {
	case err != nil && !notLive.MatchString(err.Error()):
		return "as a live table: " + err.Error()
	case err != nil || !p.plan.Live || s.lacksTime:
		return ""
	}
	*s = live
	s.live, s.sorted = true, false
	if p.plan.Window == nil {
		s.used = append(s.used, "live totals")
	} else {
		s.used = append(s.used, "live windows")
	}
	holds := func(b *query.Select) bool { return b.Join != nil || b.Over != nil || (b.Window != nil && !b.Live) }
	s.holdsRows = slices.ContainsFunc(p.plan.Blocks(), holds)
	return ""
}

var liveClauses = []string{"live totals", "live windows"}

// foldedRows are those of a table, by key.
type foldedRows map[string]string

func (rows foldedRows) take(key, value []byte) {
	rows[string(key)] = string(value)
	if len(value) == 0 {
		delete(rows, string(key))
	}
}

func (rows foldedRows) lines() []string { return slices.Sorted(maps.Values(rows)) }

// update writes some of a table's changes, or all.
func (s *stream) update(all bool) {
	for u := query.AsUpdater(s.op); u != nil && u.Changed() && (all || s.rng.IntN(4) > 0); {
		u.UpdateNext(s.emit)
	}
}

// awaitTable reads a pipeline's output until its rows are those.
func (s sqlServer) awaitTable(name string, of *statement, want []row) string {
	for deadline := time.Now().Add(patience); ; time.Sleep(2 * time.Millisecond) {
		rows, err := s.readTable(name)
		if err != nil {
			return err.Error()
		}
		problem := of.ofPipeline().difference(of.readRows(rows.lines()), want)
		if problem == "" || time.Now().After(deadline) {
			return problem
		}
	}
}

func (s sqlServer) readTable(name string) (foldedRows, error) {
	var topic struct{ Partitions int }
	err := s.Call("GET", "/broker/topics/"+name, nil, &topic)
	rows := foldedRows{}
	for partition, offset := 0, uint64(0); partition < topic.Partitions && err == nil; {
		var page testkit.Page
		const target = "/broker/consume/%s/g/%d?offset=%d&limit=1000&encoding=b64"
		err = s.Call("GET", fmt.Sprintf(target, name, partition, offset), nil, &page)
		for _, m := range page.Messages {
			rows.take(m.KeyB64, m.ValueB64)
		}
		offset = page.Next
		if len(page.Messages) == 0 {
			partition, offset = partition+1, 0
		}
	}
	return rows, err
}
