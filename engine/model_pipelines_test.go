package engine

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ayder/internal/record"
)

// The steps of the random walk that concern pipelines. In the model a pipeline is the list of everything that it has
// read, and what it would remember is the text of the last few pages: a state and a journal are good if the same text
// comes of them. Each pipeline changes to journaled steps at some point, and one with a pattern has no others.

type modelPipes struct {
	byName   map[string]*modelPipe
	creating map[string]*record.Batch
	deleting map[string]*record.Batch
	updating map[string]*record.Batch
	lastID   uint32
}

type modelPipe struct {
	id      uint32
	into    *modelPartition
	topic   *modelTopic // that into is of
	from    uint32      // id of the topic that it reads; 0: a pattern
	paused  bool
	start   []uint64
	applied []modelPage
	pending []modelPage // and their batches
}

type modelPage struct {
	PipelinePage
	rows int
	lost uint64

	journaled, saved bool
	records          Range // with saved, these are all of the state
}

func (p *modelPipes) rollback() {
	clear(p.creating)
	clear(p.deleting)
	clear(p.updating)
	for _, mp := range p.byName {
		mp.pending = nil
	}
}

func (p *modelPipes) inFlight(name string) *record.Batch {
	return cmp.Or(p.creating[name], p.deleting[name], p.updating[name])
}

// remembers is the pipeline's state after some pages.
func (mp *modelPipe) remembers(pages []modelPage) string {
	if len(pages) > 3 {
		pages = pages[len(pages)-3:]
	}
	return fmt.Sprint(pages)
}

func (m *model) pipeline() {
	name := fmt.Sprint("pipe", m.rng.IntN(3))
	if m.pipes.byName == nil {
		m.pipes = modelPipes{
			byName: map[string]*modelPipe{}, creating: map[string]*record.Batch{}, deleting: map[string]*record.Batch{},
			updating: map[string]*record.Batch{},
		}
	}
	if m.rng.IntN(4) == 0 {
		m.deletePipeline(name)
		return
	}
	if mp := m.pipes.byName[name]; mp != nil && m.rng.IntN(2) == 0 {
		m.pausePipeline(name, mp)
		return
	}
	from, into := m.topics[fmt.Sprint("topic", m.rng.IntN(6))], m.topics[fmt.Sprint("topic", m.rng.IntN(6))]
	if from == nil || into == nil || from == into {
		return
	}
	number := uint32(m.rng.IntN(len(into.partitions)))
	spec := &PipelineSpec{
		Name: name, Text: []byte("text"), Into: record.Stream{Topic: into.id, Partition: number},
		Inputs: []PipelineInput{{Topic: from.id, All: true, Start: []uint64{uint64(m.rng.IntN(5))}}},
	}
	if name == "pipe0" {
		spec.Inputs[0] = PipelineInput{Pattern: &Pattern{"topic*", []string{"*"}}}
	}
	b := m.w.open[CatalogueShard]
	have := m.pipes.byName[name]
	want, wantErr := Change{Made: b}, error(nil)
	switch {
	case m.pipes.inFlight(name) != nil:
		want = Change{Pending: m.pipes.inFlight(name)}
	case have != nil && have.topic == into && have.into.number == number && have.from == spec.Inputs[0].Topic:
		want = Change{}
	case have != nil:
		want, wantErr = Change{}, ErrPipelineExists
	}
	got, err := m.w.coordinator().Pipelines().Create(m.w.opener(), spec)
	if got != want || err != wantErr {
		m.fail("create %s: %+v %v, want %+v %v", name, got, err, want, wantErr)
	}
	if got.Made == nil {
		return
	}
	m.pipes.creating[name] = b
	m.later(b, func(uint64) {
		delete(m.pipes.creating, name)
		m.pipes.lastID++
		m.pipes.byName[name] = &modelPipe{
			id: m.pipes.lastID, into: into.partitions[number], topic: into,
			from: spec.Inputs[0].Topic, start: spec.Inputs[0].Start,
		}
	})
}

func (m *model) deletePipeline(name string) {
	b := m.w.open[CatalogueShard]
	want, wantErr := Change{Made: b}, error(nil)
	switch {
	case m.pipes.inFlight(name) != nil:
		want = Change{Pending: m.pipes.inFlight(name)}
	case m.pipes.byName[name] == nil:
		want, wantErr = Change{}, ErrNoPipeline
	}
	got, err := m.w.coordinator().Pipelines().Delete(m.w.opener(), []byte(name))
	if got != want || err != wantErr {
		m.fail("delete %s: %+v %v, want %+v %v", name, got, err, want, wantErr)
	}
	if got.Made != nil {
		m.pipes.deleting[name] = b
		m.later(b, func(uint64) {
			delete(m.pipes.deleting, name)
			delete(m.pipes.byName, name)
			m.seen.pipesDeleted++
		})
	}
}

