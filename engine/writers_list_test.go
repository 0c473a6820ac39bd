package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestWriterListAndItsSnapshotsAgreeWithAMap(t *testing.T) {
	random := testkit.Random(t)
	var list, snapshot WriterList
	var before []Writer
	model := map[string]Writer{}
	anyName := func() string { return fmt.Sprint(random.IntN(8 * writerChunkMax)) }
	for round := range 40 {
		for range 300 {
			w, had := Writer{Name: anyName()}, len(model)
			delete(model, w.Name)
			if round < 10 || (round >= 30 && random.IntN(2) == 0) {
				w.Position = fmt.Sprint(round)
				model[w.Name] = w
			}
			if added := list.put(w); added != len(model)-had {
				t.Fatalf("%v has added %d", w, added)
			}
		}
		if !slices.Equal(slices.Collect(snapshot.All), before) {
			t.Fatal("a snapshot has changed")
		}
		snapshot, before = list.snapshot(), nil
		name := anyName()
		prefix, after := name[:1], anyName()
		var with []Writer
		for _, name := range slices.Sorted(maps.Keys(model)) {
			before = append(before, model[name])
			if strings.HasPrefix(name, prefix) && name > after {
				with = append(with, model[name])
			}
		}
		hasAny := slices.ContainsFunc(before, func(w Writer) bool { return strings.HasPrefix(w.Name, name) })
		if !slices.Equal(slices.Collect(list.With(prefix, after)), with) ||
			list.get(prefix, name[1:]) != model[name] || list.hasAny(name) != hasAny {
			t.Fatalf("round %d: the list is wrong about %q, or what follows %q", round, name, after)
		}
	}
}

func TestAChangeAfterASnapshotCopiesFewWriters(t *testing.T) {
	var list WriterList
	for i := range 10_000 {
		list.put(Writer{Name: fmt.Sprint(i), Position: "1"})
	}
	snapshot := list.snapshot()
	list.put(Writer{Name: "77", Position: "2"})
	copied := 0
	for i, c := range list.chunks {
		if &c.writers[0] != &snapshot.chunks[i].writers[0] {
			copied += len(c.writers)
		}
	}
	if copied == 0 || copied > writerChunkMax {
		t.Errorf("%d writers were copied", copied)
	}
	long := strings.Repeat("g", NameBytesMax)
	if n := testing.AllocsPerRun(10, func() { list.get(lostWriter, long) }); n != 0 {
		t.Errorf("a look-up allocates %v times", n)
	}
}
