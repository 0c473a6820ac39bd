package engine

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/internal/record"
)

func TestKindsAreComplete(t *testing.T) {
	owners := map[string]string{}
	claim := func(k *stateKind, format string, n any) {
		what := fmt.Sprintf(format, n)
		if owners[what] != "" {
			t.Errorf("%s belongs to both %s and %s", what, owners[what], k.name)
		}
		owners[what] = k.name
	}
	for _, k := range kinds {
		claim(k, "the name %s", k.name)
		requireFields(t, k.name, reflect.ValueOf(*k))
		if k.checkpoint != inMainPart {
			requireFields(t, k.name+".checkpoint", reflect.ValueOf(*k.checkpoint))
			claim(k, "extension %d", k.checkpoint.tag)
		}
		for _, h := range k.sections {
			if h.streams == 0 {
				claim(k, "section type %d", h.typ)
			}
			for n := range h.streams {
				claim(k, "internal stream %d", h.first+n)
			}
		}
	}
	for name, n := range sectionTypes(t) {
		if owners[fmt.Sprint("section type ", n)] == "" {
			t.Errorf("no kind owns record.%s", name)
		}
	}
}

// requireFields fails for each field of a struct that is not set, unless it is a bool.
func requireFields(t *testing.T, path string, v reflect.Value) {
	for field, value := range v.Fields() {
		switch kind := value.Kind(); {
		case kind == reflect.Struct:
			requireFields(t, path+"."+field.Name, value)
		case kind != reflect.Bool && value.IsZero():
			t.Errorf("%s.%s is not set", path, field.Name)
		}
	}
}

// sectionTypes reads the constants from the source, because a list of them could be forgotten too.
func sectionTypes(t *testing.T) map[string]int {
	file, err := parser.ParseFile(token.NewFileSet(), "../internal/record/section.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]int{}
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == "SectionType" {
			types[spec.Names[0].Name], _ = strconv.Atoi(spec.Values[0].(*ast.BasicLit).Value)
		}
	}
	if types["SectionRecords"] != int(record.SectionRecords) {
		t.Fatal("the section types were not found:", types)
	}
	return types
}

func TestEveryKindOfState(t *testing.T) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			c, ok := kindCases[k]
			if !ok {
				t.Fatal("the kind has no case in kindCases")
			}
			c.requireSections(t, k)
			t.Run("rollback", c.testRollback)
			if !k.survivesLogFailure {
				t.Run("log failure", c.testLogFailure)
			}
			t.Run("checkpoint", c.testCheckpoint)
			t.Run("topic deletion", c.testTopicDeletion)
			t.Run("liveness", c.testLiveness)
			t.Run("cut", c.testCut)
		})
	}
}

// after returns a world in which the first n steps are applied.
func (c kindCase) after(t *testing.T, n int) *world {
	w := newWorld(t, Config{Shards: 2})
	p := w.topic("t", 1).Partition(0)
	w.topic("out", 1)
	w.many(p, "", "a", "b")
	w.commit()
	return w.run(c.steps[:n])
}

func (w *world) run(steps []func(*world)) *world {
	for _, step := range steps {
		step(w)
		w.commit()
	}
	return w
}

// sections yields those of the whole log.
func (w *world) sections(yield func(*record.Section) bool) {
	for i := range w.frames {
		f := w.frame(i + 1)
		it := f.Iter()
		for sec, ok := it.Next(); ok; sec, ok = it.Next() {
			if !yield(&sec) {
				return
			}
		}
	}
}

// requireSections makes sure that the case exercises the whole kind.
func (c kindCase) requireSections(t *testing.T, k *stateKind) {
	w := c.after(t, len(c.steps))
	log := slices.Collect(w.sections)
	for _, h := range k.sections {
		if !slices.ContainsFunc(log, func(sec *record.Section) bool {
			return sec.Type == h.typ && handlerOf(sec).streams == h.streams && handlerOf(sec).first == h.first
		}) {
			t.Errorf("no step writes a section of type %d", h.typ)
		}
	}
	if reflect.DeepEqual(c.show(w.e), c.show(c.after(t, 0).e)) {
		t.Error("show does not see what the steps did")
	}
}

