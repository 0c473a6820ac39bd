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
// A step consumes one page from each of some input partitions. It produces rows, which are records of the output topic,
// and a command that lists the pages, which belongs to the partition PipelineSpec.Into. They share a frame, so no log
// has one without the other.
//
// Steps are numbered, and each page starts where the previous page of the same input partition ended. A step that does
// not continue from the applied and in-flight state is rejected with errStale, so a second runner, or one that has lost
// leadership, cannot write duplicates.
type PipelineStep struct {
	Pipeline uint32
	Number   uint64 // how many were before it
	PipelineRead
	Lost uint64 // messages of the pages, or of those read again, that were not there any more

	// Earlier releases have logged steps without a journal. Add ignores these three.
	Journaled bool // instead of HasState; it may have no pages, rows or records. The rest is only for such steps
	HasState  bool
	State     []byte // with HasState: what the query remembers after this step; may be empty

	Records   [][]byte // values of records that are appended to the journal, in the same frame
	RecordsMs uint64   // their timestamp
	Saved     bool     // a save is complete: the positions after this step become Saved, and State and Journal go
	SavedFrom uint64   // with Saved: the journal's offset of that save's first record, its new floor
	Summary   PipelineSummary
}

// PipelineSummary is what the runner reports with a journaled step. The engine only stores it.
type PipelineSummary struct {
	Scanned, Skipped, Late  uint64
	StateBytes, MemoryBytes uint64
	WatermarkMs             [2]int64 // of the first input, and the lowest of the others
	Revision                uint32   // of the definition that made the step
}

// PipelineProgress is a pipeline's applied progress. Its slices must not be modified.
//
// The query's state (open windows, unmatched rows) is opaque to the engine. It is too large to log with every step, and
// need not be, since the same messages in the same order reproduce it. So it is saved only now and then. To resume
// after a restart or on another node, the runner loads the state and replays the later steps without writing anything:
//
//	state ── step ── step ── step ──> now
//
// A journaled pipeline has both in the records of its journal, of which the engine knows only the range. One that only
// earlier releases have run may have them in State and Journal, in memory and in checkpoints. Either way a step's
// command may be dropped from the log once two checkpoints cover it.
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

// streamOf is the partition that a position is in.
func (p *PipelineSpec) streamOf(at PipelinePosition) record.Stream {
	return record.Stream{Topic: cmp.Or(at.Topic, p.Inputs[at.Source].Topic), Partition: at.Partition}
}

func comparePositions(a, b PipelinePosition) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// reads reports whether pages are of the pipeline's inputs, of something each, and in order.
func (p *PipelineSpec) reads(pages []PipelinePage) bool {
	for i := range pages {
		a := &pages[i]
		if int(a.Source) >= len(p.Inputs) || !p.Inputs[a.Source].has(a) || a.From >= a.To ||
			(i > 0 && pages[i-1].compare(a) >= 0) {
			return false
		}
	}
	return true
}

// has reports whether a page may be of the input. What a pattern matches is not checked, because that changes with the
// catalogue, which shards see at different moments.
func (in *PipelineInput) has(page *PipelinePage) bool {
	if in.Pattern != nil {
		return possibleStream(page.Topic, page.Partition)
	}
	return page.Topic == 0 && in.reads(page.Partition)
}

// allows reports whether a step reads the pipeline's inputs, and is of one kind. Without a journal, one that reads
// nothing needs a state, and there is no place for the topics of a pattern.
func (p *PipelineSpec) allows(step *PipelineStep) bool {
	if step.Journaled {
		return p.reads(step.Pages) && !step.HasState
	}
	return p.reads(step.Pages) && (len(step.Pages) > 0 || step.HasState) && !p.hasPattern() &&
		len(step.Records) == 0 && !step.Saved
}

// end is the position after the page.
func (a *PipelinePage) end() PipelinePosition {
	return PipelinePosition{Source: a.Source, Topic: a.Topic, Partition: a.Partition, Offset: a.To}
}

// compare orders pages by what they are of.
func (a *PipelinePage) compare(b *PipelinePage) int { return comparePositions(a.end(), b.end()) }

// of returns the page of the same input partition as other.
func (r *PipelineRead) of(other *PipelinePage) (*PipelinePage, bool) {
	i, ok := slices.BinarySearchFunc(r.Pages, other.end(), func(a PipelinePage, b PipelinePosition) int {
		return comparePositions(a.end(), b)
	})
	if !ok {
		return nil, false
	}
	return &r.Pages[i], true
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
	// applied is without Positions and InFlight. State and the elements of Journal never change once they are there.
	applied   PipelineProgress
	positions *positionTable
	pending   []loggedStep // without Records
}

