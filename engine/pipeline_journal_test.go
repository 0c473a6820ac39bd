package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// patternSpec reads the topics that begin with "in", and writes to the topic "out".
func (w *world) patternSpec(starts ...PipelinePosition) *PipelineSpec {
	return &PipelineSpec{
		Name: "all", Text: []byte("text"), Into: record.Stream{Topic: w.e.Topic([]byte("out")).ID()},
		Inputs: []PipelineInput{{Pattern: &Pattern{"in*", []string{"*"}}, Starts: starts}},
	}
}

func (w *world) createPipeline(spec *PipelineSpec) *Pipeline {
	w.t.Helper()
	_, err := w.coordinator().Pipelines().Create(w.opener(), spec)
	testkit.Must(w.t, err)
	w.commit()
	return w.e.Pipeline([]byte(spec.Name))
}

func (w *world) update(p *Pipeline, u PipelineUpdate) *Pipeline {
	w.t.Helper()
	_, err := w.coordinator().Pipelines().Update(w.opener(), []byte(p.spec.Name), u)
	testkit.Must(w.t, err)
	w.commit()
	return w.e.PipelineByID(p.id)
}

// journaled is the next step of a pipeline that has none in flight. A save consists of the step's own records.
func (w *world) journaled(p *Pipeline, saved bool, records int, list ...PipelinePage) PipelineStep {
	g := w.into(p).owner.Steps().Totals(w.into(p), p.id)
	return PipelineStep{
		Number: g.Steps, PipelineRead: pages(list...), Journaled: true, Saved: saved, SavedFrom: g.JournalNext,
		Records: slices.Repeat([][]byte{[]byte("record")}, records),
		Summary: PipelineSummary{Revision: p.spec.Revision},
	}
}

func (w *world) journal(p *Pipeline, saved bool, records int, list ...PipelinePage) {
	w.t.Helper()
	testkit.Must(w.t, w.step(p, w.journaled(p, saved, records, list...)))
	w.commit()
}

func (w *world) dropTopic(name string) {
	w.t.Helper()
	_, err := w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte(name))
	testkit.Must(w.t, err)
	w.commit()
}

// sampleJournals has a pattern with all that a specification can have, and a pipeline that has just begun its journal.
func sampleJournals(t testing.TB, shards int) *world {
	w := newWorld(t, Config{Shards: shards})
	one, two := w.topic("in1", 2), w.topic("in2", 1)
	out, dead := w.topic("out", 1), w.topic("dead", 1)
	spec := w.patternSpec(PipelinePosition{Topic: one.id, Partition: 1, Offset: 300})
	spec.Inputs = append(spec.Inputs, PipelineInput{Topic: two.id, Start: []uint64{2}})
	spec.Creator = PipelineCreator{"ann", "in"}
	p := w.createPipeline(spec)
	w.journal(p, false, 1, PipelinePage{0, one.id, 1, 300, 305}, PipelinePage{0, two.id, 0, 0, 1})
	w.journal(p, true, 2, PipelinePage{1, 0, 0, 2, 4})
	p = w.update(p, PipelineUpdate{Text: []byte("new"), Discard: true, DeadLetters: record.Stream{Topic: dead.id}})
	step := w.journaled(p, false, 1, PipelinePage{0, one.id, 0, 0, 7}, PipelinePage{0, one.id, 1, 305, 306})
	step.Lost, step.Summary = 2, PipelineSummary{9, 8, 7, 600, 5000, [2]int64{math.MinInt64, 1e12}, 1}
	testkit.Must(t, w.step(p, step, "row"))
	w.commit()
	w.update(p, PipelineUpdate{Paused: true, Text: []byte("new"), Creator: PipelineCreator{"bob", "i"}})
	w.update(p, PipelineUpdate{})

	old := w.pipe("old", one, out)
	testkit.Must(t, w.step(old, PipelineStep{PipelineRead: page(0, 0, 1), HasState: true, State: []byte("state")}))
	testkit.Must(t, w.step(old, PipelineStep{Number: 1, PipelineRead: page(0, 1, 3)}))
	w.commit()
	w.journal(old, false, 1, PipelinePage{From: 3, To: 4})
	return w
}