func (c kindCase) testRollback(t *testing.T)   { c.undoEachStep(t, (*Shard).Rollback) }
func (c kindCase) testLogFailure(t *testing.T) { c.undoEachStep(t, (*Shard).RollbackCommands) }

// A step that was undone leaves no trace: the same step again writes the same log.
func (c kindCase) undoEachStep(t *testing.T, undo func(*Shard)) {
	want := c.after(t, len(c.steps))
	for i, step := range c.steps {
		w := c.after(t, i)
		step(w)
		w.start(w.e) // discards the batches
		for _, s := range w.e.shards {
			undo(s)
		}
		w.run(c.steps[i:])
		if !slices.EqualFunc(w.frames, want.frames, bytes.Equal) {
			t.Fatalf("the log differs after step %d was undone", i)
		}
		sameState(t, w.e, want.e)
	}
}

// A checkpoint after any step restores into another number of shards, also if frames that it covers are replayed.
func (c kindCase) testCheckpoint(t *testing.T) {
	want := c.after(t, len(c.steps))
	for i := range len(c.steps) + 1 {
		for _, replay := range []bool{false, true} {
			w := c.after(t, i)
			before, from := c.show(w.e), len(w.frames)
			if replay {
				from = 0
			}
			w.start(w.recovered(Config{Shards: 3}, w.checkpoint(), from))
			if got := c.show(w.e); !reflect.DeepEqual(got, before) {
				t.Fatalf("after %d steps, %+v is restored as %+v", i, before, got)
			}
			sameState(t, w.run(c.steps[i:]).e, want.e)
		}
	}
}

// Nothing refers to a partition once its topic is deleted, whether the kind's changes are applied or in flight.
func (c kindCase) testTopicDeletion(t *testing.T) {
	for i := range len(c.steps) + 1 {
		w := c.after(t, i)
		if i < len(c.steps) {
			c.steps[i](w)
			w.start(w.e) // its batch stays in flight for good
		}
		gone := map[uintptr]bool{}
		topics := w.e.Topics()
		for _, topic := range topics {
			w.open[CatalogueShard].AppendCommand(record.SectionTopicDelete, record.Stream{Topic: topic.id}, 0, nil)
			for _, p := range topic.partitions {
				gone[reflect.ValueOf(p).Pointer()] = true
			}
		}
		w.commit()
		for _, s := range w.e.shards {
			s.dropDeleted()
		}
		if path, found := pathTo(gone, reflect.ValueOf(w.e), map[reflect.Value]bool{}); found {
			t.Errorf("after %d steps, Engine%s keeps a deleted partition", i, path)
		}
		sameState(t, w.e, w.recovered(Config{}, w.checkpoint(), len(w.frames)))
		runtime.KeepAlive(topics) // so that nothing else gets their addresses
	}
}