// loggedStep is a step as its command has it, which only counts the rows and the records.
type loggedStep struct {
	PipelineStep
	rows    uint32
	records Range // of a journaled step, their offsets
}

// stateOf returns the state of a pipeline that writes into p. A new one is not in the map yet.
func (ss *Steps) stateOf(p *Partition, pipeline uint32) *pipelineState {
	if st := ss.pipelines[pipeline]; st != nil {
		return st
	}
	return &pipelineState{partition: p, positions: &positionTable{}}
}

// Count returns how many steps of a pipeline that writes into p were applied, and how many are in flight.
func (ss *Steps) Count(p *Partition, pipeline uint32) (applied uint64, inFlight int) {
	ss.shard.mustOwn(p)
	if st := ss.pipelines[pipeline]; st != nil {
		return st.applied.Steps, len(st.pending)
	}
	return 0, 0
}

// Progress returns how far a pipeline that writes into p has come. The result stays as it is. It copies all positions,
// except those that a pattern had in deleted topics.
func (ss *Steps) Progress(p *Partition, pipeline uint32) PipelineProgress {
	g := ss.Totals(p, pipeline)
	if st := ss.pipelines[pipeline]; st != nil {
		g.Positions = st.positions.list(ss.shard.engine.catalogue.topics(), g.Journaled)
	}
	return g
}

// Totals is Progress without the positions, of which a pattern may have a hundred thousand.
func (ss *Steps) Totals(p *Partition, pipeline uint32) PipelineProgress {
	ss.shard.mustOwn(p)
	st := ss.pipelines[pipeline]
	if st == nil {
		return PipelineProgress{}
	}
	g := st.applied
	g.Journal, g.InFlight = slices.Clip(g.Journal), len(st.pending)
	return g
}

// Add adds a step and its rows to b, which must have space for both: see BytesMax. Rows' sizes must be within the
// limits of package record. Nothing is kept of step and rows. After an error of Check, nothing was added.
func (ss *Steps) Add(b *record.Batch, p *Partition, step *PipelineStep, rows []record.Record) error {
	pipe, logged, err := ss.prepare(p, step, len(rows))
	if err != nil {
		return err
	}
	for i := range rows {
		ss.AddRow(b, p, &rows[i])
	}
	ss.add(b, p, pipe, logged)
	return nil
}

// AddWithoutRows is Add for a step whose rows go into the same frame by AddRow, perhaps on other shards.
func (ss *Steps) AddWithoutRows(b *record.Batch, p *Partition, step *PipelineStep, rows int) error {
	pipe, logged, err := ss.prepare(p, step, rows)
	if err == nil {
		ss.add(b, p, pipe, logged)
	}
	return err
}

// AddRow appends a row of a step to one of the shard's partitions.
func (ss *Steps) AddRow(b *record.Batch, p *Partition, row *record.Record) {
	ss.shard.mustOwnSealed(p)
	b.AppendRecord(p.stream, p.assigned, row)
	p.assigned++
}

// Check returns why a step cannot be added: ErrNoPipeline, or errStale when it does not follow.
func (ss *Steps) Check(p *Partition, step *PipelineStep) error {
	_, _, err := ss.prepare(p, step, 0)
	return err
}

func (ss *Steps) prepare(p *Partition, step *PipelineStep, rows int) (pipe *Pipeline, logged loggedStep, _ error) {
	ss.shard.mustOwnSealed(p)
	switch pipe = ss.shard.engine.PipelineByID(step.Pipeline); {
	case pipe == nil:
		return nil, logged, ErrNoPipeline
	case pipe.spec.Into != p.stream:
		panic("bug: pipeline step writes to the wrong partition")
	case !pipe.spec.reads(step.Pages) || len(step.Pages) > PipelinePagesMax:
		panic("bug: pipeline step reads something other than its inputs")
	}
	st := ss.stateOf(p, step.Pipeline)
	first := st.ahead(st.pending).JournalNext
	logged = loggedStep{*step, uint32(rows), Range{first, first + uint64(len(step.Records))}}
	logged.Journaled = true
	if !st.follows(&pipe.spec, st.pending, &logged) {
		return nil, logged, errStale
	}
	return pipe, logged, nil
}

func (ss *Steps) add(b *record.Batch, p *Partition, pipe *Pipeline, logged loggedStep) {
	logged.writeJournaled(b, pipe)
	logged.Records, logged.Pages = nil, slices.Clone(logged.Pages)
	st := ss.stateOf(p, pipe.id)
	st.pending = append(st.pending, logged)
	ss.pipelines[pipe.id] = st
}

