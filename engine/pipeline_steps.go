package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"ayder/internal/codec"
	"ayder/internal/record"
)

var stepKind = stateKind{
	name: "pipeline steps",
	sections: []handler{
		inPartition(record.SectionPipelineStep, (*Partition).applyStep, needsOnlyPartition),
	},
	rollback:           func(s *Shard) { s.steps.rollback() },
	survivesLogFailure: true,
	dropDeleted:        func(s *Shard) { s.steps.dropDeleted() },
	checkpoint:         &extension{progressTag, captureProgress, restoreProgress},
	liveness:           liveness{snapshot: noSnapshots, hold: (*Engine).neededByJournals, missing: missesNothing},
	repair:             repair{reserve: (*Salvager).reservePipelineIDs, giveUp: nothingToGiveUp},
}

// PipelinePage is a range of offsets in one input partition.
type PipelinePage struct {
	Source    uint8  // which input
	Topic     uint32 // 0 unless the input is a pattern
	Partition uint32
	From, To  uint64 // To is the first offset after it
}

// PipelinePosition is how far an input partition has been read.
type PipelinePosition struct {
	Source    uint8
	Topic     uint32 // 0 unless the input is a pattern
	Partition uint32
	Offset    uint64 // the next one to read
	Saved     uint64 // Offset when the state was last saved; only in the progress of a journaled pipeline
}

// PipelineRead is what one step has read.
//
// The messages themselves determine the order in which a step's pages are merged. The schema count is recorded because
// a replay must again skip any message whose schema was registered later.
type PipelineRead struct {
	Schemas uint32         // how many were registered
	Pages   []PipelinePage // by source, topic and partition, each once; none in a step that only has rows and a state
}

// PipelineStep is one step of a pipeline.
//
// A step consumes one page from each of some input partitions. It produces rows, which are records of the output
// partition, and a command that lists the pages. Both belong to the output partition, so they share a frame and one
// shard applies them atomically; no checkpoint can have one without the other.
//
// Steps are numbered, and each page starts where the previous page of the same input partition ended. A step that does
// not continue from the applied and in-flight state is rejected with errStale, so a second runner, or one that has lost
// leadership, cannot write duplicates.
type PipelineStep struct {
	Pipeline uint32
	Number   uint64 // how many were before it
	PipelineRead
	Lost     uint64 // messages of the pages, or of those read again, that were not there any more
	HasState bool
	State    []byte // with HasState: what the query remembers after this step; may be empty

	Journaled bool     // instead of HasState; it may have no pages, rows or records. The rest is only for such steps
	Records   [][]byte // values of records that are appended to the journal, in the same frame
	Saved     bool     // a save is complete: the positions after this step become Saved, and State and Journal go
	SavedFrom uint64   // with Saved: the journal's offset of that save's first record, its new floor
	Summary   PipelineSummary
}

// PipelineSummary is what the runner reports with a journaled step. The engine only stores it.
type PipelineSummary struct {
	Scanned, Skipped, Late  uint64
	StateBytes, MemoryBytes uint64
	LatestMs                [PipelineInputsMax]int64
	Revision                uint32 // of the definition that made the step
}

// PipelineProgress is a pipeline's applied progress. Its slices must not be modified.
//
// The query's state (open windows, unmatched rows) is opaque to the engine. It is too large to log with every step, and
// need not be, since the same messages in the same order reproduce it. So only some steps include it, and the engine
// keeps a journal of the pages read since then. To resume after a restart or on another node, the runner loads the
// state and replays the journal's pages without writing anything:
//
//	state ── step ── step ── step ──> now            journal: the steps in between
//
// The state is kept in memory and in checkpoints, so a step may be dropped from the log once two checkpoints cover it,
// like any command.
type PipelineProgress struct {
	Steps     uint64
	Rows      uint64 // written
	Lost      uint64
	Positions []PipelinePosition // by source, topic and partition; those that a step was made of
	State     []byte             // what the query remembered before the journal's first step
	Journal   []PipelineRead
	InFlight  int // steps that are not applied yet

	Journaled bool // there has been a journaled step, so no other kind may follow
	HasSave   bool // if not, the journal's records continue from State and Journal
	// JournalFirst and JournalNext are the offsets in Pipeline.Journal that are needed to rebuild the state.
	JournalFirst, JournalNext uint64
	Summary                   PipelineSummary // of the last step
}