func TestJournaledProgress(t *testing.T) {
	w := sampleJournals(t, 3)
	want := map[string]PipelineProgress{
		"all": {
			Steps: 3, Rows: 1, Lost: 2, Journaled: true, HasSave: true, JournalFirst: 1, JournalNext: 4,
			Positions: []PipelinePosition{{0, 1, 0, 7, 0}, {0, 1, 1, 306, 305}, {0, 2, 0, 1, 1}, {1, 0, 0, 4, 4}},
			Summary:   PipelineSummary{9, 8, 7, 600, 5000, [2]int64{math.MinInt64, 1e12}, 1},
		},
		"old": {
			Steps: 3, Journaled: true, JournalNext: 1, Positions: []PipelinePosition{{Offset: 4, Saved: 1}},
			State: []byte("state"), Journal: []PipelineRead{page(0, 1, 3)},
		},
	}
	for _, e := range []*Engine{
		w.e, w.recovered(Config{Shards: 2}, nil, 0), w.recovered(Config{Shards: 5}, w.checkpoint(), len(w.frames)),
	} {
		w.start(e)
		for name, want := range want {
			if got := w.progress(e.Pipeline([]byte(name))); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", name, got, want)
			}
		}
	}
	old := w.e.Pipeline([]byte("old"))
	w.journal(old, true, 0)
	g := w.progress(old)
	if g.State != nil || g.Journal != nil || w.e.HoldsState(old) || w.e.pipelines.states.Load() != 0 {
		t.Errorf("a save has left %+v", g)
	}
}

// A frame may come from a node with another number of shards, and before the pipeline is known.
func TestAJournalBelongsToTheShardOfItsOutput(t *testing.T) {
	outputs := []record.Stream{{Topic: 1}, {Topic: 5, Partition: 3}, {Topic: topicIDMax, Partition: 1023}}
	for shards := 1; shards <= 7; shards++ {
		e := New(Config{Shards: shards})
		for _, into := range outputs {
			s := journalOf(pipelineIDMax, into)
			if e.ShardOf(s) != e.ShardOf(into) || !IsJournal(s) || IsJournal(into) {
				t.Errorf("%d shards: journal %v of %v", shards, s, into)
			}
		}
	}
}

func TestJournaledStepsFollowEachOther(t *testing.T) {
	w := sampleJournals(t, 2)
	p := w.e.Pipeline([]byte("old"))
	save := w.journaled(p, true, 2) // of the records 1 and 2
	b := w.open[w.into(p).Shard()]
	before := b.Size()
	testkit.Must(t, w.step(p, save))
	if b.Size()-before > save.BytesMax() {
		t.Errorf("the step takes %d bytes, not at most %d", b.Size()-before, save.BytesMax())
	}
	for name, step := range map[string]PipelineStep{
		"the same again":        save,
		"one without a journal": {Number: 4, PipelineRead: page(0, 4, 5)},
		"a page again":          {Number: 4, Journaled: true, PipelineRead: page(0, 3, 5)},
		"a floor that falls":    {Number: 4, Journaled: true, Saved: true},
		"a floor above the end": {Number: 4, Journaled: true, Saved: true, SavedFrom: 4},
	} {
		if err := w.step(p, step); err != errStale {
			t.Errorf("%s: %v", name, err)
		}
	}
	if floor, _ := w.e.FloorOf(p.Journal()); floor != 0 {
		t.Errorf("a save in flight has moved the floor to %d", floor)
	}
	testkit.Must(t, w.step(p, PipelineStep{Number: 4, Journaled: true, Records: [][]byte{nil}}))
	w.commit()
	next := uint64(0)
	for sec := range w.sections {
		if sec.Stream == p.Journal() {
			if sec.Base != next {
				t.Errorf("records at %d, want %d", sec.Base, next)
			}
			next += uint64(sec.Count)
		}
	}
	if floor, _ := w.e.FloorOf(p.Journal()); floor != 1 || next != 4 {
		t.Errorf("the journal is from %d to %d", floor, next)
	}
}