// ahead returns the counts as they will be after some steps.
func (st *pipelineState) ahead(steps []loggedStep) PipelineProgress {
	g := st.applied
	for i := range steps {
		g.count(&steps[i])
	}
	return g
}

// follows reports whether a step begins where the applied ones and those in flight end.
//
// A pattern's positions in a deleted topic are gone, so its pages always follow. Whether a shard sees the deletion
// before or after such a step, the resulting state holds nothing of the topic.
func (st *pipelineState) follows(spec *PipelineSpec, inFlight []loggedStep, step *loggedStep) bool {
	g := st.ahead(inFlight)
	if step.Number != g.Steps || (g.Journaled && !step.Journaled) || step.records.First != g.JournalNext ||
		(step.Saved && (step.SavedFrom < g.JournalFirst || step.SavedFrom > step.records.Next)) {
		return false
	}
	topics := st.partition.owner.engine.catalogue.topics()
	for i := range step.Pages {
		page := &step.Pages[i]
		at := st.positions.offset(spec, page)
		for j := range inFlight {
			if f, ok := inFlight[j].of(page); ok {
				at = f.To
			}
		}
		if page.From != at && !topics.deleted(page.Topic) {
			return false
		}
	}
	return true
}

// applyStep moves a pipeline on. What was in flight when it was deleted has no effect.
func (p *Partition) applyStep(sec section) error {
	e, ss := p.owner.engine, &p.owner.steps
	step, err := readLoggedStep(&sec.Section)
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
	st := ss.stateOf(p, step.Pipeline)
	g := &st.applied
	if pipe.spec.Into != p.stream || p.rocket != nil || !pipe.spec.allows(&step.PipelineStep) ||
		!st.follows(&pipe.spec, nil, &step) {
		return fmt.Errorf("step %d of pipeline %d, expected step %d, reads something else: %w",
			step.Number, step.Pipeline, g.Steps, ErrDiverged)
	}
	if len(st.pending) > 0 && st.pending[0].Number == step.Number {
		st.pending = slices.Delete(st.pending, 0, 1)
	}
	g.count(&step)
	saved := step.HasState || step.Saved
	if saved {
		e.pipelines.states.Add(int64(len(step.State)) - int64(len(g.State)))
		g.State, g.Journal = bytes.Clone(step.State), nil
	} else if !step.Journaled {
		g.Journal = append(g.Journal, step.PipelineRead)
	}
	st.positions.advance(step.Pages, saved, e.catalogue.topics())
	ss.publish(step.Pipeline, st)
	return nil
}

// count notes a step, apart from its pages and its state.
func (g *PipelineProgress) count(step *loggedStep) {
	g.Steps++
	g.Rows += uint64(step.rows)
	g.Lost += step.Lost
	if step.Journaled {
		g.Journaled = true
		g.JournalNext, g.Summary = step.records.Next, step.Summary
	}
	if step.Saved {
		g.HasSave, g.JournalFirst = true, step.SavedFrom
	}
}

// publish must follow each change of a pipeline's applied state. It tells other goroutines what the log must keep.
func (ss *Steps) publish(id uint32, st *pipelineState) {
	ps := &ss.shard.engine.pipelines
	g, t := &st.applied, st.positions
	ss.pipelines[id] = st
	t.journalFirst.Store(g.JournalFirst)
	t.holdsState.Store(len(g.State) > 0 || g.JournalFirst < g.JournalNext)
	if _, known := ps.positions.Load(id); !known {
		ps.positions.Store(id, t)
	}
	ps.positionBytes.Add(t.growth())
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

// dropDeleted gives up what the shard keeps of pipelines that were deleted, or whose output was, and of the deleted
// topics of patterns.
func (ss *Steps) dropDeleted() {
	e := ss.shard.engine
	ps := &e.pipelines
	for id, st := range ss.pipelines {
		if st.dead(ps.now(), id) {
			ps.states.Add(-int64(len(st.applied.State)))
			ps.positionBytes.Add(-st.positions.counted)
			ps.positions.Delete(id)
			delete(ss.pipelines, id)
		} else if st.positions.sweep(&e.catalogue) {
			ss.publish(id, st)
		}
	}
}

func (st *pipelineState) dead(list *pipelineList, id uint32) bool {
	return list.deleted(id) || st.partition.DeletedAt() != 0
}

const stepPageBytes = 24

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

// readLoggedStep decodes a step of either kind.
func readLoggedStep(sec *record.Section) (t loggedStep, err error) {
	if sec.Type == record.SectionJournaledStep {
		return readJournaledStep(sec)
	}
	t.PipelineStep, t.rows, err = readStep(sec)
	return t, err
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