// Position is where the next page of an input partition begins. topic is 0 unless the input is a pattern.
func (p *Pipeline) Position(g *PipelineProgress, source uint8, topic, partition uint32) uint64 {
	return p.spec.position(g, source, topic, partition)
}

func (p *PipelineSpec) position(g *PipelineProgress, source uint8, topic, partition uint32) uint64 {
	at := PipelinePosition{Source: source, Topic: topic, Partition: partition}
	if i, ok := slices.BinarySearchFunc(g.Positions, at, comparePositions); ok {
		return g.Positions[i].Offset
	}
	return p.Inputs[source].start(topic, partition)
}

func comparePositions(a, b PipelinePosition) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// reads reports whether pages are of the pipeline's inputs, of something each, and in order.
func (p *PipelineSpec) reads(pages []PipelinePage) bool {
	for i := range pages {
		a := &pages[i]
		if int(a.Source) >= len(p.Inputs) || !p.Inputs[a.Source].reads(a.Partition) || a.From >= a.To ||
			(i > 0 && pages[i-1].compare(a) >= 0) {
			return false
		}
	}
	return len(pages) > 0
}

// allows reports whether a step reads the pipeline's inputs. One that reads nothing needs a state.
func (p *PipelineSpec) allows(step *PipelineStep) bool {
	return p.reads(step.Pages) || (len(step.Pages) == 0 && step.HasState)
}

// compare orders pages by what they are of.
func (a *PipelinePage) compare(b *PipelinePage) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Partition, b.Partition))
}

// of returns the page of an input partition.
func (r *PipelineRead) of(source uint8, partition uint32) (*PipelinePage, bool) {
	i, ok := slices.BinarySearchFunc(r.Pages, PipelinePage{Source: source, Partition: partition},
		func(a, b PipelinePage) int { return a.compare(&b) })
	if !ok {
		return nil, false
	}
	return &r.Pages[i], true
}

func findPosition(list []PipelinePosition, source uint8, partition uint32) (at int, ok bool) {
	return slices.BinarySearchFunc(list, PipelinePosition{Source: source, Partition: partition},
		func(a, b PipelinePosition) int {
			return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Partition, b.Partition))
		})
}

// Steps is the progress of the pipelines that write into a shard's partitions.
type Steps struct {
	shard     *Shard
	pipelines map[uint32]*pipelineState // by id, from the first step on
}

// Steps returns the progress of the pipelines that write into the shard's partitions.
func (s *Shard) Steps() *Steps { return &s.steps }

// pipelineState is what a shard knows of a pipeline that writes into one of its partitions.
type pipelineState struct {
	partition *Partition
	applied   PipelineProgress // without InFlight. State and the elements of Journal never change once they are there
	pending   []PipelineStep   // without State
}

// Count returns how many steps of a pipeline that writes into p were applied, and how many are in flight.
func (ss *Steps) Count(p *Partition, pipeline uint32) (applied uint64, inFlight int) {
	ss.shard.mustOwn(p)
	if st := ss.pipelines[pipeline]; st != nil {
		return st.applied.Steps, len(st.pending)
	}
	return 0, 0
}

// Progress returns how far a pipeline that writes into p has come. The result stays as it is.
func (ss *Steps) Progress(p *Partition, pipeline uint32) PipelineProgress {
	ss.shard.mustOwn(p)
	st := ss.pipelines[pipeline]
	if st == nil {
		return PipelineProgress{}
	}
	g := st.applied.capture()
	g.InFlight = len(st.pending)
	return g
}

// capture is a copy that stays as it is.
func (g *PipelineProgress) capture() PipelineProgress {
	c := *g
	c.Positions = slices.Clone(g.Positions)
	c.Journal = slices.Clip(g.Journal)
	return c
}

// Add adds a step and its rows to b, which must have space for both. Rows' sizes must be within the limits of
// package record. Nothing is kept of step and rows. Errors, with nothing added: ErrNoPipeline; errStale when the step
// does not follow; ErrPipelineState when the query remembers too much, errPipelineJournal when this step must say what.
func (ss *Steps) Add(b *record.Batch, p *Partition, step *PipelineStep, rows []record.Record) error {
	ss.shard.mustOwnSealed(p)
	pipe := ss.shard.engine.PipelineByID(step.Pipeline)
	switch {
	case pipe == nil:
		return ErrNoPipeline
	case pipe.spec.Into != p.stream:
		panic("bug: pipeline step writes to the wrong partition")
	}
	st := ss.pipelines[step.Pipeline]
	if st == nil {
		st = &pipelineState{partition: p}
	}
	if err := st.admits(ss.shard.engine, pipe, step); err != nil {
		return err
	}
	for i := range rows {
		b.AppendRecord(p.stream, p.assigned, &rows[i])
		p.assigned++
	}
	b.AppendCommand(record.SectionPipelineStep, p.stream, step.Number, step.appendTo(nil, len(rows)))
	f := *step
	f.State, f.Pages = nil, slices.Clone(step.Pages)
	st.pending = append(st.pending, f)
	ss.pipelines[step.Pipeline] = st
	return nil
}

