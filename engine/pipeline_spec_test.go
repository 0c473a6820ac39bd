package engine

import (
	"errors"
	"reflect"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

func TestUpdatesOfAPipeline(t *testing.T) {
	w := newWorld(t, Config{})
	in, out := w.topic("in", 1), w.topic("out", 1)
	dead := record.Stream{Topic: w.topic("dead", 1).ID()}
	p, plain := w.pipe("p", in, out), w.checkpoint()
	ps, want := w.coordinator().Pipelines(), *p.Spec()
	check := func(u PipelineUpdate) {
		t.Helper()
		if got := w.update(p, u); !reflect.DeepEqual(got.spec, want) || got.created != p.created {
			t.Fatalf("after %+v: %+v, want %+v", u, got.spec, want)
		}
		if c, err := ps.Update(w.opener(), []byte("p"), u); !u.Discard && (c != Change{} || err != nil) {
			t.Fatalf("%+v again: %+v %v", u, c, err)
		}
		w.e.Shard(0).Rollback()
		w.start(w.e)
		got := w.recovered(Config{}, w.checkpoint(), len(w.frames)).PipelineByID(1)
		if !reflect.DeepEqual(got.spec, want) {
			t.Fatalf("restored as %+v, want %+v", got.spec, want)
		}
	}
	want.Paused = true
	check(PipelineUpdate{Paused: true, DeadLetters: dead})
	if c, err := ps.Create(w.opener(), p.Spec()); c != (Change{}) || err != nil {
		t.Errorf("creating a paused pipeline again: %+v %v", c, err)
	}
	want.Paused = false
	check(PipelineUpdate{})
	if len(w.checkpoint()) != len(plain) {
		t.Error("a resumed pipeline stays extended")
	}
	want.DeadLetters, want.Creator = dead, PipelineCreator{"ann", "a."}
	check(PipelineUpdate{Text: want.Text, DeadLetters: dead, Creator: want.Creator})
	want.DeadLetters, want.Creator = record.Stream{}, PipelineCreator{}
	want.Text, want.FirstText = []byte("second"), want.Text
	want.Revision = 1
	check(PipelineUpdate{Text: want.Text})
	want.Revision, want.Discarded = 2, 2
	check(PipelineUpdate{Text: want.Text, Discard: true})
	want.Revision, want.Text = 3, []byte("third")
	check(PipelineUpdate{Text: want.Text})
	if got := w.e.PipelineStateBytes(); got != int64(len("text")+len("third")) || ps.pending.bytes != 0 {
		t.Errorf("%d bytes are counted, and %d in flight", got, ps.pending.bytes)
	}

	for want, u := range map[error]PipelineUpdate{
		ErrPipelineText:   {Text: []byte{}},
		ErrPipelineInputs: {Text: want.Text, DeadLetters: record.Stream{Topic: in.ID()}},
		ErrNoTopic:        {Text: want.Text, DeadLetters: record.Stream{Topic: 9}},
		ErrNoPartition:    {Text: want.Text, DeadLetters: record.Stream{Topic: dead.Topic, Partition: 1}},
	} {
		if _, err := ps.Update(w.opener(), []byte("p"), u); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", u, err, want)
		}
	}
	if _, err := ps.Update(w.opener(), []byte("other"), PipelineUpdate{}); err != ErrNoPipeline {
		t.Error(err)
	}
}

func TestImpossiblePatternsAreRefused(t *testing.T) {
	w := newWorld(t, Config{})
	w.topic("out", 1)
	var tooMany []PipelinePosition
	for topic := range uint32(PipelineStartsMax + 1) {
		tooMany = append(tooMany, PipelinePosition{Topic: topic + 1})
	}
	twice := []PipelinePosition{tooMany[0], tooMany[0]}
	for name, c := range map[string]struct {
		edit func(*PipelineInput)
		want error
	}{
		"with a topic":       {func(in *PipelineInput) { in.Topic = 2 }, ErrPipelineInputs},
		"without rights":     {func(in *PipelineInput) { in.Pattern.Within = nil }, ErrPipelineInputs},
		"a start twice":      {func(in *PipelineInput) { in.Starts = twice }, ErrPipelineInputs},
		"a start of nothing": {func(in *PipelineInput) { in.Starts = []PipelinePosition{{}} }, ErrPipelineInputs},
		"too many starts":    {func(in *PipelineInput) { in.Starts = tooMany }, ErrPipelineLimit},
	} {
		spec := w.patternSpec()
		c.edit(&spec.Inputs[0])
		if _, err := w.coordinator().Pipelines().Create(w.opener(), spec); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestWhatAPatternReads(t *testing.T) {
	w := newWorld(t, Config{})
	compacted := Compaction{On: true}
	for _, name := range []string{"out", "in.out", "in.dead", "in.read", "in.other", "else"} {
		w.topic(name, 1)
	}
	spec := w.patternSpec()
	spec.Into, spec.DeadLetters = record.Stream{Topic: 2}, record.Stream{Topic: 3}
	spec.Inputs[0].Pattern.Within = []string{"in.out", "in.dead", "in.r*", "else"}
	p := w.createPipeline(spec)
	for _, spec := range []TopicSpec{{Name: "in.rocket", Mode: Rocket}, {Name: "in.ranks", Compaction: compacted}} {
		spec.Partitions = 1
		_, err := w.catalogue().CreateTopic(w.open[0], spec)
		testkit.Must(t, err)
	}
	w.commit()
	for topic := range w.e.AllTopics() {
		name := topic.Name()
		reads, ignored := w.e.PipelineReads(p.Spec(), 0, topic)
		if reads != (name == "in.read") || (ignored != "") != (name == "in.rocket" || name == "in.ranks") {
			t.Errorf("%s: read %v, ignored because %q", name, reads, ignored)
		}
		_, conflicts := errors.AsType[ConflictError](w.catalogue().TryCompaction(topic))
		if conflicts != (reads || name == "in.dead") {
			t.Errorf("%s: compaction conflicts: %v", name, conflicts)
		}
	}
	u := PipelineUpdate{Text: spec.Text, DeadLetters: record.Stream{Topic: w.e.Topic([]byte("in.ranks")).ID()}}
	_, err := w.coordinator().Pipelines().Update(w.opener(), []byte(spec.Name), u)
	if _, conflicts := errors.AsType[ConflictError](err); !conflicts {
		t.Errorf("compacted dead letters: %v", err)
	}
}

func TestWhichPipelinesMayHaveReadDeletedMessages(t *testing.T) {
	w := newWorld(t, Config{})
	out, in := w.topic("out", 1), w.topic("in", 2)
	other := w.topic("other", 1)
	first := w.patternSpec()
	first.Inputs[0] = PipelineInput{Topic: in.ID(), Start: []uint64{0}}
	specs := []*PipelineSpec{first, w.pipe("whole", in, out).Spec(), w.createPipeline(w.patternSpec()).Spec()}
	want := func(when string, want ...bool) {
		t.Helper()
		for i, spec := range specs {
			if got := w.e.MayHaveReadDeleted(spec); got != want[i] {
				t.Errorf("%s: %v for %+v", when, got, spec.Inputs)
			}
		}
	}
	cut := func(p *Partition) {
		w.produce(p, "v", "")
		w.commit()
		w.cutAt(p, 1)
	}
	cut(other.Partition(0))
	want("another topic's floor", false, false, false)
	cut(in.Partition(1))
	want("the floor of partition 1", false, true, true)
	w.dropTopic("in")
	want("the topic's deletion", true, true, true)
}