func TestAJournalGoesWithItsPipelineOrItsOutput(t *testing.T) {
	for name, remove := range map[string]func(*world){
		"output":   func(w *world) { w.dropTopic("out") },
		"pipeline": func(w *world) { w.coordinator().Pipelines().Delete(w.opener(), []byte("all")) },
	} {
		w := newWorld(t, Config{Shards: 2})
		out, in := w.topic("out", 1), w.topic("in", 1).Partition(0)
		p := w.createPipeline(w.patternSpec())
		w.many(in, "", "a", "b", "c")
		w.commit()
		w.journal(p, true, 1, PipelinePage{Topic: 2, To: 1})
		w.journal(p, false, 1, PipelinePage{Topic: 2, From: 1, To: 3})
		w.cutAt(in, 3)
		if from, _ := w.e.NeededFrom(in.stream); from != 1 || !w.e.HoldsState(p) {
			t.Errorf("the input is kept from %d", from)
		}
		remove(w)
		w.commit() // and the output's shard has not applied anything since
		_, kept := w.e.NeededFrom(p.Journal())
		if from, _ := w.e.NeededFrom(in.stream); from != 3 || kept {
			t.Errorf("without its %s, the input is kept from %d, and the journal: %v", name, from, kept)
		}
		out.Partition(0).owner.dropDeleted()
		if n := w.e.pipelines.positionBytes.Load(); n != 0 {
			t.Errorf("without its %s, %d bytes are left", name, n)
		}
	}
}

// The shard of the output may see the deletion before or after any of its steps, and so may a checkpoint's part.
func TestPositionsOfDeletedTopicsGoAlikeEverywhere(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	w.topic("out", 1)
	w.topic("in.gone", 1)
	w.topic("in.kept", 1)
	p, first := w.createPipeline(w.patternSpec()), len(w.frames)+1
	for n := range uint64(4) {
		if n == 2 {
			w.dropTopic("in.gone")
		}
		w.journal(p, false, 1, PipelinePage{0, 2, 0, n, n + 1}, PipelinePage{0, 3, 0, n, n + 1})
	}
	if got := w.progress(p).Positions; !slices.Equal(got, []PipelinePosition{{Topic: 3, Offset: 4}}) {
		t.Fatalf("positions %+v", got)
	}
	deletion := first + 2
	steps := []int{first, first + 1, first + 3, first + 4}
	for seenAt := range len(steps) + 1 {
		e := New(Config{Shards: 2})
		for index := 1; index < first; index++ {
			testkit.Must(t, e.ApplyReplay(w.frame(index)))
		}
		early := e.Shard(CatalogueShard).Capture()
		for _, index := range slices.Insert(slices.Clone(steps), seenAt, deletion) {
			shard := 1
			if index == deletion {
				shard = CatalogueShard
			}
			testkit.Must(t, e.Shard(shard).ApplyCommitted(w.frame(index)))
			fuzzy := EncodeCaptures([]*Capture{early, e.Shard(1).Capture()})
			sameState(t, w.e, w.recovered(Config{Shards: 3}, fuzzy, first-1))
		}
		sameState(t, w.e, e)
	}
}

// wideWorld has a pattern that has read each of so many topics, which have ten partitions.
func wideWorld(t testing.TB, topics uint32) (*world, *Pipeline) {
	w := newWorld(t, Config{})
	w.topic("out", 1)
	p := w.createPipeline(w.patternSpec())
	for n := range topics {
		w.catalogue().CreateTopic(w.open[0], TopicSpec{Name: fmt.Sprint("in", n), Partitions: 10})
	}
	w.commit()
	var list []PipelinePage
	for at := range SealedPartitions(w.e.TopicsAfter(1)) {
		list = append(list, PipelinePage{0, at.stream.Topic, at.stream.Partition, 0, 1})
	}
	for some := range slices.Chunk(list, PipelinePagesMax) {
		w.journal(p, false, 1, some...)
	}
	return w, p
}

// allocatedBytes is what a call allocates on average. Copying a pattern's positions would show in it.
func allocatedBytes(call func()) uint64 {
	const calls = 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range calls {
		call()
	}
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) / calls
}