// admits reports whether a step may be next.
func (st *pipelineState) admits(e *Engine, pipe *Pipeline, step *PipelineStep) error {
	if !pipe.spec.allows(step) || len(step.Pages) > PipelinePagesMax {
		panic("bug: pipeline step reads something other than its inputs")
	}
	journal := len(st.applied.Journal)
	for i := range st.pending {
		journal++
		if st.pending[i].HasState {
			journal = 0
		}
	}
	switch {
	case step.Number != st.applied.Steps+uint64(len(st.pending)), !st.follows(&pipe.spec, step.Pages):
		return errStale
	case !step.HasState && journal >= PipelineJournalMax:
		return errPipelineJournal
	case len(step.State) > PipelineStateMax,
		e.pipelines.states.Load()+int64(len(step.State)-len(st.applied.State)) > pipelineStatesMax:
		return ErrPipelineState
	}
	return nil
}

// follows reports whether pages begin where those before, in flight included, end.
func (st *pipelineState) follows(spec *PipelineSpec, pages []PipelinePage) bool {
	for i := range pages {
		page := &pages[i]
		at := spec.position(&st.applied, page.Source, page.Topic, page.Partition)
		for j := range st.pending {
			if f, ok := st.pending[j].of(page.Source, page.Partition); ok {
				at = f.To
			}
		}
		if page.From != at {
			return false
		}
	}
	return true
}

// applyStep moves a pipeline on. What was in flight when it was deleted has no effect.
func (p *Partition) applyStep(sec section) error {
	e, ss := p.owner.engine, &p.owner.steps
	step, rows, err := readStep(&sec.Section)
	if err != nil {
		return err
	}
	list := e.pipelines.now()
	pipe := list.get(step.Pipeline)
	if pipe == nil {
		if list.deleted(step.Pipeline) {
			return nil
		}
		return fmt.Errorf("step of pipeline %d, which never existed: %w", step.Pipeline, ErrDiverged)
	}
	st := ss.pipelines[step.Pipeline]
	if st == nil {
		st = &pipelineState{partition: p}
	}
	g := &st.applied
	if pipe.spec.Into != p.stream || p.rocket != nil || step.Number != g.Steps || !pipe.spec.allows(&step) ||
		!(&pipelineState{applied: *g}).follows(&pipe.spec, step.Pages) {
		return fmt.Errorf("step %d of pipeline %d, expected step %d, reads something else: %w",
			step.Number, step.Pipeline, g.Steps, ErrDiverged)
	}
	ss.pipelines[step.Pipeline] = st
	if len(st.pending) > 0 && st.pending[0].Number == step.Number {
		st.pending = slices.Delete(st.pending, 0, 1)
	}
	g.apply(&step, rows)
	if step.HasState {
		e.pipelines.states.Add(int64(len(step.State)) - int64(len(g.State)))
		g.State, g.Journal = bytes.Clone(step.State), nil
	}
	e.pipelines.noteJournal(step.Pipeline, g.Journal)
	return nil
}

func (ps *Pipelines) noteJournal(id uint32, journal []PipelineRead) {
	if len(journal) == 0 {
		ps.journals.Delete(id)
	} else {
		ps.journals.Store(id, journal)
	}
}

// neededByJournals returns the first offset of a stream that a journal needs, or floor if that is lower. A pipeline
// that the floor has overtaken loses messages anyway and keeps nothing, so one that has failed cannot fill the disk.
func (e *Engine) neededByJournals(s record.Stream, floor uint64) uint64 {
	ps, first := &e.pipelines, floor
	for id, journal := range ps.journals.Range {
		p := ps.now().get(id.(uint32))
		for source := 0; p != nil && source < len(p.spec.Inputs); source++ {
			if p.spec.Inputs[source].Topic != s.Topic {
				continue
			}
			from, to := floor, uint64(0)
			for _, read := range journal.([]PipelineRead) {
				if page, ok := read.of(uint8(source), s.Partition); ok {
					from, to = min(from, page.From), page.To
				}
			}
			if floor <= to {
				first = min(first, from)
			}
		}
	}
	return first
}