func (m *model) pausePipeline(name string, mp *modelPipe) {
	b, paused := m.w.open[CatalogueShard], !mp.paused
	want := Change{Made: b}
	if at := m.pipes.inFlight(name); at != nil {
		want = Change{Pending: at}
	}
	got, err := m.w.coordinator().Pipelines().Update(m.w.opener(), []byte(name), PipelineUpdate{Paused: paused})
	if got != want || err != nil {
		m.fail("pause %s: %+v %v, want %+v", name, got, err, want)
	}
	if got.Made != nil {
		m.pipes.updating[name] = b
		m.later(b, func(uint64) {
			delete(m.pipes.updating, name)
			mp.paused = paused
		})
	}
}

// isDeleted reports whether the page is of a pattern's topic that no longer exists.
func (m *model) isDeleted(pg *modelPage) bool {
	for _, t := range m.topics {
		if t.id == pg.Topic {
			return false
		}
	}
	return pg.Topic != 0
}

// journal makes a journaled step of one that follows the pages before.
func (m *model) journal(step *PipelineStep, pg *modelPage, before []modelPage) {
	if n := len(before); n > 0 {
		pg.records.First = before[n-1].records.Next
	}
	step.Records = make([][]byte, m.rng.IntN(3))
	pg.records.Next = pg.records.First + uint64(len(step.Records))
	pg.journaled, pg.saved = true, m.rng.IntN(4) == 0
	step.Journaled, step.Summary.Scanned = true, step.Number
	step.Saved, step.SavedFrom = pg.saved, pg.records.First
}

// stepPipeline is a runner's step, or that of one which has missed something.
func (m *model) stepPipeline() {
	if len(m.pipes.byName) == 0 {
		return
	}
	names := slices.Sorted(maps.Keys(m.pipes.byName))
	mp := m.pipes.byName[names[m.rng.IntN(len(names))]]
	if m.topics[mp.topic.spec.Name] != mp.topic {
		m.seen.pipesOrphaned++
		return
	}
	p := m.w.e.TopicByID(mp.topic.id).Partition(mp.into.number)
	all := slices.Concat(mp.applied, mp.pending)
	pg := modelPage{rows: m.rng.IntN(3), lost: uint64(m.rng.IntN(2))}
	pg.Partition = uint32(m.rng.IntN(3))
	if mp.from == 0 {
		pg.Topic = 1 + m.rng.Uint32N(m.w.e.catalogue.topics().last)
	}
	if int(pg.Partition) < len(mp.start) {
		pg.From = mp.start[pg.Partition]
	}
	for _, before := range all {
		if before.Topic == pg.Topic && before.Partition == pg.Partition {
			pg.From = before.To
		}
	}
	step := PipelineStep{Pipeline: mp.id, Number: uint64(len(all)), Lost: pg.lost}
	wantErr := error(nil)
	switch m.rng.IntN(12) {
	case 0:
		step.Number++
		wantErr = errStale
	case 1:
		pg.From++
		if !m.isDeleted(&pg) {
			wantErr = errStale
		}
	case 2:
		if step.Number > 0 {
			step.Number--
			wantErr = errStale
		}
	}
	pg.To = pg.From + 1 + uint64(m.rng.IntN(4))
	step.PipelineRead = pages(pg.PipelinePage)
	if mp.from == 0 || (len(all) > 0 && all[len(all)-1].journaled) || m.rng.IntN(10) == 0 {
		m.journal(&step, &pg, all)
	} else if m.rng.IntN(4) == 0 {
		pg.saved = true
		step.HasState, step.State = true, []byte(mp.remembers(append(all, pg)))
	}
	b := m.w.open[p.Shard()]
	var rows []record.Record
	var values []string
	for i := range pg.rows {
		values = append(values, fmt.Sprintf("%s/%d@%d", mp.into.topic, mp.into.number, len(mp.into.assigned)+i))
		rows = append(rows, record.Record{Value: []byte(values[i])})
	}
	first := uint64(len(mp.into.assigned))
	if err := m.w.e.Shard(p.Shard()).Steps().addOfEitherKind(b, p, &step, rows); err != wantErr {
		m.fail("step %+v: %v, want %v", step, err, wantErr)
	}
	if wantErr != nil {
		m.seen.stale++
		return
	}
	m.seen.steps++
	if m.isDeleted(&pg) {
		m.seen.pagesDeleted++
	}
	if len(values) > 0 {
		m.sent(mp.into, b, "", values, Append{Offset: first, Count: uint32(len(values))})
	}
	mp.pending = append(mp.pending, pg)
	m.later(b, func(uint64) {
		mp.applied = append(mp.applied, pg)
		if len(mp.pending) > 0 {
			mp.pending = mp.pending[1:]
		}
	})
}