func TestAStepCostsTheSameWithManyPositions(t *testing.T) {
	cost := func(topics uint32) uint64 {
		w, p := wideWorld(t, topics)
		n := uint64(0)
		return allocatedBytes(func() {
			n++
			captureJournals(&Capture{encoding: new(encoding), engine: w.e})
			w.journal(p, n%2 == 0, 1, PipelinePage{0, 2, 0, n, n + 1})
			w.e.neededByJournals(record.Stream{Topic: 2}, n)
		})
	}
	if few, many := cost(10), cost(10_000); many > few+16<<10 {
		t.Errorf("a step and a capture allocate %d bytes with 100 positions, and %d with 100,000", few, many)
	}
}

func TestPositionsOfDeletedTopicsAreSweptInBulk(t *testing.T) {
	const topics = 1000
	w, p := wideWorld(t, topics)
	table, sweeps := w.e.positionTable(p), 0
	if each := w.e.PipelineStateBytes() / (10 * topics); each < 64 || each > 128 {
		t.Errorf("a position and its saved one count as %d bytes", each)
	}
	for n := range topics {
		before := table.swept
		w.dropTopic(fmt.Sprint("in", n))
		if table.swept != before {
			sweeps++
		}
		if alive := 10 * (topics - 1 - n); table.ofPatterns > alive+alive/4 {
			t.Fatalf("%d positions are kept for %d", table.ofPatterns, alive)
		}
	}
	if left := w.e.pipelines.positionBytes.Load(); sweeps > topics/16 || left != 0 {
		t.Errorf("%d sweeps have left %d bytes", sweeps, left)
	}
}

func TestNothingOfAJournalStaysInTheEngine(t *testing.T) {
	w := sampleJournals(t, 1)
	p := w.e.Pipeline([]byte("all"))
	size, memory := len(w.checkpoint()), w.e.PipelineStateBytes()
	step := w.journaled(p, false, 0)
	step.Records = [][]byte{make([]byte, 1<<20)}
	testkit.Must(t, w.step(p, step))
	if w.e.Shard(0).steps.pipelines[p.id].pending[0].Records != nil {
		t.Error("a step in flight keeps its records")
	}
	w.commit()
	if len(w.checkpoint()) > size || w.e.PipelineStateBytes() != memory {
		t.Errorf("a checkpoint of %d bytes has grown to %d", size, len(w.checkpoint()))
	}
}

// repairedWithout returns the world that a repair makes of the log without a frame, and what it says of pipelines.
func (w *world) repairedWithout(index int, checkpoint []byte) (repaired *world, lost string) {
	w.t.Helper()
	v, end := NewSalvager(New(Config{})), uint64(len(w.frames))
	if checkpoint != nil {
		testkit.Must(w.t, v.Restore(checkpoint))
	}
	for i := 1; i <= len(w.frames); i++ {
		if i != index {
			testkit.Must(w.t, errors.Join(v.NotePresent(w.frame(i)), v.Apply(w.frame(i))))
		}
	}
	hole := Hole{First: uint64(index), Last: uint64(index), Ends: map[record.Stream]uint64{}}
	for sec := range w.sections {
		if IsJournal(sec.Stream) {
			hole.Ends[sec.Stream] = sec.Base + uint64(sec.Count)
		}
	}
	all, err := v.Finish(Damage{End: end, Holes: []Hole{hole}})
	testkit.Must(w.t, err)
	repaired = &world{t: w.t, frames: slices.Clone(w.frames), now: w.now}
	repaired.start(w.recovered(Config{Shards: 2}, checkpointOf(v.Engine), len(w.frames)))
	sameState(w.t, repaired.e, v.Engine)
	if missing := repaired.e.Missing(v.heldEnds); missing != "" {
		w.t.Errorf("a start misses %s", missing)
	}
	all = slices.DeleteFunc(all, func(loss string) bool { return !strings.Contains(loss, "pipeline") })
	return repaired, strings.Join(all, "; ")
}