// apply notes a step; of its state nothing.
func (g *PipelineProgress) apply(step *PipelineStep, rows uint32) {
	g.Steps++
	g.Rows += uint64(rows)
	g.Lost += step.Lost
	g.Journal = append(g.Journal, step.PipelineRead)
	for _, page := range step.Pages {
		at := PipelinePosition{Source: page.Source, Partition: page.Partition, Offset: page.To}
		n, ok := findPosition(g.Positions, at.Source, at.Partition)
		if !ok {
			g.Positions = slices.Insert(g.Positions, n, at)
		}
		g.Positions[n] = at
	}
}

// rollback takes the steps in flight back.
func (ss *Steps) rollback() {
	for id, st := range ss.pipelines {
		st.pending = nil
		if st.applied.Steps == 0 {
			delete(ss.pipelines, id)
		}
	}
}

// dropDeleted gives up what the shard keeps of pipelines that were deleted, or whose output was.
func (ss *Steps) dropDeleted() {
	for id, st := range ss.pipelines {
		if st.dead(ss.shard.engine.pipelines.now(), id) {
			ss.shard.engine.pipelines.states.Add(-int64(len(st.applied.State)))
			ss.shard.engine.pipelines.noteJournal(id, nil)
			delete(ss.pipelines, id)
		}
	}
}

func (st *pipelineState) dead(list *pipelineList, id uint32) bool {
	return list.deleted(id) || st.partition.gone.Load() != 0
}

const (
	stepHeadBytes = 24 // a step without pages and state
	stepPageBytes = 24
)

// appendTo encodes a step as docs/FORMAT.md specifies.
func (t *PipelineStep) appendTo(dst []byte, rows int) []byte {
	le := binary.LittleEndian
	dst = slices.Grow(dst, stepHeadBytes+len(t.Pages)*stepPageBytes+len(t.State))
	dst = le.AppendUint32(dst, t.Pipeline)
	dst = le.AppendUint32(dst, t.Schemas)
	dst = le.AppendUint64(dst, t.Lost)
	dst = le.AppendUint32(dst, uint32(rows))
	dst = le.AppendUint16(dst, uint16(len(t.Pages)))
	has := byte(0)
	if t.HasState {
		has = 1
	}
	dst = appendPages(append(dst, has, 0), t.Pages)
	return append(dst, t.State...)
}

func appendPages(dst []byte, pages []PipelinePage) []byte {
	le := binary.LittleEndian
	for i := range pages {
		dst = le.AppendUint32(dst, pages[i].Partition)
		dst = le.AppendUint32(dst, uint32(pages[i].Source))
		dst = le.AppendUint64(dst, pages[i].From)
		dst = le.AppendUint64(dst, pages[i].To)
	}
	return dst
}

// readPages takes count pages; what else they could be is not checked, but that each is of something.
func readPages(d *codec.Reader, count int) (pages []PipelinePage, ok bool) {
	if count*stepPageBytes > d.Len() {
		return nil, false
	}
	pages = make([]PipelinePage, 0, count)
	for range count {
		page := PipelinePage{Partition: d.Uint32()}
		source := d.Uint32()
		page.Source = uint8(source)
		page.From = d.Uint64()
		page.To = d.Uint64()
		if source >= PipelineInputsMax || page.From >= page.To ||
			(len(pages) > 0 && pages[len(pages)-1].compare(&page) >= 0) {
			return nil, false
		}
		pages = append(pages, page)
	}
	return pages, true
}

// readStep decodes a step; its state aliases the section.
func readStep(sec *record.Section) (t PipelineStep, rows uint32, err error) {
	d := codec.NewReader(sec.Body)
	t.Number = sec.Base
	t.Pipeline = d.Uint32()
	t.Schemas = d.Uint32()
	t.Lost = d.Uint64()
	rows = d.Uint32()
	count := d.Uint16()
	has := d.Uint8()
	zero := d.Uint8()
	ok := false
	t.Pages, ok = readPages(&d, int(count))
	t.HasState, t.State = has == 1, d.Rest()
	if !ok || d.Failed() || (count == 0 && !t.HasState) || has > 1 || zero != 0 || (!t.HasState && len(t.State) > 0) {
		return t, 0, fmt.Errorf("step of a pipeline in %d bytes: %w", len(sec.Body), record.ErrMalformed)
	}
	return t, rows, nil
}