// checkPipelines compares what the engine shows of every pipeline.
func (m *model) checkPipelines() {
	if n := len(m.w.e.Pipelines()); n != len(m.pipes.byName) {
		m.fail("%d pipelines, want %d", n, len(m.pipes.byName))
	}
	for name, mp := range m.pipes.byName {
		p := m.w.e.Pipeline([]byte(name))
		if p == nil || p.ID() != mp.id || m.w.e.PipelineByID(mp.id) != p || p.spec.Paused != mp.paused {
			m.fail("pipeline %s: %+v, want %+v", name, p, mp)
		}
		if m.topics[mp.topic.spec.Name] != mp.topic {
			continue
		}
		at := m.w.e.TopicByID(mp.topic.id).Partition(mp.into.number)
		g := m.w.e.Shard(at.Shard()).Steps().Progress(at, mp.id)
		rows, lost := 0, uint64(0)
		for _, pg := range mp.applied {
			rows, lost = rows+pg.rows, lost+pg.lost
		}
		if g.Steps != uint64(len(mp.applied)) || g.Rows != uint64(rows) || g.Lost != lost ||
			g.InFlight != len(mp.pending) || len(g.Journal) > len(mp.applied) {
			m.fail("pipeline %s: %+v, want %d steps, %d rows, %d lost, %d in flight",
				name, g, len(mp.applied), rows, lost, len(mp.pending))
		}
		m.checkOldState(mp, &g)
		m.checkPositions(mp, p, &g)
	}
}

// checkOldState compares State and Journal, which stay as they are from the first journaled step until a save.
func (m *model) checkOldState(mp *modelPipe, g *PipelineProgress) {
	old := slices.DeleteFunc(slices.Clone(mp.applied), func(pg modelPage) bool { return pg.journaled })
	if g.HasSave {
		old = nil
	}
	if len(g.Journal) > len(old) {
		m.fail("pipeline %d: a journal of %d steps, want at most %d", mp.id, len(g.Journal), len(old))
	}
	before, journal := old[:len(old)-len(g.Journal)], old[len(old)-len(g.Journal):]
	for i := range journal {
		if len(g.Journal[i].Pages) != 1 || g.Journal[i].Pages[0] != journal[i].PipelinePage {
			m.fail("pipeline %d: page %d of the journal is %+v, want %+v", mp.id, i, g.Journal[i], journal[i])
		}
	}
	if (len(before) > 0 || len(g.State) > 0) && string(g.State) != mp.remembers(before) {
		m.fail("pipeline %d: remembers %q before the journal's %d pages, want %q",
			mp.id, g.State, len(journal), mp.remembers(before))
	}
}

// checkPositions also compares what the log keeps of the journal.
func (m *model) checkPositions(mp *modelPipe, p *Pipeline, g *PipelineProgress) {
	var want PipelineProgress
	for _, pg := range mp.applied {
		i, found := slices.BinarySearchFunc(want.Positions, pg.end(), comparePositions)
		if !found {
			want.Positions = slices.Insert(want.Positions, i, pg.end())
			want.Positions[i].Saved = pg.From
		}
		want.Positions[i].Offset = pg.To
		want.Journaled, want.JournalNext = pg.journaled, pg.records.Next
		if pg.saved {
			want.HasSave, want.JournalFirst = pg.journaled, pg.records.First
			for i := range want.Positions {
				want.Positions[i].Saved = want.Positions[i].Offset
			}
		}
	}
	want.Positions = slices.DeleteFunc(want.Positions, func(at PipelinePosition) bool {
		return m.isDeleted(&modelPage{PipelinePage: PipelinePage{Topic: at.Topic}})
	})
	for i, at := range want.Positions {
		if !want.Journaled {
			want.Positions[i].Saved = 0
		}
		if got := p.Position(g, 0, at.Topic, at.Partition); got != at.Offset {
			m.fail("pipeline %d: read to %d, want %+v", mp.id, got, at)
		}
	}
	floor, kept := m.w.e.NeededFrom(p.Journal())
	if !slices.Equal(g.Positions, want.Positions) || g.Journaled != want.Journaled || g.HasSave != want.HasSave ||
		g.JournalFirst != want.JournalFirst || g.JournalNext != want.JournalNext || floor != g.JournalFirst || !kept {
		m.fail("pipeline %d: %+v, kept from %d; want %+v", mp.id, *g, floor, want)
	}
}