func TestRepairOfAJournal(t *testing.T) {
	const (
		steps   = "some steps of pipeline all, which may read their messages again"
		windows = "the saved state of pipeline all: if it fails, replace it with open_windows set to discard"
	)
	w := newWorld(t, Config{})
	w.topic("out", 1)
	w.topic("in", 1)
	p := w.createPipeline(w.patternSpec())
	first := len(w.frames) + 1
	for n := range uint64(5) { // step n writes record n, and record 2 is a save
		w.journal(p, n == 2, 1, PipelinePage{0, 2, 0, n, n + 1})
	}
	for name, c := range map[string]struct {
		step       int
		checkpoint []byte
		lost       string
		gaps       []Gap
		next       uint64
	}{
		"before the save":           {1, nil, steps, nil, 5},
		"obsolete and checkpointed": {1, w.checkpoint(), "", nil, 5},
		"the save":                  {2, nil, steps + "; " + windows, []Gap{{2, 3}}, 5},
		"after the save":            {3, nil, steps + "; " + windows, []Gap{{3, 4}}, 5},
		"needed and checkpointed":   {4, w.checkpoint(), windows, []Gap{{4, 5}}, 5},
		"the last step":             {4, nil, "", nil, 4},
	} {
		t.Run(name, func(t *testing.T) {
			r, lost := w.repairedWithout(first+c.step, c.checkpoint)
			g := r.progress(p)
			if gaps := r.e.Gaps(p.Journal(), g.JournalFirst); lost != c.lost || !slices.Equal(gaps, c.gaps) {
				t.Errorf("lost are %q, with the gaps %v", lost, gaps)
			}
			if g.Steps != c.next || g.JournalNext != c.next || p.Position(&g, 0, 2, 0) != c.next {
				t.Errorf("it goes on from %+v", g)
			}
			if next := r.e.TopicByID(2).Partition(0).Next(); next != c.next {
				t.Errorf("the input goes on at %d, which the pipeline has passed", next)
			}
			r.journal(p, true, 1)
			e := r.recovered(Config{}, r.checkpoint(), len(r.frames))
			if gaps := e.Gaps(p.Journal(), 0); len(gaps) > 0 {
				t.Errorf("a save has left the gaps %v", gaps)
			}
		})
	}
	r, _ := w.repairedWithout(first-1, nil)
	if again := r.createPipeline(w.patternSpec()); again.Journal() == p.Journal() {
		t.Error("a new pipeline has the journal of one whose creation is lost")
	}
}

// A rewritten segment has a step's records, but not its command.
func TestRepairGivesNoOffsetOfAJournalAgain(t *testing.T) {
	w := sampleJournals(t, 1)
	p := w.e.Pipeline([]byte("all"))
	w.open[0].AppendRecord(p.Journal(), 4, &record.Record{})
	w.commit()
	r, lost := w.repairedWithout(1, nil)
	g := r.progress(p)
	if g.JournalNext != 5 || r.e.SkipGaps(p.Journal(), 4) != 5 || !strings.Contains(lost, "windows") {
		t.Errorf("lost are %q, and it goes on from %+v", lost, g)
	}
}

func TestRepairOfALostUpdate(t *testing.T) {
	w := newWorld(t, Config{})
	w.topic("out", 1)
	p := w.update(w.createPipeline(w.patternSpec()), PipelineUpdate{Text: []byte("second")})
	index := len(w.frames)
	w.journal(p, true, 1)
	r, lost := w.repairedWithout(index, nil)
	spec := r.e.PipelineByID(p.id).Spec()
	if lost != "the newest definition of pipeline all, and its open windows" || spec.Discarded != 2 {
		t.Errorf("lost are %q, and the state of revision 1 goes to %+v", lost, spec)
	}
	p = w.update(p, PipelineUpdate{Text: []byte("third")})
	w.journal(p, true, 1)
	r, lost = w.repairedWithout(index, nil)
	if spec = r.e.PipelineByID(p.id).Spec(); lost != "" || spec.Revision != 2 || !bytes.Equal(spec.Text, p.spec.Text) {
		t.Errorf("lost are %q, and the pipeline is %+v", lost, spec)
	}
}