// pathTo searches all that v refers to for a pointer to one of the targets, and returns the fields that lead there.
func pathTo(targets map[uintptr]bool, v reflect.Value, seen map[reflect.Value]bool) (path string, found bool) {
	var parts []reflect.Value
	switch v.Kind() {
	case reflect.Pointer:
		if found = targets[v.Pointer()]; !found && !v.IsNil() && !seen[v.Elem()] {
			seen[v.Elem()], parts = true, []reflect.Value{v.Elem()}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if path, found := pathTo(targets, v.Field(i), seen); found {
				return "." + v.Type().Field(i).Name + path, true
			}
		}
	case reflect.Map:
		for it := v.MapRange(); it.Next(); {
			parts = append(parts, it.Key(), it.Value())
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type() != reflect.TypeFor[nameTable](); i++ {
			parts = append(parts, v.Index(i))
		}
	}
	for _, part := range parts {
		if path, found := pathTo(targets, part, seen); found {
			return path, true
		}
	}
	return "", found
}

// The reclaimer keeps what the kind needs and no more. If records of an internal stream are lost nonetheless, a start
// notices that, and a repair gives them up.
func (c kindCase) testLiveness(t *testing.T) {
	w := c.after(t, len(c.steps))
	var snapshots []LiveSnapshot
	for _, s := range w.e.shards {
		snapshots = append(snapshots, s.LiveSnapshots()...)
	}
	list, internal := NewLiveRecords(snapshots, nil), false
	var live []string
	for sec := range w.sections {
		first, kept := w.e.NeededFrom(sec.Stream)
		for at := sec.Base; sec.Type == record.SectionRecords && at < sec.Base+uint64(sec.Count); at++ {
			if kept && at >= first && list.Count(sec.Stream, at, at+1) == 1 {
				live = append(live, fmt.Sprintf("%d/%d@%d", sec.Stream.Topic, sec.Stream.Partition, at))
				internal = internal || ofFeature(sec.Stream)
			}
		}
	}
	if got := strings.Join(live, " "); got != c.live {
		t.Errorf("the log keeps %q, want %q", got, c.live)
	}

	v := NewSalvager(w.e)
	if missing := v.Missing(v.heldEnds); (missing != "") != (len(live) > 0) {
		t.Errorf("without any records, a start misses %q", missing)
	}
	needed := w.e.NeededBefore(math.MaxUint64, func(record.Stream) uint64 { return math.MaxUint64 })
	streams := slices.Collect(maps.Keys(needed))
	if (len(streams) > 0) != (len(live) > 0) || slices.ContainsFunc(streams, ofFeature) != internal {
		t.Errorf("of a lost front, the state needs %v", needed)
	}
	for p := range SealedPartitions(w.e.AllTopics()) {
		v.held[p.stream] = heldRecords{ranges: []Range{{0, math.MaxUint64}}}
	}
	missing := v.Missing(v.heldEnds)
	lost, err := v.Finish(Damage{End: uint64(len(w.frames))})
	if err != nil || (missing != "") != internal || (len(lost) > 0) != internal || v.Missing(v.heldEnds) != "" {
		t.Errorf("without internal streams, a start misses %q and a repair loses %q: %v", missing, lost, err)
	}
}

// ofFeature reports whether a stream has other records than messages.
func ofFeature(s record.Stream) bool { return IsInternal(s) || hasCountedRecords(s) }

// heldEnds is what an open log would say of a stream.
func (v *Salvager) heldEnds(s record.Stream) Range {
	if ranges := v.held[s].ranges; len(ranges) > 0 {
		return Range{ranges[0].First, ranges[len(ranges)-1].Next}
	}
	return Range{}
}

// Whichever frames are cut out, a repair leaves a state from which a server starts.
func (c kindCase) testCut(t *testing.T) {
	w := c.after(t, len(c.steps))
	end := uint64(len(w.frames))
	for first := uint64(1); first <= end; first++ {
		for last := first; last <= end; last++ {
			w.repaired(Hole{First: first, Last: last, BytesMax: 1000})
		}
	}
	const messagesIndex = 3
	lost := w.repaired(Hole{First: messagesIndex, Last: end - 1, Ends: map[record.Stream]uint64{}})
	if !slices.Equal(lost[1:], c.cut) {
		t.Errorf("the repair reports %q, want %q", lost[1:], c.cut)
	}
}

// repaired checks the state that a repair makes of the log with a hole, and returns its report.
func (w *world) repaired(h Hole) (lost []string) {
	w.t.Helper()
	v, end := NewSalvager(New(Config{})), uint64(len(w.frames))
	for index := uint64(1); index <= end; index++ {
		f := w.frame(int(index))
		if index < h.First || index > h.Last {
			if err := errors.Join(v.NotePresent(f), v.Apply(f)); err != nil {
				w.t.Fatalf("%+v: %v", h, err)
			}
		}
	}
	lost, err := v.Finish(Damage{End: end, EndUnknown: h.Last == end, Holes: []Hole{h}})
	if err != nil {
		w.t.Fatalf("%+v: %v", h, err)
	}
	e := w.recovered(Config{Shards: 2}, checkpointOf(v.Engine), len(w.frames))
	sameState(w.t, e, v.Engine)
	if missing := e.Missing(v.heldEnds); missing != "" {
		w.t.Fatalf("%+v: a start misses %s", h, missing)
	}
	return lost
}
