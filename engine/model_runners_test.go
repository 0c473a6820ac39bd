package engine

import (
	"fmt"
	"reflect"
)

// The model's definitions and writers.

const modelRunners = 3 // names of each

// define stores or deletes a definition, unless a change is in flight.
func (m *model) define() {
	if got := m.w.catalogue().Defining(); got != m.defining {
		m.fail("a definition is in flight in %p, want %p", got, m.defining)
	} else if got != nil {
		return
	}
	d := &Definition{Kind: "kind", Name: fmt.Sprint(m.rng.IntN(modelRunners)), Topic: "t", Paused: m.rng.IntN(2) == 0}
	var want *Definition
	if m.rng.IntN(3) > 0 {
		d.Body, want = fmt.Append(nil, m.rng.Int()), d
	}
	m.defining, _ = m.w.catalogue().Define(m.w.opener(), d)
	m.later(m.defining, func(uint64) { m.defined[d.Name], m.defining = want, nil })
}

func (m *model) checkDefinitions() {
	for n := range modelRunners {
		name := fmt.Sprint(n)
		if got := m.w.e.Definitions().Find("kind", name); !reflect.DeepEqual(got, m.defined[name]) {
			m.fail("definition %+v, want %+v", got, m.defined[name])
		}
	}
}

type modelWriter struct {
	applied string
	moves   []pendingMove // oldest first
}

// moveWriter moves or deletes a writer, whatever is in flight.
func (m *model) moveWriter() {
	mp, p := m.pick()
	if p == nil {
		return
	}
	n := m.rng.IntN(modelRunners)
	b := m.w.open[p.Shard()]
	to := ""
	if m.rng.IntN(4) > 0 {
		to = fmt.Sprint(m.rng.Int())
	}
	p.MoveWriter(b, fmt.Sprint(n), to)
	w := &mp.writers[n]
	w.moves = append(w.moves, pendingMove{position: to, batch: b})
	m.later(b, func(uint64) { w.applied, w.moves = to, w.moves[1:] })
}

func (m *model) checkWriters(mp *modelPartition, p *Partition) {
	for n, w := range mp.writers {
		name, want := fmt.Sprint(n), pendingMove{position: w.applied}
		if len(w.moves) > 0 {
			want = w.moves[len(w.moves)-1]
		}
		if at, b := p.Position(name); at != want.position || b != want.batch || p.Writer(name).Position != w.applied {
			m.fail("%s/%d: writer %+v moves to %q in %p, want %+v", mp.topic, mp.number, p.Writer(name), at, b, w)
		}
	}
}
